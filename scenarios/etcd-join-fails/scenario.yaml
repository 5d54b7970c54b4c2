title:
  en: 'A new node cannot join etcd: "unhealthy cluster"'
  ru: "Новый узел не может войти в etcd: «unhealthy cluster»"
story:
  en: >
    `m3` replaces a server that failed last week. It has its certificates, and its etcd manifest is ready in
    `/srv/$NS/etcd.yaml`. However, `etcdctl member add` fails, although `m1` and `m2` are healthy.

    - Make `m3` the third member.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    `m3` заменяет сервер, отказавший на прошлой неделе. Сертификаты на месте, манифест etcd подготовлен в
    `/srv/$NS/etcd.yaml`. Но `etcdctl member add` завершается ошибкой, хотя `m1` и `m2` исправны.

    - Сделайте `m3` третьим участником.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 12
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
      id=$(member_id "$ADDRESS")
      stop_control_plane
      soon 30 others member update "$id" --peer-urls=https://old-m3.invalid:2380
      rm -r /var/lib/etcd/member
      mv "$MANIFESTS/etcd.yaml" "/srv/$NS"
      systemctl start kubelet
symptom:
  where: m3
  shows: |
    member_id old-m3.invalid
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
  - en: Compare `etcdctl member list` on m1 with the servers that exist.
    ru: Сравните вывод `etcdctl member list` на m1 с существующими серверами.
  - en: The failed server is still a member. Remove it before you add the new one.
    ru: Отказавший сервер всё ещё числится участником. Удалите его, прежде чем добавлять новый.
  - en: >-
      Add one node at a time: stop its etcd, move /var/lib/etcd/member away, and run `etcdctl member add --learner`.
      Put the printed --initial-cluster into its manifest, start it, and run `etcdctl member promote`.
    ru: >-
      Добавляйте узлы по одному: остановите etcd, уберите /var/lib/etcd/member и выполните `etcdctl member add
      --learner`. Впишите выведенный --initial-cluster в манифест, запустите etcd и выполните `etcdctl member
      promote`.
solutions:
  - name:
      en: remove the dead member, and add a voting member
      ru: удалить отказавшего участника и добавить голосующего
    steps:
      - where: m3
        do: |
          soon 30 others member remove "$(member_id old-m3.invalid)"
          soon 30 others member add m3 --peer-urls="https://$ADDRESS:2380"
          sed -i "s|--initial-cluster=.*|--initial-cluster=$ETCD_PEERS|" "/srv/$NS/etcd.yaml"
          cp "/srv/$NS/etcd.yaml" "$MANIFESTS"
          restart_pod etcd
  - name:
      en: remove the dead member, and join as a learner
      ru: удалить отказавшего участника и войти в роли learner
    steps:
      - where: m3
        do: |
          soon 30 others member remove "$(member_id old-m3.invalid)"
          stop_control_plane
          cp "/srv/$NS/etcd.yaml" "$MANIFESTS"
          member_joins
mistakes:
  - name:
      en: start etcd without changing the membership
      ru: запустить etcd, не меняя состав кластера
    fails: [1, 2, 3]
    steps:
      - where: m3
        do: |
          cp "/srv/$NS/etcd.yaml" "$MANIFESTS"
  - name:
      en: restore the old backup on all nodes
      ru: восстановить старую резервную копию на всех узлах
    fails: [2]
    steps:
      - where: m3
        do: |
          cp "/srv/$NS/etcd.yaml" "$MANIFESTS"
      - where: masters
        do: |
          stop_control_plane
      - where: masters
        do: |
          restore_member "/srv/$NS/backup.db"
          systemctl start kubelet
explanation:
  en: >-
    A dead member counts toward the quorum until it is removed; deleting its Node does not remove it. A fourth member
    would raise the quorum to three with only two running, so etcd rejects the request. Remove first, then add. A k3s
    cluster had this problem: github.com/k3s-io/k3s/issues/2732
  ru: >-
    Отказавший участник учитывается в кворуме, пока его не удалят; удалить объект Node недостаточно. Четвёртый
    участник поднял бы кворум до трёх при двух работающих, поэтому etcd отклоняет запрос. Сначала удаляйте, потом
    добавляйте. Такой случай в кластере k3s: github.com/k3s-io/k3s/issues/2732
