title:
  en: A recovered etcd member stays alone
  ru: Восстановленный участник etcd остаётся один
story:
  en: >
    After an outage, a colleague recovered etcd on `m1`, and the cluster is taking orders again. The emptied members
    on `m2` and `m3` failed to join, and were removed.

    - Finish the recovery, so that etcd has three members.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    После аварии коллега восстановил etcd на `m1`, и кластер снова принимает заказы. Очищенные участники на `m2` и
    `m3` не смогли присоединиться, и их удалили.

    - Завершите восстановление: в etcd должно быть три участника.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 18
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
      rm -r /var/lib/etcd/member
  - where: m1
    do: |
      restore_alone "/srv/$NS/backup.db" --bump-revision 1000000 --mark-compacted
      api_ready
      write_orders
  - where: m2 m3
    do: |
      systemctl start kubelet
symptom:
  where: m1
  shows: |
    member member list | grep -q localhost:2380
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
  - en: Before you add a member, read every column of `etcdctl member list`.
    ru: Прежде чем добавлять участника, прочитайте все столбцы `etcdctl member list`.
  - en: No other node can reach the peer URL of m1. Correct it with `etcdctl member update`.
    ru: Peer URL участника m1 недоступен другим узлам. Исправьте его командой `etcdctl member update`.
  - en: >-
      Add one node at a time: stop its etcd, move /var/lib/etcd/member away, and run `etcdctl member add --learner`.
      Put the printed --initial-cluster into its manifest, start it, and run `etcdctl member promote`.
    ru: >-
      Добавляйте узлы по одному: остановите etcd, уберите /var/lib/etcd/member и выполните `etcdctl member add
      --learner`. Впишите выведенный --initial-cluster в манифест, запустите etcd и выполните `etcdctl member
      promote`.
solutions:
  - name:
      en: correct the peer URL, and add the members
      ru: исправить peer URL и добавить участников
    steps:
      - where: m1
        do: |
          member member update "$(member member list | cut -d, -f1)" --peer-urls="https://$ADDRESS:2380"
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
      en: add a voting member first, which loses the quorum
      ru: сразу добавить голосующего участника и потерять кворум
    fails: [1, 2, 3]
    steps:
      - where: m1
        do: |
          member member add m2 --peer-urls="https://$M2:2380"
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
    By default, `etcdutl snapshot restore` records http://localhost:2380 as the peer URL, and the manifest's --initial
    flags do not change existing data. One member works, but no other can join. Add members as learners: a second
    voter that cannot start costs the quorum. This blocked a kubeadm join after a restore:
    github.com/kubernetes/kubeadm/issues/2071
  ru: >-
    По умолчанию `etcdutl snapshot restore` записывает peer URL http://localhost:2380, а флаги --initial в манифесте
    не меняют существующие данные. Один участник работает, но другие войти не могут. Добавляйте их как learner: если
    второй голосующий не запустится, кворум пропадёт. Так после восстановления не сработал kubeadm join:
    github.com/kubernetes/kubeadm/issues/2071
