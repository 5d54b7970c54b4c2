number: 208
components: [etcd, kube-apiserver]
only: [etcd on masters]
where: one or all masters
do: |
  edit $MANIFESTS/etcd.yaml "s|--listen-peer-urls=.*|--listen-peer-urls=https://${ADDRESS%.*}.241:2380|"
  await_edit etcd
complaint: api-down
cause:
  en: etcd on `$TARGET` exits, because `--listen-peer-urls` has an address that does not belong to the node.
  ru: etcd на `$TARGET` завершается, потому что в `--listen-peer-urls` указан адрес, которого у узла нет.
evidence:
  - where: target
    do: crictl logs --tail 10 "$(crictl ps -aq --name '^etcd$' --latest)"
    prints: cannot assign requested address
repair:
  - where: target
    do: |
      sed -i "s|--listen-peer-urls=.*|--listen-peer-urls=https://$ADDRESS:2380|" $MANIFESTS/etcd.yaml
      systemctl stop kubelet
      crictl pods -q --name '^(etcd|kube-apiserver)-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
