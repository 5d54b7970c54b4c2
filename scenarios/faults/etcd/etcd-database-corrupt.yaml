number: 204
source: https://github.com/etcd-io/etcd/issues/17772
components: [etcd, kube-apiserver]
topology: 3-master
only: [etcd on masters]
where: one master
do: |
  systemctl stop kubelet
  crictl pods -q --namespace kube-system --name '^etcd-' | xargs -r crictl --timeout=60s rmp -f
  # Keep the two meta pages, and zero the pages that they refer to.
  db=/var/lib/etcd/member/snap/db
  size=$(stat -c %s $db)
  truncate -s $((2 * $(getconf PAGESIZE))) $db
  truncate -s "$size" $db
  restart_pod etcd
complaint: degraded
cause:
  en: >
    The database file `/var/lib/etcd/member/snap/db` on `$TARGET` is corrupt, so etcd crashes at startup. The other
    members still have the data.
  ru: >
    Файл базы `/var/lib/etcd/member/snap/db` на `$TARGET` повреждён, поэтому etcd аварийно завершается при запуске.
    У остальных участников данные сохранились.
evidence:
  - where: target
    do: crictl logs "$(crictl ps -aq --name '^etcd$' --latest)" 2>&1 | grep -E 'panic|fatal'
    prints: panic|fatal
repair:
  - where: target
    do: |
      systemctl stop kubelet
      crictl pods -q --name '^(etcd|kube-apiserver)-' | xargs -r crictl --timeout=60s rmp -f
      peer=$(tr ' ' '\n' <<<"$MASTERS" | grep -vxF "$ADDRESS" | head -1)
      export ETCDCTL_ENDPOINTS=https://$peer:2379 ETCDCTL_CACERT=$PKI/etcd/ca.crt
      export ETCDCTL_CERT=$PKI/etcd/healthcheck-client.crt ETCDCTL_KEY=$PKI/etcd/healthcheck-client.key
      id=$(etcdctl member list | grep -F "//$ADDRESS:2380" | cut -d, -f1)
      etcdctl member remove "$id"
      rm -r /var/lib/etcd/member
      until etcdctl member add "$NODE" --peer-urls="https://$ADDRESS:2380"; do sleep 2; done
      sed -i -e '/--initial-cluster-state=/d' \
        -e "s|--initial-cluster=.*|--initial-cluster=$ETCD_PEERS\n    - --initial-cluster-state=existing|" \
        $MANIFESTS/etcd.yaml
      systemctl start kubelet
