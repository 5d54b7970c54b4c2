title:
  en: etcd on m2 crashes after a power failure
  ru: etcd на m2 падает после отключения питания
story:
  en: >
    `m2` lost power. Since then, its etcd exits immediately and its API server is down.

    - Return to three healthy members.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    На `m2` пропадало питание. С тех пор его etcd сразу завершается, а API-сервер не работает.

    - Верните кластеру трёх исправных участников.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 11
begin: m2
requires:
  - {where: masters, do: expect_standard_etcd}
faults:
  - where: m1
    do: |
      back_up_cluster
      write_orders
  - where: m2
    do: |
      stop_control_plane
      inject etcd-database-corrupt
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
  - en: Read the log with `crictl ps -a` and `crictl logs`. Do the other members have a quorum?
    ru: Прочитайте лог с помощью `crictl ps -a` и `crictl logs`. Есть ли кворум у остальных участников?
  - en: The database on m2 is corrupt, but the others have all the data. Start with `etcdctl member remove`.
    ru: База на m2 повреждена, но у остальных есть все данные. Начните с `etcdctl member remove`.
  - en: >-
      Add one node at a time: stop its etcd, move /var/lib/etcd/member away, and run `etcdctl member add --learner`.
      Put the printed --initial-cluster into its manifest, start it, and run `etcdctl member promote`.
    ru: >-
      Добавляйте узлы по одному: остановите etcd, уберите /var/lib/etcd/member и выполните `etcdctl member add
      --learner`. Впишите выведенный --initial-cluster в манифест, запустите etcd и выполните `etcdctl member
      promote`.
solutions:
  - name:
      en: replace the member
      ru: заменить участника
    steps:
      - where: m2
        do: |
          member_leaves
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
      - where: masters
        do: |
          restore_member "/srv/$NS/current.db"
          systemctl start kubelet
mistakes:
  - name:
      en: only remove the member
      ru: только удалить участника
    fails: [1, 2, 3]
    steps:
      - where: m2
        do: |
          member_leaves
          systemctl start kubelet
  - name:
      en: restore the old backup, and recreate the objects from an export
      ru: восстановить старую копию и заново создать объекты из выгрузки
    fails: [2]
    steps:
      - where: m1
        do: |
          kc get configmaps -A -o json | jq '.items[] | select(.data.payment) | del(.metadata.resourceVersion)' \
            >"/srv/$NS/export.json"
      - where: masters
        do: |
          stop_control_plane
      - where: masters
        do: |
          restore_member "/srv/$NS/backup.db"
          systemctl start kubelet
      - where: m1
        do: |
          api_ready
          kc create namespace "$NS"
          kc create -f "/srv/$NS/export.json"
explanation:
  en: >-
    While a quorum remains, a corrupt member needs no backup: the leader sends the current data to its replacement.
    Remove and add the member instead of only deleting its files, because Raft assumes that a member remembers its
    votes and its log. A report of this panic after a power cycle: github.com/etcd-io/etcd/issues/18096
  ru: >-
    Пока есть кворум, резервная копия не нужна: лидер передаст новому участнику текущие данные. Участника нужно
    удалить и добавить, а не только стереть его файлы: Raft предполагает, что участник помнит свои голоса и журнал.
    Сообщение о таком сбое после отключения питания: github.com/etcd-io/etcd/issues/18096
