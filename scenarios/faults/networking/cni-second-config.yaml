number: 431
source: https://github.com/flannel-io/flannel/issues/1437
components: [cni, runtime]
only: [flannel, containerd]
where: one node
values:
  NETWORK: [containerd-net, bridge, default]
do: |
  test -f /etc/cni/net.d/10-flannel.conflist
  cat >/etc/cni/net.d/10-$NETWORK.conflist <<END
  {
    "cniVersion": "1.0.0",
    "name": "$NETWORK",
    "plugins": [
      {
        "type": "bridge", "bridge": "cni0", "isGateway": true, "ipMasq": true,
        "ipam": {"type": "host-local", "ranges": [[{"subnet": "${POD_CIDR%%,*}"}]], "routes": [{"dst": "0.0.0.0/0"}]}
      },
      {"type": "portmap", "capabilities": {"portMappings": true}}
    ]
  }
  END
  systemctl restart "$RUNTIME"
complaint: pods-do-not-start
cause:
  en: >
    `/etc/cni/net.d/10-$NETWORK.conflist` on `$TARGET` sorts before Flannel's file, so the container runtime uses it
    instead. Its subnet conflicts with the address of `cni0`, so new pods get no network.
  ru: >
    Файл `/etc/cni/net.d/10-$NETWORK.conflist` на `$TARGET` идёт по алфавиту раньше файла Flannel, и среда выполнения
    контейнеров использует его. Его подсеть конфликтует с адресом `cni0`, поэтому новые поды остаются без сети.
evidence:
  - where: target
    do: |
      ls /etc/cni/net.d
    prints: 10-$NETWORK\.conflist
repair:
  - where: target
    do: |
      rm /etc/cni/net.d/10-$NETWORK.conflist
      systemctl restart "$RUNTIME"
