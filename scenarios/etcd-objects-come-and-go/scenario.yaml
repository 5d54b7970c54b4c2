title:
  en: Objects appear and disappear between requests
  ru: Объекты то появляются, то исчезают
story:
  en: >
    A colleague rehearsed a runbook on one node. Now `kubectl -n $NS get configmaps` sometimes finds nothing, although
    every etcd member reports that it is healthy.

    - Make all API servers agree.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    Коллега отрабатывал инструкцию на одном узле. Теперь `kubectl -n $NS get configmaps` иногда ничего не находит,
    хотя каждый участник etcd сообщает, что исправен.

    - Добейтесь одинаковых ответов от всех API-серверов.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 15
begin: m1
requires:
  - {where: masters, do: expect_standard_etcd}
faults:
  - where: m1
    do: |
      back_up_cluster
      write_orders
      stop_control_plane
      restore_alone "/srv/$NS/backup.db" --name m1 --initial-cluster "m1=https://$M1:2380" \
        --initial-advertise-peer-urls "https://$M1:2380"
      api_ready
symptom:
  where: m1
  shows: |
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
  - en: Run `etcdctl member list` on each node, and compare the results.
    ru: Выполните `etcdctl member list` на каждом узле и сравните результаты.
  - en: m1 runs its own cluster from an old backup. Remove its former member from the cluster of m2 and m3.
    ru: На m1 работает отдельный кластер из старой копии. Удалите прежнего участника m1 из кластера m2 и m3.
  - en: >-
      Add one node at a time: stop its etcd, move /var/lib/etcd/member away, and run `etcdctl member add --learner`.
      Put the printed --initial-cluster into its manifest, start it, and run `etcdctl member promote`.
    ru: >-
      Добавляйте узлы по одному: остановите etcd, уберите /var/lib/etcd/member и выполните `etcdctl member add
      --learner`. Впишите выведенный --initial-cluster в манифест, запустите etcd и выполните `etcdctl member
      promote`.
solutions:
  - name:
      en: join m1 to the original cluster
      ru: вернуть m1 в исходный кластер
    steps:
      - where: m1
        do: |
          member_leaves
          member_joins
  - name:
      en: restore all members from a new snapshot of m2
      ru: восстановить всех участников из нового снимка m2
    steps:
      - where: m2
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
    A restore creates a new cluster with a new ID. The snapshot was restored only on m1, so the load balancer
    alternated between two clusters. They cannot be merged: keep the one with the data, and restart the API server of
    the other to clear its cache. A kubeadm cluster that was split by separate restores:
    github.com/kubernetes/kubeadm/issues/2641
  ru: >-
    Восстановление создаёт новый кластер с новым ID. Снимок восстановили только на m1, и балансировщик чередовал два
    кластера. Слить их нельзя: оставьте тот, где есть данные, а API-сервер другого перезапустите, чтобы очистить кеш.
    Кластер kubeadm, распавшийся после раздельных восстановлений: github.com/kubernetes/kubeadm/issues/2641
