# Helper functions for scenario scripts. labtool sets these variables before it runs a script:
#   NODE ADDRESS          this node's name and address
#   RUNTIME               the unit of its container runtime, containerd or crio; RUNTIME_CONFIG is its file
#   M1 M2 W1 LB1 ...      the address of each node
#   MASTERS               the addresses of all control-plane nodes
#   ETCD_PEERS            the value of --initial-cluster for the etcd members
#   API_ENDPOINT          host:port at which clients reach the API through the load balancer
#   POD_CIDR SERVICE_CIDR the cluster networks
#   VERSION               the Kubernetes version of the lab; PREVIOUS_VERSION is one minor version older
#   NS                    the scenario's own namespace
#   DOMAIN                the cluster's DNS domain
#   AGNHOST               a test image that is present on every node
#   PACE                  the factor by which this lab's timeouts are multiplied
#   SEED                  the text that determines the results of shuffle; an exam's seed fixes it for each task
set -eu
export LC_ALL=C
PKI=/etc/kubernetes/pki
MANIFESTS=/etc/kubernetes/manifests

# kc ...: run kubectl as administrator against this node's API server, or against $API
kc() {
  local config
  # kubeadm writes super-admin.conf only on the first node, and a worker has neither file.
  for config in /etc/kubernetes/super-admin.conf /etc/kubernetes/admin.conf /root/.kube/config; do
    if [ -e "$config" ]; then break; fi
  done
  kubectl --kubeconfig="$config" --request-timeout=$((10 * PACE))s \
    --server="https://${API:-$ADDRESS}:6443" "$@"
}

# _responds_ready ADDRESS SECONDS: succeed if the API server at ADDRESS reports in time that it is ready
_responds_ready() { curl -sf -m $(($2 * PACE)) --cacert $PKI/ca.crt "https://$1:6443/readyz" >/dev/null; }

# any_api: set API to the first control-plane node whose API server is ready
any_api() {
  for API in $MASTERS; do
    if _responds_ready "$API" 2; then return; fi
  done
  # On a busy host, a ready server needs longer. One probe after another could exceed a check's timeout.
  API=$(for API in $MASTERS; do _responds_ready "$API" 6 && echo "$API" & done 2>/dev/null | head -1)
  [ -n "$API" ] || cannot "no API server is ready"
}

# found TEXT: fail the check with what was observed; cannot TEXT: report that the check could not run
found() { echo "$*"; exit 1; }
cannot() { echo "$*"; exit 75; }

# shuffle LABEL ITEM...: print the items, one per line, in an order that $SEED and LABEL determine.
# Use it for every choice that affects a task's difficulty, with a different LABEL for each choice.
# It permutes positions, so lists of equal length are reordered alike, even if their items differ between labs.
shuffle() {
  local label=$1 item position=0
  shift
  for item; do
    position=$((position + 1))
    printf '%s %s\n' "$(printf '%s\n' "$SEED" "$label" "$position" | sha256sum | cut -c-64)" "$item"
  done | sort | cut -c66-
}

# The per_lab_ functions deliberately ignore $SEED, so their results differ on each lab and at each start.
# Use them for secrets and answers that learners could pass on, and never for what affects the difficulty.
# per_lab_shuffle ITEM...: print the items, one per line, in a random order
per_lab_shuffle() { shuf -e -- "$@"; }
# per_lab_sample COUNT ITEM...: print COUNT random items, sorted as kubectl and ls list them
per_lab_sample() { shuf -n "$1" -e -- "${@:2}" | sort; }
# per_lab_names COUNT: print up to 24 sorted application names. In `shuffle LABEL $(per_lab_names 3)`,
# the seed determines each application's position in a listing, but not its name.
per_lab_names() {
  per_lab_sample "$1" basket billing cart catalog coupons delivery export feed gallery invoices ledger login \
    mail news offers orders profile quotes ratings returns search stock tickets wishlist
}
# per_lab_hex BYTES: print a random value with two hexadecimal digits for each byte
per_lab_hex() { openssl rand -hex "$1"; }

# _print_uids KIND/NAME...: print each object with its UID, which is empty if the object or its CRD is gone
_print_uids() {
  local object output
  for object; do
    output=$(kc -n "$NS" get "$object" --ignore-not-found -o 'jsonpath=uid={.metadata.uid}{"\n"}' 2>&1) ||
      [[ $output == *"doesn't have a resource type"* ]] || cannot "$output"
    echo "$object $(sed -n 's/^uid=//p' <<<"$output")"
  done
}

# soon SECONDS 'COMMAND': wait until a shell command succeeds
soon() {
  local tries=0
  end=$(($(date +%s) + $1 * PACE)); shift
  until eval "$*" >/dev/null 2>&1; do
    if [ "$(date +%s)" -gt "$end" ]; then echo "timed out waiting for: $*"; return 1; fi
    # Frequent polling takes CPU time from whatever is being waited for.
    if ((++tries < 5)); then sleep 0.3; else sleep 1; fi
  done
}

# edit FILE SED...: apply sed expressions in a single write; an expression that changes nothing is an error
edit() {
  file=$1; shift
  scratch=$(mktemp -d)
  cp -a "$file" "$scratch/new"
  for line; do
    cp -a "$scratch/new" "$scratch/old"
    sed -i "$line" "$scratch/new"
    if cmp -s "$scratch/old" "$scratch/new"; then echo "nothing to change in $file: $line"; exit 9; fi
  done
  # Create no temporary file in this directory, because the kubelet reads every file there.
  cat "$scratch/new" >"$file"
  rm -r "$scratch"
}

# restart_pod NAME...: recreate static pods from their current manifests immediately. Without a restart,
# the kubelet notices changes only after 10 to 20 s.
restart_pod() {
  # An API server without etcd accepts requests but never responds, which delays a starting kubelet by a minute.
  case " $* " in *" etcd "*) set -- "$@" kube-apiserver ;; esac
  systemctl stop kubelet
  for name; do
    crictl pods -q --namespace kube-system --name "^$name-" | xargs -r crictl rmp -f >/dev/null 2>&1 || true
  done
  systemctl start kubelet
}

# await_edit NAME: wait until the kubelet has replaced a static pod whose manifest was edited. Use this if the edit
# takes the API server down: a kubelet that restarts without one would ignore the learner's correction.
await_edit() {
  local edited
  edited=$(stat -c %.9Y "$MANIFESTS/$1.yaml" | tr -d .)
  soon 90 "crictl pods -o json --state ready --namespace kube-system --name '^$1-' |
    jq -e '[.items[].createdAt | tonumber] | min > $edited'"
  [ "$1" != etcd ] || crictl pods -q --namespace kube-system --name '^kube-apiserver-' | xargs -r crictl rmp -f >/dev/null 2>&1 || true
}

# restart_unit NAME: restart a systemd unit, even if it has reached its start limit
restart_unit() {
  systemctl reset-failed "$1" || true
  systemctl restart "$1"
}

# api_ready [SECONDS]: wait until this node's API server is ready
api_ready() { soon "${1:-90}" "curl -sf -m 3 --cacert $PKI/ca.crt https://$ADDRESS:6443/readyz"; }

# back_up_control_plane [FILE...]: save the API server's manifest, and those of these files that exist.
# The scenario's cleanup calls restore_control_plane, and then removes /var/lib/task-$NS.
back_up_control_plane() {
  local path
  install -d -m 700 "/var/lib/task-$NS" "/var/lib/task-$NS/backup"
  for path in $MANIFESTS/kube-apiserver.yaml "$@"; do
    [ ! -e "$path" ] || cp -a --parents "$path" "/var/lib/task-$NS/backup"
  done
}

# restore_control_plane: restore the saved files, and restart the API server and etcd if necessary
restore_control_plane() {
  local backup=/var/lib/task-$NS/backup path pod=
  [ -d "$backup" ] || return 0
  systemctl is-active --quiet kubelet || pod=kube-apiserver
  for path in $(find "$backup" -type f -printf '/%P\n'); do
    if cmp -s "$backup$path" "$path"; then continue; fi
    cp -p "$backup$path" "$path"
    if [ "$path" = $MANIFESTS/etcd.yaml ]; then pod=etcd; else pod=${pod:-kube-apiserver}; fi
  done
  [ -z "$pod" ] || restart_pod $pod
  api_ready 240
}

# add_api_flags FLAG...: add flags to the API server's manifest, before the existing ones
add_api_flags() { edit $MANIFESTS/kube-apiserver.yaml "s|^    - kube-apiserver$|&$(printf '\\n    - %s' "$@")|"; }

# add_api_volume NAME DIRECTORY: mount a directory of the node at the same path in the API server's pod
add_api_volume() {
  edit $MANIFESTS/kube-apiserver.yaml "s|^    volumeMounts:|&\n    - {name: $1, mountPath: $2}|" \
    "s|^  volumes:|&\n  - {name: $1, hostPath: {path: $2, type: DirectoryOrCreate}}|"
}

# add_scheduler_config FILE: mount a file of the node in the scheduler's pod, and pass it as --config
add_scheduler_config() {
  edit $MANIFESTS/kube-scheduler.yaml "s|^    - kube-scheduler\$|&\n    - --config=$1|" \
    "s|^    volumeMounts:|&\n    - mountPath: $1\n      name: config\n      readOnly: true|" \
    "s|^  volumes:|&\n  - name: config\n    hostPath:\n      path: $1\n      type: File|"
}

# flag_of PROCESS NAME: print the last value of a running process's flag --NAME, or nothing
flag_of() { tr '\0' ' ' <"/proc/$(pidof -s "$1")/cmdline" | grep -oP -- " --$2[= ]\K\S+" | tail -1; }

# issue CRT CA SUBJECT DAYS [NAMES]: replace CRT with a new certificate for the key next to it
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

# names CRT [WITHOUT]: print a certificate's subject alternative names, except WITHOUT
names() {
  openssl x509 -in "$1" -noout -ext subjectAltName | tail -1 |
    sed 's/ //g; s/IPAddress:/IP:/g' | tr , '\n' | grep -vx "${2:-none}" | paste -sd,
}

# member ...: run etcdctl against this node's etcd member
member() {
  etcdctl --endpoints="https://127.0.0.1:2379" --cacert=$PKI/etcd/ca.crt \
    --cert=$PKI/etcd/healthcheck-client.crt --key=$PKI/etcd/healthcheck-client.key "$@"
}

# drop 'HOOK: RULE'...: add nftables rules for IPv4 or $FAMILY (ip6), after kube-proxy's rules or at $PRIORITY
# pass: remove those rules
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

# same_data: fail the check unless each control-plane node has a voting etcd member with the same data
same_data() {
  revision=$(member endpoint status -w json --command-timeout=5s 2>/dev/null | jq '.[0].Status.header.revision') || true
  test -n "$revision" || found "the etcd member on $NODE is not responding"
  for try in 1 2 3; do  # a lagging member does not have this revision yet
    hashes=$(member endpoint hashkv --cluster --rev "$revision" -w json 2>/dev/null | jq '.[].HashKV.hash') || true
    if [ "$(echo "$hashes" | grep -c .)" = "$(echo "$MASTERS" | wc -w)" ]; then break; fi
    sleep 1
  done
  test "$(echo "$hashes" | grep -c .)" = "$(echo "$MASTERS" | wc -w)" ||
    found "$(echo "$hashes" | grep -c .) etcd members responded"
  test "$(echo "$hashes" | sort -u | wc -l)" = 1 || found "the etcd members have different data"
  ! member member list | grep -q 'true$' || found "an etcd member is still a learner"
}

# others ...: run etcdctl against the etcd members of the other control-plane nodes
others() {
  etcdctl --endpoints="$(for at in $MASTERS; do [ "$at" = "$ADDRESS" ] || echo "https://$at:2379"; done | paste -sd,)" \
    --cacert=$PKI/etcd/ca.crt --cert=$PKI/etcd/healthcheck-client.crt --key=$PKI/etcd/healthcheck-client.key "$@"
}

# member_leaves: stop this node's etcd member and remove it from the cluster, but keep its data
member_leaves() {
  systemctl stop kubelet
  crictl pods -q --namespace kube-system --name '^(etcd|kube-apiserver)-' | xargs -r crictl rmp -f >/dev/null 2>&1 ||
    true
  soon 30 others member list # this member may have been the leader
  id=$(others member list | awk -F', ' -v at="https://$ADDRESS:2380" '$4 == at {print $1}')
  [ -z "$id" ] || soon 30 others member remove "$id"
}

# members: print the etcd members in the format of --initial-cluster, including this node
members() {
  others member list | awk -F', ' -v me="$NODE" '{print ($3 == "" ? me : $3) "=" $4}' | sort | paste -sd,
}

# member_comes [FLAG]: add and start an empty etcd member on this node, which then syncs from the others
member_comes() {
  rm -rf /var/lib/etcd/member
  soon 30 others member add "$NODE" --peer-urls="https://$ADDRESS:2380" "$@"
  # etcd requires this list to match the membership, which excludes nodes that rejoin later.
  sed -i "s|--initial-cluster=.*|--initial-cluster=$(members)|" $MANIFESTS/etcd.yaml
  systemctl start kubelet
  soon 60 member endpoint status
}

# member_id ADDRESS: print the ID that the other nodes list for the etcd member with this peer address
member_id() { others member list | grep -F "//$1:2380" | cut -d, -f1 | grep .; }

# member_joins: add an empty etcd member on this node as a learner, which does not affect the quorum, and promote it
member_joins() {
  member_comes --learner
  soon 60 others member promote "$(member_id "$ADDRESS")"
}

# other_masters: print the addresses of the other control-plane nodes
other_masters() { tr ' ' '\n' <<<"$MASTERS" | grep -vxF "$ADDRESS"; }

# copy_to_masters PATH...: copy files or directories to the same absolute paths on the other control-plane nodes
copy_to_masters() {
  local address
  for address in $(other_masters); do tar -cP "$@" | ssh -o BatchMode=yes "$address" tar -xP; done
}

# encrypt_with KEY...: configure encryption at rest for Secrets; the first key encrypts, and all keys decrypt
encrypt_with() {
  {
    printf '%s\n' 'apiVersion: apiserver.config.k8s.io/v1' 'kind: EncryptionConfiguration' \
      'resources:' '- resources: [secrets]' '  providers:'
    for key; do printf '  - secretbox:\n      keys:\n      - name: key1\n        secret: %s\n' "$key"; done
    echo '  - identity: {}'
  } >$PKI/encryption-config.yaml
}
# encryption_keys: print this node's encryption keys
encryption_keys() { awk '/secret:/ {print $2}' $PKI/encryption-config.yaml; }

# offer FILE: serve a file to other nodes for a minute; fetch FROM FILE: download it to the same path
offer() {
  systemctl stop offer 2>/dev/null || true
  systemd-run --quiet --collect --unit=offer --property=RuntimeMaxSec=60 \
    python3 -m http.server 8099 --bind "$ADDRESS" --directory "${1%/*}"
}
fetch() {
  mkdir -p "${2%/*}"
  soon 20 "curl -sf -o $2 http://$1:8099/${2##*/}"
}

# restore_member SNAPSHOT [FLAG...]: restore this node's etcd data, for a cluster of all control-plane nodes.
# All etcd members must be stopped first.
restore_member() {
  rm -rf /var/lib/etcd/member /var/lib/etcd/.restored
  etcdutl snapshot restore "$@" --data-dir /var/lib/etcd/.restored --name "$NODE" --initial-cluster "$ETCD_PEERS" \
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

# pod_addresses: print NAMESPACE/APP and the address of each running pod with a label app=APP
pod_addresses() {
  kc get pods -A -l app -o json | jq -r '.items[] | select(.metadata.deletionTimestamp == null and .status.podIP) |
    "\(.metadata.namespace)/\(.metadata.labels.app) \(.status.podIP)"'
}
# pod_address NAMESPACE/APP [ADDRESSES]: print the address of one such pod, or fail
pod_address() { grep -m 1 -oP "^$1 \K.+" <<<"${2:-$(pod_addresses)}"; }

# await_policies FROM TO...: wait until a new NetworkPolicy takes effect between these Deployments of deploy_server.
# After an API server restart, the enforcer can miss changes for a minute. $NS must have no policies yet.
await_policies() {
  local route="$NS/$1 $(printf "$NS/%s:tcp " "${@:2}")"
  soon 120 "(expect_traffic yes $route)"
  kc -n "$NS" create --validate=false -f - <<END
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: enforcement-test}
spec: {podSelector: {}}
END
  soon 120 "(expect_traffic no $route)" || found "NetworkPolicies are not enforced"
  kc -n "$NS" delete networkpolicy enforcement-test
  soon 120 "(expect_traffic yes $route)"
}

# A jq function that tests whether a label selector matches
_SELECTS='def selects($labels): all(.matchLabels // {} | to_entries[]; $labels[.key] == .value) and
  all(.matchExpressions[]?; $labels[.key] as $value | (.operator == "In" or .operator == "Exists") ==
    if .values then any(.values[]; . == $value) else $value != null end);'

# isolates NAMESPACE Ingress|Egress: succeed if NetworkPolicies would select new pods with unknown labels
isolates() {
  kc -n "$1" get networkpolicies -o json | jq -e --arg type "$2" "$_SELECTS"'
    [.items[].spec | select(any(.policyTypes[]; . == $type)).podSelector] |
      any(selects({})) and any(selects({app: "unknown"}))' >/dev/null
}

# _query KINDS FILTER [ARGUMENT...]: set RESULT to the output of a jq filter for these objects of all namespaces.
# The filter can use objects(KIND), is_new (created during the scenario) and subjects (of a binding, by name).
_query() {
  RESULT=$(kc get "namespaces,$1" -A -o json) || cannot "the API is unavailable"
  RESULT=$(jq -r --arg NS "$NS" '.items as $items | def objects(kind): $items[] | select(.kind | IN(kind));
    [objects("Namespace").metadata | select(.name == $NS).creationTimestamp][0] as $since |
    def is_new: $since != null and .metadata.creationTimestamp >= $since;
    def subjects: .metadata.namespace as $own | .subjects[]? |
      if .kind == "ServiceAccount" then "system:serviceaccount:\(.namespace // $own):\(.name)" else .name end;
    def is_everyone: IN("system:authenticated", "system:serviceaccounts");
    '"$2" --args "${@:3}" <<<"$RESULT") || cannot "failed to evaluate $1"
}

# delete_cluster_objects [SUBJECT...]: delete what was created outside $NS for the scenario. Every reset calls it.
# It deletes bindings for the scenario's accounts, for its users $NS-* and for these subjects, static volumes of
# its claims, and ClusterRoles and classes that only the scenario uses. With a subject, it also deletes unbound
# ClusterRoles. Other new objects may belong to the user or to another exam task.
delete_cluster_objects() {
  local addons name namespace classes=priorityclasses,storageclasses,runtimeclasses,ingressclasses
  _query rolebindings,clusterrolebindings,clusterroles,pv,pvc,pods,ingresses,$classes '
    def in_scenario: .metadata.namespace == $NS or is_new and (
      any(subjects; test("^\($NS)-[a-z]|^system:serviceaccounts?:\($NS)(:|$)")) or
      .metadata.labels == null and any(subjects; IN($ARGS.positional[])) or
      .spec.claimRef.namespace == $NS and .metadata.annotations["pv.kubernetes.io/provisioned-by"] == null);
    def references: (.roleRef | values | [.kind, .name]), (.spec | ["PriorityClass", .priorityClassName],
      ["StorageClass", .storageClassName], ["RuntimeClass", .runtimeClassName], ["IngressClass", .ingressClassName]);
    [$items[] | select(in_scenario) | references] as $used |
    [$items[] | select(in_scenario | not) | references] as $shared |
    $items[] | select(is_new and .metadata.namespace != $NS and (.metadata.name | test("^(system|kubeadm):") | not)) |
    # Charts and operators label what they install.
    select(in_scenario or .metadata.labels == null and ([.kind, .metadata.name] |
      (IN($used[]) or .[0] == "ClusterRole" and $ARGS.positional != []) and (IN($shared[]) | not))) |
    "\(.kind)/\(.metadata.name)\t\(.metadata.namespace // "default")"' "$@"
  [ -n "$RESULT" ] || return 0
  addons=$(kubectl label --local -R -f /etc/kubernetes/addons any=any -o json 2>/dev/null |
    jq -r '"\(.kind)/\(.metadata.name)"')
  while IFS=$'\t' read -r name namespace; do
    grep -qxF "$name" <<<"$addons" || kc -n "$namespace" delete "$name" --ignore-not-found --wait=false
  done <<<"$RESULT"
}

# delete_cluster_bindings [SUBJECT...]: the cleanup of an RBAC task, which also covers new bindings for everyone
delete_cluster_bindings() {
  any_api
  delete_cluster_objects system:{authenticated,serviceaccounts} "$@"
}

# capability_names MASK: print the capabilities in a hexadecimal mask from /proc/PID/status
capability_names() {
  local name bit=0 names=
  for name in $(setpriv --list-caps); do
    if ((16#$1 >> bit++ & 1)); then names+="${names:+, }${name^^}"; fi
  done
  echo "${names:-none}"
}

# _network_change_age: print the seconds since the latest change to a Service, its endpoints, an Ingress or a
# NetworkPolicy in the scenario's namespaces or in kube-system. labtool repeats a check that fails right after one.
_network_change_age() {
  kc get services,endpointslices,ingresses,networkpolicies -A --show-managed-fields -o json --request-timeout=$((3 * PACE))s |
    jq --arg NS "$NS" '[.items[].metadata | select(.namespace | test("^(kube-system|\($NS)(-[a-z].*)?)$")) |
      .managedFields[]?.time | values | fromdate] | max | values | now - . | floor'
}

# http_status CODE: describe curl's %{http_code}, which is 000 without a response
http_status() { if [ "${1:-000}" = 000 ]; then echo "no response"; else echo "HTTP $1"; fi; }

# pod_counts UPDATED/AVAILABLE/ALL: describe a Deployment's status, which omits a count of zero
pod_counts() { awk -F/ '{printf "of %d pods, %d are up to date and %d are available\n", $3, $1, $2}' <<<"$1"; }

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
    case ${answer%% *} in
      "$1") ;;
      yes) found "$2 can $action" ;;
      no) found "$2 cannot $action" ;;
      *) found "failed to query whether $2 can $action" ;;
    esac
  done
}

# expect_no_grant FILTER [ARGUMENT...]: a jq filter is false for each of $grants, the permissions that RBAC grants.
# A grant has a subject, an action, a namespace (null for all), and new (its binding was created during the scenario).
# An action is "VERB RESOURCE[.GROUP][ NAME]". It omits the groups apps and extensions, which rules often combine
# with the core group without granting more.
expect_no_grant() {
  _query roles,clusterroles,rolebindings,clusterrolebindings '
    def actions: "\(.verbs[]) " + (.nonResourceURLs[]?, .resources[]? +
      (.apiGroups[]? | if IN("", "apps", "extensions") then "" else ".\(.)" end) + (" " + .resourceNames[]? // ""));
    INDEX(objects("Role", "ClusterRole"); .metadata | "\(.namespace)/\(.name)") as $roles |
    [objects("RoleBinding", "ClusterRoleBinding") | .metadata.namespace as $namespace |
      {subject: subjects, $namespace, new: is_new, binding: "\(.kind) \(.metadata.name)", action: (.roleRef |
        $roles["\(if .kind == "Role" then $namespace else null end)/\(.name)"].rules[]? | actions)}] as $grants |
    first($grants[] | select('"$1"')) |
    "\(.binding) lets \(.subject) \(.action) in \(.namespace // "all namespaces")"' "${@:2}"
  test -z "$RESULT" || found "$RESULT"
}

# expect_only_access PATTERN USER [GROUP...]: the user has no permissions outside $NS, and inside it only actions
# that match a regular expression. What everyone could do before the scenario does not count.
expect_only_access() {
  local group=
  [[ $2 != system:serviceaccount:* ]] || group=system:serviceaccounts:$(cut -d: -f3 <<<"$2")
  expect_no_grant '(if .subject | is_everyone then .new else .subject | IN($ARGS.positional[1:][]) end) and
    (.namespace != $NS or (.action | test("^(\($ARGS.positional[0]))$") | not))' "$@" $group
}

# expect_only_subjects NAME...: no one else has permissions from a binding in $NS, or as one of its ServiceAccounts
expect_only_subjects() {
  expect_no_grant '(.namespace == $NS or (.subject | startswith("system:serviceaccount:\($NS):"))) and
    (.subject | IN($ARGS.positional[]) | not)' "$@"
}

# expect_no_connection FILTER: a jq filter is false for each connection to or from $NS that NetworkPolicies allow.
# Unlike expect_traffic, it covers every port, future pods and external addresses. A connection has a port, such as
# "TCP 80" or "UDP 1-65535", from and to. Those have a namespace, an app label, and an ip if the pod exists.
expect_no_connection() {
  _query pods,networkpolicies "$_SELECTS"'
    def number: reduce (split(".")[] | tonumber) as $byte (0; . * 256 + $byte);
    def covers($ip): split("/") as [$base, $bits] | $ip != null and ($base + $ip | contains(":") | not) and
      ([$base, $ip | number / pow(2; 32 - ($bits | tonumber)) | floor] | .[0] == .[1]);
    def matches($pod; $peer):
      if $peer.namespace == null then .ipBlock != null
      elif .ipBlock then .ipBlock | (.cidr | covers($peer.ip)) and all(.except[]?; covers($peer.ip) | not)
      else (if .namespaceSelector then .namespaceSelector | selects($peer.namespaceLabels)
        else $peer.namespace == $pod.namespace end) and (.podSelector | selects($peer.labels)) end;
    def rules($policies; $type): . as $pod | [$policies[] | select(.metadata.namespace == $pod.namespace).spec |
      select(any(.policyTypes[]; . == $type) and (.podSelector | selects($pod.labels)))] |
      if . == [] then [{}] else map(.[$type | ascii_downcase][]?) end;
    def ranges($pod; $peer; $target): .[] | select(.from // .to // [] | . == [] or any(matches($pod; $peer))) |
      (.ports[]? // {protocol: ("TCP", "UDP", "SCTP")}) | . as $entry |
      (.port | if type == "string" then $target.ports[]? |
        select(.name == $entry.port and .protocol == $entry.protocol).containerPort else . end) as $port |
      {protocol, low: ($port // 1), high: (.endPort // $port // 65535)};
    def describe: if .namespace == null then "an external address"
      else "a pod \(if .app then "with app=\(.app)" else "without an app label" end) in \(.namespace)" end;
    [objects("NetworkPolicy")] as $policies | INDEX(objects("Namespace").metadata; .name) as $namespaces |
    [objects("Pod") | select(.metadata.deletionTimestamp == null and .spec.hostNetwork != true) |
      (.metadata | {namespace, labels}) + {ip: .status.podIP, ports: [.spec.containers[].ports[]?]}] as $pods |
    ([{}, {app: "unknown"}, ($pods[] | select(.namespace | test("^\($NS)($|-[a-z])")).labels)] | unique) as $labels |
    [$pods[], {namespace: ($namespaces | keys[]), labels: $labels[]}, {} | . + {app: .labels.app,
      namespaceLabels: $namespaces[.namespace // ""].labels,
      ingress: rules($policies; "Ingress"), egress: rules($policies; "Egress")}] as $ends |
    first($ends[] | select(.namespace == $NS) | $ends[] as $peer | ([., $peer], [$peer, .]) as [$from, $to] |
      ($from.egress | ranges($from; $to; $to)) as $out | $to.ingress | ranges($to; $from; $to) |
      select(.protocol == $out.protocol) | [([.low, $out.low] | max), ([.high, $out.high] | min)] |
      select(.[0] <= .[1]) | {$from, $to, port: "\($out.protocol) \(unique | map(tostring) | join("-"))"} |
      select('"$1"')) | "\(.from | describe) can reach \(.to | describe) on \(.port)"'
  test -z "$RESULT" || found "$RESULT"
}

# expect_traffic yes|no FROM TO...: whether one Deployment of deploy_server reaches others, each as NAMESPACE/NAME.
# It tries TCP port 8080 and UDP port 8081, or only one of them if TO ends with :tcp or :udp.
# With :dns, it tries port 53 instead. Nothing listens there, so a pod that can be reached refuses the query.
expect_traffic() {
  local addresses to at probe probes= reached limit=$((2 * PACE)) targets=()
  [ "$1" = no ] || limit=$((3 * PACE))
  addresses=$(pod_addresses)
  for to in "${@:3}"; do
    at=$(pod_address "${to%:*}" "$addresses") || found "${to%:*} has no running pod"
    if [[ $to = *:dns ]]; then
      targets+=("${to%:*} on port 53")
      probes+="for flag in +tcp +notcp; do
        dig @$at +time=$limit +tries=1 \$flag . 2>&1 | grep -q refused && echo ${targets[-1]} & done; "
      continue
    fi
    if [[ $to != *:udp ]]; then
      targets+=("${to%:*} on TCP port 8080")
      probes+="nc -z -w $limit $at 8080 && echo ${targets[-1]} & "
    fi
    if [[ $to != *:tcp ]]; then
      targets+=("${to%:*} on UDP port 8081")
      probes+="echo hostname | nc -u -w $limit $at 8081 | grep -q . && echo ${targets[-1]} & "
    fi
  done
  reached=$(NS=${2%/*} in_pod "${2#*/}" sh -c "$probes wait") || found "$2 has no running pod"
  for probe in "${targets[@]}"; do
    if grep -qxF "$probe" <<<"$reached"; then
      [ "$1" = yes ] || found "$2 can reach $probe"
    else
      [ "$1" = no ] || found "$2 cannot reach $probe"
    fi
  done
}

# expect_dns NAME [DIG_FLAG...]: a pod of this Deployment in $NS resolves a Service's name
expect_dns() {
  in_pod "$1" dig +short +time=$((2 * PACE)) +tries=2 "${@:2}" "kubernetes.default.svc.$DOMAIN" | grep -q '^[0-9]' ||
    found "DNS queries${2:+ with ${*:2}} fail in $1"
}

# expect_api_file FLAG DIRECTORY: the running API server's --FLAG names a file from this directory of the node
expect_api_file() {
  local pid path
  pid=$(pidof -s kube-apiserver) || found "the API server is not running"
  path=$(flag_of kube-apiserver "$1")
  test -n "$path" || found "the API server runs without --$1"
  # The pod can mount the directory at another path.
  [[ $path = "$2"/* ]] || find "$2" -type f -exec cmp -s "/proc/$pid/root$path" {} \; -print | grep -q . ||
    found "the file in --$1 is not from $2"
}

# expect_renewed NAME FILE: the kubelet keeps a file in a pod of this Deployment up to date, unlike with subPath
expect_renewed() { [[ $(in_pod "$1" readlink -f "$2") = */..2* ]] || found "$2 is a copy that nothing renews"; }

# expect_lines FILE LINES: a file has these lines, ignoring order, a BOM, blank lines and extra whitespace
expect_lines() {
  local tidy='s/^\xef\xbb\xbf//; s/^\s*//; s/\s*$//; /^$/d'
  test -f "$1" || found "$1 does not exist"
  test "$(sed "$tidy" "$1" | sort)" = "$(sed "$tidy" <<<"$2" | sort)" || found "$1 has missing or unexpected lines"
}

# expect_unused_node: kubeadm has not configured this node, so reset_node destroys nothing
expect_unused_node() {
  local path
  test ! -e /var/lib/labtool-by-hand || found "the course by-hand has changed these nodes; create another blank lab"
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

# init_cluster_with 'FIELD: VALUE': create a cluster with Flannel, and with this top-level ClusterConfiguration field
init_cluster_with() {
  sed -e "/^${1%%:*}:/d" -e "/^kind: ClusterConfiguration/a $1" /root/kubeadm-config.yaml >/run/kubeadm-config.yaml
  kubeadm init --config /run/kubeadm-config.yaml --skip-token-print
  install -D -m 600 /etc/kubernetes/admin.conf /root/.kube/config
  kc apply -f /etc/kubernetes/addons/kube-flannel.yaml
}

# cluster_configuration: print the ClusterConfiguration that kubeadm has stored
cluster_configuration() { kc -n kube-system get configmap kubeadm-config -o 'jsonpath={.data.ClusterConfiguration}'; }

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

# The following functions run on m1, and need the builder and registry add-ons.
# base_image: recreate localhost/busybox if it was removed
base_image() { podman image exists localhost/busybox || dpkg-reconfigure labtool-builder; }

# push_image NAME:TAG [PATH TEXT]...: push the base image with these files as $NODE:5000/$NS/NAME:TAG.
# It serves /www on port 8080.
push_image() {
  local root image=$NODE:5000/$NS/$1 container
  root=$(mktemp -d)
  shift
  while (($#)); do
    install -D -m 644 /dev/stdin "$root$1" <<<"$2"
    shift 2
  done
  container=$(buildah from --pull=never localhost/busybox)
  buildah copy --quiet "$container" "$root" /
  buildah config --cmd 'httpd -f -p 8080 -h /www' "$container"
  buildah commit --quiet --rm --tls-verify=false "$container" "docker://$image"
  rm -r "$root"
}

# from_registry PATH: download a manifest or a blob of a repository under $NS, such as site/manifests/1.0
from_registry() {
  curl -sfL -m $((10 * PACE)) "http://$NODE:5000/v2/$NS/$1" -H "Accept: $(printf 'application/vnd.%s+json,' \
    oci.image.manifest.v1 docker.distribution.manifest.v2)"
}

# remove_images: on any node, remove the images under $NS from the container runtime, Podman and the registry
remove_images() {
  crictl images -o json | jq -r --arg NS "$NS" '.images[] | select(any(.repoTags[], .repoDigests[];
    contains(":5000/\($NS)/"))).id' | xargs -r crictl rmi || true
  podman images --format '{{.Repository}}:{{.Tag}}' | grep -F "/$NS/" | xargs -r podman rmi --force
  rm -rf "/var/lib/kubelet/registry/docker/registry/v2/repositories/$NS"
}
