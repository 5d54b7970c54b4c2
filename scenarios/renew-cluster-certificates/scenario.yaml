title:
  en: Renew the control plane's certificates
  ru: Обновите сертификаты управляющих компонентов
story:
  en: >
    The certificates that kubeadm issued on `m1` expire in 200 days, and today is the yearly maintenance.

    - Renew every certificate and kubeconfig that kubeadm manages, but keep the CAs.

    - Make sure that the components use the new ones.
  ru: >
    Сертификаты, которые kubeadm выпустил на `m1`, истекают через 200 дней, а сегодня ежегодное обслуживание.

    - Обновите все сертификаты и kubeconfig, которыми управляет kubeadm, но сохраните CA.

    - Убедитесь, что компоненты используют новые.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-certs/
topology: 1-node
blank: true
only: [flannel]
domain: architecture
competencies: [lifecycle, kubeadm]
minutes: 6
begin: m1
prepare:
  - where: m1
    do: |
      init_cluster_with 'certificateValidityPeriod: 4800h'
      kubeadm init phase upload-config kubeadm --config /root/kubeadm-config.yaml
      sha256sum $PKI/{ca,front-proxy-ca,etcd/ca}.crt >/var/tmp/authorities
cleanup:
  - where: m1
    undo: rm -f /var/tmp/authorities
checks:
  - points: 3
    where: m1
    claim:
      en: Every certificate is valid for another year, from the same CAs
      ru: Каждый сертификат действует ещё год и выпущен прежними CA
    look: |
      sha256sum --check --status /var/tmp/authorities || found "a CA was replaced"
      early=$(kubeadm certs check-expiration -o json |
        jq -r '[.certificates[] | select(.residualTime < 300 * 86400) | .name] | join(", ")')
      [ -z "$early" ] || found "these expire within 300 days: $early"
    advice:
      en: the output of kubeadm certs check-expiration
      ru: вывод kubeadm certs check-expiration
  - points: 2
    where: m1
    claim:
      en: The scheduler and the controller manager have loaded renewed kubeconfigs
      ru: Планировщик и менеджер контроллеров загрузили обновлённые kubeconfig
    look: |
      for name in scheduler controller-manager; do
        file=/etc/kubernetes/$name.conf
        pid=$(pidof -s kube-$name) || found "kube-$name is not running"
        started=$(($(date +%s) - $(ps -o etimes= -p "$pid")))
        [ $file -nt /var/tmp/authorities ] && [ "$started" -ge "$(stat -c %Y $file)" ] ||
          found "kube-$name still uses its former kubeconfig"
      done
    advice:
      en: when each component started
      ru: время запуска каждого компонента
hints:
  - en: See `kubeadm certs renew --help`, and read the last line that the command prints.
    ru: Посмотрите `kubeadm certs renew --help` и прочитайте последнюю строку вывода команды.
  - en: Deleting a mirror pod with kubectl does not restart a static pod. Use crictl.
    ru: Удаление зеркального пода через kubectl не перезапускает статический под. Используйте crictl.
solutions:
  - name:
      en: renew all, and remove the pods with crictl
      ru: обновить всё и удалить поды через crictl
    steps:
      - where: m1
        do: |
          kubeadm certs renew all
          for name in apiserver controller-manager scheduler; do
            crictl pods -q --label component=kube-$name | xargs crictl -t 60s rmp -f
          done
  - name:
      en: renew each one, and stop the containers
      ru: обновить каждый по отдельности и остановить контейнеры
    steps:
      - where: m1
        do: |
          kubeadm certs check-expiration -o json | jq -r '.certificates[].name' | xargs -n1 kubeadm certs renew
          crictl ps -q --name '^kube-(controller-manager|scheduler)$' | xargs crictl stop
mistakes:
  - name:
      en: delete the mirror pods
      ru: удалить зеркальные поды
    fails: [2]
    steps:
      - where: m1
        do: |
          sleep 2
          kubeadm certs renew all
          kc -n kube-system delete pods -l tier=control-plane --wait=false
explanation:
  en: >
    The API server and etcd reload their certificate files, but a component reads a kubeconfig only when it starts.
    Without a restart, it keeps working until its former certificate expires. Copies of admin.conf are not renewed
    either. For your own cluster, `labtool plan renew-certs` prints these steps.
  ru: >
    API-сервер и etcd перечитывают файлы сертификатов, но kubeconfig компонент читает только при запуске. Без
    перезапуска он работает, пока не истечёт прежний сертификат. Копии admin.conf тоже не обновляются. Для вашего
    кластера эти шаги печатает `labtool plan renew-certs`.
