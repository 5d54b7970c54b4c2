#!/bin/bash
# The steps of bench/baselines.py. Each function runs on one control-plane node of a stock lab.
# The caller sets NODE and ADDRESS for this node, and PEERS to etcd's --initial-cluster.
PKI=/etc/kubernetes/pki
MANIFESTS=/etc/kubernetes/manifests
WORK=/root/baseline
CONTROL_PLANE=(kube-apiserver kube-controller-manager kube-scheduler)
STATIC_PODS=(etcd "${CONTROL_PLANE[@]}")
AUTHORITIES=(ca front-proxy-ca etcd/ca)
mkdir -p $WORK/manifests

# --- Waits ---

# await COMMAND...: repeat a command until it succeeds, for at most five minutes
await() {
  local end=$((SECONDS + 300)) output
  until output=$("$@" 2>&1); do
    if ((SECONDS > end)); then
      echo "timed out waiting for $*: $output" >&2
      return 1
    fi
    sleep 0.25
  done
}

is_healthy() {
  local -A urls=(
    [etcd]=http://127.0.0.1:2381/readyz
    [kube-apiserver]=https://$ADDRESS:6443/readyz
    [kube-controller-manager]=https://127.0.0.1:10257/healthz
    [kube-scheduler]=https://127.0.0.1:10259/readyz
  )
  curl --silent --show-error --fail --insecure --noproxy '*' --max-time 3 "${urls[$1]}"
}

await_health() {
  local name
  for name; do await is_healthy "$name"; done
}

await_control_plane() { await_health "${STATIC_PODS[@]}"; }

is_stopped() {
  local sandboxes
  sandboxes=$(crictl pods --quiet --state ready --label "component=$1") && [ -z "$sandboxes" ]
}

# Succeeds if the control plane runs in the pods that the kubelet derives from the manifests.
runs_current_pods() {
  local wanted running
  # A starting API server may deny the next request, and the kubelet would cache that for 30 s.
  is_healthy kube-apiserver || return
  wanted=$(curl --silent --fail --insecure --noproxy '*' --max-time 3 "https://$ADDRESS:10250/pods" \
    --cert $PKI/apiserver-kubelet-client.crt --key $PKI/apiserver-kubelet-client.key |
    jq -c '[.items[].metadata | select(.labels.tier == "control-plane") |
      .annotations["kubernetes.io/config.hash"]] | unique') || return
  running=$(crictl ps --output json --name '^(etcd|kube-(apiserver|controller-manager|scheduler))$' |
    jq -c '[.containers[].labels["io.kubernetes.pod.uid"]] | unique') || return
  echo "wanted $wanted, running $running"
  [ "$wanted" = "$running" ]
}

# on_system_workloads COMMAND...: run a command with the namespace and name of each system workload
on_system_workloads() {
  "$@" --namespace=kube-system daemonset/kube-proxy
  "$@" --namespace=kube-flannel daemonset/kube-flannel-ds
  "$@" --namespace=kube-system deployment/coredns
}

# Waits for what labtool's operations wait for: all nodes are Ready, and all rollouts are complete.
await_cluster() {
  await kubectl wait --for=condition=Ready nodes --all --timeout=30s
  on_system_workloads await kubectl rollout status --timeout=30s
}

# --- Restarts ---

stop_pods() {
  local name
  for name; do mv "$MANIFESTS/$name.yaml" $WORK/manifests; done
  for name; do await is_stopped "$name"; done
}

start_pods() {
  local name
  for name; do mv "$WORK/manifests/$name.yaml" $MANIFESTS; done
  await_health "$@"
}

restart_workloads() {
  on_system_workloads await kubectl rollout restart
  await_cluster
}

# --- Upgrade ---

# install_packages VERSION NAME...
install_packages() {
  local names=("${@:2}")
  apt-get install --quiet --yes --allow-change-held-packages "${names[@]/%/=${1#v}-*}"
  apt-mark hold "${names[@]}"
}

drain() { await kubectl drain "$NODE" --ignore-daemonsets --delete-emptydir-data --timeout=2m; }

# upgrade_kubelet VERSION. The new kubelet replaces the static pods, so the next node must wait.
upgrade_kubelet() {
  drain
  install_packages "$1" kubelet kubectl
  systemctl daemon-reload
  systemctl restart kubelet
  await runs_current_pods
  await_control_plane
  await kubectl wait "node/$NODE" "--for=jsonpath={.status.nodeInfo.kubeletVersion}=$1" --timeout=30s
  await kubectl wait "node/$NODE" --for=condition=Ready --timeout=30s
  await kubectl uncordon "$NODE"
}

# --- Reconfiguration ---

# Prints a file for --config, with the ClusterConfiguration that the cluster stores.
print_configuration() {
  echo "apiVersion: kubeadm.k8s.io/v1beta4"
  echo "kind: InitConfiguration"
  echo "localAPIEndpoint: {advertiseAddress: $ADDRESS}"
  echo ---
  kubectl --namespace=kube-system get configmap kubeadm-config --output='jsonpath={.data.ClusterConfiguration}'
}

# store_flag NAME VALUE
store_flag() {
  print_configuration |
    sed "s/^apiServer: {}$/apiServer: {extraArgs: [{name: $1, value: '$2'}]}/" >$WORK/kubeadm.yaml
  grep --quiet "name: $1," $WORK/kubeadm.yaml
  kubeadm init phase upload-config kubeadm --config $WORK/kubeadm.yaml
}

# apply_flag NAME VALUE
apply_flag() {
  print_configuration >$WORK/kubeadm.yaml
  kubeadm init phase control-plane apiserver --config $WORK/kubeadm.yaml
  await pgrep --full "^kube-apiserver .*--$1=$2"
  await_health kube-apiserver
}

# --- Certificates ---

renew_certificates() {
  kubeadm certs renew all
  stop_pods "${STATIC_PODS[@]}"
  start_pods "${STATIC_PODS[@]}"
}

# Writes the current and the new CAs to $WORK/authorities.tar, in the directories old and new.
create_authorities() {
  local name version
  version=$(kubeadm version --output=short)
  for name in "${AUTHORITIES[@]}"; do
    kubeadm init phase certs "${name/\//-}" --cert-dir $WORK/new --kubernetes-version "$version"
    install -D -m 600 "$PKI/$name.crt" "$WORK/old/$name.crt"
    install -D -m 600 "$PKI/$name.key" "$WORK/old/$name.key"
  done
  tar -C $WORK -cf $WORK/authorities.tar old new
}

# install_authorities SIGNER [OTHER]: sign with the old or new CAs, and also trust the other ones
install_authorities() {
  local name generation
  for name in "${AUTHORITIES[@]}"; do
    for generation; do cat "$WORK/$generation/$name.crt"; done >$WORK/bundle
    mv $WORK/bundle "$PKI/$name.crt"
    cp "$WORK/$1/$name.key" "$PKI/$name.key"
  done
}

# sign_with SIGNER: the controller manager rejects a bundle as its signing certificate
sign_with() {
  cp "$WORK/$1/ca.crt" $PKI/signer.crt
  cp "$WORK/$1/ca.key" $PKI/signer.key
  sed -i -E "s|(--cluster-signing-[a-z]+-file=$PKI)/ca\.|\1/signer.|" $WORK/manifests/kube-controller-manager.yaml
}

# Replaces the CAs in the kubeconfig on standard input.
with_current_authorities() {
  sed -E "s|(certificate-authority-data: )[A-Za-z0-9+/=]+|\1$(base64 --wrap=0 $PKI/ca.crt)|"
}

# Starts the stopped control plane and restarts the kubelet, with the CAs in all kubeconfigs.
load_authorities() {
  local file
  for file in /etc/kubernetes/*.conf; do
    with_current_authorities <"$file" >$WORK/kubeconfig
    cat $WORK/kubeconfig >"$file"
  done
  start_pods "${STATIC_PODS[@]}"
  systemctl restart kubelet
}

trust_both_authorities() {
  tar -C $WORK -xf $WORK/authorities.tar
  stop_pods "${STATIC_PODS[@]}"
  install_authorities old new
  sign_with old
  load_authorities
}

issue_from_new_authorities() {
  local client=/var/lib/kubelet/pki/kubelet-client-rotated.pem
  install_authorities new old
  # kubeadm reads its configuration from the cluster, so this precedes the stop.
  kubeadm certs renew all
  openssl req -new -newkey rsa:2048 -nodes -keyout $WORK/kubelet.key -subj "/O=system:nodes/CN=system:node:$NODE" |
    openssl x509 -req -CA $WORK/new/ca.crt -CAkey $WORK/new/ca.key -set_serial $RANDOM -days 365 \
      -extfile <(echo extendedKeyUsage=clientAuth) -out $WORK/kubelet.crt
  cat $WORK/kubelet.crt $WORK/kubelet.key >$client
  ln -sf $client /var/lib/kubelet/pki/kubelet-client-current.pem
  stop_pods "${STATIC_PODS[@]}"
  sign_with new
  load_authorities
}

trust_only_new_authorities() {
  stop_pods "${STATIC_PODS[@]}"
  install_authorities new
  sed -i "s|=$PKI/signer\.|=$PKI/ca.|" $WORK/manifests/kube-controller-manager.yaml
  rm $PKI/signer.{crt,key}
  load_authorities
}

is_root_ca_published() {
  kubectl get configmaps --all-namespaces --field-selector=metadata.name=kube-root-ca.crt --output=json |
    jq --exit-status --rawfile bundle $PKI/ca.crt 'all(.items[]; .data["ca.crt"] == $bundle)'
}

publish_authorities() {
  kubectl --namespace=kube-public get configmap cluster-info --output='jsonpath={.data.kubeconfig}' |
    with_current_authorities | jq --raw-input --slurp '{data: {kubeconfig: .}}' >$WORK/patch.json
  kubectl --namespace=kube-public patch configmap cluster-info --patch-file $WORK/patch.json
  await is_root_ca_published
  restart_workloads
}

# --- etcd ---

save_snapshot() {
  etcdctl --endpoints=https://127.0.0.1:2379 --cacert=$PKI/etcd/ca.crt --cert=$PKI/etcd/healthcheck-client.crt \
    --key=$PKI/etcd/healthcheck-client.key snapshot save $WORK/snapshot.db
}

# No client can be served during a restore, so the pods get no grace period.
kill_control_plane() {
  await crictl pods
  systemctl stop kubelet
  await remove_control_plane_pods
  mv $MANIFESTS/*.yaml $WORK/manifests
}

remove_control_plane_pods() { crictl pods --quiet --label tier=control-plane | xargs -r crictl --timeout=60s rmp --force; }

# restore_member TOKEN
restore_member() {
  etcdutl snapshot restore $WORK/snapshot.db --data-dir /var/lib/etcd/restored --name "$NODE" \
    --initial-cluster "$PEERS" --initial-cluster-token "$1" --initial-advertise-peer-urls "https://$ADDRESS:2380" \
    --bump-revision 1000000000 --mark-compacted
  mv /var/lib/etcd/member "/var/lib/etcd/before-$1"
  mv /var/lib/etcd/restored/member /var/lib/etcd
  rmdir /var/lib/etcd/restored
}

start_etcd() {
  mv $WORK/manifests/etcd.yaml $MANIFESTS
  systemctl start kubelet
  await_health etcd
}

start_control_plane() {
  start_pods "${CONTROL_PLANE[@]}"
  systemctl restart kubelet
}

# --- Nodes ---

# print_join_command CERTIFICATE_KEY
print_join_command() {
  print_configuration >$WORK/kubeadm.yaml
  sed -i "s/^kind: InitConfiguration$/&\ncertificateKey: '$1'/" $WORK/kubeadm.yaml
  kubeadm init phase upload-certs --upload-certs --config $WORK/kubeadm.yaml >&2
  kubeadm token create --print-join-command --certificate-key "$1"
}

# kubeadm also removes the etcd member, but leaves the files and devices of the CNI plugin.
reset_node() {
  drain
  kubeadm reset --force
  rm -rf /etc/cni/net.d/* /run/flannel/* /var/lib/cni/networks
  ip link delete cni0 || true
  ip link delete flannel.1 || true
}
