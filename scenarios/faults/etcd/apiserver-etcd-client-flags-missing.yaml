number: 211
source: https://github.com/Praqma/LearnKubernetes/pull/13
components: [kube-apiserver]
where: one or all masters
do: |
  edit $MANIFESTS/kube-apiserver.yaml '/--etcd-certfile=/d; /--etcd-keyfile=/d'
  await_edit kube-apiserver
complaint: api-down
cause:
  en: >
    The API server on `$TARGET` runs without `--etcd-certfile` and `--etcd-keyfile`, but etcd requires a client
    certificate.
  ru: >
    API-сервер на `$TARGET` запущен без `--etcd-certfile` и `--etcd-keyfile`, а etcd требует клиентский сертификат.
evidence:
  - where: target
    do: grep -e --etcd- $MANIFESTS/kube-apiserver.yaml
    prints: etcd-cafile=\S+\s+- --etcd-servers
repair:
  - where: target
    do: |
      sed -i -e '/--etcd-servers=/i\    - --etcd-certfile=/etc/kubernetes/pki/apiserver-etcd-client.crt' \
        -e '/--etcd-servers=/i\    - --etcd-keyfile=/etc/kubernetes/pki/apiserver-etcd-client.key' \
        $MANIFESTS/kube-apiserver.yaml
      systemctl stop kubelet
      crictl pods -q --name '^kube-apiserver-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
