description: "kube-vip: a virtual IP for the API, instead of a load balancer node"
version: v1.3.1
order: 130
memory_mib: 120
docker_only: labtool must choose a free address
example: labtool kubectl -- -n kube-system get lease plndr-cp-lock
images:
  kube-vip: ghcr.io/kube-vip/kube-vip:{version}
components:
  kube-vip:
    where: /etc/kubernetes/manifests/kube-vip.yaml
    roles: [master]
    process: kube-vip
    calls: [kube-apiserver]
    health: http://127.0.0.1:2112/metrics
    ports:
      - {number: 2112, purpose: metrics, bind: LOOPBACK_IPV4, tls: false}
    purpose:
      en: >-
        Elects one control-plane node, which takes the API's virtual IP and announces it with ARP.
      ru: >-
        Выбирает один управляющий узел, который получает виртуальный IP API и анонсирует его по ARP.
    without_it:
      en: >-
        Another node takes the address. If all fail, workers and kubectl cannot reach the API.
      ru: >-
        Адрес переходит к другому узлу. При отказе всех экземпляров рабочие узлы и kubectl теряют
        доступ к API.
parts:
  kube-vip:
    module: github.com/kube-vip/kube-vip
    binaries: {kube-vip: github.com/kube-vip/kube-vip}
    seconds: 150
    ldflags: -X main.Version={version}
    released_image: {name: ghcr.io/kube-vip/kube-vip}
    image: {path: /kube-vip}
