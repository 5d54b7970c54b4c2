title:
  en: Prepare a cluster for more control-plane nodes
  ru: Подготовьте кластер к новым управляющим узлам
story:
  en: >
    `m1` runs a cluster that was created without a control-plane endpoint, so no other control-plane node can join.
    A load balancer already forwards to `m1`. Its address is in `/srv/$NS/endpoint.txt`.

    - Make that address the control-plane endpoint, for kubeadm and for nodes that join later.

    - Make `admin.conf` and kube-proxy use it.
  ru: >
    На `m1` работает кластер, созданный без общего адреса API, поэтому другой управляющий узел присоединить нельзя.
    Балансировщик уже передаёт запросы на `m1`. Его адрес записан в `/srv/$NS/endpoint.txt`.

    - Сделайте этот адрес общим адресом API для kubeadm и для узлов, которые присоединятся позже.

    - Переведите на него `admin.conf` и kube-proxy.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/kubeadm/kubeadm-reconfigure/
topology: 3-master
blank: true
only: [flannel]
domain: architecture
competencies: [high-availability, kubeadm]
minutes: 15
begin: m1
prepare:
  - where: m1
    do: |
      echo "$API_ENDPOINT" >"/srv/$NS/endpoint.txt"
      init_cluster_with 'controlPlaneEndpoint: ""'
checks:
  - points: 2
    where: m1
    claim:
      en: admin.conf works through the load balancer
      ru: admin.conf работает через балансировщик
    look: |
      grep -qF "https://$API_ENDPOINT" /etc/kubernetes/admin.conf || found "admin.conf has another server"
      error=$(kubectl --kubeconfig=/etc/kubernetes/admin.conf --request-timeout=10s get node m1 2>&1) ||
        found "${error##*$'\n'}"
    advice:
      en: the server in admin.conf, and the names in apiserver.crt
      ru: сервер в admin.conf и имена в apiserver.crt
  - points: 2
    where: m1
    claim:
      en: kubeadm and joining nodes use the endpoint
      ru: kubeadm и новые узлы используют общий адрес
    look: |
      cluster_configuration | grep controlPlaneEndpoint | grep -qwF "${API_ENDPOINT%:6443}" ||
        found "kubeadm-config lacks the endpoint"
      kc -n kube-public get configmap cluster-info -o 'jsonpath={.data.kubeconfig}' | grep -qF "//$API_ENDPOINT" ||
        found "cluster-info has another server"
    advice:
      en: ConfigMaps kubeadm-config in kube-system and cluster-info in kube-public
      ru: ConfigMap kubeadm-config в kube-system и cluster-info в kube-public
  - points: 1
    where: m1
    claim:
      en: kube-proxy is connected to the endpoint
      ru: kube-proxy подключён к общему адресу
    look: |
      ss -Hntp state established dst "$API_ENDPOINT" | grep -q kube-proxy ||
        found "kube-proxy has no connection to $API_ENDPOINT"
    advice:
      en: ConfigMap kube-proxy, and when its pod started
      ru: ConfigMap kube-proxy и время запуска его пода
hints:
  - en: Start with the API server's certificate, which must have the new address.
    ru: Начните с сертификата API-сервера, в котором должен быть новый адрес.
  - en: Three ConfigMaps are involved. One is in kube-public.
    ru: Нужны три ConfigMap. Один из них находится в kube-public.
solutions:
  - name:
      en: run kubeadm's phases again
      ru: повторить фазы kubeadm
    steps:
      - where: m1
        do: |
          cd "/srv/$NS"
          mv $PKI/apiserver.{crt,key} /etc/kubernetes/admin.conf .
          kubeadm init phase certs apiserver --config /root/kubeadm-config.yaml
          kubeadm init phase kubeconfig admin --config /root/kubeadm-config.yaml
          soon 60 kubectl --kubeconfig=/etc/kubernetes/admin.conf get nodes
          kubeadm init phase upload-config kubeadm --config /root/kubeadm-config.yaml
          kubeadm init phase addon kube-proxy --config /root/kubeadm-config.yaml
          kc -n kube-public get configmap cluster-info -o yaml | sed "s|server: .*|server: https://$API_ENDPOINT|" |
            kc replace -f -
          kc -n kube-system rollout restart daemonset kube-proxy
  - name:
      en: edit each place
      ru: изменить каждое место вручную
    steps:
      - where: m1
        do: |
          cd "/srv/$NS"
          { cluster_configuration; echo "controlPlaneEndpoint: '$API_ENDPOINT'"; } >cluster.yaml
          kubeadm init phase upload-config kubeadm --config cluster.yaml
          mv $PKI/apiserver.{crt,key} .
          kubeadm init phase certs apiserver --config cluster.yaml
          server="s|server: .*|server: https://$API_ENDPOINT|"
          sed -i "$server" /etc/kubernetes/admin.conf
          kc -n kube-public get configmap cluster-info -o yaml | sed "$server" | kc replace -f -
          kc -n kube-system get configmap kube-proxy -o yaml | sed "$server" | kc replace -f -
          kc -n kube-system rollout restart daemonset kube-proxy
mistakes:
  - name:
      en: change only kubeadm's configuration
      ru: изменить только конфигурацию kubeadm
    fails: [1, 2, 3]
    steps:
      - where: m1
        do: kubeadm init phase upload-config kubeadm --config /root/kubeadm-config.yaml
explanation:
  en: >
    kubeadm copies the endpoint into the certificate, the kubeconfigs, cluster-info and kube-proxy, and never updates
    them. Workers need their kubelet.conf changed too.
    For your own cluster, `labtool plan set-endpoint` prints these steps.
  ru: >
    kubeadm копирует общий адрес в сертификат, kubeconfig, cluster-info и kube-proxy и больше их не обновляет.
    На рабочих узлах нужно изменить и kubelet.conf.
    Для вашего кластера эти шаги печатает `labtool plan set-endpoint`.
