title:
  en: Give the API a new name
  ru: Добавьте API новое имя
story:
  en: >
    Clients will soon reach the API server on `m1` as `api.example.test`. Some still use `old.example.test`.

    - Make the API server's certificate valid for both names.

    - Make sure that kubeadm also uses both names for a future control-plane node.
  ru: >
    Скоро клиенты будут обращаться к API-серверу на `m1` по имени `api.example.test`. Некоторые ещё используют
    `old.example.test`.

    - Сделайте сертификат API-сервера действительным для обоих имён.

    - Убедитесь, что kubeadm использует оба имени и для будущего управляющего узла.
docs:
  - https://kubernetes.io/docs/reference/setup-tools/kubeadm/kubeadm-init-phase/
topology: 1-node
blank: true
only: [flannel]
domain: architecture
competencies: [kubeadm, high-availability]
minutes: 8
begin: m1
prepare:
  - where: m1
    do: |
      init_cluster_with 'apiServer: {certSANs: [old.example.test]}'
checks:
  - points: 3
    where: m1
    claim:
      en: The API server's certificate is valid for both names and for the kubernetes Service
      ru: Сертификат API-сервера действителен для обоих имён и для сервиса kubernetes
    look: |
      for name in api.example.test old.example.test "kubernetes.default.svc.$DOMAIN"; do
        kc --tls-server-name="$name" get --raw /version >/dev/null 2>&1 || found "a request for $name fails"
      done
    advice:
      en: the subject alternative names in apiserver.crt
      ru: альтернативные имена в apiserver.crt
  - points: 2
    where: m1
    claim:
      en: kubeadm's stored configuration has both names
      ru: Оба имени есть в сохранённой конфигурации kubeadm
    look: |
      for name in api.example.test old.example.test; do
        cluster_configuration | grep -qwF $name || found "kubeadm-config lacks $name"
      done
    advice:
      en: ConfigMap kubeadm-config in kube-system
      ru: ConfigMap kubeadm-config в kube-system
hints:
  - en: The names are in `apiServer.certSANs`. `kubeadm certs renew` keeps the names of the old certificate.
    ru: Имена задаёт `apiServer.certSANs`. `kubeadm certs renew` сохраняет имена прежнего сертификата.
  - en: Move apiserver.crt and its key away, then see `kubeadm init phase certs apiserver --help`.
    ru: Уберите apiserver.crt и его ключ, затем посмотрите `kubeadm init phase certs apiserver --help`.
solutions:
  - name:
      en: edit a copy of the configuration, and upload it
      ru: изменить копию конфигурации и загрузить её
    steps:
      - where: m1
        do: |
          cd "/srv/$NS"
          cluster_configuration | sed '/- old.example.test/{p;s/old/api/}' >cluster.yaml
          kubeadm init phase upload-config kubeadm --config cluster.yaml
          mv $PKI/apiserver.{crt,key} .
          kubeadm init phase certs apiserver --config cluster.yaml
  - name:
      en: edit the ConfigMap first
      ru: сначала изменить ConfigMap
    steps:
      - where: m1
        do: |
          cd "/srv/$NS"
          kc -n kube-system get configmap kubeadm-config -o yaml |
            sed '/- old.example.test/{p;s/old/api/}' | kc replace -f -
          cluster_configuration >cluster.yaml
          mv $PKI/apiserver.{crt,key} .
          kubeadm init phase certs apiserver --config cluster.yaml
mistakes:
  - name:
      en: change only the certificate
      ru: изменить только сертификат
    fails: [2]
    steps:
      - where: m1
        do: |
          cd "/srv/$NS"
          cluster_configuration | sed '/- old.example.test/{p;s/old/api/}' >cluster.yaml
          mv $PKI/apiserver.{crt,key} .
          kubeadm init phase certs apiserver --config cluster.yaml
explanation:
  en: >
    kubeadm creates a certificate only if its files are absent, and the API server reloads it without a restart.
    A joining node takes its names from the ConfigMap. For your own cluster, `labtool plan add-name` prints these steps.
  ru: >
    kubeadm создаёт сертификат, только если его файлов нет, а API-сервер перечитывает его без перезапуска. Новый узел
    берёт имена из ConfigMap. Для вашего кластера эти шаги печатает `labtool plan add-name`.
