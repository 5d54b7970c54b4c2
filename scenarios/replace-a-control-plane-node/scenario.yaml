title:
  en: Replace a control-plane node
  ru: Замените управляющий узел
story:
  en: >
    The disk of `m3` failed, and the host was reinstalled with the same name and address. `m1` and `m2` still work.

    - Make `m3` a control-plane node with a voting etcd member again.

    You can reach it with `ssh m3`.
  ru: >
    На `m3` отказал диск, и узел переустановили с прежними именем и адресом. `m1` и `m2` работают.

    - Снова сделайте `m3` управляющим узлом с голосующим участником etcd.

    Он доступен через `ssh m3`.
docs:
  - https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/#replacing-a-failed-etcd-member
topology: 3-master
blank: true
only: [flannel, 3 masters]
domain: architecture
competencies: [high-availability, lifecycle]
minutes: 15
begin: m1
prepare:
  - where: m1
    do: |
      init_cluster
      kc apply -f /etc/kubernetes/addons/kube-flannel.yaml
      key=$(kubeadm init phase upload-certs --upload-certs --config /root/kubeadm-config.yaml | tail -1)
      join="$(kubeadm token create --print-join-command) --control-plane --certificate-key $key"
      for node in m2 m3; do ssh $node sh <<<"$join"; done
  - where: m3
    do: reset_node
checks:
  - points: 3
    where: m1
    claim:
      en: etcd has three voting members, and each responds
      ru: В etcd три голосующих участника, и каждый отвечает
    look: |
      [ "$(member member list | grep -c ', started, .*false$')" = 3 ] || found "etcd lacks a voting member"
      member endpoint health --cluster --command-timeout=3s >/dev/null 2>&1 || found "a member does not respond"
    advice:
      en: the etcd member list
      ru: список участников etcd
  - points: 2
    where: m1
    claim:
      en: m3 is Ready, and its API server responds
      ru: m3 в состоянии Ready, и его API-сервер отвечает
    look: |
      API=$M3 kc get node m1 >/dev/null 2>&1 || found "the API server on m3 is not responding"
      expect_node m3
    advice:
      en: the output of kubeadm on m3
      ru: вывод kubeadm на m3
hints:
  - en: The cluster still has the former etcd member and Node of m3. Remove both before you join it.
    ru: В кластере остались прежние участник etcd и Node узла m3. Удалите их перед присоединением.
  - en: See `etcdctl member remove --help` and `kubeadm init phase upload-certs --help`.
    ru: Посмотрите `etcdctl member remove --help` и `kubeadm init phase upload-certs --help`.
solutions:
  - name:
      en: remove the member, and share the certificates through the cluster
      ru: удалить участника и передать сертификаты через кластер
    steps:
      - where: m1
        do: |
          member member remove "$(member member list | awk -F', ' '$3 == "m3" {print $1}')"
          kc delete node m3
          key=$(kubeadm init phase upload-certs --upload-certs --config /root/kubeadm-config.yaml | tail -1)
          echo "$(kubeadm token create --print-join-command) --control-plane --certificate-key $key" | ssh m3 sh
  - name:
      en: remove the member, and copy the certificates
      ru: удалить участника и скопировать сертификаты
    steps:
      - where: m1
        do: |
          member member remove "$(member member list | awk -F', ' '$3 == "m3" {print $1}')"
          kc delete node m3
          tar -cP $PKI/{ca,front-proxy-ca,etcd/ca}.{crt,key} $PKI/sa.{key,pub} | ssh m3 tar -xP
          echo "$(kubeadm token create --print-join-command) --control-plane" | ssh m3 sh
mistakes:
  - name:
      en: delete only the Node
      ru: удалить только Node
    fails: [1, 2]
    steps:
      - where: m1
        do: kc delete node m3
explanation:
  en: >
    Deleting a Node does not remove its etcd member, and etcd does not let an empty member take a former one's place.
    For your own cluster, `labtool plan remove-node` and `labtool plan add-nodes` print these steps.
  ru: >
    Удаление Node не удаляет участника etcd, а etcd не даёт пустому участнику занять место прежнего. Для вашего
    кластера эти шаги печатают `labtool plan remove-node` и `labtool plan add-nodes`.
