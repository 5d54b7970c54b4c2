# yamllint disable rule:line-length
# Accidents, as scripts for `bench/accidents.py`. `source` is the URL of a public report or, for some
# of them, the project's own trial of labtool. Each step runs as root on a node, where variables such
# as $M1 hold the nodes' addresses. A step with `inject` applies a fault of scenarios/faults/, and
# runs like a scenario's script. `confirm` succeeds once the accident is in effect. `expect` must
# match the first cause with its evidence or, if there is none, a note. `repair` is `none` if no
# commands are printed, or else the command that prints them. An accident whose ID
# starts with `kubeadm-` needs a stock lab, and is diagnosed over SSH.
- id: restore-on-one-of-three
  repair: none
  source: a trial of labtool 0.2.0
  story: Restored an etcd snapshot on one of three control-plane nodes, as single-node lessons teach.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      ectl 127.0.0.1 --command-timeout 30s snapshot save /root/snapshot.db
      etcdutl snapshot restore /root/snapshot.db --data-dir /var/lib/etcd-from-backup
      edit /etc/kubernetes/manifests/etcd.yaml 's|^      path: /var/lib/etcd$|&-from-backup|'
  confirm:
    node: m1
    run: |
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      a=$(ectl "$M1" endpoint status -w json | grep -o '"cluster_id": *[0-9]*' | head -1)
      b=$(ectl "$M2" endpoint status -w json | grep -o '"cluster_id": *[0-9]*' | head -1)
      [ -n "$a" ] && [ -n "$b" ] && [ "$a" != "$b" ]
  cause: etcd on m1 runs from a restored snapshot in /var/lib/etcd-from-backup, as a separate one-member cluster whose ID
    differs from that of m2 and m3.
  expect: '^m1 runs a separate etcd cluster: its cluster ID is \w+, but that of m2 and m3 is \w+'
- id: two-etcd-members-stopped
  repair: none
  source: a trial of labtool 0.2.0
  story: Stopped two of three etcd members by moving their manifests away.
  lab: 3-master
  harmless: false
  steps:
  - node: m2
    run: |
      mv /etc/kubernetes/manifests/etcd.yaml /root/etcd.yaml
  - node: m3
    run: |
      mv /etc/kubernetes/manifests/etcd.yaml /root/etcd.yaml
  confirm:
    node: m1
    run: |
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      crictl ps -q --name '^etcd$' | grep -q . &&
        ! timeout 2 bash -c ": </dev/tcp/$M2/2379" && ! timeout 2 bash -c ": </dev/tcp/$M3/2379" &&
        ! ectl "$M1" endpoint health
  cause: etcd is down on m2 and m3, where etcd.yaml was moved out of the manifests directory, so the member on m1 runs without
    quorum.
  expect: ^etcd on m2 and m3 is not running.*does not contain etcd.yaml.*etcd on m1 is running without quorum
- id: apiserver-manifest-bak
  repair: none
  source: a trial of labtool 0.2.0
  story: Left kube-apiserver.yaml.bak in the manifests directory, then added a flag to the original and restarted the kubelet.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      cp /etc/kubernetes/manifests/kube-apiserver.yaml /etc/kubernetes/manifests/kube-apiserver.yaml.bak
      edit /etc/kubernetes/manifests/kube-apiserver.yaml 's|^    - kube-apiserver$|&\n    - --event-ttl=2h|'
      systemctl restart kubelet
      sleep 30
  confirm:
    node: m1
    run: |
      runs_with() { local id; id=$(crictl ps -q --name "^$1\$" | head -1); [ -n "$id" ] && crictl inspect "$id" | grep -qF -- "$2"; }
      kc() { kubectl --request-timeout=8s "$@"; }
      grep -q event-ttl=2h /etc/kubernetes/manifests/kube-apiserver.yaml && test -f /etc/kubernetes/manifests/kube-apiserver.yaml.bak &&
        runs_with kube-apiserver --secure-port && ! runs_with kube-apiserver --event-ttl=2h && kc get --raw /readyz >/dev/null
  cause: On m1, kube-apiserver.yaml and kube-apiserver.yaml.bak define the same static pod; the .bak file is in effect, so
    the new --event-ttl flag is ignored.
  expect: define the same static pod, and kube-apiserver.yaml.bak is in effect
- id: obsolete-feature-gate
  source: a trial of labtool 0.2.0
  story: Gave the API server on m2 an obsolete feature gate.
  lab: 3-master
  harmless: false
  steps:
  - node: m2
    run: |
      inject apiserver-obsolete-feature-gate
  confirm:
    node: m2
    run: |
      logged() { local id; for id in $(crictl ps -aq --name "^$1\$"); do if crictl logs "$id" 2>&1 | grep -qE -- "$2"; then return 0; fi; done; return 1; }
      logged kube-apiserver 'unrecognized feature gate'
  cause: The API server on m2 exits because --feature-gates names RemoveSelfLink, which no longer exists.
  expect: 'Cause: --feature-gates=RemoveSelfLink=false was added.*unrecognized feature gate'
- id: audit-policy-not-mounted
  source: a trial of labtool 0.2.0
  story: Pointed the API server on m2 to a new audit policy without adding a volume mount.
  lab: 3-master
  harmless: false
  steps:
  - node: m2
    run: |
      inject apiserver-audit-policy-not-mounted
  confirm:
    node: m2
    run: |
      logged() { local id; for id in $(crictl ps -aq --name "^$1\$"); do if crictl logs "$id" 2>&1 | grep -qE -- "$2"; then return 0; fi; done; return 1; }
      logged kube-apiserver 'audit-policy.yaml.*no such file'
  cause: The API server on m2 exits because --audit-policy-file names /etc/kubernetes/audit-policy.yaml, which exists on the
    node but is not mounted into the pod.
  expect: audit-policy.yaml, which is not mounted into the pod
- id: cas-regenerated
  repair: none
  source: a trial of labtool 0.2.0
  story: Deleted the certificates on m2, regenerated them and their CAs with kubeadm, and restarted the control plane and
    the kubelet there.
  lab: 3-master
  harmless: false
  steps:
  - node: m2
    run: |
      bounce() { local n id; for n; do id=$(crictl ps -q --name "^$n\$"); [ -n "$id" ] || { echo "$n is not running" >&2; exit 1; }; crictl stop -t 3 $id; done; }
      cd /etc/kubernetes/pki
      cp -a /etc/kubernetes/pki /root/pki-old
      find . \( -name '*.crt' -o -name '*.key' \) ! -name sa.key -delete
      kubeadm init phase certs all --kubernetes-version "$(kubeadm version -o short)" --apiserver-advertise-address "$M2" --control-plane-endpoint "$LB1:6443" --service-cidr 10.96.0.0/16
      for ca in ca.crt front-proxy-ca.crt etcd/ca.crt; do
        test -s $ca
        [ "$(cat $ca)" != "$(cat /root/pki-old/$ca)" ]
      done
      bounce kube-scheduler kube-controller-manager kube-apiserver etcd
      systemctl restart kubelet
      sleep 15
  confirm:
    node: m1
    run: |
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      ectl "$M1" endpoint health && ! ectl "$M2" endpoint health
  cause: m2 has new cluster, etcd and front-proxy CAs that differ from those of m1 and m3, so its components and the rest
    of the cluster do not trust each other.
  expect: 'Cause: m2 has a different CA than m1 and m3'
- id: hostname-changed
  source: a trial of labtool 0.2.0
  story: Changed the host name of m2 and restarted the kubelet (the lab's --hostname-override is removed too, since stock
    kubeadm has none and it would mask the change).
  lab: 3-master
  harmless: false
  steps:
  - node: m2
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      hostname control-2
      echo control-2 >/etc/hostname
      edit /var/lib/kubelet/kubeadm-flags.env 's| *--hostname-override=m2||'
      systemctl restart kubelet
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=8s "$@"; }
      s=$(kc get node m2 -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}') && [ "$s" = Unknown ]
  cause: The host name of m2 is now control-2, so its kubelet acts as node control-2 with the credentials of system:node:m2
    and is forbidden.
  expect: 'Cause: the host name of m2 was changed'
- id: firewall-blocks-udp
  repair: none
  source: https://github.com/flannel-io/flannel/issues/871
  story: Allowed TCP between the nodes but not UDP (a security group in the source, a host firewall here).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      iptables -A INPUT -s "$M1" -p tcp -j ACCEPT
      iptables -A INPUT -s "$M1" -p udp -j DROP
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=8s "$@"; }
      ip=$(kc -n kube-system get pod -l k8s-app=kube-dns --field-selector spec.nodeName=w1 -o jsonpath='{.items[0].status.podIP}')
      rc=0
      curl -s --noproxy '*' -m 3 "http://${ip:?}:8080/health" || rc=$?
      [ $rc = 28 ]
  cause: An iptables INPUT rule on w1 drops UDP from m1, including Flannel's VXLAN on port 8472, so pod traffic between the
    nodes fails.
  expect: a firewall rule on w1 drops packets
- id: static-pod-path-changed
  source: https://github.com/kubernetes/kubernetes/issues/78971
  story: Followed the static pod task on the control-plane node, changed the kubelet's staticPodPath and restarted it.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject kubelet-static-pod-path
  confirm:
    node: m1
    run: |
      systemctl is-active -q kubelet && ids=$(crictl ps -q --name '^(kube-apiserver|etcd)$') && [ -z "$ids" ]
  cause: The kubelet on m1 has staticPodPath /etc/kubelet.d, which is empty, so it stopped the control plane's static pods.
  expect: 'Cause: staticPodPath'
- id: bind-all-for-prometheus
  source: a trial of labtool 0.2.0
  story: Bound the scheduler and the controller manager to 0.0.0.0, for Prometheus.
  lab: 1-master-1-worker
  harmless: true
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      edit /etc/kubernetes/manifests/kube-scheduler.yaml 's|--bind-address=127.0.0.1|--bind-address=0.0.0.0|'
      edit /etc/kubernetes/manifests/kube-controller-manager.yaml 's|--bind-address=127.0.0.1|--bind-address=0.0.0.0|'
  confirm:
    node: m1
    run: |
      curl -fsk --noproxy '*' -m 3 "https://$M1:10259/readyz" && curl -fsk --noproxy '*' -m 3 "https://$M1:10257/healthz"
  cause: 'Nothing is broken: the scheduler and the controller manager on m1 now listen on all addresses.'
  expect: listens on all addresses
- id: etcd-quota-exceeded
  repair: none
  source: https://github.com/kubernetes/kops/issues/4005
  story: Kept writing objects until etcd reached its quota (lowered to 16 MiB here, to save time and disk).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      runs_with() { local id; id=$(crictl ps -q --name "^$1\$" | head -1); [ -n "$id" ] && crictl inspect "$id" | grep -qF -- "$2"; }
      kc() { kubectl --request-timeout=8s "$@"; }
      edit /etc/kubernetes/manifests/etcd.yaml 's|--quota-backend-bytes=.*|--quota-backend-bytes=16777216|'
      for _ in $(seq 45); do
        if runs_with etcd --quota-backend-bytes=16777216 && kc get --raw /readyz >/dev/null; then break; fi
        sleep 2
      done
      runs_with etcd --quota-backend-bytes=16777216
  - node: m1
    run: |
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      kc() { kubectl --request-timeout=8s "$@"; }
      head -c 700000 /dev/urandom >/root/blob
      for i in $(seq 50); do
        kc -n default create configmap "report-$i" --from-file=/root/blob && continue
        if ectl 127.0.0.1 alarm list | grep -q NOSPACE; then exit 0; fi
        sleep 1
      done
      echo "etcd did not reach its quota" >&2
      exit 1
  confirm:
    node: m1
    run: |
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      ectl 127.0.0.1 alarm list | grep -q NOSPACE
  cause: The database of etcd on m1 reached --quota-backend-bytes (16 MiB), so the NOSPACE alarm is active and writes fail.
  expect: NOSPACE alarm.*quota-backend-bytes
- id: second-cni-config
  repair: none
  source: https://github.com/flannel-io/flannel/issues/1437
  story: Unpacked containerd's release archive on a worker, including its default CNI configuration, and pods were recreated.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject cni-second-config
  - node: m1
    run: |
      kubectl -n kube-system delete pod -l k8s-app=kube-dns --field-selector spec.nodeName=w1 --wait=false | grep deleted
  confirm:
    node: w1
    run: |
      journalctl -u containerd --no-pager | grep -q 'already has an IP address different'
  cause: On w1, /etc/cni/net.d/10-containerd-net.conflist sorts before Flannel's file and is used instead; its subnet conflicts
    with cni0, so new pods get no network.
  expect: 10-containerd-net.conflist on w1, which sorts before
- id: kubelet-wrong-cluster-dns
  source: https://github.com/kubernetes/release/issues/188
  story: A package update gave the kubelet a cluster DNS address that is not the kube-dns Service's.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-wrong-cluster-dns
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=8s "$@"; }
      kc get --raw /api/v1/nodes/w1/proxy/configz | grep -qF '"10.96.0.100"'
  cause: clusterDNS of the kubelet on w1 is 10.96.0.100, but kube-dns is 10.96.0.10, so new pods on w1 cannot resolve names.
  expect: clusterDNS in .* on w1 (was changed|is 10.96.0.100)
- id: advertise-address-wrong
  repair: none
  source: https://github.com/k8sp/hadoop/issues/14
  story: The API server advertised an address at which it cannot be reached.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed -E "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply: $1" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      edit /etc/kubernetes/manifests/kube-apiserver.yaml "s#--advertise-address=.*#--advertise-address=$W1#"
  confirm:
    node: m1
    run: |
      [ "$(kubectl --request-timeout=8s get endpointslice kubernetes -o jsonpath='{.endpoints[*].addresses[*]}')" = "$W1" ] && ! curl -sk -m 3 https://10.96.0.1/livez
  cause: --advertise-address of kube-apiserver on m1 is w1's address, so the kubernetes Service has a dead endpoint and pods
    cannot reach the API.
  expect: 'cause: --advertise-address'
- id: apiserver-https-proxy
  source: https://github.com/kubernetes/kubeadm/issues/211
  story: The API server manifest got the shell's proxy variables, with a no_proxy list that omits the workers.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed -E "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply: $1" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      edit /etc/kubernetes/manifests/kube-apiserver.yaml "s#^    env:\$#&\n    - name: HTTPS_PROXY\n      value: http://$M1:3128\n    - name: NO_PROXY\n      value: localhost,127.0.0.1,$M1,10.96.0.0/16#"
  confirm:
    node: m1
    run: |
      pod=$(kubectl --request-timeout=8s -n kube-system get pod -l k8s-app=kube-proxy --field-selector spec.nodeName=w1 -o name) && kubectl --request-timeout=8s -n kube-system logs $pod --tail=1 2>&1 | grep -E 'proxyconnect|:3128' >/dev/null
  cause: kube-apiserver on m1 has HTTPS_PROXY set and w1 is not in NO_PROXY, so its requests to w1's kubelet (logs, exec)
    go to a proxy and fail.
  expect: 'Cause: the variable HTTPS_PROXY'
- id: cni-config-dir-removed
  source: https://github.com/flannel-io/flannel/issues/2039
  story: Removed /etc/cni/net.d on a worker while cleaning up.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      [ -f /etc/cni/net.d/10-flannel.conflist ]
      rm -r /etc/cni/net.d
  confirm:
    node: m1
    run: |
      [ "$(kubectl --request-timeout=8s get node w1 -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}')" = False ]
  cause: /etc/cni/net.d was removed on w1, so containerd has no CNI configuration and the node is NotReady although the Flannel
    pod runs.
  expect: ^/etc/cni/net.d on w1 has no CNI configuration
- id: containerd-cri-disabled
  source: https://github.com/confidential-containers/operator/issues/139
  story: A worker got the config.toml that Docker's containerd package ships, and containerd was restarted.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      crictl info >/dev/null
      printf '%s\n' 'disabled_plugins = ["cri"]' '' '#root = "/var/lib/containerd"' '#state = "/run/containerd"' >/etc/containerd/config.toml
      systemctl restart containerd || true
      sleep 30
  confirm:
    node: w1
    run: |
      ! crictl info >/dev/null 2>&1
  cause: /etc/containerd/config.toml on w1 was replaced by one with disabled_plugins = ["cri"], so the kubelet has no container
    runtime.
  expect: 'ause: disabled_plugins'
- id: coredns-forwarding-loop
  source: https://github.com/kubernetes/kubeadm/issues/1688
  story: The resolv.conf that the kubelets pass to CoreDNS named a loopback stub resolver.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      grep -qx 'resolvConf: /etc/kubernetes/resolv.conf' /var/lib/kubelet/config.yaml
      echo 'nameserver 127.0.0.1' >/etc/kubernetes/resolv.conf
  - node: w1
    run: |
      grep -qx 'resolvConf: /etc/kubernetes/resolv.conf' /var/lib/kubelet/config.yaml
      echo 'nameserver 127.0.0.1' >/etc/kubernetes/resolv.conf
  - node: m1
    run: |
      kubectl -n kube-system delete pod -l k8s-app=kube-dns --timeout=60s
  confirm:
    node: m1
    run: |
      grep -rqsE -- 'Loop .* detected' /var/log/pods/kube-system_coredns-*/
  cause: /etc/kubernetes/resolv.conf on m1 and w1 names a loopback address, so CoreDNS forwards to itself, detects the loop
    and exits.
  expect: so CoreDNS queries itself
- id: default-runtime-binary-missing
  source: https://github.com/NVIDIA/nvidia-container-toolkit/issues/145
  story: Made nvidia containerd's default runtime on a worker where the runtime's binary does not exist.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject containerd-default-runtime-missing
  - node: m1
    run: |
      kubectl create deployment web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 -- /agnhost netexec --http-port=8080
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get events --field-selector reason=FailedCreatePodSandBox -o jsonpath='{.items[*].message}' | grep -E 'nvidia' >/dev/null
  cause: containerd's default runtime on w1 is nvidia, whose BinaryName /usr/bin/nvidia-container-runtime does not exist,
    so no new sandbox starts.
  expect: 'BinaryName: /usr/bin/nvidia-container-runtime was added'
- id: etcd-member-added-never-started
  repair: none
  source: https://github.com/etcd-io/etcd/issues/7820
  story: Ran etcdctl member add on a one-member cluster before the second member existed.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      ectl() { etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt --cert /etc/kubernetes/pki/etcd/healthcheck-client.crt --key /etc/kubernetes/pki/etcd/healthcheck-client.key "$@"; }
      ectl member add w1 --peer-urls=https://$W1:2380
  confirm:
    node: m1
    run: |
      gone() { [ -z "$(crictl ps -q --name "^$1\$")" ]; }
      ectl() { etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt --cert /etc/kubernetes/pki/etcd/healthcheck-client.crt --key /etc/kubernetes/pki/etcd/healthcheck-client.key "$@"; }
      ! gone etcd && ! ectl --command-timeout=4s endpoint health
  cause: A second voting etcd member (w1) was added but never started, so etcd on m1 has 1 of 2 votes and no quorum.
  expect: \(never started\)
- id: etcd-member-data-wiped
  repair: none
  source: https://github.com/etcd-io/etcd/issues/10254
  story: Deleted one etcd member's data and restarted it, expecting it to resync from the others.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      ectl() { etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt --cert /etc/kubernetes/pki/etcd/healthcheck-client.crt --key /etc/kubernetes/pki/etcd/healthcheck-client.key "$@"; }
      id=$(ectl member list | grep ', m1, ' | cut -d, -f1)
      [ -n "$id" ]
      ectl --endpoints https://$M1:2379,https://$M2:2379,https://$M3:2379 move-leader $id
      sleep 3
  - node: m2
    run: |
      retry() { local end=$((SECONDS + $1)); shift; until "$@"; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; exit 1; }; sleep 1; done; }
      gone() { [ -z "$(crictl ps -q --name "^$1\$")" ]; }
      mv /etc/kubernetes/manifests/etcd.yaml /root/etcd.yaml
      retry 40 gone etcd
      rm -r /var/lib/etcd/member
      mv /root/etcd.yaml /etc/kubernetes/manifests/etcd.yaml
  confirm:
    node: m2
    run: |
      grep -rqsE -- 'tocommit.*out of range|already been bootstrapped' /var/log/pods/kube-system_etcd-*/
  cause: etcd's data directory on m2 was emptied while the member stayed registered, so it panics on start (tocommit out of
    range) and must be removed and added again.
  expect: data directory of etcd on m2 was emptied
- id: flannel-network-mismatch
  source: https://github.com/flannel-io/flannel/issues/1983
  story: Flannel's Network and the cluster's pod CIDR differ by a typo (224 for 244).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      cmedit() {
        local old new
        old=$(kubectl -n "$1" get configmap "$2" -o go-template="{{index .data \"$3\"}}")
        new=$(sed -E "$4" <<<"$old")
        [ "$new" != "$old" ] || { echo "edit did not apply: $2" >&2; exit 1; }
        kubectl -n "$1" patch configmap "$2" --type merge -p "$(python3 -c 'import json, sys; print(json.dumps({"data": {sys.argv[1]: sys.argv[2] + "\n"}}))' "$3" "$new")"
      }
      cmedit kube-flannel kube-flannel-cfg net-conf.json 's#10\.244\.0\.0/16#10.224.0.0/16#'
      kubectl -n kube-flannel delete pod -l app=flannel --timeout=60s
  confirm:
    node: w1
    run: |
      grep -rqsE 'does(n.t| not) contain' /var/log/pods/kube-flannel_*/
  cause: Network in the kube-flannel-cfg ConfigMap is 10.224.0.0/16, which does not contain the nodes' pod CIDRs, so Flannel
    on m1 and w1 exits.
  expect: 'Cause: Network in configmap'
- id: flannel-route-removed
  source: https://github.com/kubernetes/kubernetes/issues/9580
  story: Removed the overlay's route from a worker's routing table while changing its network setup.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      retry() { local end=$((SECONDS + $1)); shift; until "$@"; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; exit 1; }; sleep 1; done; }
      kubectl create deployment web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 -- /agnhost netexec --http-port=8080
      kubectl rollout status deployment/web --timeout=60s
      ip=$(kubectl --request-timeout=8s get pod -l app=web -o jsonpath='{.items[0].status.podIP}')
      retry 20 curl -sf -m 2 http://$ip:8080/hostname
  - node: w1
    run: |
      inject flannel-routes-removed
  confirm:
    node: m1
    run: |
      ip=$(kubectl --request-timeout=8s get pod -l app=web -o jsonpath='{.items[0].status.podIP}') && [ -n "$ip" ] && ! curl -sf -m 4 http://$ip:8080/hostname
  cause: w1 has no route to m1's pod subnet through flannel.1, so pod traffic between the nodes fails.
  expect: ^w1 has no route to
- id: kubelet-serving-cert-empty
  source: https://github.com/kubernetes/kubernetes/issues/34956
  story: A provisioning step left a worker's kubelet certificate and key as empty files, and the kubelet was restarted.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-serving-cert-empty
  confirm:
    node: w1
    run: |
      ! curl -sf -m 2 http://127.0.0.1:10248/healthz && journalctl -u kubelet --since -1min --no-pager | grep -E -- 'PEM|kubelet\.(crt|key)' >/dev/null
  cause: The kubelet on w1 exits because its serving certificate and key, /var/lib/kubelet/pki/kubelet.crt and kubelet.key,
    are empty.
  expect: kubelet.crt on w1 is not a certificate
- id: load-balancer-port-mismatch
  repair: none
  source: https://github.com/charmed-kubernetes/bundle/issues/164
  story: The API load balancer listened on port 443 while all clients were configured for another port.
  lab: 3-master
  harmless: false
  steps:
  - node: lb1
    run: |
      inject haproxy-wrong-port
  confirm:
    node: m1
    run: |
      curl -skf -m 3 https://$LB1:443/readyz && ! curl -sk -m 3 https://$LB1:6443/readyz
  cause: HAProxy on lb1 binds port 443 instead of 6443, so the cluster's API endpoint refuses connections although all API
    servers are healthy.
  expect: from `bind :6443` to `bind :443`
- id: node-authorizer-removed
  source: https://github.com/kubernetes/kubeadm/issues/592
  story: Overwrote the API server manifest with one that has --authorization-mode=RBAC only.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject node-authorizer-removed
      sleep 45
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s auth can-i get nodes/w1 --as system:node:w1 --as-group system:nodes 2>/dev/null | grep -w ^no >/dev/null
  cause: --authorization-mode of kube-apiserver on m1 lacks Node, so all kubelets' requests are forbidden and the nodes become
    NotReady.
  expect: 'ause: --authorization-mode'
- id: kubelet-restarted-without-node-authorizer
  source: a trial of labtool 0.6.0
  story: Removed the Node authorizer, and then restarted the kubelet because the node was NotReady.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject node-authorizer-removed
      restart_pod kube-apiserver
      api_ready
  confirm:
    node: m1
    run: |
      journalctl -u kubelet --since=-10s --no-pager | grep 'Unable to register node.*forbidden' >/dev/null
  cause: --authorization-mode of kube-apiserver on m1 lacks Node. The kubelet cannot register, so it ignores an edit of the manifest.
  expect: 'ause: --authorization-mode'
- id: kubelet-restarted-without-api-server
  source: a trial of labtool 0.6.0
  story: Misspelled a flag of the API server, and then restarted the kubelet because kubectl failed.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject apiserver-flag-misspelled
      restart_pod kube-apiserver
  confirm:
    node: m1
    run: |
      crictl logs "$(crictl ps -aq --name kube-apiserver --latest)" 2>&1 | grep 'unknown flag' >/dev/null
  cause: The API server on m1 exits because of an unknown flag. The kubelet cannot register, so it ignores an edit of the manifest.
  expect: unknown flag
- id: manifest-corrected-after-kubelet-restart
  source: a trial of labtool 0.6.0
  story: Misspelled a flag of the API server, restarted the kubelet because kubectl failed, and then corrected the flag.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      cp /etc/kubernetes/manifests/kube-apiserver.yaml /root
      inject apiserver-flag-misspelled
      restart_pod kube-apiserver
      until crictl logs "$(crictl ps -aq --name kube-apiserver --latest)" 2>&1 | grep 'unknown flag' >/dev/null; do sleep 1; done
      cp /root/kube-apiserver.yaml /etc/kubernetes/manifests
      sleep 40
  confirm:
    node: m1
    run: |
      ! pgrep -x kube-apiserver
  cause: The kubelet on m1 cannot register, so it does not replace the API server's pod, although its manifest is correct again.
  expect: has not applied
- id: node-authorizer-restored-after-kubelet-restart
  source: a trial of labtool 0.6.0
  story: Removed the Node authorizer, restarted the kubelet because the node was NotReady, and then added the authorizer again.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject node-authorizer-removed
      restart_pod kube-apiserver
      api_ready
      sed -i 's/--authorization-mode=RBAC/--authorization-mode=Node,RBAC/' /etc/kubernetes/manifests/kube-apiserver.yaml
      sleep 40
  confirm:
    node: m1
    run: |
      pgrep -f 'kube-apiserver.*--authorization-mod[e]=RBAC'
  cause: The kubelet on m1 cannot register, so it does not replace the API server's pod, although its manifest is correct again.
  expect: has not applied
- id: node-authorizer-restored-and-kubelet-restarted-again
  source: a trial of labtool 0.6.0
  story: Removed the Node authorizer, restarted the kubelet, added the authorizer again, and restarted the kubelet once more.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject node-authorizer-removed
      restart_pod kube-apiserver
      api_ready
      sed -i 's/--authorization-mode=RBAC/--authorization-mode=Node,RBAC/' /etc/kubernetes/manifests/kube-apiserver.yaml
      systemctl restart kubelet
      sleep 40
  confirm:
    node: m1
    run: |
      pgrep -f 'kube-apiserver.*--authorization-mod[e]=RBAC'
  cause: The kubelet on m1 cannot register, so it does not stop the old API server, which holds the port that the new one needs.
  expect: has not stopped
- id: node-object-deleted
  repair: none
  source: https://issues.redhat.com/browse/RFE-2971
  story: Deleted the Node object of a running worker by mistake.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl delete node w1
      sleep 20
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get node w1 2>&1 | grep NotFound >/dev/null
  cause: The Node object w1 was deleted, and its running kubelet registers again only when it is restarted.
  expect: the Node w1 does not exist
- id: psp-admission-plugin
  source: https://github.com/k3s-io/k3s/issues/516
  story: Enabled the PodSecurityPolicy admission plugin on an API server that does not have it.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject admission-plugin-removed
  confirm:
    node: m1
    run: |
      grep -rqsE -- 'PodSecurityPolicy.* is unknown|unknown admission plugin' /var/log/pods/kube-system_kube-apiserver-*/
  cause: kube-apiserver on m1 exits because --enable-admission-plugins names the unknown plugin PodSecurityPolicy.
  expect: 'Cause: --enable-admission-plugins'
- id: service-account-issuer-changed
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/107031
  story: Replaced the API server's service account issuer on a running cluster without keeping the old one.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed -E "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply: $1" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      edit /etc/kubernetes/manifests/kube-apiserver.yaml 's#--service-account-issuer=.*#--service-account-issuer=https://kubernetes.default.svc#'
  confirm:
    node: m1
    run: |
      runs() { local id; id=$(crictl ps -q --name "^$1\$") && [ -n "$id" ] && crictl inspect $id | grep -F -- "$2" >/dev/null; }
      runs kube-apiserver 'issuer=https://kubernetes.default.svc"' && kubectl --request-timeout=8s get --raw /readyz && grep -rqs 'invalid bearer token' /var/log/pods/kube-system_kube-apiserver-*/
  cause: --service-account-issuer of kube-apiserver on m1 was changed, so the tokens that running pods (kube-proxy, Flannel,
    CoreDNS) hold are rejected as Unauthorized.
  expect: 'Cause: --service-account-issuer'
- id: apiserver-gomemlimit
  source: https://github.com/rwlove/home-ops/pull/12722
  story: Set GOMEMLIMIT for the API server to reduce its memory usage.
  lab: 1-master-1-worker
  harmless: true
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed -E "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply: $1" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      edit /etc/kubernetes/manifests/kube-apiserver.yaml 's#^    env:$#&\n    - name: GOMEMLIMIT\n      value: 4GiB#'
  confirm:
    node: m1
    run: |
      runs() { local id; id=$(crictl ps -q --name "^$1\$") && [ -n "$id" ] && crictl inspect $id | grep -F -- "$2" >/dev/null; }
      cpready() { kubectl --request-timeout=8s get --raw /readyz >/dev/null && curl -skf -m 3 https://127.0.0.1:10257/healthz >/dev/null && curl -skf -m 3 https://127.0.0.1:10259/readyz >/dev/null && kubectl --request-timeout=8s -n kube-system wait pod --all --for=condition=Ready --timeout=3s >/dev/null; }
      runs kube-apiserver 'GOMEMLIMIT' && cpready && sleep 5 && cpready
  cause: 'Nothing is broken: kube-apiserver on m1 has a soft memory limit of 4 GiB.'
  expect: GOMEMLIMIT
- id: stale-metrics-apiservice
  source: https://github.com/kubernetes/kubernetes/issues/60807
  story: Removed metrics-server but left its APIService, and then a namespace would not finish deleting.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl create namespace staging
      kubectl apply -f - <<'END'
      apiVersion: apiregistration.k8s.io/v1
      kind: APIService
      metadata: {name: v1beta1.metrics.k8s.io}
      spec:
        group: metrics.k8s.io
        version: v1beta1
        groupPriorityMinimum: 100
        versionPriority: 100
        insecureSkipTLSVerify: true
        service: {namespace: kube-system, name: metrics-server}
      END
      sleep 8
      kubectl delete namespace staging --wait=false
  confirm:
    node: m1
    run: |
      [ "$(kubectl --request-timeout=8s get namespace staging -o jsonpath='{.status.conditions[?(@.type=="NamespaceDeletionDiscoveryFailure")].status}')" = True ]
  cause: The APIService v1beta1.metrics.k8s.io points to a Service that does not exist, so API discovery on m1 fails and namespaces
    stay Terminating.
  expect: APIService v1beta1.metrics.k8s.io is not available
- id: etcd-server-cert-expired
  source: https://github.com/kubernetes/kubeadm/issues/2989
  story: Upgrades renewed the other certificates but not etcd's serving certificate, which expired.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject etcd-server-cert-expired
  confirm:
    node: m1
    run: |
      grep -rqsE -- 'certificate has expired' /var/log/pods/kube-system_kube-apiserver-*/
  cause: etcd's serving certificate /etc/kubernetes/pki/etcd/server.crt on m1 has expired, so the API server cannot connect
    to etcd.
  expect: etcd/server.crt on m1 expired
- id: cluster-admins-binding-missing
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/3308
  story: Ended up without the kubeadm:cluster-admins ClusterRoleBinding that admin.conf depends on.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject admin-binding-deleted
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get nodes 2>&1 | grep Forbidden >/dev/null
  cause: The ClusterRoleBinding kubeadm:cluster-admins is missing, so admin.conf's user is authenticated by m1 but forbidden
    to do anything.
  expect: 'ause: clusterrolebinding kubeadm:cluster-admins was deleted'
- id: apiserver-cert-removed
  source: https://github.com/kontena/pharos-cluster/issues/434
  story: Removed apiserver.crt to have it regenerated, but only restarted the control plane.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      bounce() { local id; id=$(crictl ps -q --name "^$1\$"); [ -n "$id" ] || { echo "$1 is not running" >&2; exit 1; }; crictl stop --timeout 3 $id; }
      rm /etc/kubernetes/pki/apiserver.crt
      bounce kube-apiserver
  confirm:
    node: m1
    run: |
      gone() { [ -z "$(crictl ps -q --name "^$1\$")" ]; }
      gone kube-apiserver && grep -rqs 'apiserver.crt: no such file' /var/log/pods/kube-system_kube-apiserver-*/
  cause: kube-apiserver on m1 exits because /etc/kubernetes/pki/apiserver.crt is missing.
  expect: apiserver.crt
- id: cpu-manager-policy-static
  repair: none
  source: https://github.com/siderolabs/talos/issues/7504
  story: Switched a worker's CPU manager policy to static without deleting its checkpoint file.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-cpu-manager-policy
  confirm:
    node: w1
    run: |
      ! curl -sf -m 2 http://127.0.0.1:10248/healthz && journalctl -u kubelet --since -1min --no-pager | grep -E -- 'differs from state checkpoint' >/dev/null
  cause: 'The kubelet on w1 exits because cpuManagerPolicy: static differs from the policy "none" in /var/lib/kubelet/cpu_manager_state.'
  expect: 'ause: cpuManagerPolicy'
- id: kubelet-removed-network-plugin-flag
  source: https://github.com/kubernetes/website/issues/36896
  story: After a kubelet upgrade, a worker's kubeadm-flags.env still had a flag from the dockershim days.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-removed-flag
  confirm:
    node: w1
    run: |
      journalctl -u kubelet -n 1000 --no-pager | grep -q 'unknown flag: --network-plugin' && ! curl -sf -m 2 http://127.0.0.1:10248/healthz
  cause: The kubelet on w1 exits at startup because /var/lib/kubelet/kubeadm-flags.env passes the removed flag --network-plugin.
  expect: 'the kubelet rejects a flag .*unknown flag: --network-plugin'
- id: coredns-hosts-without-fallthrough
  source: https://github.com/coredns/coredns/issues/3276
  story: Added a hosts block with one private name to the Corefile; that name resolved, but Service names no longer did.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject corefile-hosts-without-fallthrough
  - node: m1
    run: |
      kubectl -n kube-system rollout status deployment coredns --timeout=120s
  confirm:
    node: m1
    run: |
      lookup() { dig +short +time=2 +tries=1 "@$(kubectl -n kube-system get service kube-dns -o jsonpath='{.spec.clusterIP}')" "$1" | grep -E '^[0-9.]+$'; }
      domain=$(awk '$1 == "clusterDomain:" {print $2}' /var/lib/kubelet/config.yaml)
      lookup files.corp.example && ! lookup "kubernetes.default.svc.$domain" && sleep 6 &&
        lookup files.corp.example && ! lookup "kubernetes.default.svc.$domain"
  cause: The hosts block added to the Corefile in the coredns ConfigMap has no fallthrough, so it takes every query and cluster
    names never reach the kubernetes plugin.
  expect: '`hosts \{; \S+ files.corp.example; \}` was added'
- id: etcd-certs-copied-from-first-master
  source: https://github.com/etcd-io/etcd/issues/15949
  story: Renewed certificates on one control-plane node only, copied them to the other two and restarted (only etcd's here).
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      cd /etc/kubernetes/pki/etcd
      openssl x509 -in peer.crt -noout -checkip "$M2" | grep -q 'NOT match'
      for host in m2 m3; do scp -o BatchMode=yes server.crt server.key peer.crt peer.key "$host:/etc/kubernetes/pki/etcd/"; done
  - node: m2
    run: |
      bounce() { local id; id=$(crictl ps -q --name "^$1\$"); [ -n "$id" ] || { echo "$1 is not running" >&2; exit 1; }; crictl stop --timeout 2 $id; }
      bounce etcd
  - node: m3
    run: |
      bounce() { local id; id=$(crictl ps -q --name "^$1\$"); [ -n "$id" ] || { echo "$1 is not running" >&2; exit 1; }; crictl stop --timeout 2 $id; }
      bounce etcd
  confirm:
    node: m1
    run: |
      lastlog() { crictl logs --tail 400 "$(crictl ps -a -q --name "^$1\$" | head -1)" 2>&1; }
      p=/etc/kubernetes/pki/etcd
      nc -z -w 2 "$M2" 2380 && nc -z -w 2 "$M3" 2380 &&
        lastlog etcd | grep -qE 'certificate is valid for|does not match any' &&
        ! etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --command-timeout 3s --endpoints https://127.0.0.1:2379 endpoint health
  cause: m2 and m3 have copies of m1's etcd peer and server certificates, whose SANs lack their own addresses, so the members
    reject each other and etcd has no quorum.
  expect: ^etcd on m2 .*server.crt on m2 is not valid for
- id: scheduler-config-without-kubeconfig
  repair: none
  source: https://github.com/kubernetes/website/issues/27816
  story: Mounted a scheduler configuration file and passed it with --config, not knowing that the --kubeconfig flag is then
    ignored.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject scheduler-config-without-kubeconfig
  confirm:
    node: m1
    run: |
      lastlog() { crictl logs --tail 400 "$(crictl ps -a -q --name "^$1\$" | head -1)" 2>&1; }
      lastlog kube-scheduler | grep -qE 'no configuration has been provided|unable to load in-cluster configuration'
  cause: The file that the scheduler on m1 gets with --config lacks clientConnection.kubeconfig and makes it ignore --kubeconfig,
    so it exits without an API configuration.
  expect: --config=/etc/kubernetes/scheduler-config.yaml was added
- id: etcd-db-corrupt-after-power-cut
  repair: none
  source: https://github.com/etcd-io/etcd/issues/17772
  story: The only etcd member no longer started because its database file was damaged (pages are zeroed here while etcd is
    stopped).
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject etcd-database-corrupt
  confirm:
    node: m1
    run: |
      lastlog() { crictl logs --tail 400 "$(crictl ps -a -q --name "^$1\$" | head -1)" 2>&1; }
      lastlog etcd | grep -qE 'panic|"level":"fatal"' && ! nc -z -w 2 127.0.0.1 2379
  cause: etcd's database file /var/lib/etcd/member/snap/db on m1 is corrupt, so etcd crashes at startup and the API is down.
  expect: data directory of etcd on m1 was emptied or damaged
- id: coredns-role-lacks-endpointslices
  repair: none
  source: https://github.com/coredns/coredns/issues/5495
  story: Upgraded CoreDNS but kept an older ClusterRole, which says nothing about EndpointSlices.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject coredns-role-lacks-endpointslices
  confirm:
    node: m1
    run: |
      kubectl -n kube-system logs -l k8s-app=kube-dns --tail=100 | grep -q 'endpointslices.*forbidden'
  cause: The ClusterRole system:coredns does not allow listing and watching EndpointSlices, so CoreDNS never syncs or becomes
    ready.
  expect: endpointslices.* was removed from clusterrole system:coredns
- id: corefile-unknown-plugin
  source: https://github.com/coredns/kubernetai/issues/22
  story: Switched the Corefile to an external plugin that the stock CoreDNS image does not contain.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      old=$(kc -n kube-system get pods -l k8s-app=kube-dns -o name)
      inject corefile-unknown-plugin
      kc -n kube-system wait --for=delete $old --request-timeout=0 --timeout=90s
  confirm:
    node: m1
    run: |
      kubectl -n kube-system logs -l k8s-app=kube-dns --tail=20 | grep -q 'Unknown directive'
  cause: The Corefile in the coredns ConfigMap uses the unknown directive kubernetai, so CoreDNS exits at startup.
  expect: Unknown directive 'kubernetai'
- id: kubelet-resolv-conf-missing
  source: https://github.com/ivanfioravanti/kubernetes-the-hard-way-on-azure/issues/30
  story: The kubelet was configured with systemd-resolved's file on a host that does not run systemd-resolved, and new pods
    never started.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      agnhost_image() { crictl images -o json | jq -er '[.images[].repoTags[]? | select(contains("/agnhost:"))][0]'; }
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      [ ! -e /run/systemd/resolve/resolv.conf ]
      edit /var/lib/kubelet/config.yaml 's|^resolvConf: .*|resolvConf: /run/systemd/resolve/resolv.conf|'
      systemctl restart kubelet
      image=$(agnhost_image)
      kubectl create deployment web --image="$image" -- /agnhost netexec --http-port=8080
  confirm:
    node: m1
    run: |
      kubectl get events | grep 'resolve/resolv.conf: no such file'
  cause: resolvConf in /var/lib/kubelet/config.yaml on m1 names /run/systemd/resolve/resolv.conf, which does not exist, so
    no pod sandbox can be created.
  expect: 'Cause: resolvConf in /var/lib/kubelet/config.yaml on m1 names'
- id: firewall-blocks-kubelet-port
  source: https://github.com/kubernetes/kubeadm/issues/1520
  story: Pods ran, but kubectl exec to a worker's pods failed with no route to host on port 10250 (reproduced with the reject
    rule that firewalld uses).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject firewall-blocks-kubelet-port
  confirm:
    node: m1
    run: |
      kubectl get node w1 && ! nc -z -w 2 "$W1" 10250 && ! kubectl --request-timeout=8s get --raw /api/v1/nodes/w1/proxy/healthz
  cause: An iptables INPUT rule on w1 rejects TCP port 10250, so the API server cannot reach that kubelet for logs and exec.
  expect: 'Cause: a firewall rule on w1 drops packets'
- id: kube-proxy-stale-server
  source: https://github.com/kubernetes/kubeadm/issues/905
  story: The kubeconfig of kube-proxy named a control-plane node that no longer exists, and kube-proxy restarted.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject kube-proxy-old-api-address
  confirm:
    node: m1
    run: |
      kubectl -n kube-system logs -l k8s-app=kube-proxy --tail=20 | grep -q '\.241:6443'
  cause: kubeconfig.conf in the kube-proxy ConfigMap names an address where no node exists, so kube-proxy programs no new Services.
  expect: 'kube-proxy on m1 is running but not healthy\. Cause: .*server in configmap kube-system/kube-proxy'
- id: controller-kubeconfigs-old-address
  source: https://github.com/kubernetes-sigs/kind/pull/2671
  story: After a control-plane node's address changed, the kubeconfigs of the controller manager and the scheduler kept the old one.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      sed -i "s|https://$M1:|https://${M1%.*}.19:|" /etc/kubernetes/{scheduler,controller-manager}.conf
      crictl stop $(crictl ps -q --name '^kube-(scheduler|controller-manager)$')
  confirm:
    node: m1
    run: |
      [ "$(crictl ps -q --name '^kube-(scheduler|controller-manager)$' | wc -l)" = 2 ]
  cause: controller-manager.conf and scheduler.conf on m1 name an old address, so neither component reaches the API.
  expect: 'is running but cannot use the API\. Cause: \S+\.conf on m1 has the wrong server'
- id: controller-manager-cluster-cidr-changed
  source: https://github.com/kubernetes/kubernetes/issues/75461
  story: Tried to move a running cluster to another pod network by changing the controller manager's flag.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject controller-manager-cluster-cidr-changed
  confirm:
    node: m1
    run: |
      grep -qs 'out the range of cluster cidr' /var/log/pods/kube-system_kube-controller-manager-*/*/*.log
  cause: The new --cluster-cidr does not contain the node's pod CIDR, so the controller manager exits whenever it becomes the leader.
  expect: 'exits with code 1\. Cause: --cluster-cidr .* is out the range of cluster cidr'
- id: corefile-zone-is-cluster-name
  source: https://github.com/kubernetes-sigs/kubespray/pull/2890
  story: A template put the cluster's name in the Corefile where the DNS domain belongs.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject corefile-wrong-zone
  - node: m1
    run: |
      kubectl -n kube-system rollout status deployment coredns --timeout=150s
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      steady() { local i p; for i in 1 2 3 4; do kc get --raw /readyz >/dev/null || return 1; p=$(kc get pods -A --no-headers) || return 1; awk '{split($3, r, "/"); if (r[1] != r[2] || $4 != "Running") bad = 1} END {exit bad}' <<<"$p" || return 1; kc wait --for=condition=Ready nodes --all --timeout=5s >/dev/null || return 1; sleep 5; done; }
      domain=$(awk '$1 == "clusterDomain:" {print $2}' /var/lib/kubelet/config.yaml)
      dns=$(kc -n kube-system get service kube-dns -o jsonpath='{.spec.clusterIP}')
      api=$(kc get service kubernetes -o jsonpath='{.spec.clusterIP}')
      steady || exit 1
      [ "$(dig +short +time=2 +tries=1 "@$dns" kubernetes.default.svc.prod.internal)" = "$api" ]
      [ "$(dig +short +time=2 +tries=1 "@$dns" "kubernetes.default.svc.$domain")" != "$api" ]
  cause: The Corefile's kubernetes plugin serves the zone prod.internal instead of the kubelets' cluster domain, so no Service
    name resolves in pods.
  expect: 'ause: a line in configmap kube-system/coredns was changed from `kubernetes cluster\.local'
- id: kube-proxy-config-key-lost
  source: https://github.com/kubernetes/minikube/issues/2378
  story: A tool rewrote kube-proxy's ConfigMap and left out the configuration file.
  lab: 1-node
  harmless: false
  repair: none
  steps:
  - node: m1
    run: |
      kubectl -n kube-system patch configmap kube-proxy --type=json -p '[{"op":"remove","path":"/data/config.conf"}]'
      kubectl -n kube-system delete pods -l k8s-app=kube-proxy --timeout=90s
  confirm:
    node: m1
    run: |
      newest() { crictl ps -a -q --name "^$1\$" | head -1 | grep .; }
      crashing() { local s; s=$(crictl inspect "$(newest "$1")") && grep -q CONTAINER_EXITED <<<"$s" && grep -Eq '"attempt": *([2-9]|[1-9][0-9])' <<<"$s"; }
      crashing kube-proxy
      crictl logs "$(newest kube-proxy)" 2>&1 | grep -q config.conf
  cause: The ConfigMap kube-system/kube-proxy lacks the key config.conf, so kube-proxy crashes and Service changes are no
    longer programmed.
  expect: 'Cause: the key config\.conf was removed from configmap kube-system/kube-proxy'
- id: external-cloud-provider-without-controller
  repair: none
  source: https://github.com/digitalocean/digitalocean-cloud-controller-manager/issues/281
  story: Ran the kubelet with an external cloud provider, but no cloud controller ever initialized the node.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      edit /etc/default/kubelet 's|^KUBELET_EXTRA_ARGS=$|&--cloud-provider=external|'
      systemctl restart kubelet
      # The kubelet adds this taint when it registers with that flag.
      kubectl taint node m1 --overwrite node.cloudprovider.kubernetes.io/uninitialized=true:NoSchedule
      kubectl -n kube-system delete pods -l k8s-app=kube-dns --timeout=120s
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      systemctl is-active -q kubelet
      [ "$(kc -n kube-system get pods -l k8s-app=kube-dns -o jsonpath='{.items[*].status.conditions[?(@.type=="PodScheduled")].reason}')" = 'Unschedulable Unschedulable' ]
  cause: m1 keeps the taint node.cloudprovider.kubernetes.io/uninitialized, because its kubelet has --cloud-provider=external and no cloud controller manager runs, so CoreDNS and other pods cannot be scheduled.
  expect: 'uninitialized.*because --cloud-provider=external was added'
- id: node-cidr-allocation-off
  source: https://github.com/kubernetes/community/issues/5339
  story: The controller manager lacked the flags that hand out pod subnets, and Flannel crashed on a node that registered afterwards.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      newest() { crictl ps -a -q --name "^$1\$" | head -1 | grep .; }
      f=/etc/kubernetes/manifests/kube-controller-manager.yaml
      old=$(newest kube-controller-manager)
      edit $f '/^    - --allocate-node-cidrs=true$/d; /^    - --cluster-cidr=/d'
      for i in $(seq 90); do now=$(crictl ps -q --name '^kube-controller-manager$'); [ -n "$now" ] && [[ $now != *"$old"* ]] && break; sleep 1; done
      [ -n "$now" ]
      [[ $now != *"$old"* ]]
      sleep 25
  - node: w1
    run: |
      systemctl stop kubelet
  - node: m1
    run: |
      kubectl delete node w1
      kubectl delete pods -A --field-selector spec.nodeName=w1 --force --grace-period=0
  - node: w1
    run: |
      systemctl start kubelet
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      cidr=$(kc get node w1 -o jsonpath='{.spec.podCIDR}')
      [ -z "$cidr" ]
      [ "$(kc -n kube-flannel get pods --field-selector spec.nodeName=w1 -o jsonpath='{.items[0].status.containerStatuses[0].restartCount}')" -ge 2 ]
  cause: kube-controller-manager lacks --allocate-node-cidrs and --cluster-cidr, so the re-registered node w1 has no podCIDR and Flannel crashes there.
  expect: 'no pod CIDR, because --allocate-node-cidrs=true was removed'
- id: kubelet-client-identity-wrong
  source: https://github.com/opsnull/follow-me-install-kubernetes-cluster/issues/278
  story: The API server used a hand-made certificate for the user "kubernetes" towards kubelets, and logs and exec were refused.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      inject apiserver-kubelet-client-wrong-user
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      steady() { local i p; for i in 1 2 3 4; do kc get --raw /readyz >/dev/null || return 1; p=$(kc get pods -A --no-headers) || return 1; awk '{split($3, r, "/"); if (r[1] != r[2] || $4 != "Running") bad = 1} END {exit bad}' <<<"$p" || return 1; kc wait --for=condition=Ready nodes --all --timeout=5s >/dev/null || return 1; sleep 5; done; }
      kc -n kube-system logs etcd-m1 --tail=1 2>&1 | grep -q 'user=kubernetes,'
      steady || exit 1
  cause: apiserver-kubelet-client.crt on m1 was reissued with CN=kubernetes, a user without RBAC access to the kubelet API, so logs, exec and port-forward are forbidden.
  expect: 'Cause: .*apiserver-kubelet-client.crt on m1 was replaced, and identifies the user kubernetes'
- id: etcd-data-dir-not-mounted
  repair: none
  source: https://github.com/etcd-io/website/issues/788
  story: Restored a snapshot to a new directory and changed etcd's --data-dir, but not the hostPath volume.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      member --command-timeout 30s snapshot save /root/snapshot.db
      etcdutl snapshot restore /root/snapshot.db --data-dir /var/lib/etcd-from-backup
      inject etcd-data-dir-not-mounted
  confirm:
    node: m1
    run: |
      newest() { crictl ps -a -q --name "^$1\$" | head -1 | grep .; }
      crashing() { local s; s=$(crictl inspect "$(newest "$1")") && grep -q CONTAINER_EXITED <<<"$s" && grep -Eq '"attempt": *([2-9]|[1-9][0-9])' <<<"$s"; }
      kc() { kubectl --request-timeout=10s "$@"; }
      crashing etcd
      if kc get namespace default; then exit 1; fi
  cause: etcd on m1 has --data-dir=/var/lib/etcd-from-backup, but its pod still mounts only /var/lib/etcd, so it finds no data and exits.
  expect: 'Cause: --data-dir .* is not mounted into the pod'
- id: kubelet-config-file-missing
  source: https://github.com/kubernetes/kubernetes/issues/73779
  story: After an operating system update and a restart, the kubelet's configuration file was gone.
  lab: 1-node
  harmless: false
  repair: none
  steps:
  - node: m1
    run: |
      rm /var/lib/kubelet/config.yaml
      systemctl restart kubelet || true
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      answers() { timeout 3 bash -c ": </dev/tcp/$1/$2" 2>/dev/null; }
      if answers 127.0.0.1 10248; then exit 1; fi
      kc get node m1 -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}' | grep -Eq 'False|Unknown'
  cause: The kubelet on m1 cannot start because /var/lib/kubelet/config.yaml is missing.
  expect: 'Cause: /var/lib/kubelet/config.yaml on m1 is missing'
- id: worker-registers-nat-address
  source: https://github.com/kubernetes/kubernetes/issues/60835
  story: Every Vagrant machine had the same NAT address, the worker's kubelet registered it, and logs and exec failed.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      agnhost() { crictl images | awk '$1 ~ /agnhost/ {print $1 ":" $2; exit}' | grep .; }
      image=$(agnhost)
      kubectl run web --image="$image" --overrides='{"spec":{"nodeName":"w1"}}' --command -- /agnhost netexec
      kubectl wait --for=condition=Ready pod/web --timeout=90s
      ip address add 10.0.2.15/32 dev "$(ip -o -4 address show to "$M1" | awk '{print $2; exit}')"
  - node: w1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      ip address add 10.0.2.15/32 dev "$(ip -o -4 address show to "$W1" | awk '{print $2; exit}')"
      edit /var/lib/kubelet/kubeadm-flags.env "s|--node-ip=$W1|--node-ip=10.0.2.15|"
      systemctl restart kubelet
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      [ "$(kc get node w1 -o jsonpath='{.status.addresses[?(@.type=="InternalIP")].address}')" = 10.0.2.15 ]
      kc get pod web
      if kc logs web --tail=1; then exit 1; fi
  cause: The kubelet on w1 registers 10.0.2.15 as its InternalIP (--node-ip), an address that m1 has too, so the API server reaches the wrong kubelet and logs and exec fail for pods on w1.
  expect: 'Cause: --node-ip .* to 10.0.2.15'
- id: etcd-member-removed-while-node-stays
  repair: none
  source: https://github.com/rancher-archives/rke/issues/2512
  story: A control-plane node's etcd kept exiting because its member had been removed from the cluster.
  lab: 3-master
  harmless: false
  steps:
  - node: m3
    run: |
      inject etcd-member-removed
  confirm:
    node: m1
    run: |
      ectl() { local p=/etc/kubernetes/pki/etcd host=$1; shift; etcdctl --cacert $p/ca.crt --cert $p/healthcheck-client.crt --key $p/healthcheck-client.key --dial-timeout 2s --command-timeout 3s --endpoints "https://$host:2379" "$@"; }
      members=$(ectl "$M1" member list)
      [[ $members != *', m3,'* ]]
      ectl "$M1" endpoint health
      if ectl "$M3" endpoint health; then exit 1; fi
  cause: The etcd member of m3 was removed from the cluster, so etcd on m3 exits with its old data, and the API server on m3 has no etcd.
  expect: 'member list lacks m3'
- id: kubelet-kubeconfig-server-misindented
  source: https://github.com/kubernetes-sigs/kubespray/issues/13277
  story: A playbook rewrote the server line of a worker's kubelet.conf with too little indentation.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-kubeconfig-misindented
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      kc get node w1 -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}' | grep -Eq 'False|Unknown'
  cause: The kubelet on w1 exits because the server line in /etc/kubernetes/kubelet.conf is indented outside the cluster block, which leaves the cluster without a server.
  expect: 'Cause: /etc/kubernetes/kubelet.conf on w1 has no server'
- id: forward-policy-drop
  repair: none
  source: https://github.com/flannel-io/flannel/issues/699
  story: A node's firewall dropped forwarded packets by default, and its pods could not be reached from other nodes; here, the policy is set with nftables.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      agnhost() { crictl images | awk '$1 ~ /agnhost/ {print $1 ":" $2; exit}' | grep .; }
      answers() { timeout 3 bash -c ": </dev/tcp/$1/$2" 2>/dev/null; }
      image=$(agnhost)
      kubectl run web --image="$image" --overrides='{"spec":{"nodeName":"w1"}}' --command -- /agnhost netexec
      kubectl wait --for=condition=Ready pod/web --timeout=90s
      ip=$(kubectl get pod web -o jsonpath='{.status.podIP}')
      for i in $(seq 20); do answers "$ip" 8080 && break; sleep 1; done
      answers "$ip" 8080
  - node: w1
    run: |
      inject firewall-forward-policy-drop
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      answers() { timeout 3 bash -c ": </dev/tcp/$1/$2" 2>/dev/null; }
      ip=$(kc get pod web -o jsonpath='{.status.podIP}')
      [ -n "$ip" ]
      if answers "$ip" 8080; then exit 1; fi
  cause: The forward chain of the nftables table inet filter on w1 has the policy drop, so its pods cannot exchange traffic with other nodes.
  expect: '(^|Likely cause: )a firewall rule on w1 .*hook forward.*policy drop'
- id: flannel-conflist-installed-as-conf
  source: https://github.com/flannel-io/flannel/issues/1082
  story: A new Flannel manifest installed the plugin list under a name ending in .conf, and the nodes did not become ready.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      edit() { local new; new=$(sed "$2" "$1"); [ "$new" != "$(cat "$1")" ] || { echo "edit did not apply to $1: $2" >&2; exit 1; }; printf '%s\n' "$new" >"$1"; }
      kubectl -n kube-flannel get daemonset kube-flannel-ds -o json >/tmp/flannel.json
      edit /tmp/flannel.json 's|10-flannel\.conflist|10-flannel.conf|g'
      kubectl replace -f /tmp/flannel.json
      rm /tmp/flannel.json
      for i in $(seq 90); do [ -s /etc/cni/net.d/10-flannel.conf ] && break; sleep 1; done
      [ -s /etc/cni/net.d/10-flannel.conf ]
      rm /etc/cni/net.d/10-flannel.conflist
  confirm:
    node: m1
    run: |
      kc() { kubectl --request-timeout=10s "$@"; }
      kc get node m1 -o jsonpath='{.status.conditions[?(@.type=="Ready")].message}' | grep -q NetworkPluginNotReady
  cause: The Flannel DaemonSet writes its plugin list to /etc/cni/net.d/10-flannel.conf instead of .conflist, so containerd cannot load it and m1 is NotReady.
  expect: 'must end in .conflist'
# These were recorded with --over-ssh, on a stock lab. Their causes are model-labelled.
- id: kubeadm-lease-webhook-hangs
  repair: none
  source: a trial of labtool 0.4.0
  story: An optional webhook that intercepts Leases accepts connections but never responds.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      systemd-run python3 -c 'import socket, time; s = socket.create_server(("", 9443), backlog=4096); time.sleep(600)'
      kubectl create -f - <<EOF
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingWebhookConfiguration
      metadata: {name: policy}
      webhooks:
      - name: all.policy.test
        failurePolicy: Ignore
        timeoutSeconds: 30
        sideEffects: None
        admissionReviewVersions: [v1]
        clientConfig: {url: "https://$M1:9443"}
        rules: [{apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [leases]}]
      EOF
  confirm:
    node: m1
    run: |
      renewed=$(kubectl -n kube-system get lease kube-scheduler -o jsonpath={.spec.renewTime})
      [ $(($(date +%s) - $(date -d "$renewed" +%s))) -gt 30 ]
  cause: The webhook all.policy.test delays Lease updates, so no leader is elected.
  expect: has no leader.*all.policy.test .* intercepts leases
- id: kubeadm-haproxy-plain-check
  repair: none
  source: https://github.com/openshift/installer/issues/4643
  story: The load balancer checked the API servers with plain HTTP and took all of them out of service.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: lb1
    run: |
      f=/etc/haproxy/haproxy.cfg
      new=$(sed -e 's/ check-ssl verify none//' -e 's/ verifyhost .*//' -e '/If no API server is ready/,/use_backend/d' -e '/^backend masters_unchecked/,/^$/d' "$f")
      printf '%s\n' "$new" >"$f"
      haproxy -c -f /etc/haproxy/haproxy.cfg
      systemctl restart haproxy
  confirm:
    node: m1
    run: curl -fsk -m 2 https://$M1:6443/readyz && ! kubectl --request-timeout=5s get --raw /readyz
  cause: HAProxy's health checks on lb1 lack check-ssl, so it marks all healthy API servers down.
  expect: health checks that /etc/haproxy/haproxy.cfg on lb1
- id: kubeadm-etcd-peer-port-blocked
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/2506
  story: Ports were closed on the interface that etcd members use to reach each other.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      iptables -I INPUT ! -i lo -p tcp --dport 2379:2380 -j DROP
  - node: m2
    run: |
      iptables -I INPUT ! -i lo -p tcp --dport 2379:2380 -j DROP
  - node: m3
    run: |
      iptables -I INPUT ! -i lo -p tcp --dport 2379:2380 -j DROP
  confirm:
    node: m1
    run: '! kubectl --request-timeout=5s create configmap write-$RANDOM'
  cause: Firewall rules on all three control-plane nodes drop etcd peer traffic (TCP 2380), so there is no quorum.
  expect: ^etcd on m1 is running without quorum.*rule on m1, m2 and m3 drops
- id: kubeadm-scheduler-no-default-profile
  repair: none
  source: https://github.com/gardener/gardener/pull/6610
  story: A bin-packing profile was configured under its own name, and ordinary pods stay Pending without events.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject scheduler-without-default-profile
  - node: m2
    run: |
      inject scheduler-without-default-profile
  - node: m3
    run: |
      inject scheduler-without-default-profile
  - node: m1
    run: |
      end=$((SECONDS+40))
      until pgrep -f '^kube-scheduler --config' >/dev/null; do [ $SECONDS -lt $end ] || exit 1; sleep 0.5; done
  - node: m2
    run: |
      end=$((SECONDS+40))
      until pgrep -f '^kube-scheduler --config' >/dev/null; do [ $SECONDS -lt $end ] || exit 1; sleep 0.5; done
  - node: m3
    run: |
      end=$((SECONDS+40))
      until pgrep -f '^kube-scheduler --config' >/dev/null; do [ $SECONDS -lt $end ] || exit 1; sleep 0.5; done
  - node: m1
    run: |
      kubectl run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 -- netexec --http-port=8080
  confirm:
    node: m1
    run: kubectl --request-timeout=5s get pod web -o json | jq -e '.spec.nodeName == null and now - (.metadata.creationTimestamp|fromdate)
      > 15'
  cause: The scheduler configuration on all three nodes has no profile named default-scheduler.
  expect: has not scheduled pod.*on m1, m2 and m3 has no default-scheduler profile
- id: kubeadm-sa-key-differs
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/691
  story: One control-plane node generated its own service-account key pair instead of getting a copy, and tokens work only some
    of the time.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m3
    run: |
      inject service-account-key-differs
  confirm:
    node: m1
    run: |-
      t=$(kubectl --request-timeout=5s -s https://$M1:6443 create token default)
      [ "$(curl -sk -m 3 -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $t" https://$M3:6443/api)" = 401 ]
  cause: sa.key and sa.pub on m3 differ from those on m1 and m2, so the API servers reject each other's service-account tokens.
  expect: on m3 signs service account tokens
- id: kubeadm-admin-binding-missing
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/3308
  story: The administrator authenticates with admin.conf, but every request is forbidden.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject admin-binding-deleted
  confirm:
    node: m1
    run: |-
      out=$(kubectl --request-timeout=5s get nodes 2>&1 || true)
      grep -qiE 'forbidden' <<<"$out"
  cause: The ClusterRoleBinding kubeadm:cluster-admins is missing.
  expect: 'Cause: clusterrolebinding kubeadm:cluster-admins was deleted'
- id: kubeadm-kube-proxy-old-api-address
  repair: status --baseline=healthy.json
  source: https://github.com/kubernetes/kubeadm/issues/338
  story: After the API address changed, the kube-proxy ConfigMap still held the former one.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject kube-proxy-old-api-address
  confirm:
    node: w1
    run: crictl logs "$(crictl ps -a -q --name '^kube-proxy$' | head -n1)" 2>&1 | grep -iE '\.241:6443' >/dev/null
  cause: kubeconfig.conf in the kube-proxy ConfigMap points to an unreachable API address (.241), so Service rules are no longer
    updated.
  expect: 'Cause: .*server: https://172.30.0.241'
- id: kubeadm-etcd-quota-one-member
  repair: none
  source: https://github.com/kubernetes-retired/etcdadm/issues/383
  story: One etcd member ran with a quota below the size of the existing database, and all writes began to fail.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m3
    run: |
      inject etcd-quota-too-small
  confirm:
    node: m1
    run: |-
      out=$(kubectl --request-timeout=5s create configmap write-$RANDOM 2>&1 || true)
      grep -qiE 'space exceeded' <<<"$out"
  cause: etcd has a NOSPACE alarm because the database exceeds --quota-backend-bytes on m3.
  expect: ^etcd has raised the NOSPACE
- id: kubeadm-cri-plugin-disabled
  source: https://github.com/containerd/containerd/issues/14121
  story: A regenerated containerd configuration left the kubelet unable to start although containerd runs.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m3
    run: |
      inject containerd-cri-disabled
      systemctl restart kubelet || true
  confirm:
    node: m3
    run: |-
      out=$(crictl version 2>&1 || true)
      grep -qiE 'unknown service|Unimplemented' <<<"$out"
  cause: disabled_plugins in containerd's config.toml on m3 turns off the CRI service.
  expect: 'Cause: disabled_plugins.*compared with m1'
- id: kubeadm-encryption-missing-on-some
  repair: none
  source: https://github.com/kubermatic/kubeone/issues/3097
  story: Secrets were stored encrypted, and API servers that run without the encryption configuration cannot read them.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m3
    run: |
      cat >/etc/kubernetes/pki/enc.yaml <<EOF
      apiVersion: apiserver.config.k8s.io/v1
      kind: EncryptionConfiguration
      resources:
      - resources: [secrets]
        providers:
        - aescbc: {keys: [{name: first, secret: "$(openssl rand -base64 32)"}]}
        - identity: {}
      EOF
      old=$(crictl ps -q --name '^kube-apiserver$')
      f=/etc/kubernetes/manifests/kube-apiserver.yaml
      new=$(sed -e 's#^    - kube-apiserver$#&\n    - --encryption-provider-config=/etc/kubernetes/pki/enc.yaml#' "$f")
      printf '%s\n' "$new" >"$f"
      [ -z "$old" ] || crictl stop -t 1 $old || true
      end=$((SECONDS+40))
      until pgrep -f '^kube-apiserver --encryption' >/dev/null; do [ $SECONDS -lt $end ] || exit 1; sleep 0.5; done
      end=$((SECONDS+40))
      until kubectl --request-timeout=5s -s https://$M3:6443 create secret generic app --from-literal=a=b; do [ $SECONDS -lt $end ] || exit 1; sleep 0.5; done
  confirm:
    node: m1
    run: |-
      out=$(kubectl --request-timeout=5s -s https://$M1:6443 get secret app 2>&1 || true)
      grep -qiE 'encrypted data|transform|StorageReadError|corrupt' <<<"$out"
  cause: Only the API server on m3 has --encryption-provider-config, so m1 and m2 cannot read encrypted Secrets.
  expect: on m3 encrypts Secrets
- id: kubeadm-apiserver-cert-lacks-lb
  source: https://github.com/puppetlabs/puppetlabs-kubernetes/issues/283
  story: API server certificates were generated without the load balancer's address.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      rm /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key
      kubeadm init phase certs apiserver --kubernetes-version v1.37.3 --apiserver-advertise-address $M1
      old=$(crictl ps -q --name '^kube-apiserver$')
      [ -z "$old" ] || crictl stop -t 1 $old || true
  - node: m2
    run: |
      rm /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key
      kubeadm init phase certs apiserver --kubernetes-version v1.37.3 --apiserver-advertise-address $M2
      old=$(crictl ps -q --name '^kube-apiserver$')
      [ -z "$old" ] || crictl stop -t 1 $old || true
  - node: m3
    run: |
      rm /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key
      kubeadm init phase certs apiserver --kubernetes-version v1.37.3 --apiserver-advertise-address $M3
      old=$(crictl ps -q --name '^kube-apiserver$')
      [ -z "$old" ] || crictl stop -t 1 $old || true
  confirm:
    node: m1
    run: |-
      for a in $M1 $M2 $M3; do curl -fsk -m 2 https://$a:6443/readyz || exit 1; done
      out=$(kubectl --request-timeout=5s get nodes 2>&1 || true)
      grep -qiE 'certificate is valid for' <<<"$out"
  cause: apiserver.crt on all three nodes lacks the load balancer's address among its SANs.
  expect: on m1, m2 and m3 is not valid for 172.30.0.6
- id: kubeadm-node-name-changed
  repair: none
  source: https://github.com/kubernetes/cloud-provider-openstack/issues/169
  story: A kubelet was given another node name after it had joined, and the node stopped reporting.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-hostname-override
  confirm:
    node: w1
    run: journalctl -u kubelet --since=-60s --no-pager | grep -E 'worker-01.*forbidden' >/dev/null
  cause: The kubelet on w1 calls itself worker-01 (--hostname-override) while its certificate is for system:node:w1.
  expect: 'Cause: --hostname-override=worker-01'
- id: kubeadm-cluster-dns-wrong
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/282
  story: A kubelet gave pods a DNS address that was not that of the DNS Service.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      f=/var/lib/kubelet/config.yaml
      new=$(sed -e "s/^- 10.96.0.10/- ${M1%.*}.210/" "$f")
      printf '%s\n' "$new" >"$f"
      systemctl restart kubelet
  - node: m1
    run: |
      kubectl run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 -- netexec --http-port=8080
  confirm:
    node: w1
    run: grep -E 'nameserver .*\.210' /var/lib/containerd/*/sandboxes/*/resolv.conf
  cause: clusterDNS in the kubelet configuration on w1 is not the address of kube-dns (10.96.0.10).
  expect: ^clusterDNS .* on w1
- id: kubeadm-ip-forward-off
  source: https://github.com/weaveworks/weave/issues/3280
  story: IP forwarding was off on a node, and its pods were cut off.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 -- netexec --http-port=8080
      kubectl wait --for=condition=Ready pod/web --timeout=30s
  - node: w1
    run: |
      sysctl -w net.ipv4.ip_forward=0
  confirm:
    node: m1
    run: |-
      ip=$(kubectl --request-timeout=5s get pod web -o jsonpath='{.status.podIP}')
      [ -n "$ip" ] && ! curl -s -m 2 "http://$ip:8080/"
  cause: net.ipv4.ip_forward is 0 on w1.
  expect: ^net.ipv4.ip_forward on w1
- id: kubeadm-anonymous-auth-off
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/798
  story: Anonymous requests were disabled for hardening, and the API server no longer passes its probes.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      old=$(crictl ps -q --name '^kube-apiserver$')
      f=/etc/kubernetes/manifests/kube-apiserver.yaml
      new=$(sed -e 's#^    - kube-apiserver$#&\n    - --anonymous-auth=false#' "$f")
      printf '%s\n' "$new" >"$f"
      [ -z "$old" ] || crictl stop -t 1 $old || true
  confirm:
    node: m1
    run: |-
      out=$(curl -sk -m 3 https://$M1:6443/livez 2>&1 || true)
      grep -qiE 'Unauthorized' <<<"$out"
  cause: --anonymous-auth=false on m1 makes the API server answer health probes with 401.
  expect: 'Cause: --anonymous-auth=false'
- id: kubeadm-apiserver-proxy-env
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/211
  story: Proxy variables ended up in the API server manifests, and logs of pods on workers cannot be read.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      old=$(crictl ps -q --name '^kube-apiserver$')
      f=/etc/kubernetes/manifests/kube-apiserver.yaml
      new=$(sed -e "s#^    image: #    env:\n    - name: HTTPS_PROXY\n      value: http://127.0.0.1:3128\n    - name: NO_PROXY\n      value: localhost,127.0.0.1,${M1},${M2},${M3},${LB1}\n&#" "$f")
      printf '%s\n' "$new" >"$f"
      [ -z "$old" ] || crictl stop -t 1 $old || true
  - node: m2
    run: |
      old=$(crictl ps -q --name '^kube-apiserver$')
      f=/etc/kubernetes/manifests/kube-apiserver.yaml
      new=$(sed -e "s#^    image: #    env:\n    - name: HTTPS_PROXY\n      value: http://127.0.0.1:3128\n    - name: NO_PROXY\n      value: localhost,127.0.0.1,${M1},${M2},${M3},${LB1}\n&#" "$f")
      printf '%s\n' "$new" >"$f"
      [ -z "$old" ] || crictl stop -t 1 $old || true
  - node: m3
    run: |
      old=$(crictl ps -q --name '^kube-apiserver$')
      f=/etc/kubernetes/manifests/kube-apiserver.yaml
      new=$(sed -e "s#^    image: #    env:\n    - name: HTTPS_PROXY\n      value: http://127.0.0.1:3128\n    - name: NO_PROXY\n      value: localhost,127.0.0.1,${M1},${M2},${M3},${LB1}\n&#" "$f")
      printf '%s\n' "$new" >"$f"
      [ -z "$old" ] || crictl stop -t 1 $old || true
  confirm:
    node: m1
    run: |-
      for a in $M1 $M2 $M3; do curl -fsk -m 2 https://$a:6443/readyz || exit 1; done
      out=$(kubectl --request-timeout=5s get --raw /api/v1/nodes/w1/proxy/healthz 2>&1 || true)
      grep -qiE 'proxyconnect|3128' <<<"$out"
  cause: The API servers have HTTPS_PROXY set and NO_PROXY omits w1, so connections to its kubelet go to the proxy.
  expect: 'Cause: the variable HTTPS_PROXY.*m1, m2 and m3'
- id: kubeadm-serving-csr-pending
  repair: none
  source: https://github.com/kubernetes/kubeadm/issues/591
  story: Kubelets were told to request serving certificates, nobody approved them, and logs fail with a TLS error.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject kubelet-serving-csr-pending
  - node: m2
    run: |
      inject kubelet-serving-csr-pending
  - node: m3
    run: |
      inject kubelet-serving-csr-pending
  - node: w1
    run: |
      inject kubelet-serving-csr-pending
  confirm:
    node: m1
    run: |-
      out=$(kubectl --request-timeout=5s get --raw /api/v1/nodes/w1/proxy/healthz 2>&1 || true)
      grep -qiE 'tls: internal error' <<<"$out"
  cause: serverTLSBootstrap is on and the kubelet-serving CSRs are Pending.
  expect: not approved, because serverTLSBootstrap
- id: kubeadm-cluster-cidr-changed
  repair: status --baseline=healthy.json
  source: https://github.com/kubernetes/kubernetes/issues/75461
  story: The pod range of a running cluster was changed, and each controller manager dies when it becomes leader.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      old=$(crictl ps -q --name '^kube-controller-manager$')
      inject controller-manager-cluster-cidr-changed CIDR=10.244.128.0/17
      [ -z "$old" ] || crictl stop -t 1 $old || true
  - node: m2
    run: |
      old=$(crictl ps -q --name '^kube-controller-manager$')
      inject controller-manager-cluster-cidr-changed CIDR=10.244.128.0/17
      [ -z "$old" ] || crictl stop -t 1 $old || true
  - node: m3
    run: |
      old=$(crictl ps -q --name '^kube-controller-manager$')
      inject controller-manager-cluster-cidr-changed CIDR=10.244.128.0/17
      [ -z "$old" ] || crictl stop -t 1 $old || true
  confirm:
    node: m1
    run: for n in m1 m2 m3; do for p in false true; do kubectl --request-timeout=5s -n kube-system logs kube-controller-manager-$n
      --previous=$p 2>&1 || true; done; done | grep -E 'out (of )?the range|failed to mark cidr' >/dev/null
  cause: --cluster-cidr of the controller managers does not contain the nodes' existing podCIDRs.
  expect: 'Cause: --cluster-cidr .* from 10.244.0.0/16'
- id: kubeadm-coredns-role-outdated
  repair: none
  source: https://github.com/coredns/coredns/issues/5495
  story: CoreDNS was upgraded while its ClusterRole stayed as it was.
  lab: 3-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject coredns-role-lacks-endpointslices
  confirm:
    node: m1
    run: |-
      kubectl --request-timeout=5s -n kube-system get pod -l k8s-app=kube-dns -o json | jq -e '.items | length > 0 and all(.[]; .metadata.deletionTimestamp == null and .status.phase == "Running")'
      out=$(kubectl --request-timeout=5s -n kube-system logs -l k8s-app=kube-dns --tail=50 2>&1 || true)
      grep -qiE 'forbidden|Failed to watch|unsynced' <<<"$out"
  cause: The ClusterRole system:coredns does not allow listing and watching EndpointSlices.
  expect: 'Cause: rules in clusterrole system:coredns.*the failure began'
- id: kubeadm-lease-held-by-removed-node
  repair: none
  source: a trial of labtool 0.5.0
  story: A Lease was edited to pin the scheduler to a node that no longer exists.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      inject scheduler-lease-held-by-removed-node
      sleep 21
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get lease kube-scheduler | grep m9_0
  cause: The scheduler's Lease is held by m9, and is valid for a day.
  expect: '^kube-scheduler has no leader: .* held by m9_0.* is 86400 instead of 15'
- id: kubeadm-lease-forbidden
  repair: none
  source: a trial of labtool 0.5.0
  story: The scheduler's roles lost their rules for Leases during a review of permissions.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      for role in clusterrole/system:kube-scheduler role/system::leader-locking-kube-scheduler; do
        kubectl -n kube-system get $role -o json | jq '(.rules[] | select(.resources | index("leases")) | .verbs) -= ["update"]' | kubectl replace -f -
      done
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get lease kube-scheduler -o json | jq -e 'now - (.spec.renewTime[:19] + "Z" | fromdate) > 31'
  cause: The scheduler may not update its Lease.
  expect: '^kube-scheduler has no leader.*clusterrole system:kube-scheduler'
- id: kubeadm-election-off-on-one-node
  repair: none
  source: a trial of labtool 0.5.0
  story: Leader election was turned off on one of three nodes, to stop restarts.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      f=/etc/kubernetes/manifests/kube-scheduler.yaml
      sed 's/--leader-elect=true/--leader-elect=false/' $f >/root/edited.yaml
      mv /root/edited.yaml $f
  confirm:
    node: m1
    run: |
      pgrep -a kube-scheduler | grep leader-elect=false && curl -fsk https://127.0.0.1:10259/readyz
  cause: The scheduler on m1 runs with --leader-elect=false beside the elected one.
  expect: '^kube-scheduler on m1 works without an election.* --leader-elect=false instead of true'
- id: kubeadm-controller-disabled
  source: a trial of labtool 0.5.0
  story: The EndpointSlice controller was turned off instead of the one for Endpoints.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      inject controller-manager-controller-disabled CONTROLLER=endpointslice
  - node: m2
    run: |
      inject controller-manager-controller-disabled CONTROLLER=endpointslice
  - node: m3
    run: |
      inject controller-manager-controller-disabled CONTROLLER=endpointslice
  confirm:
    node: m1
    run: |
      pgrep -a kube-controller | grep -e -endpointslice &&
        kubectl -n kube-system get lease kube-controller-manager -o json | jq -e 'now - (.spec.acquireTime[:19] + "Z" | fromdate) < 10'
  cause: The flag --controllers turns off the EndpointSlice controller.
  expect: '^kube-controller-manager on m1, m2 and m3 does not run endpointslice-controller'
  repair: none
- id: kubeadm-lease-denied-by-policy
  repair: none
  source: a trial of labtool 0.5.0
  story: An admission policy that freezes objects also covers the controller manager's Lease.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      inject policy-denies-leases
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get lease kube-controller-manager -o json | jq -e 'now - (.spec.renewTime[:19] + "Z" | fromdate) > 21'
  cause: The policy freeze denies updates of the Lease.
  expect: '^kube-controller-manager has no leader: the ValidatingAdmissionPolicy freeze '
- id: kubeadm-dns-forward-dead
  repair: none
  source: a trial of labtool 0.5.0
  story: CoreDNS was pointed to a host that runs no DNS server.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl -n kube-system get configmap coredns -o json | jq '.data.Corefile |= sub("/etc/resolv.conf"; env.M1 + ":5399")' | kubectl replace -f -
      kubectl -n kube-system delete pod -l k8s-app=kube-dns --grace-period=1
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get pod -l k8s-app=kube-dns -o json | jq -e '[.items[].status.containerStatuses[0].ready] | unique == [true]'
  cause: The only upstream server of CoreDNS does not respond.
  expect: '^CoreDNS cannot resolve names outside the cluster: line \d+ .* `forward . [\d.]+:5399`'
- id: kubeadm-dns-template-nxdomain
  repair: none
  source: https://github.com/SREGym/SREGym/blob/main/sregym/conductor/problems/service_dns_resolution_failure.py
  story: A template in the Corefile denies the name of one Service.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl create service clusterip orders --tcp=80
      kubectl -n kube-system get configmap coredns -o json | jq '.data.Corefile |= sub("    ready\n"; "    ready\n    template IN ANY orders.default.svc.cluster.local {\n       rcode NXDOMAIN\n    }\n")' | kubectl replace -f -
      kubectl -n kube-system delete pod -l k8s-app=kube-dns --grace-period=1
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get pod -l k8s-app=kube-dns -o json | jq -e '[.items[].status.containerStatuses[0].ready] | unique == [true]'
  cause: The template plugin answers NXDOMAIN for the Service orders.
  expect: '^CoreDNS answers orders.default.svc.cluster.local with NXDOMAIN instead of its ClusterIP .* line 7 .* `template IN ANY'
- id: kubeadm-dns-hosts-former-address
  repair: none
  source: a trial of labtool 0.5.0
  story: A Service was pinned in the Corefile, and later created again with another ClusterIP.
  lab: 1-node
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl create service clusterip billing --tcp=80
      kubectl -n kube-system get configmap coredns -o json | jq '.data.Corefile |= sub("    ready\n"; "    ready\n    hosts {\n       10.96.0.77 billing.default.svc.cluster.local\n       192.0.2.7 nas.example\n       fallthrough\n    }\n")' | kubectl replace -f -
      kubectl -n kube-system delete pod -l k8s-app=kube-dns --grace-period=1
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get pod -l k8s-app=kube-dns -o json | jq -e '[.items[].status.containerStatuses[0].ready] | unique == [true]'
  cause: A hosts entry has the former address of the Service billing.
  expect: '^CoreDNS answers billing.default.svc.cluster.local with 10.96.0.77 instead of its ClusterIP .* line 8 '
- id: kubeadm-proxy-rules-stale
  repair: none
  source: a trial of labtool 0.5.0
  story: kube-proxy's sync periods were raised to an hour, to save CPU.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl -n kube-system get configmap kube-proxy -o json | jq '.data["config.conf"] |= gsub("(?<key> (minS|s)yncPeriod): .*"; .key + ": 1h0m0s")' | kubectl replace -f -
      kubectl -n kube-system delete pod -l k8s-app=kube-proxy --grace-period=1
      kubectl -n kube-system rollout status daemonset kube-proxy
      for name in a b c; do sleep 1; kubectl -n kube-system expose deployment coredns --name=metrics-$name --port=9153; done
      sleep 46
  confirm:
    node: m1
    run: |
      ! { iptables-save; nft list ruleset; } | grep metrics-c
  cause: With a minSyncPeriod of an hour, kube-proxy does not add new Services.
  expect: '^kube-proxy on .* has no rule for the ClusterIP .*yncPeriod'
- id: kubeadm-etcd-auth-enabled
  repair: none
  source: https://github.com/kubernetes/website/issues/1237
  story: Turned on etcd's users and roles to secure it, with no etcd user that the API server could act as.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      inject etcd-auth-enabled
  confirm:
    node: m1
    run: |
      etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/healthcheck-client.crt --key=/etc/kubernetes/pki/etcd/healthcheck-client.key get /registry/health 2>&1 | grep -Ei 'permission denied|user name' &&
        ! kubectl --request-timeout=8s create configmap "check-$RANDOM"
  cause: etcd authentication was enabled and no etcd user or role matches the API servers' client certificate, so etcd denies their reads and writes.
  expect: ^etcd has authentication enabled
- id: kubeadm-kubelet-client-cert-expired
  source: https://github.com/snowdrop/k8s-infra/issues/260
  story: Renewed the control plane's certificates, but the kubelet's own client certificate on that node had expired as well and was left as it was.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject kubelet-client-cert-expired
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get node m1 --no-headers | grep -w NotReady
  cause: The kubelet client certificate on m1 (kubelet-client-current.pem) has expired and there is no bootstrap kubeconfig, so the kubelet cannot start.
  expect: 'Cause: .*kubelet-client-current.pem on m1 expired'
- id: kubeadm-all-clusterrolebindings-deleted
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/88250
  story: Deleted every ClusterRoleBinding by mistake; a restart brought back the built-in ones but not the add-ons' (the administrator's own binding is put back here, since admin.conf needed none at the time).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      export KUBECONFIG=/etc/kubernetes/super-admin.conf
      kubectl --request-timeout=8s delete --raw /apis/rbac.authorization.k8s.io/v1/clusterrolebindings > /dev/null
      # Over SSH, labtool does not know the lab's NetworkPolicy controller, so it keeps its binding.
      kubectl --request-timeout=8s create clusterrolebinding kube-network-policies --clusterrole=kube-network-policies --serviceaccount=kube-system:kube-network-policies
      kubectl --request-timeout=8s create clusterrolebinding kubeadm:cluster-admins --clusterrole=cluster-admin --group=kubeadm:cluster-admins
      crictl stop $(crictl ps -q --name kube-apiserver) || true
      for i in $(seq 60); do kubectl --request-timeout=8s get clusterrolebinding system:kube-scheduler && break; sleep 2; done
      sleep 5
      kubectl --request-timeout=8s -n kube-flannel delete pod --all --wait=false
      kubectl --request-timeout=8s -n kube-system delete pod -l k8s-app=kube-dns --wait=false
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s -n kube-flannel get pods --no-headers | grep -E 'CrashLoopBackOff|Error'
  cause: All ClusterRoleBindings were deleted, and those that the API server does not restore (flannel, system:coredns, kubeadm:node-proxier and kubeadm's others) are still missing, so Flannel, CoreDNS and kube-proxy are forbidden.
  expect: 'Cause: clusterrolebinding flannel was deleted'
- id: kubeadm-runc-removed
  repair: none
  source: https://github.com/kubernetes-sigs/kubespray/issues/9504
  story: An upgrade playbook removed the runc binary from under a running containerd.
  lab: 3-master
  harmless: false
  steps:
  - node: m2
    run: |
      command -v runc
      for f in $(type -ap runc); do rm -f "$f"; done
  - node: m1
    run: |
      kubectl --request-timeout=8s run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=Never --overrides='{"spec":{"nodeName":"m2"}}' -- netexec --http-port=8080
  confirm:
    node: m1
    run: |
      [ "$(kubectl --request-timeout=8s get pod web -o jsonpath='{.status.phase}')" = Pending ] &&
        kubectl --request-timeout=8s get events --field-selector involvedObject.name=web | grep -E 'runc'
  cause: The runc binary is missing on m2, so containerd cannot start, stop or exec into containers there.
  expect: 'Cause: /usr/local/bin/runc on m2 is missing'
- id: kubeadm-worker-has-masters-kubelet-cert
  source: https://github.com/CentaurusInfra/arktos/issues/619
  story: A worker's kubelet was given a client certificate copied from the control-plane node.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-client-cert-of-other-node
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get node w1 --no-headers | grep -w NotReady
  cause: The kubelet on w1 uses m1's client certificate, so it authenticates as system:node:m1 and may not update its own Node or Lease.
  expect: kubelet.conf on w1 uses the client certificate of Node m1
- id: kubeadm-lb-terminates-tls
  source: https://github.com/kubernetes-sigs/kubespray/issues/6436
  story: The load balancer was given the API server's certificate and key and terminated TLS (an F5 in the source, HAProxy here).
  lab: 3-master
  harmless: false
  steps:
  - node: lb1
    run: |
      inject haproxy-terminates-tls
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get --raw /api/v1/nodes 2>&1 | grep system:anonymous
  cause: HAProxy terminates TLS instead of passing it through, so client certificates never reach the API servers and clients count as system:anonymous.
  expect: ^`bind :6443 ssl` in .* terminates TLS
  repair: none
- id: kubeadm-kube-dns-service-recreated
  repair: none
  source: https://github.com/rancher/rancher/issues/27901
  story: Deleted the kube-dns Service by accident and created it again without its fixed ClusterIP.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      inject kube-dns-service-recreated
  confirm:
    node: m1
    run: |
      ip=$(kubectl --request-timeout=8s -n kube-system get svc kube-dns -o jsonpath='{.spec.clusterIP}')
      rules=$(iptables -t nat -S KUBE-SERVICES)
      echo "$rules" | grep -F " $ip/32" && ! echo "$rules" | grep -F ' 10.96.0.10/32'
  cause: The recreated kube-dns Service has a random ClusterIP, while kubelets still give pods 10.96.0.10, which no Service holds.
  expect: kube-dns has the address .*, but the kubelets give pods 10.96.0.10
- id: kubeadm-kcm-no-sa-credentials
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/48208
  story: Ran the controller manager in an RBAC cluster without the flag that gives each controller its own service account.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      old=$(crictl ps -q --name '^kube-controller-manager$')
      inject controller-manager-without-service-accounts
      for i in $(seq 60); do
        if new=$(crictl ps -q --name '^kube-controller-manager$') && [ -n "$new" ] && [ "$new" != "$old" ]; then break; fi
        [ "$i" -lt 60 ]
        sleep 2
      done
  - node: m2
    run: |
      old=$(crictl ps -q --name '^kube-controller-manager$')
      inject controller-manager-without-service-accounts
      for i in $(seq 60); do
        if new=$(crictl ps -q --name '^kube-controller-manager$') && [ -n "$new" ] && [ "$new" != "$old" ]; then break; fi
        [ "$i" -lt 60 ]
        sleep 2
      done
  - node: m3
    run: |
      old=$(crictl ps -q --name '^kube-controller-manager$')
      inject controller-manager-without-service-accounts
      for i in $(seq 60); do
        if new=$(crictl ps -q --name '^kube-controller-manager$') && [ -n "$new" ] && [ "$new" != "$old" ]; then break; fi
        [ "$i" -lt 60 ]
        sleep 2
      done
  - node: m1
    run: |
      kubectl --request-timeout=8s create deployment web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 -- /agnhost pause
      sleep 25
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get rs -l app=web -o json | jq -e '.items | length == 0'
      for n in m1 m2 m3; do
        kubectl --request-timeout=8s -n kube-system logs "kube-controller-manager-$n" --tail=2000 || true
      done | grep -E 'system:kube-controller-manager.{1,3} cannot' >/dev/null
  cause: --use-service-account-credentials is missing from all controller managers, so the controllers act as system:kube-controller-manager, which RBAC does not allow to do their work.
  expect: --use-service-account-credentials=true was removed
- id: kubeadm-proxy-shared-hostname
  repair: none
  source: https://github.com/kubernetes-sigs/kubespray/issues/3610
  story: The kube-proxy ConfigMap that all nodes share was written with one control-plane node's name as hostnameOverride.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl --request-timeout=8s run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=IfNotPresent --overrides='{"spec":{"nodeName":"m2"}}' -- netexec --http-port=8080
      kubectl --request-timeout=8s expose pod web --type=NodePort --port=80 --target-port=8080
      kubectl --request-timeout=8s patch svc web -p '{"spec":{"externalTrafficPolicy":"Local"}}'
      for i in $(seq 40); do
        if kubectl --request-timeout=8s get pod web -o jsonpath='{.status.containerStatuses[0].ready}' | grep -q true; then break; fi
        [ "$i" -lt 40 ]
        sleep 2
      done
      port=$(kubectl --request-timeout=8s get svc web -o jsonpath='{.spec.ports[0].nodePort}')
      for i in $(seq 15); do
        if curl -sf -m 2 "http://$M2:$port/hostname"; then break; fi
        [ "$i" -lt 15 ]
        sleep 2
      done
  - node: m1
    run: |
      kubectl --request-timeout=8s -n kube-system get cm kube-proxy -o json | jq '.data["config.conf"] |= (split("\n") | map(select(startswith("hostnameOverride:") | not)) | ["hostnameOverride: m1"] + . | join("\n"))' | kubectl --request-timeout=8s replace -f -
      cmd=$(kubectl --request-timeout=8s -n kube-system get ds kube-proxy -o json | jq -c '.spec.template.spec.containers[0].command | map(select(startswith("--hostname-override") | not))')
      kubectl --request-timeout=8s -n kube-system patch ds kube-proxy --type=json -p "[{\"op\":\"replace\",\"path\":\"/spec/template/spec/containers/0/command\",\"value\":$cmd}]"
      for i in $(seq 60); do
        if kubectl --request-timeout=8s -n kube-system get ds kube-proxy -o json | jq -e '.status.observedGeneration == .metadata.generation and .status.updatedNumberScheduled == 3 and .status.numberReady == 3'; then break; fi
        [ "$i" -lt 60 ]
        sleep 2
      done
  confirm:
    node: m1
    run: |
      port=$(kubectl --request-timeout=8s get svc web -o jsonpath='{.spec.ports[0].nodePort}')
      curl -sf -m 3 "http://$(kubectl --request-timeout=8s get pod web -o jsonpath='{.status.podIP}'):8080/hostname"
      if curl -sf -m 3 "http://$M2:$port/hostname"; then exit 1; fi
  cause: Every kube-proxy takes itself for m1 (hostnameOverride in the shared ConfigMap, no per-node flag), so m2 and m3 do not recognise their local endpoints and drop traffic for Services with a Local traffic policy.
  expect: ^kube-proxy on m2 acts as Node m1
- id: kubeadm-etcd-peer-server-only
  source: https://github.com/kubernetes-retired/kube-aws/pull/1757
  story: etcd's peer certificates were issued for server authentication only, although members also use them as clients of each other.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      cd /etc/kubernetes/pki/etcd
      d=$(mktemp -d)
      printf 'keyUsage=critical,digitalSignature,keyEncipherment\nextendedKeyUsage=serverAuth\nsubjectAltName=DNS:m1,DNS:localhost,IP:127.0.0.1,IP:%s\n' "$M1" > "$d/ext"
      openssl req -new -key peer.key -subj /CN=m1 -out "$d/csr"
      openssl x509 -req -in "$d/csr" -CA ca.crt -CAkey ca.key -set_serial "0x$(openssl rand -hex 7)" -days 365 -extfile "$d/ext" -out "$d/crt"
      cat "$d/crt" > peer.crt
      rm -r "$d"
      crictl ps -q --name '^etcd$' | xargs -r crictl stop
  - node: m2
    run: |
      cd /etc/kubernetes/pki/etcd
      d=$(mktemp -d)
      printf 'keyUsage=critical,digitalSignature,keyEncipherment\nextendedKeyUsage=serverAuth\nsubjectAltName=DNS:m2,DNS:localhost,IP:127.0.0.1,IP:%s\n' "$M2" > "$d/ext"
      openssl req -new -key peer.key -subj /CN=m2 -out "$d/csr"
      openssl x509 -req -in "$d/csr" -CA ca.crt -CAkey ca.key -set_serial "0x$(openssl rand -hex 7)" -days 365 -extfile "$d/ext" -out "$d/crt"
      cat "$d/crt" > peer.crt
      rm -r "$d"
      crictl ps -q --name '^etcd$' | xargs -r crictl stop
  - node: m3
    run: |
      cd /etc/kubernetes/pki/etcd
      d=$(mktemp -d)
      printf 'keyUsage=critical,digitalSignature,keyEncipherment\nextendedKeyUsage=serverAuth\nsubjectAltName=DNS:m3,DNS:localhost,IP:127.0.0.1,IP:%s\n' "$M3" > "$d/ext"
      openssl req -new -key peer.key -subj /CN=m3 -out "$d/csr"
      openssl x509 -req -in "$d/csr" -CA ca.crt -CAkey ca.key -set_serial "0x$(openssl rand -hex 7)" -days 365 -extfile "$d/ext" -out "$d/crt"
      cat "$d/crt" > peer.crt
      rm -r "$d"
      crictl ps -q --name '^etcd$' | xargs -r crictl stop
  confirm:
    node: m1
    run: |
      crictl logs --tail=300 "$(crictl ps -a -q --name '^etcd$' | head -1)" 2>&1 | grep 'incompatible key usage' >/dev/null
      if etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/healthcheck-client.crt --key=/etc/kubernetes/pki/etcd/healthcheck-client.key --command-timeout=5s endpoint health; then exit 1; fi
  cause: The etcd peer certificates on all three nodes lack the clientAuth extended key usage, so the members reject each other and there is no quorum.
  expect: peer.crt on m1, m2 and m3 lacks the extended key usage clientAuth
- id: kubeadm-new-ca-kubelets-left
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/118944
  story: To deal with expiry, made a brand-new cluster CA, copied it over the old one and ran kubeadm certs renew all.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      cd /etc/kubernetes/pki
      openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=kubernetes -addext keyUsage=critical,digitalSignature,keyEncipherment,keyCertSign -keyout ca.key -out ca.crt
      timeout 200 kubeadm certs renew all
      crictl ps -q --name '^(kube-apiserver|kube-controller-manager|kube-scheduler|etcd)$' | xargs -r crictl stop
      systemctl restart kubelet
  confirm:
    node: w1
    run: |
      kubectl --request-timeout=8s --kubeconfig=/etc/kubernetes/kubelet.conf get node w1 2>&1 | grep 'unknown authority'
  cause: The cluster CA on m1 was replaced and the control plane's certificates reissued from it, while the kubelets still trust, and hold certificates from, the old CA.
  expect: 'Cause: m1 has a different CA than w1'
- id: kubeadm-node-given-whole-pod-range
  repair: none
  source: https://github.com/flannel-io/flannel/issues/1549
  story: Set nodes' podCIDR by hand to the cluster's entire pod range, and pods on different nodes got the same addresses (here the worker's Node is created again with it).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      systemctl stop kubelet
      crictl --timeout=60s rmp -a -f || true
      ip link del cni0 || true
      ip link del flannel.1 || true
      rm -rf /var/lib/cni/networks/cbr0 /run/flannel/subnet.env
  - node: m1
    run: |
      kubectl --request-timeout=8s delete node w1
      kubectl --request-timeout=8s delete pod -A --field-selector spec.nodeName=w1 --force --grace-period=0 --wait=false
      kubectl --request-timeout=8s create -f - <<EOF
      apiVersion: v1
      kind: Node
      metadata:
        name: w1
        labels: {kubernetes.io/hostname: w1, kubernetes.io/os: linux}
      spec:
        podCIDR: 10.244.0.0/16
        podCIDRs: [10.244.0.0/16]
      EOF
  - node: w1
    run: |
      systemctl start kubelet
      for i in $(seq 60); do
        if test -s /run/flannel/subnet.env; then break; fi
        [ "$i" -lt 60 ]
        sleep 2
      done
  - node: m1
    run: |
      kubectl --request-timeout=8s run web-a --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=IfNotPresent --overrides='{"spec":{"nodeName":"w1"}}' -- pause
      kubectl --request-timeout=8s run web-b --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=IfNotPresent --overrides='{"spec":{"nodeName":"w1"}}' -- pause
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get pod web-a -o jsonpath='{.status.podIP}' | grep '^10\.244\.0\.'
  cause: Node w1's podCIDR is the whole 10.244.0.0/16, which overlaps m1's subnet, so both nodes hand out the same pod addresses and traffic between them goes astray.
  expect: ^spec.podCIDR of Node w1 is 10.244.0.0/16, which overlaps
- id: kubeadm-lb-proxy-protocol
  repair: none
  source: https://github.com/kubernetes/ingress-nginx/issues/1026
  story: Turned on the PROXY protocol to preserve client addresses, also on the load balancer of the API servers (an ELB in the source, HAProxy here).
  lab: 3-master
  harmless: false
  steps:
  - node: lb1
    run: |
      inject haproxy-proxy-protocol
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s --server="https://$M1:6443" get --raw /livez
      if kubectl --request-timeout=8s get --raw /readyz; then exit 1; fi
  cause: HAProxy on lb has send-proxy on its API server backends; kube-apiserver does not speak the PROXY protocol, so no TLS handshake through the load balancer succeeds.
  expect: uses the PROXY protocol
- id: kubeadm-flannel-uninstalled-config-left
  repair: none
  source: https://github.com/flannel-io/flannel/issues/2063
  story: Deleted Flannel's manifest to move to another network plugin, left its CNI file on the nodes and rebooted one (the reboot is imitated by clearing its runtime state).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl --request-timeout=8s delete namespace kube-flannel --wait=false
      kubectl --request-timeout=8s delete clusterrolebinding,clusterrole flannel --ignore-not-found --wait=false
      for i in $(seq 40); do [ -z "$(kubectl --request-timeout=8s -n kube-flannel get pods -o name)" ] && break; sleep 2; done
  - node: w1
    run: |
      rm -f /run/flannel/subnet.env
      ip link del flannel.1 || true
  - node: m1
    run: |
      kubectl --request-timeout=8s run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=Never --overrides='{"spec":{"nodeName":"w1"}}' -- netexec --http-port=8080
  confirm:
    node: m1
    run: |
      [ "$(kubectl --request-timeout=8s get pod web -o jsonpath='{.status.phase}')" = Pending ] &&
        kubectl --request-timeout=8s get events --field-selector involvedObject.name=web | grep -E 'subnet.env'
  cause: Flannel was uninstalled while 10-flannel.conflist stayed, so nothing writes /run/flannel/subnet.env on w1 and pod sandboxes fail there.
  expect: ^daemonset kube-flannel/kube-flannel-ds was deleted
- id: kubeadm-haproxy-connection-limit
  repair: none
  source: https://github.com/SUSE/skuba/pull/725
  story: Gave the API load balancer day-long timeouts, and open connections used up its connection limit (the limit is lowered here so that the cluster's own connections fill it at once).
  lab: 3-master
  harmless: false
  steps:
  - node: lb1
    run: |
      cfg=/etc/haproxy/haproxy.cfg
      grep -q '^global' $cfg || sed -i '1i global' $cfg
      sed -i -E '/^[[:space:]]*maxconn[[:space:]]/d; s/^([[:space:]]*timeout[[:space:]]+(client|server))[[:space:]].*/\1 24h/' $cfg
      sed -i '/^global/a\    maxconn 3' $cfg
      systemctl restart haproxy
      sleep 30
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s --server="https://$M1:6443" get --raw /readyz
      if kubectl --request-timeout=8s get nodes; then exit 1; fi
      if kubectl --request-timeout=8s get nodes; then exit 1; fi
  cause: HAProxy on lb1 has a global maxconn that long-lived connections have used up, so new connections to the control-plane endpoint hang although the API servers are healthy.
  expect: ^maxconn in /etc/haproxy/haproxy.cfg on lb1 is 3
- id: kubeadm-haproxy-socket-directory-gone
  repair: none
  source: https://github.com/opsnull/follow-me-install-kubernetes-cluster/issues/289
  story: Put HAProxy's admin socket in a hand-made directory under /run, which was gone after a reboot (imitated by removing it and restarting the unit).
  lab: 3-master
  harmless: false
  steps:
  - node: lb1
    run: |
      cfg=/etc/haproxy/haproxy.cfg
      grep -q '^global' $cfg || sed -i '1i global' $cfg
      mkdir -p /run/haproxy-admin
      sed -i '/^global/a\    stats socket /run/haproxy-admin/admin.sock mode 660 level admin' $cfg
      systemctl restart haproxy
      systemctl stop haproxy
      rm -rf /run/haproxy-admin
      systemctl start haproxy || true
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s --server="https://$M1:6443" get --raw /readyz
      if kubectl --request-timeout=8s get nodes; then exit 1; fi
  cause: HAProxy on lb1 cannot start because the directory of its stats socket does not exist, so the control-plane endpoint refuses connections.
  expect: /run/haproxy-admin on lb1 is missing
- id: kubeadm-node-grace-period-short
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/80172
  story: Shortened the controller manager's node grace period for faster failover, and nodes kept flapping (10 s in the source, 5 s here to make it regular).
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      sed -i '/- --leader-elect=true/a\    - --node-monitor-grace-period=5s\n    - --node-monitor-period=1s' /etc/kubernetes/manifests/kube-controller-manager.yaml
  - node: m2
    run: |
      sed -i '/- --leader-elect=true/a\    - --node-monitor-grace-period=5s\n    - --node-monitor-period=1s' /etc/kubernetes/manifests/kube-controller-manager.yaml
  - node: m3
    run: |
      sed -i '/- --leader-elect=true/a\    - --node-monitor-grace-period=5s\n    - --node-monitor-period=1s' /etc/kubernetes/manifests/kube-controller-manager.yaml
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get nodes -o json | jq -e '[.items[].status.conditions[] | select(.type == "Ready" and .status == "Unknown")] | length > 0'
  cause: The controller managers run with --node-monitor-grace-period=5s, shorter than the kubelets' 10 s lease renewal, so healthy nodes are marked NotReady again and again.
  expect: ^--node-monitor-grace-period in .* is 5s
- id: kubeadm-etcd-metrics-on-client-port
  repair: none
  source: https://github.com/etcd-io/etcd/issues/11446
  story: To let Prometheus scrape etcd, chose a plain HTTP metrics URL on the node's address and port 2379 (proposed in the source, applied to all members here).
  lab: 3-master
  harmless: false
  steps:
  - node: m3
    run: |
      sed -i "s#--listen-metrics-urls=.*#&,http://$M3:2379#" /etc/kubernetes/manifests/etcd.yaml
  - node: m2
    run: |
      sed -i "s#--listen-metrics-urls=.*#&,http://$M2:2379#" /etc/kubernetes/manifests/etcd.yaml
  - node: m1
    run: |
      sed -i "s#--listen-metrics-urls=.*#&,http://$M1:2379#" /etc/kubernetes/manifests/etcd.yaml
  confirm:
    node: m1
    run: |
      id=$(crictl ps -a -q --state exited --name '^etcd$' | head -1)
      test -n "$id"
      crictl logs "$id" 2>&1 | grep -Ei 'address already in use'
      if kubectl --request-timeout=8s get nodes; then exit 1; fi
  cause: --listen-metrics-urls in every etcd manifest includes the address and port of the client listener, so etcd exits with 'address already in use'.
  expect: 'Cause: --listen-metrics-urls in'
- id: kubeadm-restricted-label-on-host-pods
  repair: none
  source: https://github.com/open-policy-agent/gatekeeper/issues/2633
  story: An installation step labelled a namespace with the restricted Pod Security level although its pods need the host network (Gatekeeper's namespace in the source, Flannel's here).
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl --request-timeout=8s label namespace kube-flannel pod-security.kubernetes.io/enforce=restricted --overwrite
      sleep 3
      kubectl --request-timeout=8s -n kube-flannel delete pod --all --wait=false
  confirm:
    node: m1
    run: |
      pods=$(kubectl --request-timeout=8s -n kube-flannel get pods -o name)
      test -z "$pods"
      kubectl --request-timeout=8s -n kube-flannel get events --field-selector reason=FailedCreate | grep PodSecurity
  cause: The kube-flannel namespace enforces the restricted Pod Security level, so the Flannel DaemonSet cannot create any pods.
  expect: enforce of namespace kube-flannel is not privileged
- id: kubeadm-etcd-data-wiped
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/127732
  story: Deleted the files in /var/lib/etcd on the only control-plane node to get etcd to start after an outage.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      systemctl stop kubelet
      for c in kube-controller-manager kube-scheduler kube-apiserver etcd; do crictl ps -q --name "^$c\$" | xargs -r crictl stop --timeout 5; done
      rm -rf /var/lib/etcd/member
      systemctl start kubelet
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get nodes 2>&1 | grep -i forbidden
  cause: etcd's data directory on m1 was emptied, so the cluster came back with a blank database without its workloads, add-ons or the administrator's role binding.
  expect: ^the cluster's objects are gone
- id: kubeadm-reset-on-live-master
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/74296
  story: Someone ran kubeadm reset on a production control-plane node by mistake.
  lab: 3-master
  harmless: false
  steps:
  - node: m3
    run: |
      timeout 240 kubeadm reset -f
  confirm:
    node: m1
    run: |
      s=$(kubectl --request-timeout=8s get node m3 -o jsonpath='{.status.conditions[?(@.type=="Ready")].status}')
      [ "$s" = Unknown ] || [ "$s" = False ]
  cause: kubeadm reset on m3 removed its etcd member, manifests, certificates and kubelet configuration, while its Node object remains.
  expect: ^m3 has none of kubeadm's files
- id: kubeadm-snapshot-directories-deleted
  repair: none
  source: https://github.com/containerd/containerd/issues/3369
  story: Layer directories were deleted from under containerd's snapshotter on a node while its metadata still listed them.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      d=/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots
      test -d "$d"
      rm -rf --one-file-system "$d"/* || true
  - node: m1
    run: |
      kubectl --request-timeout=8s run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --overrides='{"spec":{"nodeName":"w1"}}' -- netexec --http-port=8080
  confirm:
    node: m1
    run: |
      [ "$(kubectl --request-timeout=8s get pod web -o jsonpath='{.status.phase}')" = Pending ] &&
      kubectl --request-timeout=8s get events --field-selector involvedObject.name=web,type=Warning | grep -Eqi 'no such file|snapshot'
  cause: The overlayfs snapshot directories on w1 were deleted but are still in the containerd metadata, so no container can be created there.
  expect: lists image layers that are missing
- id: kubeadm-etcd-readded-with-old-data
  repair: none
  source: https://github.com/etcd-io/etcd/issues/2676
  story: Someone removed an etcd member and added it back without clearing its data directory.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      id=$(etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key member list | awk -F', ' '$3=="m3"{print $1}')
      for i in $(seq 10); do etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key member remove "$id" && break; sleep 3; done
      sleep 10
      for i in $(seq 15); do etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key member add m3 --peer-urls="https://$M3:2380" && exit 0; sleep 3; done
      exit 1
  confirm:
    node: m1
    run: |
      etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key member list | grep -q unstarted &&
      ! etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key --endpoints="https://$M3:2379" endpoint health &&
      ! kubectl --request-timeout=8s --server "https://$M3:6443" get namespaces
  cause: m3 was removed from etcd and re-added under a new ID, but /var/lib/etcd there still holds the removed identity, so its etcd cannot rejoin and its API server is down.
  expect: its data directory belongs to the removed member
- id: kubeadm-restore-from-three-snapshots
  repair: none
  source: https://github.com/kubernetes/kubernetes/issues/89595
  story: In a recovery drill, someone restored each etcd member from its own snapshot, each taken at a different moment.
  lab: 3-master
  harmless: false
  steps:
  - node: m1
    run: |
      etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key snapshot save /root/etcd-snapshot.db
      kubectl --request-timeout=8s create configmap release-a --from-literal=v=1
      sleep 5
  - node: m2
    run: |
      etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key snapshot save /root/etcd-snapshot.db
      kubectl --request-timeout=8s create configmap release-b --from-literal=v=2
      sleep 5
  - node: m3
    run: |
      etcdctl --cacert=/etc/kubernetes/pki/etcd/ca.crt --cert=/etc/kubernetes/pki/etcd/server.crt --key=/etc/kubernetes/pki/etcd/server.key snapshot save /root/etcd-snapshot.db
  - node: m1
    run: |
      mkdir -p /root/parked
      mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests/kube-apiserver.yaml /root/parked/
  - node: m2
    run: |
      mkdir -p /root/parked
      mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests/kube-apiserver.yaml /root/parked/
  - node: m3
    run: |
      mkdir -p /root/parked
      mv /etc/kubernetes/manifests/etcd.yaml /etc/kubernetes/manifests/kube-apiserver.yaml /root/parked/
  - node: m1
    run: |
      for i in $(seq 60); do [ -z "$(crictl ps -q --name '^(etcd|kube-apiserver)$')" ] && break; sleep 2; done
      [ -z "$(crictl ps -q --name '^etcd$')" ]
      etcdutl snapshot restore /root/etcd-snapshot.db --data-dir /root/etcd-restored --name m1 --initial-advertise-peer-urls "https://$M1:2380" --initial-cluster "m1=https://$M1:2380,m2=https://$M2:2380,m3=https://$M3:2380"
      rm -rf /var/lib/etcd/member
      mv /root/etcd-restored/member /var/lib/etcd/member
      rmdir /root/etcd-restored
  - node: m2
    run: |
      for i in $(seq 60); do [ -z "$(crictl ps -q --name '^(etcd|kube-apiserver)$')" ] && break; sleep 2; done
      [ -z "$(crictl ps -q --name '^etcd$')" ]
      etcdutl snapshot restore /root/etcd-snapshot.db --data-dir /root/etcd-restored --name m2 --initial-advertise-peer-urls "https://$M2:2380" --initial-cluster "m1=https://$M1:2380,m2=https://$M2:2380,m3=https://$M3:2380"
      rm -rf /var/lib/etcd/member
      mv /root/etcd-restored/member /var/lib/etcd/member
      rmdir /root/etcd-restored
  - node: m3
    run: |
      for i in $(seq 60); do [ -z "$(crictl ps -q --name '^(etcd|kube-apiserver)$')" ] && break; sleep 2; done
      [ -z "$(crictl ps -q --name '^etcd$')" ]
      etcdutl snapshot restore /root/etcd-snapshot.db --data-dir /root/etcd-restored --name m3 --initial-advertise-peer-urls "https://$M3:2380" --initial-cluster "m1=https://$M1:2380,m2=https://$M2:2380,m3=https://$M3:2380"
      rm -rf /var/lib/etcd/member
      mv /root/etcd-restored/member /var/lib/etcd/member
      rmdir /root/etcd-restored
  - node: m1
    run: |
      mv /root/parked/*.yaml /etc/kubernetes/manifests/
      rmdir /root/parked
  - node: m2
    run: |
      mv /root/parked/*.yaml /etc/kubernetes/manifests/
      rmdir /root/parked
  - node: m3
    run: |
      mv /root/parked/*.yaml /etc/kubernetes/manifests/
      rmdir /root/parked
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s --server "https://$M3:6443" get configmap release-b &&
      kubectl --request-timeout=8s --server "https://$M1:6443" get configmap release-b 2>&1 | grep -q NotFound
  cause: The three etcd members were restored from three different snapshots, so they hold different data and revisions and the API servers disagree.
  expect: etcd on m1 and m2 has different data
- id: kubeadm-opt-noexec
  repair: none
  source: https://github.com/projectcalico/cni-plugin/issues/891
  story: Hardened a node by mounting /opt with noexec (Calico in the source; Flannel and a bind mount of the CNI directory here).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      mount --bind /opt/cni/bin /opt/cni/bin
      mount -o remount,bind,noexec /opt/cni/bin
  - node: m1
    run: |
      kubectl --request-timeout=8s run web --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=IfNotPresent --overrides='{"spec":{"nodeName":"w1"}}' -- netexec --http-port=8080
  confirm:
    node: m1
    run: |
      test "$(kubectl --request-timeout=8s get pod web -o jsonpath='{.status.phase}')" = Pending
      kubectl --request-timeout=8s get events --field-selector involvedObject.name=web,type=Warning | grep -Ei 'permission denied'
  cause: /opt/cni/bin on w1 is mounted noexec, so the CNI plugins cannot run and new pods get no network.
  expect: which is mounted with noexec
- id: kubeadm-cni-state-deleted
  repair: none
  source: https://github.com/flannel-io/flannel/issues/1039
  story: Deleted /var/lib/cni on a node, expecting it to be rebuilt (a commenter's mistake in the source; here pods are running at the time).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      # Start with low addresses, so that a few new pods reach them, even on a lab that has been used.
      rm -f /var/lib/cni/networks/*/last_reserved_ip.*
  - node: m1
    run: |
      for n in 1 2 3; do
        kubectl --request-timeout=8s run api-$n --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=IfNotPresent --overrides='{"spec":{"nodeName":"w1"}}' -- netexec --http-port=8080
      done
      for i in $(seq 45); do kubectl --request-timeout=8s get pod api-1 -o jsonpath='{.status.containerStatuses[0].ready}' | grep -q true && break; sleep 2; done
      for i in $(seq 45); do kubectl --request-timeout=8s get pod api-2 -o jsonpath='{.status.containerStatuses[0].ready}' | grep -q true && break; sleep 2; done
      for i in $(seq 45); do kubectl --request-timeout=8s get pod api-3 -o jsonpath='{.status.containerStatuses[0].ready}' | grep -q true && break; sleep 2; done
  - node: w1
    run: |
      rm -rf /var/lib/cni/*
  - node: m1
    run: |
      last=$(kubectl --request-timeout=8s get pod api-1 -o jsonpath='{.status.podIP}')
      for n in $(seq "${last##*.}"); do
        kubectl --request-timeout=8s run web-$n --image=registry.k8s.io/e2e-test-images/agnhost:2.66.1 --image-pull-policy=IfNotPresent --overrides='{"spec":{"nodeName":"w1"}}' -- netexec --http-port=8080
      done
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get pods -A -o json | jq -e '[.items[] | select(.spec.hostNetwork != true and .status.phase == "Running") | .status.podIP] | length > (unique | length)'
  cause: The host-local address reservations under /var/lib/cni on w1 were deleted while pods ran, so new pods got addresses that are already in use.
  expect: has lost the addresses of .* to other pods too
- id: kubeadm-limitrange-low-default
  repair: none
  source: https://github.com/linode/apl-core/pull/2115
  story: Added a LimitRange with a low default memory limit to platform namespaces, and pods without limits of their own were killed for memory (kube-system here).
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl --request-timeout=8s apply -f - <<'EOF'
      apiVersion: v1
      kind: LimitRange
      metadata:
        name: defaults
        namespace: kube-system
      spec:
        limits:
        - type: Container
          default:
            memory: 8Mi
          defaultRequest:
            memory: 8Mi
      EOF
      sleep 3
      kubectl --request-timeout=8s -n kube-system delete pod -l k8s-app=kube-proxy --wait=false
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s -n kube-system get pods -l k8s-app=kube-proxy -o json | jq -e '[.items[] | select(.spec.containers[0].resources.limits.memory == "8Mi") | .status.containerStatuses[]? | select(.ready == false and (.restartCount > 0 or ((.state.waiting.reason // "") | test("Error|BackOff"))))] | length > 0' ||
        kubectl --request-timeout=8s -n kube-system get events --field-selector reason=FailedCreatePodSandBox | grep kube-proxy | grep -Ei 'oom|memory'
  cause: A LimitRange in kube-system gives containers a default memory limit of 8Mi, under which the recreated kube-proxy pods are OOM-killed.
  expect: LimitRange kube-system/defaults gives containers a default memory limit of 8Mi
- id: kubeadm-privileged-disallowed
  repair: none
  source: https://github.com/jhunt/k8s-boshrelease/issues/31
  story: Turned off privileged containers on the API server, not realising that kube-proxy needs them, and its pods were later deleted.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      old=$(crictl ps -q --name kube-apiserver)
      sed -i 's/--allow-privileged=true/--allow-privileged=false/' /etc/kubernetes/manifests/kube-apiserver.yaml
      for i in $(seq 80); do
        new=$(crictl ps -q --name kube-apiserver)
        if [ -n "$new" ] && [ "$new" != "$old" ] && kubectl --request-timeout=8s get --raw /readyz >/dev/null 2>&1; then break; fi
        sleep 2
      done
      kubectl --request-timeout=8s -n kube-system delete pod -l k8s-app=kube-proxy --wait=false
  confirm:
    node: m1
    run: |
      pods=$(kubectl --request-timeout=8s -n kube-system get pods -l k8s-app=kube-proxy -o name)
      test -z "$pods"
      kubectl --request-timeout=8s -n kube-system get events --field-selector reason=FailedCreate | grep -i disallowed
  cause: The API server runs with --allow-privileged=false, so the kube-proxy DaemonSet cannot create its pods and Service rules are no longer maintained.
  expect: 'Cause: --allow-privileged in'
- id: kubeadm-uninstall-took-cluster-admin
  repair: none
  source: https://github.com/razee-io/Razee/issues/15
  story: Someone removed an add-on by deleting its manifest, which also listed the built-in cluster-admin ClusterRole.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      kubectl --request-timeout=8s delete --ignore-not-found --wait=false -f - <<'EOF'
      apiVersion: v1
      kind: ServiceAccount
      metadata: {name: delivery-agent, namespace: default}
      ---
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: cluster-admin}
      EOF
  confirm:
    node: m1
    run: |
      kubectl --request-timeout=8s get nodes 2>&1 | grep -qi forbidden
  cause: The cluster-admin ClusterRole was deleted, so the binding behind admin.conf grants nothing.
  expect: ^the ClusterRole cluster-admin was deleted
- id: tunnel-forwarding-off
  source: a challenge of labtool
  story: IP forwarding was disabled for only one interface.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject interface-forwarding-off LINK=flannel.1
  confirm:
    node: w1
    run: |
      grep 0 /proc/sys/net/ipv4/conf/flannel.1/forwarding
  cause: w1 does not forward the packets that arrive on flannel.1, although net.ipv4.ip_forward is 1.
  expect: net.ipv4.conf.flannel/1.forwarding on w1 is 0 instead of 1
- id: bridge-duplicates-pod-subnet
  repair: none
  source: https://github.com/flannel-io/flannel/issues/1013
  story: Another bridge has the subnet of the node's pods.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject bridge-duplicates-pod-subnet BRIDGE=br0
  confirm:
    node: w1
    run: |
      ip route get 10.244.1.2 | grep br0
  cause: The route of br0 on w1 comes before that of cni0.
  expect: the route `10.244.1.0/24 dev br0` on w1 takes pod traffic
- id: kubelet-wrong-cluster-domain
  source: a challenge of labtool
  story: The kubelet gives pods a domain that CoreDNS does not serve.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      inject kubelet-wrong-cluster-domain
  confirm:
    node: m1
    run: |
      kubectl get --raw /api/v1/nodes/w1/proxy/configz | jq -e '.kubeletconfig.clusterDomain != "cluster.local"'
  cause: clusterDomain of the kubelet on w1 is not cluster.local.
  expect: clusterDomain in .* on w1 is \S+, not cluster.local, so new pods lack DNS
- id: scheduler-binding-wrong-user
  repair: none
  source: a challenge of labtool
  story: The scheduler's default ClusterRoleBinding was edited.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject scheduler-binding-wrong-user
      kubectl run waiting --image=registry.k8s.io/pause:3.10.2
      sleep 15
  confirm:
    node: m1
    run: |
      kubectl get pod waiting -o json | jq -e '.spec.nodeName == null'
  cause: The ClusterRoleBinding system:kube-scheduler names another user, so the scheduler cannot bind pods.
  expect: 'ause: subjects in clusterrolebinding system:kube-scheduler was changed'
- id: kube-dns-service-recreated
  source: https://github.com/rancher/rancher/issues/27901
  story: The DNS Service was recreated without its address.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      inject kube-dns-service-recreated
      sleep 5
  confirm:
    node: m1
    run: |
      kubectl -n kube-system get service kube-dns -o json | jq -e '.spec.clusterIP != "10.96.0.10"'
  cause: The Service kube-dns no longer has the address that the kubelets give to pods.
  expect: the Service kube-system/kube-dns has the address \S+, but the kubelets give pods 10.96.0.10
- id: kubeadm-flannel-mac-changed
  repair: none
  source: https://github.com/flannel-io/flannel/issues/1155
  story: Something on the host gave flannel.1 another MAC address after Flannel had published the first.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      ip link set flannel.1 address 02:11:22:33:44:55
  confirm:
    node: w1
    run: |
      grep -q 02:11:22:33:44:55 /sys/class/net/flannel.1/address
  cause: flannel.1 on w1 has another MAC address than the VtepMAC in the annotations of its Node.
  expect: flannel.1 on w1 has the MAC address 02:11:22:33:44:55
- id: kubeadm-only-api-server-manifest-deleted
  repair: none
  source: a trial of labtool 0.6.0
  story: Deleted the manifest of the only API server.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: m1
    run: |
      rm /etc/kubernetes/manifests/kube-apiserver.yaml
  confirm:
    node: m1
    run: |
      ! pgrep -x kube-apiserver
  cause: kube-apiserver.yaml is missing on m1.
  expect: /etc/kubernetes/manifests on m1 does not contain kube-apiserver.yaml
- id: kubeadm-kubelet-config-deleted
  repair: none
  source: a trial of labtool 0.6.0
  story: Deleted a worker's kubelet configuration, and restarted the kubelet.
  lab: 1-master-1-worker
  harmless: false
  steps:
  - node: w1
    run: |
      rm /var/lib/kubelet/config.yaml
      systemctl restart kubelet
  confirm:
    node: w1
    run: |
      ! curl -fs http://127.0.0.1:10248/healthz
  cause: /var/lib/kubelet/config.yaml is missing on w1.
  expect: /var/lib/kubelet/config.yaml.* is missing
