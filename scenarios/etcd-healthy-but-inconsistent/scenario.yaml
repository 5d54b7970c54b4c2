title:
  en: etcd has one leader, but the API servers disagree
  ru: У etcd один лидер, но API-серверы отвечают по-разному
story:
  en: >
    etcd was moved to new disks last night. All three members are healthy and follow one leader, but `kubectl -n $NS
    get configmaps` often finds nothing.

    - Make all members agree.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    Ночью etcd перенесли на новые диски. Все три участника исправны, и лидер у них один, но `kubectl -n $NS get
    configmaps` часто ничего не находит.

    - Добейтесь одинаковых данных у всех участников.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 22
begin: m1
requires:
  - {where: masters, do: expect_standard_etcd}
faults:
  - where: m1
    do: |
      back_up_cluster
      write_orders
  - where: m3
    do: |
      kc -n "$NS" get configmaps # waits until this member has applied the writes
      member snapshot save "$TASK_STATE/newer.db"
  - where: masters
    do: |
      stop_control_plane
  - where: masters
    do: |
      snapshot=$TASK_STATE/newer.db
      test -e "$snapshot" || snapshot=$TASK_STATE/reset.db
      BUMP=1000000 restore_member "$snapshot"
      rm -f "$TASK_STATE/newer.db"
      systemctl start kubelet
      api_ready
symptom:
  where: m1
  shows: |
    API=$M3 kc get namespace "$NS"
    kc get namespace "$NS" 2>&1 | grep -q NotFound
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
  - en: Compare `etcdctl get --prefix --keys-only /registry/configmaps/$NS` on each node.
    ru: Сравните вывод `etcdctl get --prefix --keys-only /registry/configmaps/$NS` на каждом узле.
  - en: "The majority is wrong: only m3 has the orders. Take a snapshot of it before any change."
    ru: "Большинство ошибается: заказы есть только на m3. Сделайте его снимок до любых изменений."
  - en: Stop all members and API servers, and restore that snapshot on every node.
    ru: Остановите всех участников и API-серверы и восстановите этот снимок на каждом узле.
solutions:
  - name:
      en: restore all members from a new snapshot of m3
      ru: восстановить всех участников из нового снимка m3
    steps:
      - where: m3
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
  - name:
      en: shrink the cluster to m3, and add the others again
      ru: оставить в кластере только m3 и заново добавить остальных
    steps:
      - where: m3
        do: |
          for id in $(member member list | grep -v ', m3,' | cut -d, -f1); do
            soon 60 "member member remove $id 2>&1 | grep -E 'removed from|not found'"
          done
      - where: m1 m2
        do: |
          stop_control_plane
      - where: m1
        do: |
          member_joins
      - where: m2
        do: |
          member_joins
mistakes:
  - name:
      en: replace the member that differs from the majority
      ru: заменить участника, который отличается от большинства
    fails: [2]
    steps:
      - where: m3
        do: |
          member_leaves
          member_joins
explanation:
  en: >-
    The members were restored from different snapshots. Raft replicates only new changes, so health checks pass while
    the data differs. `etcdctl endpoint hashkv` shows a difference, but not which member is right. Always restore all
    members from one file. A cluster that was restored from one snapshot per member:
    github.com/kubernetes/kubernetes/issues/89595
  ru: >-
    Участников восстановили из разных снимков. Raft реплицирует только новые изменения, поэтому проверки здоровья
    проходят, хотя данные различаются. `etcdctl endpoint hashkv` показывает расхождение, но не то, кто прав. Всегда
    восстанавливайте всех из одного файла. Кластер, в котором каждого участника восстановили из своего снимка:
    github.com/kubernetes/kubernetes/issues/89595
