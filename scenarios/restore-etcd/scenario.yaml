title:
  en: Restore etcd from a snapshot
  ru: Восстановите etcd из снимка
story:
  en: >
    ConfigMap `ledger` in namespace `$NS` was deleted after the last backup.

    - Restore the cluster from `/srv/$NS/snapshot.db`, which is on every control-plane node.

    - If you need a new data directory, use `/var/lib/etcd-$NS`.

    Both the restore and the reset of this task discard all changes made to the cluster since the task started.
  ru: >
    ConfigMap `ledger` в пространстве имён `$NS` удалили после создания резервной копии.

    - Восстановите кластер из `/srv/$NS/snapshot.db`; снимок есть на каждом управляющем узле.

    - Если нужен новый каталог данных, используйте `/var/lib/etcd-$NS`.

    И восстановление, и сброс задания отменяют все изменения в кластере с момента его начала.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 1-node
only: [etcd on masters]
domain: architecture
competencies: [lifecycle, high-availability]
rolls_back: true
minutes: 15
begin: m1
requires:
  - where: masters
    do: |
      grep -q 'path: /var/lib/etcd$' $MANIFESTS/etcd.yaml || found "the etcd data is not in /var/lib/etcd"
      test ! -e "/var/lib/etcd-$NS" || found "/var/lib/etcd-$NS already exists"
      same_data
prepare:
  - where: m1
    do: |
      cd "/srv/$NS"
      kc -n "$NS" create configmap ledger --from-literal=balance=42 -o 'jsonpath={.metadata.uid}' >.uid
      member snapshot save snapshot.db
      for address in $MASTERS; do
        [ "$address" = "$ADDRESS" ] || scp -Bpr "/srv/$NS" "$address:/srv/"
      done
      kc -n "$NS" delete configmap ledger
  - where: masters
    do: |
      cp -p "/srv/$NS/snapshot.db" "/srv/$NS/.reset.db"
cleanup:
  - where: masters
    undo: |
      rm -rf "/srv/${NS:?}" "/var/lib/etcd-$NS"
  - where: masters
    files: [/etc/kubernetes/manifests]
    undo: |
      test -s "/srv/$NS/.reset.db" || exit 0
      # Exceed any revision that clients saw after the learner's own restore.
      BUMP=10000000000 restore_member "/srv/$NS/.reset.db"
      restart_unit kubelet
      api_ready
  - where: masters
    undo: |
      if [ -s "/srv/$NS/.reset.db" ]; then stop_control_plane; fi
checks:
  - points: 4
    where: m1
    claim:
      en: Every API server returns the original ConfigMap
      ru: Каждый API-сервер возвращает исходный ConfigMap
    look: |
      for API in $MASTERS; do
        expect_json configmap/ledger ".metadata.uid == \"$(cat "/srv/$NS/.uid")\"" "ledger was recreated, not restored"
      done
    advice:
      en: the data directory that each etcd pod mounts
      ru: каталог данных, смонтированный в каждый под etcd
  - points: 2
    where: masters
    claim:
      en: The etcd members form one cluster and the control plane is running
      ru: Участники etcd образуют один кластер, и управляющие компоненты работают
    look: |
      same_data
      for port in 6443 10257 10259; do
        curl -skf -m 3 -o /dev/null "https://127.0.0.1:$port/healthz" || found "the health check on port $port failed"
      done
    advice:
      en: the etcd member list and the static pods
      ru: список участников etcd и статические поды
hints:
  - en: Stop all API servers and etcd members first. Then run `etcdutl snapshot restore` on every member.
    ru: Сначала остановите все API-серверы и etcd. Затем выполните `etcdutl snapshot restore` для каждого участника.
  - en: Take --name, --initial-cluster and --initial-advertise-peer-urls from the etcd manifest.
    ru: Значения --name, --initial-cluster и --initial-advertise-peer-urls возьмите из манифеста etcd.
  - en: Move the restored member directory into /var/lib/etcd, or change the manifest's hostPath.
    ru: Перенесите восстановленный каталог member в /var/lib/etcd или измените hostPath в манифесте.
solutions:
  - name:
      en: switch to a new data directory
      ru: перейти на новый каталог данных
    steps:
      - where: masters
        do: |
          systemctl stop kubelet
          crictl pods -q --label tier=control-plane | xargs crictl stopp
      - where: masters
        do: |
          etcdutl snapshot restore "/srv/$NS/snapshot.db" --data-dir "/var/lib/etcd-$NS" --name "$NODE" \
            --initial-cluster "$ETCD_PEERS" --initial-advertise-peer-urls "https://$ADDRESS:2380" \
            --bump-revision 1000000000 --mark-compacted
          sed -i "s|path: /var/lib/etcd$|&-$NS|" $MANIFESTS/etcd.yaml
          systemctl start kubelet
  - name:
      en: replace the data in place
      ru: заменить данные в прежнем каталоге
    steps:
      - where: masters
        do: |
          stop_control_plane
      - where: masters
        do: |
          restore_member "/srv/$NS/snapshot.db"
          systemctl start kubelet
mistakes:
  - name:
      en: restore to a directory that etcd does not use
      ru: восстановить в каталог, который etcd не использует
    fails: [1]
    steps:
      - where: masters
        do: |
          etcdutl snapshot restore "/srv/$NS/snapshot.db" --data-dir "/var/lib/etcd-$NS"
explanation:
  en: >
    A restore only writes a data directory; etcd must then be started from it. Restore all members from the same
    snapshot. --bump-revision and --mark-compacted make controllers discard their caches, which would otherwise be
    newer than the data. kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd
  ru: >
    Восстановление лишь создаёт каталог данных; затем etcd нужно запустить с ним. Всех участников восстанавливают из
    одного снимка. Флаги --bump-revision и --mark-compacted заставляют контроллеры сбросить кеши, которые иначе
    оказались бы новее данных. kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd
