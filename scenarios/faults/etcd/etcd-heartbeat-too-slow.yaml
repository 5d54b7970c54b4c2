number: 210
components: [etcd, kube-apiserver]
only: [etcd on masters]
where: one or all masters
values:
  INTERVAL: ["500", "250", "300"]
do: |
  edit $MANIFESTS/etcd.yaml 's|^    - etcd$|&\n    - --heartbeat-interval=$INTERVAL|'
  await_edit etcd
complaint: api-down
cause:
  en: >
    etcd on `$TARGET` exits, because `--heartbeat-interval` was raised to $INTERVAL ms without `--election-timeout`,
    which must be at least five times as long.
  ru: >
    etcd на `$TARGET` завершается, потому что `--heartbeat-interval` увеличили до $INTERVAL мс, но не изменили
    `--election-timeout`, который должен быть как минимум в пять раз больше.
evidence:
  - where: target
    do: crictl logs "$(crictl ps -aq --name '^etcd$' --latest)" 2>&1 | grep heartbeat-interval
    prints: election-timeout
repair:
  - where: target
    do: |
      sed -i '/--heartbeat-interval=/d' $MANIFESTS/etcd.yaml
      systemctl stop kubelet
      crictl pods -q --name '^(etcd|kube-apiserver)-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
