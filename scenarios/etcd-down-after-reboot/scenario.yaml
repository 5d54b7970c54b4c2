title:
  en: etcd elects no leader after a planned reboot
  ru: etcd не выбирает лидера после плановой перезагрузки
story:
  en: >
    The cluster ran for a year without maintenance. After a reboot of all nodes, etcd starts on each, but no API
    server works.

    - Repair the cluster without weakening TLS.

    - Lose no data, such as the ConfigMaps in namespace `$NS`; recreated objects do not count.

    On each control-plane node, `/srv/$NS` has the last backup, and `etcdctl.env` to source. Reset discards all
    changes made to the cluster during the task.
  ru: >
    Кластер год работал без обслуживания. После перезагрузки всех узлов etcd запускается на каждом, но ни один
    API-сервер не работает.

    - Восстановите кластер, не ослабляя TLS.

    - Не потеряйте данные, например ConfigMap в пространстве имён `$NS`; созданные заново объекты не засчитываются.

    На каждом управляющем узле в `/srv/$NS` есть последняя резервная копия и `etcdctl.env` для команды source. Сброс
    отменяет все изменения в кластере за время задания.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/
topology: 3-master
only: [3 masters, etcd on masters, not stock]
series: etcd
rolls_back: true
minutes: 14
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
      issue "$PKI/etcd/peer.crt" "$PKI/etcd/ca" "/CN=$NODE" -1 "$(names "$PKI/etcd/peer.crt")"
      stop_control_plane
  - where: masters
    do: |
      systemctl start kubelet
symptom:
  where: m1
  shows: |
    pidof etcd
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
  - en: The etcd logs show why connections between the members fail. Use `crictl logs`.
    ru: В логах etcd видно, почему участники не могут соединиться. Используйте `crictl logs`.
  - en: Check the dates of the certificates in /etc/kubernetes/pki/etcd.
    ru: Проверьте сроки действия сертификатов в /etc/kubernetes/pki/etcd.
  - en: Run `kubeadm certs renew etcd-peer` on each node. Do not copy certificates between nodes.
    ru: Выполните `kubeadm certs renew etcd-peer` на каждом узле. Не копируйте сертификаты между узлами.
solutions:
  - name:
      en: renew the certificates with kubeadm
      ru: обновить сертификаты с помощью kubeadm
    steps:
      - where: masters
        do: |
          kubeadm certs renew etcd-peer
          restart_pod etcd
  - name:
      en: issue certificates for the same keys
      ru: выпустить сертификаты для тех же ключей
    steps:
      - where: masters
        do: |
          issue "$PKI/etcd/peer.crt" "$PKI/etcd/ca" "/CN=$NODE" 365 "$(names "$PKI/etcd/peer.crt")"
          restart_pod kube-apiserver
mistakes:
  - name:
      en: renew only enough certificates for a quorum
      ru: обновить сертификаты только для кворума
    fails: [1, 2, 3]
    steps:
      - where: m1 m2
        do: |
          issue "$PKI/etcd/peer.crt" "$PKI/etcd/ca" "/CN=$NODE" 365 "$(names "$PKI/etcd/peer.crt")"
          soon 60 member endpoint health
  - name:
      en: restore the old backup on all nodes
      ru: восстановить старую резервную копию на всех узлах
    fails: [2]
    steps:
      - where: masters
        do: |
          issue "$PKI/etcd/peer.crt" "$PKI/etcd/ca" "/CN=$NODE" 365 "$(names "$PKI/etcd/peer.crt")"
      - where: masters
        do: |
          stop_control_plane
      - where: masters
        do: |
          restore_member "/srv/$NS/backup.db"
          systemctl start kubelet
explanation:
  en: >-
    The peer certificates had expired. TLS checks dates only during a handshake, so established connections hide the
    problem until a restart. The data is intact, and needs no restore. A report of three members with expired
    certificates: github.com/etcd-io/etcd/issues/15740
  ru: >-
    Истёк срок peer-сертификатов. TLS проверяет даты только при установке соединения, поэтому до перезапуска проблема
    незаметна. Данные целы, и восстанавливать их не нужно. Сообщение о трёх участниках с истёкшими сертификатами:
    github.com/etcd-io/etcd/issues/15740
