# Cases for upgrades.py. A model that had not seen labtool wrote them from public reports
# (model-labelled). docs/labs/upgrade-check.md says which of them have been run.
# yamllint disable rule:line-length
- id: apiserver-admission-hand-edit
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2157
  cause: An admission plugin switched on only in the API server manifest is dropped when kubeadm regenerates the manifest.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    old=$(cid kube-apiserver)
    sed 's/--enable-admission-plugins=.*/&,DenyServiceExternalIPs/' /etc/kubernetes/manifests/kube-apiserver.yaml > /root/new.yaml
    grep -q DenyServiceExternalIPs /root/new.yaml
    cat /root/new.yaml > /etc/kubernetes/manifests/kube-apiserver.yaml; rm /root/new.yaml
    retry 58 back kube-apiserver "$old"
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    denied() { kubectl create --dry-run=server -f - 2>&1 <<<'{"apiVersion":"v1","kind":"Service","metadata":{"name":"probe","namespace":"default"},"spec":{"ports":[{"port":80}],"externalIPs":["192.0.2.10"]}}' | grep -i forbidden; }
    retry 15 denied
- id: coredns-memory-limit-reset
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#3033
  cause: A memory limit raised directly on the CoreDNS Deployment goes back to the built-in value.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    ks set resources deployment coredns --limits=memory=512Mi --requests=memory=128Mi
    kubectl -n kube-system rollout status deployment coredns --timeout=55s
  works: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    [ "$(ks get deployment coredns -o jsonpath='{.spec.template.spec.containers[0].resources.limits.memory}')" = 512Mi ]
- id: replaced-kube-proxy-returns
  lab: 1-node
  fails: true
  source: cloudnativelabs/kube-router#833
  cause: The kube-proxy DaemonSet was deleted in favour of another service proxy without disabling the add-on, so kubeadm installs it again next to its replacement.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    ks get ds kube-proxy -o json | jq '{apiVersion,kind,metadata:{name:"service-proxy",namespace:"kube-system"},spec} | .spec.selector.matchLabels={"k8s-app":"service-proxy"} | .spec.template.metadata.labels={"k8s-app":"service-proxy"}' > /root/service-proxy.json
    kubectl -n kube-system delete ds kube-proxy --cascade=foreground --timeout=25s
    kubectl create -f /root/service-proxy.json
    kubectl -n kube-system rollout status ds service-proxy --timeout=30s
  works: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    ks get ds service-proxy
    found=$(ks get ds kube-proxy --ignore-not-found -o name)
    [ -z "$found" ]
- id: kubelet-local-maxpods-lost
  lab: 1-node
  fails: true
  source: kubernetes/kubernetes#84634
  cause: maxPods was raised only in the node's config.yaml, which kubeadm overwrites from the ConfigMap.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    pods_cap() { [ "$(kubectl get node m1 -o jsonpath='{.status.capacity.pods}')" = "$1" ]; }
    sed -i '/^maxPods:/d' /var/lib/kubelet/config.yaml
    echo 'maxPods: 200' >> /var/lib/kubelet/config.yaml
    systemctl restart kubelet
    retry 55 pods_cap 200
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    pods_cap() { [ "$(kubectl get node m1 -o jsonpath='{.status.capacity.pods}')" = "$1" ]; }
    retry 15 pods_cap 200
- id: backup-copy-in-manifests
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2823
  cause: A backup copy of the controller manager's manifest in the static Pod directory shadows the new manifest, so the old version keeps running.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    cp -p /etc/kubernetes/manifests/kube-controller-manager.yaml /etc/kubernetes/manifests/kube-controller-manager.yaml.bak
    sleep 5
    retry 45 back kube-controller-manager none
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    same() { v=$(kubectl get --raw /version | jq -r .gitVersion); ks get pod kube-controller-manager-m1 -o jsonpath='{.spec.containers[0].image}' | grep -F ":$v"; }
    retry 15 same
    # the kubelet rereads the directory every 20 s
    sleep 22
    same
- id: dns-service-other-ip
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2437
  cause: The kube-dns Service has another address than the tenth of the service range, and kubeadm fails when it tries to change that immutable field.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    old=$(ks get svc kube-dns -o jsonpath='{.spec.clusterIP}'); new=${old%.*}.53
    ks get svc kube-dns -o json | jq --arg ip "$new" '{apiVersion,kind,metadata:(.metadata|{name,namespace,labels,annotations}),spec} | .spec.clusterIP=$ip | .spec.clusterIPs=[$ip]' > /root/kube-dns.json
    ks delete svc kube-dns
    kubectl create -f /root/kube-dns.json
    cm_edit kubelet-config kubelet ".clusterDNS=[\"$new\"]"
    sed -i "s/- $old\$/- $new/" /var/lib/kubelet/config.yaml
    systemctl restart kubelet
    retry 45 kubectl get --raw /api/v1/nodes/m1/proxy/healthz
  works: 'true'
- id: etcd-data-moved
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#3044
  cause: etcd's data was moved to another host directory in the manifest only, while kubeadm still backs up and mounts /var/lib/etcd.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    kubectl create configmap keep-me --from-literal=a=b
    old=$(cid etcd)
    mv /etc/kubernetes/manifests/etcd.yaml /root/etcd.yaml
    gone() { [ -z "$(cid etcd)" ]; }
    retry 35 gone
    install -d -m 700 /var/lib/etcd-data
    mv /var/lib/etcd/member /var/lib/etcd-data/
    rmdir /var/lib/etcd || true
    sed -i 's#^\( *\)path: /var/lib/etcd$#\1path: /var/lib/etcd-data#' /root/etcd.yaml
    grep -q /var/lib/etcd-data /root/etcd.yaml
    mv /root/etcd.yaml /etc/kubernetes/manifests/etcd.yaml
    retry 300 back etcd "$old"
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    retry 15 kubectl get configmap keep-me
- id: no-room-for-etcd-backup
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#3023
  cause: /etc/kubernetes/tmp is on a file system too small for kubeadm's copy of the etcd data.
  prepare: |
    mkdir -p /etc/kubernetes/tmp
    mount -t tmpfs -o size=8m,mode=0700 tmpfs /etc/kubernetes/tmp
  works: 'true'
- id: kube-proxy-removed-gate
  lab: 1-node
  fails: true
  source: kubernetes/kubernetes#76329
  cause: kube-proxy's ConfigMap names a feature gate that the new version has removed, so the new kube-proxy exits at start.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    cm_edit kube-proxy config.conf '.featureGates.SidecarContainers=true'
    kubectl -n kube-system delete pod -l k8s-app=kube-proxy --timeout=25s
    retry 30 curl -fsS -m 2 http://127.0.0.1:10256/healthz
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    kubectl -n kube-system rollout status ds kube-proxy --timeout=30s
    retry 20 curl -fsS -m 2 http://127.0.0.1:10256/healthz
- id: bare-pod-blocks-drain
  lab: 1-node
  fails: true
  source: hitachienergy/epiphany#2657
  cause: A Pod without a controller makes the drain refuse to go on.
  prepare: |
    agn() { crictl images | awk '/agnhost/ {print $1":"$2}' | head -n1; }
    kubectl run toolbox --image="$(agn)" --image-pull-policy=IfNotPresent -- pause
    kubectl wait --for=condition=Ready pod/toolbox --timeout=55s
  works: 'true'
- id: patch-replaces-etcd-command
  lab: 1-node
  fails: true
  patches: /etc/kubernetes/patches
  source: kubernetes/kubeadm#3113
  cause: A strategic patch meant to add one etcd flag replaces the whole command list, so the new etcd starts without its addresses, certificates and data directory.
  prepare: |
    mkdir -p /etc/kubernetes/patches
    cat > /etc/kubernetes/patches/etcd0+strategic.yaml <<'EOF'
    spec:
      containers:
      - name: etcd
        command: [etcd, --quota-backend-bytes=4294967296]
    EOF
  works: 'true'
- id: kubelet-configmap-without-kind
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2140
  cause: An edit of the kubelet-config ConfigMap lost its kind line, which nothing notices until kubeadm has to parse it.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    y=$(cm_get kubelet-config kubelet | sed '/^kind:/d')
    cm_put kubelet-config kubelet "$y"
  works: 'true'
- id: corefile-unknown-plugin
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2830
  cause: The Corefile uses a valid plugin that kubeadm's migration library does not know, which fails the preflight check.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    y=$(cm_get coredns Corefile; printf 'corp.example.test:53 {\n    errors\n    grpc . 127.0.0.1:5553\n}\n')
    cm_put coredns Corefile "$y"
    kubectl -n kube-system delete pod -l k8s-app=kube-dns --timeout=25s
    kubectl -n kube-system rollout status deployment coredns --timeout=30s
  works: 'true'
- id: apiserver-mirror-pod-rejected
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2803 (comment of May 2024)
  cause: The API server's manifest has a value that the kubelet accepts but the API refuses, so there is no mirror Pod for kubeadm to read the endpoint from.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    old=$(cid kube-apiserver)
    sed 's/priorityClassName: .*/priorityClassName: control-plane-critical/' /etc/kubernetes/manifests/kube-apiserver.yaml > /root/new.yaml
    grep -q control-plane-critical /root/new.yaml
    cat /root/new.yaml > /etc/kubernetes/manifests/kube-apiserver.yaml; rm /root/new.yaml
    retry 58 back kube-apiserver "$old"
    ks delete pod kube-apiserver-m1 --ignore-not-found --wait=false
  works: 'true'
- id: kubeadm-config-missing
  lab: 1-node
  fails: true
  source: kubernetes/kubeadm#2067
  cause: The kubeadm-config ConfigMap no longer exists, so kubeadm cannot learn how the cluster was configured.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    ks delete configmap kubeadm-config
  works: 'true'
- id: audit-log-in-cluster-config
  lab: 1-node
  fails: false
  cause: Audit logging is declared with extraArgs and extraVolumes in kubeadm-config, so the new manifest keeps it.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    write_cfg() {
      local ep; ep=$(awk '/advertise-address.endpoint:/ {print $2}' /etc/kubernetes/manifests/kube-apiserver.yaml)
      { printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nlocalAPIEndpoint:\n  advertiseAddress: %s\n  bindPort: %s\nnodeRegistration:\n  name: m1\n---\n' "${ep%:*}" "${ep##*:}"
        cm_get kubeadm-config ClusterConfiguration; } > /root/kubeadm-current.yaml
    }
    mkdir -p /etc/kubernetes/audit /var/log/kubernetes/audit
    cat > /etc/kubernetes/audit/policy.yaml <<'EOF'
    apiVersion: audit.k8s.io/v1
    kind: Policy
    rules:
    - level: Metadata
      namespaces: [default]
      resources: [{group: "", resources: [secrets]}]
    - level: None
    EOF
    cm_edit kubeadm-config ClusterConfiguration '.apiServer.extraArgs += [{name:"audit-policy-file",value:"/etc/kubernetes/audit/policy.yaml"},{name:"audit-log-path",value:"/var/log/kubernetes/audit/audit.log"},{name:"audit-log-maxsize",value:"5"},{name:"audit-log-maxbackup",value:"1"}] | .apiServer.extraVolumes += [{name:"audit-policy",hostPath:"/etc/kubernetes/audit",mountPath:"/etc/kubernetes/audit",readOnly:true,pathType:"Directory"},{name:"audit-log",hostPath:"/var/log/kubernetes/audit",mountPath:"/var/log/kubernetes/audit",pathType:"DirectoryOrCreate"}]'
    write_cfg
    old=$(cid kube-apiserver)
    kubeadm init phase control-plane apiserver --config /root/kubeadm-current.yaml
    retry 58 back kube-apiserver "$old"
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    n=probe-$RANDOM$RANDOM
    logged() { kubectl -n default get secret "$n" --ignore-not-found; grep -q "$n" /var/log/kubernetes/audit/audit.log; }
    retry 20 logged
- id: kubelet-settings-in-configmap
  lab: 1-node
  fails: false
  cause: Kubelet settings were changed in both the ConfigMap and the node's file, so they survive.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    pods_cap() { [ "$(kubectl get node m1 -o jsonpath='{.status.capacity.pods}')" = "$1" ]; }
    e='.maxPods=150 | .containerLogMaxSize="20Mi"'
    cm_edit kubelet-config kubelet "$e"
    y=$(yedit "$e" < /var/lib/kubelet/config.yaml); [ -n "$y" ]
    echo "$y" > /var/lib/kubelet/config.yaml
    systemctl restart kubelet
    retry 55 pods_cap 150
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    pods_cap() { [ "$(kubectl get node m1 -o jsonpath='{.status.capacity.pods}')" = "$1" ]; }
    retry 20 pods_cap 150
    grep -q '^containerLogMaxSize: 20Mi' /var/lib/kubelet/config.yaml
- id: scheduler-and-dns-patches
  lab: 1-node
  fails: false
  patches: /etc/kubernetes/patches
  cause: A scheduler flag and the CoreDNS memory limit are kept as patches that the operator passes to the upgrade.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    write_cfg() {
      local ep; ep=$(awk '/advertise-address.endpoint:/ {print $2}' /etc/kubernetes/manifests/kube-apiserver.yaml)
      { printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nlocalAPIEndpoint:\n  advertiseAddress: %s\n  bindPort: %s\nnodeRegistration:\n  name: m1\n---\n' "${ep%:*}" "${ep##*:}"
        cm_get kubeadm-config ClusterConfiguration; } > /root/kubeadm-current.yaml
    }
    mkdir -p /etc/kubernetes/patches; cd /etc/kubernetes/patches
    echo '[{"op":"add","path":"/spec/containers/0/command/-","value":"--profiling=false"}]' > kube-scheduler+json.json
    echo '{"spec":{"template":{"spec":{"containers":[{"name":"coredns","resources":{"limits":{"memory":"300Mi"}}}]}}}}' > corednsdeployment+strategic.json
    write_cfg
    sed -i 's#^kind: InitConfiguration$#&\npatches:\n  directory: /etc/kubernetes/patches#' /root/kubeadm-current.yaml
    old=$(cid kube-scheduler)
    kubeadm init phase control-plane scheduler --config /root/kubeadm-current.yaml
    ks patch deployment coredns --patch-file corednsdeployment+strategic.json
    retry 30 back kube-scheduler "$old"
    kubectl -n kube-system rollout status deployment coredns --timeout=55s
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    has_flag() { crictl inspect "$(cid "$1")" | jq -e --arg f "$2" '.info.runtimeSpec.process.args | index($f)'; }
    retry 30 has_flag kube-scheduler --profiling=false
    [ "$(ks get deployment coredns -o jsonpath='{.spec.template.spec.containers[0].resources.limits.memory}')" = 300Mi ]
- id: coredns-three-replicas
  lab: 1-node
  fails: false
  cause: CoreDNS was scaled up, and kubeadm carries the replica count over.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    ks scale deployment coredns --replicas=3
    kubectl -n kube-system rollout status deployment coredns --timeout=55s
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    three() { [ "$(ks get deployment coredns -o jsonpath='{.spec.replicas}/{.status.readyReplicas}')" = 3/3 ]; }
    retry 60 three
- id: corefile-static-hosts
  lab: 1-node
  fails: false
  cause: The Corefile has static host entries through a plugin that kubeadm knows, and is kept.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    agn() { crictl images | awk '/agnhost/ {print $1":"$2}' | head -n1; }
    y=$(cm_get coredns Corefile | sed 's/^\( *\)ready$/&\n\1hosts {\n\1   192.0.2.20 files.example.test\n\1   fallthrough\n\1}/')
    grep -q files.example.test <<<"$y"
    cm_put coredns Corefile "$y"
    kubectl create deployment dns-client --image="$(agn)" -- /agnhost pause
    kubectl -n kube-system delete pod -l k8s-app=kube-dns --timeout=25s
    kubectl -n kube-system rollout status deployment coredns --timeout=30s
    kubectl rollout status deployment dns-client --timeout=20s
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_get coredns Corefile | grep -q files.example.test
    resolves() { kubectl exec deploy/dns-client -- nslookup files.example.test. | grep -F 192.0.2.20; }
    retry 60 resolves
- id: kube-proxy-metrics-port
  lab: 1-node
  fails: false
  cause: kube-proxy's metrics address was changed in its ConfigMap, which kubeadm reads and writes back.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    cm_edit kube-proxy config.conf '.metricsBindAddress="0.0.0.0:10349"'
    kubectl -n kube-system delete pod -l k8s-app=kube-proxy --timeout=25s
    retry 30 curl -fsS -m 2 http://127.0.0.1:10349/metrics
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    retry 45 curl -fsS -m 2 http://127.0.0.1:10349/metrics
- id: extra-cert-sans
  lab: 1-node
  fails: false
  cause: An extra name is in both certSANs and the API server's certificate, and renewal keeps it.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    write_cfg() {
      local ep; ep=$(awk '/advertise-address.endpoint:/ {print $2}' /etc/kubernetes/manifests/kube-apiserver.yaml)
      { printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nlocalAPIEndpoint:\n  advertiseAddress: %s\n  bindPort: %s\nnodeRegistration:\n  name: m1\n---\n' "${ep%:*}" "${ep##*:}"
        cm_get kubeadm-config ClusterConfiguration; } > /root/kubeadm-current.yaml
    }
    cm_edit kubeadm-config ClusterConfiguration '.apiServer.certSANs += ["api.example.test"]'
    write_cfg
    mkdir -p /root/old-certs
    mv /etc/kubernetes/pki/apiserver.crt /etc/kubernetes/pki/apiserver.key /root/old-certs/
    kubeadm init phase certs apiserver --config /root/kubeadm-current.yaml
    retry 30 kubectl get --raw /readyz
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    openssl x509 -in /etc/kubernetes/pki/apiserver.crt -noout -text | grep -q DNS:api.example.test
    retry 15 kubectl get --raw /readyz
- id: workload-with-permissive-pdb
  lab: 1-node
  fails: false
  cause: A web Deployment with a scratch volume has a disruption budget that allows its eviction.
  prepare: |
    agn() { crictl images | awk '/agnhost/ {print $1":"$2}' | head -n1; }
    kubectl apply -f - <<EOF
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: web, namespace: default}
    spec:
      replicas: 1
      selector: {matchLabels: {app: web}}
      template:
        metadata: {labels: {app: web}}
        spec:
          terminationGracePeriodSeconds: 5
          containers:
          - name: web
            image: $(agn)
            imagePullPolicy: IfNotPresent
            args: [netexec]
            volumeMounts: [{name: scratch, mountPath: /tmp}]
          volumes: [{name: scratch, emptyDir: {}}]
    EOF
    kubectl expose deployment web --port=8080
    kubectl create pdb web --selector=app=web --max-unavailable=1
    kubectl rollout status deployment web --timeout=55s
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ip=$(kubectl get svc web -o jsonpath='{.spec.clusterIP}')
    retry 60 curl -fsS -m 2 --noproxy '*' "http://$ip:8080/hostname"
- id: own-static-pod
  lab: 1-node
  fails: false
  cause: The operator's own static Pod sits beside kubeadm's manifests and is left alone.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    agn() { crictl images | awk '/agnhost/ {print $1":"$2}' | head -n1; }
    cat > /root/node-agent.yaml <<EOF
    apiVersion: v1
    kind: Pod
    metadata: {name: node-agent, namespace: kube-system}
    spec:
      hostNetwork: true
      containers:
      - name: node-agent
        image: $(agn)
        imagePullPolicy: IfNotPresent
        args: [netexec, --http-port=18080, --udp-port=-1]
    EOF
    mv /root/node-agent.yaml /etc/kubernetes/manifests/
    retry 55 curl -fsS -m 2 http://127.0.0.1:18080/hostname
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    retry 45 curl -fsS -m 2 http://127.0.0.1:18080/hostname
- id: etcd-quota-in-cluster-config
  lab: 1-node
  fails: false
  cause: A larger etcd quota is declared in kubeadm-config with a flag that the new etcd still has.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    cm_get() { ks get cm "$1" -o json | jq -r --arg k "$2" '.data[$k]'; }
    cm_put() { [ -n "$3" ]; ks patch cm "$1" --type merge -p "$(jq -n --arg k "$2" --arg v "$3" '{data:{($k):($v+"\n")}}')"; }
    yedit() { local j; j=$(kubectl patch --local -f - --type merge -p '{}' -o json | jq "$1"); kubectl patch --local -f - --type merge -p '{}' -o yaml <<<"$j"; }
    cm_edit() { local y; y=$(cm_get "$1" "$2" | yedit "$3"); cm_put "$1" "$2" "$y"; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    back() { local c; c=$(cid "$1"); [ -n "$c" ] && [ "$c" != "$2" ] && kubectl --request-timeout=3s get --raw /readyz; }
    write_cfg() {
      local ep; ep=$(awk '/advertise-address.endpoint:/ {print $2}' /etc/kubernetes/manifests/kube-apiserver.yaml)
      { printf 'apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\nlocalAPIEndpoint:\n  advertiseAddress: %s\n  bindPort: %s\nnodeRegistration:\n  name: m1\n---\n' "${ep%:*}" "${ep##*:}"
        cm_get kubeadm-config ClusterConfiguration; } > /root/kubeadm-current.yaml
    }
    cm_edit kubeadm-config ClusterConfiguration '.etcd.local.extraArgs += [{name:"quota-backend-bytes",value:"4294967296"}]'
    write_cfg
    old=$(cid etcd)
    kubeadm init phase etcd local --config /root/kubeadm-current.yaml
    retry 300 back etcd "$old"
  works: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    cid() { crictl ps -q --name "^$1\$" 2>/dev/null | head -n1; }
    has_flag() { crictl inspect "$(cid "$1")" | jq -e --arg f "$2" '.info.runtimeSpec.process.args | index($f)'; }
    retry 30 has_flag etcd --quota-backend-bytes=4294967296
- id: coredns-other-selector
  lab: 1-node
  fails: true
  spare: true
  source: kubernetes/kubeadm#1499
  cause: CoreDNS was redeployed with another label selector, and kubeadm's update is refused because selectors are immutable.
  prepare: |
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    ks get deployment coredns -o json | jq '{apiVersion,kind,metadata:(.metadata|{name,namespace,labels}),spec} | .spec.selector.matchLabels={"k8s-app":"coredns"} | .spec.template.metadata.labels={"k8s-app":"coredns"}' > /root/coredns.json
    ks delete deployment coredns
    kubectl create -f /root/coredns.json
    ks patch svc kube-dns -p '{"spec":{"selector":{"k8s-app":"coredns"}}}'
    kubectl -n kube-system rollout status deployment coredns --timeout=50s
  works: 'true'
- id: coredns-in-house-tag
  lab: 1-node
  fails: true
  spare: true
  source: coredns/coredns#3398
  cause: CoreDNS runs from an in-house build whose tag kubeadm's migration check does not recognise.
  prepare: |
    retry() { local end=$((SECONDS+$1)); shift; until "$@" >/dev/null 2>&1; do [ $SECONDS -lt $end ] || { echo "timed out: $*" >&2; return 1; }; sleep 1; done; }
    ks() { kubectl --request-timeout=10s -n kube-system "$@"; }
    img=$(ks get deployment coredns -o jsonpath='{.spec.template.spec.containers[0].image}')
    ctr -n k8s.io images tag "$img" "$img-7"
    retry 10 crictl inspecti "$img-7"
    ks set image deployment/coredns coredns="$img-7"
    kubectl -n kube-system rollout status deployment coredns --timeout=50s
  works: 'true'
- id: bootstrap-binding-other-role
  lab: 1-node
  fails: true
  spare: true
  source: kubernetes/kubeadm#475
  cause: One of kubeadm's ClusterRoleBindings points to a differently named role, and kubeadm cannot change a roleRef.
  prepare: |
    b=kubeadm:node-autoapprove-bootstrap
    kubectl get clusterrolebinding $b -o json > /root/binding.json
    kubectl get clusterrole "$(jq -r .roleRef.name /root/binding.json)" -o json | jq '{apiVersion,kind,metadata:{name:"node-client-approver"},rules}' | kubectl create -f -
    kubectl delete clusterrolebinding $b
    jq '{apiVersion,kind,metadata:{name:.metadata.name},subjects,roleRef} | .roleRef.name="node-client-approver"' /root/binding.json | kubectl create -f -
  works: 'true'
