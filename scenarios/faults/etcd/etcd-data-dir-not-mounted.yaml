number: 205
source: https://github.com/etcd-io/website/issues/788
components: [etcd, kube-apiserver]
# With kubeadm's flags, etcd would start an empty cluster instead of exiting.
only: [etcd on masters, not stock]
where: masters
values:
  DIRECTORY: [/var/lib/etcd-from-backup, /var/lib/etcd-restored, /data/etcd]
do: |
  edit $MANIFESTS/etcd.yaml 's|--data-dir=/var/lib/etcd$|--data-dir=$DIRECTORY|'
  await_edit etcd
complaint: api-down
cause:
  en: >
    `--data-dir` of etcd on `$TARGET` is `$DIRECTORY`, which is not mounted into the pod. The data is still in
    `/var/lib/etcd`.
  ru: >
    В `--data-dir` у etcd на `$TARGET` указан каталог `$DIRECTORY`, который не смонтирован в под. Данные по-прежнему
    находятся в `/var/lib/etcd`.
evidence:
  - where: target
    do: grep -E 'data-dir|mountPath' $MANIFESTS/etcd.yaml
    prints: data-dir=$DIRECTORY
repair:
  - where: target
    do: |
      sed -i 's|--data-dir=.*|--data-dir=/var/lib/etcd|' $MANIFESTS/etcd.yaml
      systemctl stop kubelet
      crictl pods -q --name '^(etcd|kube-apiserver)-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
