title:
  en: 'Every write fails: "database space exceeded"'
  ru: Любая запись завершается ошибкой «database space exceeded»
story:
  en: >
    A faulty client wrote to etcd all night, and has been stopped. kubectl can still read objects, but cannot create
    any.

    - Make the cluster writable, with at least a fifth of the quota free on every member.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    Неисправный клиент всю ночь писал в etcd; его уже остановили. kubectl читает объекты, но не может их создавать.

    - Восстановите запись так, чтобы у каждого участника была свободна хотя бы пятая часть квоты.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 10
begin: m1
requires:
  - {where: masters, do: expect_standard_etcd}
faults:
  - where: m1
    do: |
      back_up_cluster
      write_orders
  - where: masters
    do: |
      quota=$((($(stat -c %s "/srv/$NS/backup.db") / 2 ** 19 + 20) * 2 ** 20))
      edit "$MANIFESTS/etcd.yaml" "s/--quota-backend-bytes=[0-9]*/--quota-backend-bytes=$quota/"
      restart_pod etcd
      api_ready
  - where: m1
    do: |
      until member alarm list | grep -q NOSPACE; do
        while head -c 700000 /dev/urandom | base64 | member put /reporter/status; do :; done
      done
symptom:
  where: m1
  shows: |
    member alarm list | grep -q NOSPACE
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
  - points: 2
    where: m1
    claim:
      en: Every member has at least a fifth of its quota free
      ru: У каждого участника свободна хотя бы пятая часть квоты
    look: |
      status=$(all_members endpoint status -w json) || found "an etcd member is not responding"
      full=$(jq -r '.[] | select(.Status | .dbSize > 0.8 * (.dbSizeQuota // 2147483648)).Endpoint' <<<"$status")
      test -z "$full" || found "over 80% of the quota is used on $(xargs <<<"$full")"
    advice:
      en: the size of each member's database file
      ru: размер файла базы у каждого участника
hints:
  - en: See `etcdctl alarm list` and `etcdctl endpoint status --cluster -w table`.
    ru: Посмотрите `etcdctl alarm list` и `etcdctl endpoint status --cluster -w table`.
  - en: Old revisions fill the database. Compaction frees their pages, but does not shrink the file.
    ru: База заполнена старыми ревизиями. Компактизация освобождает их страницы, но не уменьшает файл.
  - en: Compact to the current revision, defragment every member, and then disarm the alarm.
    ru: Выполните compact до текущей ревизии и defrag для каждого участника, затем снимите тревогу.
solutions:
  - name:
      en: compact, defragment and disarm the alarm
      ru: выполнить компактизацию и дефрагментацию, снять тревогу
    steps:
      - where: m1
        do: |
          member compact --physical "$(member endpoint status -w json | jq '.[0].Status.header.revision')"
          member defrag --cluster --command-timeout=60s
          member alarm disarm
  - name:
      en: raise the quota and disarm the alarm
      ru: увеличить квоту и снять тревогу
    steps:
      - where: masters
        do: |
          edit "$MANIFESTS/etcd.yaml" 's/--quota-backend-bytes=[0-9]*/--quota-backend-bytes=4294967296/'
          restart_pod etcd
          soon 90 member alarm list
      - where: m1
        do: |
          member alarm disarm
mistakes:
  - name:
      en: free the space, but leave the alarm
      ru: освободить место, но не снять тревогу
    fails: [1]
    steps:
      - where: m1
        do: |
          member compact --physical "$(member endpoint status -w json | jq '.[0].Status.header.revision')"
          member defrag --cluster --command-timeout=60s
  - name:
      en: also delete the orders to free space
      ru: заодно удалить заказы, чтобы освободить место
    fails: [2]
    steps:
      - where: m1
        do: |
          member del --prefix "/registry/configmaps/$NS/"
          member compact --physical "$(member endpoint status -w json | jq '.[0].Status.header.revision')"
          member defrag --cluster --command-timeout=60s
          member alarm disarm
explanation:
  en: >-
    The quota limits the file's size, including old revisions and free pages. The NOSPACE alarm blocks writes until it
    is disarmed. It also blocks the API server's periodic compaction, which starts with a write. A Kubernetes scale
    test filled etcd in this way: github.com/kubernetes/kubernetes/issues/94029
  ru: >-
    Квота ограничивает размер файла вместе со старыми ревизиями и свободными страницами. Тревога NOSPACE запрещает
    запись, пока её не снимут. Она блокирует и периодическую компактизацию, которую API-сервер начинает с записи. Так
    etcd переполнился в нагрузочном тесте Kubernetes: github.com/kubernetes/kubernetes/issues/94029
