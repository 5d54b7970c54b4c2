title:
  en: 'A join never finishes: "can only promote a learner member which is in sync"'
  ru: "Присоединение не завершается: «can only promote a learner member which is in sync»"
story:
  en: >
    `m3` was reinstalled from a hardened image, and added to etcd again. The join timed out, and its API server is not
    ready.

    - Make `m3` a voting member.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    `m3` переустановили из образа с усиленной защитой и снова добавили в etcd. Присоединение прервалось по тайм-ауту,
    и его API-сервер не готов.

    - Сделайте `m3` голосующим участником.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 13
begin: m3
requires:
  - {where: masters, do: expect_standard_etcd}
faults:
  - where: m1
    do: |
      back_up_cluster
      write_orders
  - where: m3
    do: |
      member_leaves
      rm -r /var/lib/etcd/member
      drop 'input: tcp dport 2380 drop'
      soon 30 others member add m3 --learner --peer-urls="https://$ADDRESS:2380"
      sed -i "s|--initial-cluster=.*|--initial-cluster=$ETCD_PEERS|" "$MANIFESTS/etcd.yaml"
      systemctl start kubelet
symptom:
  where: m3
  shows: |
    pidof etcd
    others member list | grep -q 'true$'
cleanup:
  - {where: masters, undo: finish_rollback}
  - where: masters
    files: [/etc/kubernetes, /var/lib/kubelet/config.yaml, /var/lib/kubelet/kubeadm-flags.env, /var/lib/kubelet/pki]
    undo: roll_back
  - {where: masters, undo: begin_rollback}
  - {where: m3, undo: pass}
checks:
  - points: 3
    where: m1
    claim:
      en: All three etcd members vote in one cluster, with the same data and no alarm
      ru: Все три участника etcd голосуют в одном кластере, их данные совпадают, тревог нет
    look: expect_one_cluster
    advice:
      en: the member list, status and hash that each member reports
      ru: список участников, состояние и хеш у каждого участника
  - points: 4
    where: m1
    claim:
      en: Every API server returns the original objects
      ru: Каждый API-сервер возвращает исходные объекты
    look: expect_orders "$NS"
    advice:
      en: whether each API server is running, and which member still has the objects
      ru: работает ли каждый API-сервер и у какого участника сохранились объекты
  - points: 1
    where: masters
    claim:
      en: The control plane runs on every node, and etcd has no unsafe settings
      ru: Управляющие компоненты работают на каждом узле, и у etcd нет опасных настроек
    look: expect_lasting_repair
    advice:
      en: >-
        the manifests and their pods, which can take a minute to become ready. If etcd's pod does not start, stop
        the node's kube-apiserver container, and then restart the kubelet
      ru: >-
        манифесты и их поды: на запуск может уйти минута. Если под etcd не запускается, остановите контейнер
        kube-apiserver на этом узле, а затем перезапустите kubelet
hints:
  - en: See `etcdctl member list` on m1, and the leader's log.
    ru: Посмотрите `etcdctl member list` на m1 и лог лидера.
  - en: The leader cannot send its snapshot to port 2380 of m3. See `nft list tables` on m3.
    ru: Лидер не может отправить снимок на порт 2380 узла m3. Посмотрите `nft list tables` на m3.
  - en: Open the port, wait until m3 has caught up, and run `etcdctl member promote` on m1.
    ru: Откройте порт, дождитесь синхронизации m3 и выполните `etcdctl member promote` на m1.
solutions:
  - name:
      en: remove the firewall, and promote the learner
      ru: убрать правила брандмауэра и повысить learner
    steps:
      - where: m3
        do: |
          nft flush table ip firewall
          soon 90 others member promote "$(member_id "$ADDRESS")"
          restart_pod kube-apiserver
  - name:
      en: allow the peers, and add the member again
      ru: разрешить доступ участникам и добавить m3 заново
    steps:
      - where: m3
        do: |
          nft insert rule ip firewall input ip saddr "{ $M1, $M2, $M3 }" tcp dport 2380 accept
          member_leaves
          member_comes
mistakes:
  - name:
      en: open the port, but do not promote the learner
      ru: открыть порт, но не повысить learner
    fails: [1, 2, 3]
    steps:
      - where: m3
        do: |
          nft flush table ip firewall
  - name:
      en: restore the old backup on all nodes
      ru: восстановить старую резервную копию на всех узлах
    fails: [2]
    steps:
      - where: m3
        do: |
          nft flush table ip firewall
      - where: masters
        do: |
          stop_control_plane
      - where: masters
        do: |
          restore_member "/srv/$NS/backup.db"
          systemctl start kubelet
explanation:
  en: >-
    A learner neither votes nor serves an API server, so this cluster could not tolerate any failure. etcd promotes a
    learner only on request, and only after it has caught up. Here, a firewall blocked its first snapshot. A kubeadm
    join that failed with the same error: github.com/kubernetes/kubeadm/issues/2997
  ru: >-
    Learner не голосует и не обслуживает API-сервер, поэтому кластер не перенёс бы ни одного отказа. etcd повышает его
    только по запросу и только после синхронизации. Здесь первому снимку помешал брандмауэр. Случай, когда kubeadm
    join завершился той же ошибкой: github.com/kubernetes/kubeadm/issues/2997
