# Functions for the shell lines of scenarios. labtool sets, before them:
#   NODE ADDRESS          this machine's name and address
#   M1 M2 W1 LB1 ...      the address of each machine of the lab
#   MASTERS               the addresses of all masters
#   ETCD_PEERS            the value of --initial-cluster for the etcd members
#   API_ENDPOINT          host:port at which clients reach the API through the load balancer
#   POD_CIDR SERVICE_CIDR the cluster networks
#   VERSION               the Kubernetes version of the lab; PREVIOUS_VERSION is one minor version older
#   NS                    the namespace that the scenario has for itself
#   DOMAIN                the domain of names in the cluster
#   AGNHOST               an image with tools that every node has
#   PACE                  how many times longer than usual this lab needs
set -eu
export LC_ALL=C
PKI=/etc/kubernetes/pki
MANIFESTS=/etc/kubernetes/manifests

# kc ...: kubectl as administrator, at this machine's own API server or at $API
kc() {
  kubectl --kubeconfig=/etc/kubernetes/super-admin.conf --request-timeout=$((10 * PACE))s \
    --server="https://${API:-$ADDRESS}:6443" "$@"
}

# any_api: sets API to the first master whose API server is ready
any_api() {
  for API in $MASTERS; do
    if curl -sf -m $((3 * PACE)) --cacert $PKI/ca.crt "https://$API:6443/readyz" >/dev/null; then return; fi
  done
  cannot "no API server is ready"
}

# found TEXT: not right yet, and this is what there is; cannot TEXT: it couldn't be looked at
found() { echo "$*"; exit 1; }
cannot() { echo "$*"; exit 75; }

# soon SECONDS 'LINE': wait until a line of shell succeeds
soon() {
  local tries=0
  end=$(($(date +%s) + $1 * PACE)); shift
  until eval "$*" >/dev/null 2>&1; do
    if [ "$(date +%s)" -gt "$end" ]; then echo "timed out waiting for: $*"; return 1; fi
    # Frequent polling takes CPU time from whatever is being waited for.
    if ((++tries < 5)); then sleep 0.3; else sleep 1; fi
  done
}

# edit FILE SED...: change a file in one move; a line of sed that changes nothing is an error
edit() {
  file=$1; shift
  scratch=$(mktemp -d)
  cp -a "$file" "$scratch/new"
  for line; do
    cp -a "$scratch/new" "$scratch/old"
    sed -i "$line" "$scratch/new"
    if cmp -s "$scratch/old" "$scratch/new"; then echo "nothing to change in $file: $line"; exit 9; fi
  done
  # No other name in that folder: a kubelet reads every file there.
  cat "$scratch/new" >"$file"
  rm -r "$scratch"
}

# restart_pod NAME...: static pods begin at once from their manifests, as they are now. A kubelet that
# isn't restarted looks for changes only 10 to 20 s later.
restart_pod() {
  # An API server without etcd takes questions and answers none, and a kubelet that starts waits a minute for it.
  case " $* " in *" etcd "*) set -- "$@" kube-apiserver ;; esac
  systemctl stop kubelet
  for name; do
    crictl pods -q --namespace kube-system --name "^$name-" | xargs -r crictl rmp -f >/dev/null 2>&1 || true
  done
  systemctl start kubelet
}

# restart_unit NAME: a service begins anew, also one that failed so often that systemd gave it up
restart_unit() {
  systemctl reset-failed "$1" || true
  systemctl restart "$1"
}

# api_ready [SECONDS]: wait for this machine's own API server
api_ready() { soon "${1:-90}" "curl -sf -m 3 --cacert $PKI/ca.crt https://$ADDRESS:6443/readyz"; }

# issue CRT CA SUBJECT DAYS [NAMES]: another certificate for the key beside CRT
issue() {
  scratch=$(mktemp -d)
  openssl req -new -key "${1%.crt}.key" -subj "$3" -out "$scratch/csr" 2>/dev/null
  echo extendedKeyUsage=serverAuth,clientAuth >"$scratch/ext"
  [ -z "${5:-}" ] || echo "subjectAltName=$5" >>"$scratch/ext"
  openssl x509 -req -in "$scratch/csr" -CA "$2.crt" -CAkey "$2.key" -days "$4" \
    -set_serial "0x$(openssl rand -hex 8)" -extfile "$scratch/ext" -out "$scratch/crt" 2>/dev/null
  cat "$scratch/crt" >"$1"
  rm -r "$scratch"
}

# names CRT [WITHOUT]: the names in a certificate, but for one
names() {
  openssl x509 -in "$1" -noout -ext subjectAltName | tail -1 |
    sed 's/ //g; s/IPAddress:/IP:/g' | tr , '\n' | grep -vx "${2:-none}" | paste -sd,
}

# member ...: etcdctl at this machine's own member
member() {
  etcdctl --endpoints="https://127.0.0.1:2379" --cacert=$PKI/etcd/ca.crt \
    --cert=$PKI/etcd/healthcheck-client.crt --key=$PKI/etcd/healthcheck-client.key "$@"
}

# drop RULE...: nftables rules, `HOOK: RULE`, of IPv4 or $FAMILY (ip6), behind those of kube-proxy or at $PRIORITY;
# pass: remove them
drop() {
  table="${FAMILY:-ip} firewall"
  nft list table $table >/dev/null 2>&1 || nft add table $table
  for line; do
    hook=${line%%:*}
    kind="filter hook $hook priority ${PRIORITY:--5}"
    if [ "$hook" = postrouting ]; then kind="nat hook $hook priority 50"; fi
    nft "add chain $table $hook { type $kind; }"
    nft "add rule $table $hook ${line#*:}"
  done
}
pass() { for family in ip ip6; do nft delete table $family firewall 2>/dev/null || true; done; }

# same_data: each master has a member of etcd with a vote, and all hold the same; says what isn't so
same_data() {
  revision=$(member endpoint status -w json --command-timeout=5s 2>/dev/null | jq '.[0].Status.header.revision') || true
  test -n "$revision" || found "the etcd member on $NODE is not responding"
  for try in 1 2 3; do  # one that is behind doesn't know this revision yet
    hashes=$(member endpoint hashkv --cluster --rev "$revision" -w json 2>/dev/null | jq '.[].HashKV.hash') || true
    if [ "$(echo "$hashes" | grep -c .)" = "$(echo "$MASTERS" | wc -w)" ]; then break; fi
    sleep 1
  done
  test "$(echo "$hashes" | grep -c .)" = "$(echo "$MASTERS" | wc -w)" ||
    found "$(echo "$hashes" | grep -c .) etcd members responded"
  test "$(echo "$hashes" | sort -u | wc -l)" = 1 || found "the etcd members have different data"
  ! member member list | grep -q 'true$' || found "an etcd member is still a learner"
}

# others ...: etcdctl at the members of the other masters
others() {
  etcdctl --endpoints="$(for at in $MASTERS; do [ "$at" = "$ADDRESS" ] || echo "https://$at:2379"; done | paste -sd,)" \
    --cacert=$PKI/etcd/ca.crt --cert=$PKI/etcd/healthcheck-client.crt --key=$PKI/etcd/healthcheck-client.key "$@"
}

# member_leaves: this machine's member of etcd ends, and the others forget it; its data stay
member_leaves() {
  systemctl stop kubelet
  crictl pods -q --namespace kube-system --name '^(etcd|kube-apiserver)-' | xargs -r crictl rmp -f >/dev/null 2>&1 ||
    true
  id=$(others member list | awk -F', ' -v at="https://$ADDRESS:2380" '$4 == at {print $1}')
  [ -z "$id" ] || others member remove "$id"
}

# members: the list of etcd's members as its flag --initial-cluster has it, with one for this machine
members() {
  others member list | awk -F', ' -v me="$NODE" '{print ($3 == "" ? me : $3) "=" $4}' | sort | paste -sd,
}

# member_comes [FLAG]: a new member begins on this machine, and gets its data from the others
member_comes() {
  rm -rf /var/lib/etcd/member
  soon 30 others member add "$NODE" --peer-urls="https://$ADDRESS:2380" "$@"
  # etcd compares these; a master that comes later isn't among them yet.
  sed -i "s|--initial-cluster=.*|--initial-cluster=$(members)|" $MANIFESTS/etcd.yaml
  systemctl start kubelet
  soon 60 member endpoint status
}

# encrypt_with KEY...: how Secrets lie in etcd; the first key is for writing, all are for reading
encrypt_with() {
  {
    printf '%s\n' 'apiVersion: apiserver.config.k8s.io/v1' 'kind: EncryptionConfiguration' \
      'resources:' '- resources: [secrets]' '  providers:'
    for key; do printf '  - secretbox:\n      keys:\n      - name: key1\n        secret: %s\n' "$key"; done
    echo '  - identity: {}'
  } >$PKI/encryption-config.yaml
}
# encryption_keys: those that this machine has
encryption_keys() { awk '/secret:/ {print $2}' $PKI/encryption-config.yaml; }

# offer FILE: other machines may fetch it for a minute; fetch FROM FILE: they do, to the same place
offer() {
  systemctl stop offer 2>/dev/null || true
  systemd-run --quiet --collect --unit=offer --property=RuntimeMaxSec=60 \
    python3 -m http.server 8099 --bind "$ADDRESS" --directory "${1%/*}"
}
fetch() {
  mkdir -p "${2%/*}"
  soon 20 "curl -sf -o $2 http://$1:8099/${2##*/}"
}

# restore_member SNAPSHOT: this machine's member of etcd begins with what a snapshot has, as one of all masters'.
# No member may run anywhere meanwhile.
restore_member() {
  rm -rf /var/lib/etcd/member /var/lib/etcd/.restored
  etcdutl snapshot restore "$1" --data-dir /var/lib/etcd/.restored --name "$NODE" --initial-cluster "$ETCD_PEERS" \
    --initial-cluster-token restored --initial-advertise-peer-urls "https://$ADDRESS:2380" \
    --bump-revision "${BUMP:-1000000000}" --mark-compacted
  mv /var/lib/etcd/.restored/member /var/lib/etcd/member
  rm -r /var/lib/etcd/.restored
}

# stop_control_plane: stop the kubelet and this node's control-plane pods
stop_control_plane() {
  systemctl stop kubelet
  crictl pods -q --label tier=control-plane | xargs -r crictl --timeout=60s rmp -f >/dev/null
}

# deploy_server NAME [REPLICAS [POD_FIELDS]]: a Deployment in $NS that serves /hostname on port 8080
deploy_server() {
  kc -n "$NS" create --validate=false -f - <<END
apiVersion: apps/v1
kind: Deployment
metadata: {name: $1, labels: {app: $1}}
spec:
  replicas: ${2:-1}
  selector: {matchLabels: {app: $1}}
  template:
    metadata: {labels: {app: $1}}
    spec: {terminationGracePeriodSeconds: 1, containers: [{name: $1, image: "$AGNHOST", args: [netexec]}],
      $(echo ${3:-})}
END
}

# await_rollout NAME...: wait for Deployments in $NS
await_rollout() { kc -n "$NS" rollout status deployment "$@" --request-timeout=0 --timeout=$((90 * PACE))s; }

# in_pod NAME COMMAND...: run a command in a pod of a Deployment in $NS
in_pod() { kc -n "$NS" exec "deployment/$1" -- "${@:2}" 2>/dev/null; }

# delete_cluster_bindings: delete ClusterRoleBindings made during the scenario for its accounts and its users $NS-*
delete_cluster_bindings() {
  local since name
  any_api
  since=$(kc get namespace "$NS" -o 'jsonpath={.metadata.creationTimestamp}' --ignore-not-found)
  [ -n "$since" ] || return 0
  for name in $(kc get clusterrolebindings -o json | jq -r --arg NS "$NS" --arg since "$since" '.items[] |
    select(any(.subjects[]?; .namespace == $NS or (.name | test("^\($NS)-[a-z]|:\($NS):")))) |
    .metadata | select(.creationTimestamp >= $since).name'); do
    kc delete clusterrolebinding "$name"
  done
}

# Each expect_ function fails the check with a message unless its condition is true.
# expect_json OBJECT FILTER MESSAGE: a jq filter, which can use $NS, is true for an object or a list
expect_json() {
  local json
  json=$(kc -n "$NS" get "$1" -o json) || exit 1
  jq -e --arg NS "$NS" "$2" <<<"$json" >/dev/null 2>&1 || found "$3"
}

# expect_absent OBJECT: the object does not exist
expect_absent() {
  local name
  name=$(kc -n "$NS" get "$1" -o name --ignore-not-found) || cannot "the API is unavailable"
  test -z "$name" || found "$1 exists"
}

# expect_rollout NAME [REPLICAS]: a Deployment has only up-to-date, ready pods
expect_rollout() {
  expect_json "deployment/$1" ".status.observedGeneration == .metadata.generation and
    ([.status | .replicas, .updatedReplicas, .readyReplicas] | unique) == [${2:-.spec.replicas}]" \
    "$1 does not have ${2:-all} replicas up to date and ready"
}

# expect_node NAME: the node is Ready and schedulable
expect_node() {
  expect_json "node/$1" 'any(.status.conditions[]; .type == "Ready" and .status == "True") and
    .spec.unschedulable != true' "$1 is NotReady or cordoned"
}

# expect_http NAME URL [CURL_FLAG...]: a pod of this Deployment responds with its hostname
expect_http() { [[ $(curl -s -m 3 "${@:2}") = "$1"-* ]] || found "$2 is not served by $1"; }

# expect_access yes|no USER 'VERB RESOURCE'...: the user's permissions in $NS
expect_access() {
  local action answer
  for action in "${@:3}"; do
    answer=$(kc -n "$NS" auth can-i $action --as="$2" 2>/dev/null) || true
    test "${answer%% *}" = "$1" || found "can-i $action: $answer"
  done
}

# expect_lines FILE LINES: a file has these lines, ignoring order, a BOM, blank lines and extra whitespace
expect_lines() {
  local tidy='s/^\xef\xbb\xbf//; s/^\s*//; s/\s*$//; /^$/d'
  test -f "$1" || found "$1 does not exist"
  test "$(sed "$tidy" "$1" | sort)" = "$(sed "$tidy" <<<"$2" | sort)" || found "$1 has missing or unexpected lines"
}

# expect_unused_node: kubeadm has not configured this node, so reset_node destroys nothing
expect_unused_node() {
  local path
  for path in /etc/kubernetes/{kubelet,admin}.conf $PKI/ca.crt /var/lib/etcd/member; do
    test ! -e $path || found "$path exists; this task requires nodes without a cluster (kubeadm reset)"
  done
}

# init_cluster [VERSION]: create a control plane without a pod network on a blank node
init_cluster() {
  kubeadm init --kubernetes-version "${1:-$VERSION}" --control-plane-endpoint "$API_ENDPOINT" \
    --pod-network-cidr "$POD_CIDR" --service-cidr "$SERVICE_CIDR" --service-dns-domain "$DOMAIN" --skip-token-print
  install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config
}

# install_packages VERSION NAME...: install and hold Kubernetes packages
install_packages() {
  local names=("${@:2}")
  apt-get install -qy --allow-downgrades --allow-change-held-packages "${names[@]/%/=${1#v}-*}"
  apt-mark hold "${names[@]}"
}

# reset_node: make a node blank again. The whole cluster is discarded, so its etcd member is not removed first.
reset_node() {
  rm -f /etc/kubernetes/admin.conf # or kubeadm queries an API server that may already be gone
  kubeadm reset phase cleanup-node --cleanup-tmp-dir
  rm -rf /var/lib/etcd/member /etc/cni/net.d/* /var/lib/cni/networks /run/flannel/* /var/log/pods/* /root/.kube/config
  for link in cni0 flannel.1; do ip link delete $link 2>/dev/null || true; done
}
