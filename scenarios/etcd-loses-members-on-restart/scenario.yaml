title:
  en: Two etcd members drop out after a restart of m1
  ru: Два участника etcd выпадают после перезапуска m1
story:
  en: >
    The cluster was recovered from an outage last month, and has worked since. Today `m1` restarted. It is still
    taking orders, but etcd on `m2` and `m3` keeps exiting.

    - Return to three members, and make sure that this does not happen again.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    Месяц назад кластер восстановили после аварии, и с тех пор он работал. Сегодня `m1` перезапустился. Он по-прежнему
    принимает заказы, но etcd на `m2` и `m3` постоянно завершается.

    - Верните трёх участников и исключите повторение сбоя.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 19
begin: m1
requires:
  - {where: masters, do: expect_standard_etcd}
faults:
  - where: m1
    do: |
      back_up_cluster
  - where: masters
    do: |
      stop_control_plane
  - where: m1
    do: |
      edit "$MANIFESTS/etcd.yaml" 's/^    - etcd$/&\n    - --force-new-cluster/'
      systemctl start kubelet
      api_ready
      write_orders
  - where: m2 m3
    do: |
      systemctl start kubelet
symptom:
  where: m2
  shows: |
    crictl ps -aq --name '^etcd$' --state exited | grep -q .
cleanup:
  - {where: masters, undo: finish_rollback}
  - where: masters
    files: [/etc/kubernetes, /var/lib/kubelet/config.yaml, /var/lib/kubelet/kubeadm-flags.env, /var/lib/kubelet/pki]
    undo: roll_back
  - {where: masters, undo: begin_rollback}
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
  - points: 3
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
  - en: Read the etcd log on m2, and compare the etcd manifests of the nodes.
    ru: Прочитайте лог etcd на m2 и сравните манифесты etcd на узлах.
  - en: Remove --force-new-cluster on m1 first. Only m1 has the latest orders.
    ru: Сначала уберите --force-new-cluster на m1. Последние заказы есть только на m1.
  - en: >-
      Add one node at a time: stop its etcd, move /var/lib/etcd/member away, and run `etcdctl member add --learner`.
      Put the printed --initial-cluster into its manifest, start it, and run `etcdctl member promote`.
    ru: >-
      Добавляйте узлы по одному: остановите etcd, уберите /var/lib/etcd/member и выполните `etcdctl member add
      --learner`. Впишите выведенный --initial-cluster в манифест, запустите etcd и выполните `etcdctl member
      promote`.
solutions:
  - name:
      en: remove the flag, and add the members again
      ru: убрать флаг и заново добавить участников
    steps:
      - where: m2 m3
        do: |
          stop_control_plane
      - where: m1
        do: |
          edit "$MANIFESTS/etcd.yaml" /--force-new-cluster/d
          restart_pod etcd
          soon 90 member endpoint health
      - where: m2
        do: |
          member_joins
      - where: m3
        do: |
          member_joins
  - name:
      en: restore all members from a new snapshot of m1
      ru: восстановить всех участников из нового снимка m1
    steps:
      - where: m1
        do: |
          member snapshot save "/srv/$NS/current.db"
          copy_to_masters "/srv/$NS/current.db"
      - where: masters
        do: |
          stop_control_plane
      - where: m1
        do: |
          edit "$MANIFESTS/etcd.yaml" /--force-new-cluster/d
      - where: masters
        do: |
          restore_member "/srv/$NS/current.db"
          systemctl start kubelet
mistakes:
  - name:
      en: add the members again, but leave the flag
      ru: заново добавить участников, но оставить флаг
    fails: [3]
    steps:
      - where: m2 m3
        do: |
          stop_control_plane
      - where: m2
        do: |
          member_joins
      - where: m3
        do: |
          member_joins
  - name:
      en: rebuild the cluster from the database of m2
      ru: пересоздать кластер из базы m2
    fails: [2]
    steps:
      - where: masters
        do: |
          stop_control_plane
      - where: m1
        do: |
          edit "$MANIFESTS/etcd.yaml" /--force-new-cluster/d
      - where: m2
        do: |
          cp /var/lib/etcd/member/snap/db "/srv/$NS/m2.db"
          copy_to_masters "/srv/$NS/m2.db"
      - where: masters
        do: |
          restore_member "/srv/$NS/m2.db" --skip-hash-check
          systemctl start kubelet
explanation:
  en: >-
    Unlike the --initial flags, --force-new-cluster applies at every start, and removes all other members. Delete it
    as soon as the member is running. Compare the members' hashes afterwards: in a related incident, members that
    rejoined after this flag was used had different data: github.com/etcd-io/etcd/issues/14009
  ru: >-
    В отличие от флагов --initial, --force-new-cluster действует при каждом запуске и удаляет всех остальных
    участников. Убирайте его сразу после запуска. Затем сравните хеши участников: в похожем случае у вернувшихся после
    этого флага участников оказались другие данные: github.com/etcd-io/etcd/issues/14009
