# Prepares any lesson. cleanup.sh restores what this script stores in $BACKUP.
set -e
for node in $MASTERS; do
  on "$node" "mkdir -p /tour $BACKUP && cp -a $MANIFESTS $BACKUP/"
done
echo "$MASTERS" >/tour/control-plane
kubectl config view --minify -o 'jsonpath={..namespace}' >$BACKUP/namespace
kc -n kube-system get deployments -o json | jq -r '.items[] | "\(.metadata.name) \(.spec.replicas)"' >$BACKUP/replicas
kc create namespace tour
kubectl config set-context --current --namespace=tour

# The test image is on every node. Pods avoid control-plane nodes if the lab has workers.
image=$(crictl images -o json | jq -r 'first(.images[].repoTags[] | select(contains("/e2e-test-images/agnhost:")))')
node=$(kc get nodes -o json | jq -r '[.items[] | select(.spec.taints | not).metadata.name] | last // "m1"')
sed -i "s|IMAGE|$image|; s|STORAGE_NODE|$node|" /tour/*.yaml
within 60 kc get serviceaccount default || fail "the controller manager did not prepare the namespace tour"
