number: 207
components: [etcd, kube-apiserver]
only: [etcd on masters]
where: one or all masters
do: |
  edit $MANIFESTS/etcd.yaml '/--listen-client-urls=/s|https://127.0.0.1:2379,||'
  await_edit etcd
complaint: api-down
cause:
  en: "`--listen-client-urls` of etcd on `$TARGET` lacks `https://127.0.0.1:2379`, to which the API server connects."
  ru: >
    В `--listen-client-urls` у etcd на `$TARGET` нет адреса `https://127.0.0.1:2379`, к которому подключается
    API-сервер.
evidence:
  - where: target
    do: grep -E 'etcd-servers|listen-client-urls' $MANIFESTS/kube-apiserver.yaml $MANIFESTS/etcd.yaml
    prints: listen-client-urls=https://[^,\s]+(\s|$)
repair:
  - where: target
    do: |
      sed -i 's|--listen-client-urls=|&https://127.0.0.1:2379,|' $MANIFESTS/etcd.yaml
      systemctl stop kubelet
      crictl pods -q --name '^(etcd|kube-apiserver)-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
