title:
  en: The API is down after the loss of two servers
  ru: API не работает после потери двух серверов
story:
  en: >
    Two control-plane servers were destroyed with their disks. Their replacements, `m1` and `m3`, have new addresses,
    certificates and manifests, but no etcd data. No API server works.

    - Rebuild a cluster of three members.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    Два управляющих сервера уничтожены вместе с дисками. У заменивших их `m1` и `m3` новые адреса, есть сертификаты и
    манифесты, но нет данных etcd. Ни один API-сервер не работает.

    - Восстановите кластер из трёх участников.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 20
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
      # With unchanged peer URLs, the empty members would take over the lost members' IDs.
      first=$(member_id "$M1") third=$(member_id "$M3")
      # As the leader, m2 keeps its quorum while the other two cannot reach each other.
      all_members move-leader "$(member_id "$M2")"
      soon 30 member member update "$first" --peer-urls=https://old-m1.invalid:2380
      soon 30 member member update "$third" --peer-urls=https://old-m3.invalid:2380
  - where: m1 m3
    do: |
      stop_control_plane
      rm -r /var/lib/etcd/member
      systemctl start kubelet
symptom:
  where: m2
  shows: |
    ! member endpoint health --command-timeout=1s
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
  - en: Membership changes need a quorum. m2 has newer data than the backup, so copy its data directory first.
    ru: Для изменения состава нужен кворум. Данные на m2 новее резервной копии, поэтому сначала скопируйте их.
  - en: >-
      Start m2 once with --force-new-cluster. Alternatively, restore all members from its member/snap/db with
      --skip-hash-check.
    ru: >-
      Один раз запустите m2 с --force-new-cluster. Или восстановите всех участников из его member/snap/db с флагом
      --skip-hash-check.
  - en: >-
      Add one node at a time: stop its etcd, move /var/lib/etcd/member away, and run `etcdctl member add --learner`.
      Put the printed --initial-cluster into its manifest, start it, and run `etcdctl member promote`.
    ru: >-
      Добавляйте узлы по одному: остановите etcd, уберите /var/lib/etcd/member и выполните `etcdctl member add
      --learner`. Впишите выведенный --initial-cluster в манифест, запустите etcd и выполните `etcdctl member
      promote`.
solutions:
  - name:
      en: force a new cluster on m2, and add the others
      ru: принудительно создать кластер на m2 и добавить остальных
    steps:
      - where: m1 m3
        do: |
          stop_control_plane
      - where: m2
        do: |
          edit "$MANIFESTS/etcd.yaml" 's/^    - etcd$/&\n    - --force-new-cluster/'
          restart_pod etcd
          soon 90 member endpoint health
          edit "$MANIFESTS/etcd.yaml" /--force-new-cluster/d
          restart_pod etcd
          soon 90 member endpoint health
      - where: m1
        do: |
          member_joins
      - where: m3
        do: |
          member_joins
  - name:
      en: restore all members from the database of m2
      ru: восстановить всех участников из базы m2
    steps:
      - where: masters
        do: |
          stop_control_plane
      - where: m2
        do: |
          cp /var/lib/etcd/member/snap/db "/srv/$NS/m2.db"
          copy_to_masters "/srv/$NS/m2.db"
      - where: masters
        do: |
          restore_member "/srv/$NS/m2.db" --skip-hash-check
          systemctl start kubelet
mistakes:
  - name:
      en: restore the old backup on all nodes
      ru: восстановить старую резервную копию на всех узлах
    fails: [2]
    steps:
      - where: masters
        do: |
          stop_control_plane
      - where: masters
        do: |
          restore_member "/srv/$NS/backup.db"
          systemctl start kubelet
explanation:
  en: >-
    Without a majority, etcd cannot even remove its dead members, so you must create a new cluster. A survivor's data
    is usually newer than any backup, although it can lack the last writes. Make sure that the lost members never
    return. A report of a cluster that stayed down after losing two of three members:
    github.com/coreos/etcd-operator/issues/1972
  ru: >-
    Без большинства etcd не может даже удалить отказавших участников, поэтому нужен новый кластер. Данные уцелевшего
    обычно новее любой копии, хотя последних записей в них может не быть. Убедитесь, что потерянные участники не
    вернутся. Сообщение о кластере, который не восстановился после потери двух участников из трёх:
    github.com/coreos/etcd-operator/issues/1972
