number: 351
source: https://github.com/kubernetes/kubeadm/issues/592
components: [kube-apiserver, kubelet]
where: masters
do: |
  edit $MANIFESTS/kube-apiserver.yaml 's#--authorization-mode=Node,RBAC#--authorization-mode=RBAC#'
complaint: pods-do-not-start
blocks: [new pods, network]
cause:
  en: >
    `--authorization-mode` of the API server on `$TARGET` lacks `Node`, so kubelets may neither read their pods nor
    report their status.
  ru: >
    В `--authorization-mode` у API-сервера на `$TARGET` нет режима `Node`, поэтому kubelet не может ни получать свои
    поды, ни сообщать о состоянии узла.
evidence:
  - where: target
    do: grep authorization-mode $MANIFESTS/kube-apiserver.yaml
    prints: mode=RBAC
repair:
  - where: target
    do: |
      sed -i 's/--authorization-mode=RBAC/--authorization-mode=Node,RBAC/' $MANIFESTS/kube-apiserver.yaml
      systemctl restart kubelet
      # A kubelet that has not registered its Node stops no old pod.
      crictl pods -q --name '^kube-apiserver-' | xargs -r crictl --timeout=60s rmp -f
