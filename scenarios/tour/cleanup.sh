# Reverts any lesson, at whichever step it was left. It is safe to run again.
set -e
for node in $BALANCERS; do
  within 60 on "$node" systemctl start haproxy || fail "cannot start HAProxy on $node"
done
for node in $NODES; do
  within 60 on "$node" true || fail "m1 cannot connect to $node with ssh"
  on "$node" "
    for file in $BACKUP/manifests/*.yaml; do
      [ ! -e \$file ] || [ -e $MANIFESTS/\${file##*/} ] || cp -p \$file $MANIFESTS/
    done
    systemctl start containerd kubelet"
done
within 240 api_servers_ready || fail "an API server did not become ready"
within 60 kc get --raw /readyz || fail "the API endpoint in admin.conf did not become ready"

kc delete validatingwebhookconfiguration tour --ignore-not-found
kc -n kube-system patch daemonset kube-proxy -p '{"spec":{"template":{"spec":{"nodeSelector":{"tour":null}}}}}'
if [ -e $BACKUP/replicas ]; then
  grep -E '^(coredns|metrics-server) ' $BACKUP/replicas | while read -r name count; do
    if has "deployment/$name --namespace=kube-system" '.spec.replicas == 0' </dev/null 2>/dev/null; then
      kc -n kube-system scale deployment "$name" --replicas="$count" </dev/null
    fi
  done
fi
if [ -e $BACKUP/namespace ]; then
  namespace=$(cat $BACKUP/namespace)
  if [ -n "$namespace" ]; then
    kubectl config set-context --current --namespace="$namespace"
  else
    kubectl config unset "contexts.$(kubectl config current-context).namespace"
  fi
fi

# Deleting the pods first saves a retry interval of the namespace controller.
kc delete deployments,statefulsets,pods --all --now --wait=false
kc delete namespace tour --ignore-not-found --wait=false
kc delete persistentvolume tour --ignore-not-found --wait=false
within 240 has namespaces 'all(.items[]; .metadata.name != "tour")' || fail "the namespace tour was not deleted"
for node in $NODES; do
  on "$node" "rm -rf /tour $BACKUP /var/lib/labtool-course /var/log/killercoda"
done
