number: 206
source: https://github.com/kubernetes/kubernetes/issues/85392
components: [etcd, kube-apiserver]
only: [etcd on masters]
where: one or all masters
do: |
  suites='"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256","TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"'
  edit $MANIFESTS/etcd.yaml "s|^    - --client-cert-auth=true|&\n    - --cipher-suites=$suites|"
  await_edit etcd
complaint: api-down
cause:
  en: >
    The names in `--cipher-suites` on `$TARGET` are in quotes. No shell removes them, so etcd does not recognize the
    names and exits.
  ru: >
    Названия в `--cipher-suites` на `$TARGET` взяты в кавычки. Команда запускается без оболочки, и кавычки остаются,
    поэтому etcd не распознаёт названия и завершается.
evidence:
  - where: target
    do: crictl logs --tail 10 "$(crictl ps -aq --name '^etcd$' --latest)"
    prints: cipher.suite
repair:
  - where: target
    do: |
      sed -i '/--cipher-suites=/s/"//g' $MANIFESTS/etcd.yaml
      systemctl stop kubelet
      crictl pods -q --name '^(etcd|kube-apiserver)-' | xargs -r crictl --timeout=60s rmp -f
      systemctl start kubelet
