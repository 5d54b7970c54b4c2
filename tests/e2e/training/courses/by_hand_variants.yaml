# Changes to the commands of scenarios/by-hand (model-labelled). An entry with `named` is a mistake,
# and the step's check must print that text. Any other entry is a working solution.
# yamllint disable rule:line-length
- source: https://github.com/kubernetes/kubernetes/issues/68939
  what: The standalone kubelet's file omits the authentication and authorization settings, whose defaults need an API server.
  lesson: 1
  step: 2
  replace:
  - - |
      authentication:
        webhook: {enabled: false}
      authorization: {mode: AlwaysAllow}
    - ''
  named: cannot use webhook authentication
- what: The CAs have ECDSA keys, an organization, and the right to sign CRLs.
  lesson: 2
  step: 1
  replace:
  - - -newkey rsa:2048
    - -newkey ec -pkeyopt ec_paramgen_curve:P-256
  - - '"/CN=kubernetes-'
    - '"/O=Homelab/CN=kubernetes-'
  - - keyCertSign,
    - keyCertSign,cRLSign,
- source: https://github.com/kubernetes/website/issues/5362
  what: The API server's certificate is signed without extensions, so it has no SANs.
  lesson: 2
  step: 2
  replace:
  - - ' -copy_extensions copy'
    - ''
  named: no SANs
- source: https://github.com/kubernetes/kubernetes/issues/35849
  what: Each control-plane node gets its own key for service account tokens.
  lesson: 2
  step: 4
  replace:
  - - ' $PKI/sa.* '
    - ' '
  append: |
    for node in m2 m3; do ssh -n $node "openssl genrsa -out $PKI/sa.key 2048; openssl pkey -in $PKI/sa.key -pubout -out $PKI/sa.pub"; done
  named: sa.key differs
- source: https://github.com/etcd-io/etcd/issues/9785
  what: etcd's server certificate has only the server usage.
  lesson: 3
  step: 1
  replace:
  - - etcd/server etcd/ca /CN=$node serverAuth,clientAuth
    - etcd/server etcd/ca /CN=$node serverAuth
  named: lacks clientAuth
- source: https://github.com/kelseyhightower/kubernetes-the-hard-way/issues/899
  what: The member has one name in --name and another in --initial-cluster.
  lesson: 3
  step: 2
  replace:
  - - MEMBERS=m1=
    - MEMBERS=controller=
  undo: |
    rm -f $MANIFESTS/etcd.yaml
    for i in $(seq 60); do [ -z "$(crictl pods -q --state ready --name ^etcd-m1)" ] && break; sleep 1; done
    rm -rf /var/lib/etcd/member
  named: must include m1=
- what: m3 joins as a learner and is promoted once it has caught up.
  lesson: 3
  step: 4
  replace:
  - - retry etcd-client member add m3 --peer-urls=https://$M3:2380
    - for i in $(seq 20); do etcd-client member add m3 --learner --peer-urls=https://$M3:2380 && break; sleep 2; done
  - - retry etcd-client --endpoints
    - |-
      member=$(etcd-client member list | grep -F "//$M3:2380" | cut -d, -f1)
      for i in $(seq 60); do etcd-client member promote $member && break; sleep 2; done
      retry etcd-client --endpoints
- source: https://github.com/kubernetes/kubernetes/issues/55872
  what: The API server is given no client certificate for calling kubelets.
  lesson: 4
  step: 1
  replace:
  - - |2
          - --kubelet-client-certificate=$PKI/apiserver-kubelet-client.crt
          - --kubelet-client-key=$PKI/apiserver-kubelet-client.key
    - ''
  undo: |
    rm -f $MANIFESTS/kube-apiserver.yaml
    for i in $(seq 60); do [ -z "$(crictl pods -q --state ready --name ^kube-apiserver-m1)" ] && break; sleep 1; done
  named: --kubelet-client-certificate is missing
- source: https://github.com/opsnull/follow-me-install-kubernetes-cluster/pull/35
  what: The administrator's group is put in OU instead of O, as a guide wrongly described it.
  lesson: 4
  step: 2
  replace:
  - - /O=system:masters
    - /OU=system:masters
  named: Wrong group
- source: https://github.com/kelseyhightower/kubernetes-the-hard-way/pull/815
  what: The controller manager has a cluster CIDR but is not told to allocate node subnets.
  lesson: 5
  step: 1
  replace:
  - - |2
          - --allocate-node-cidrs=true
    - ''
  undo: |
    rm -f $MANIFESTS/kube-controller-manager.yaml
    for i in $(seq 60); do [ -z "$(crictl pods -q --state ready --name ^kube-controller-manager-m1)" ] && break; sleep 1; done
    kubectl -n kube-system delete lease kube-controller-manager --ignore-not-found
  named: --allocate-node-cidrs
- what: The scheduler takes its kubeconfig and leader election from a configuration file that all nodes have.
  lesson: 5
  step: 2
  replace:
  - - cat >~/cluster/kube-scheduler.yaml
    - |-
      cat >~/cluster/scheduler-config.yaml <<'EOF'
      apiVersion: kubescheduler.config.k8s.io/v1
      kind: KubeSchedulerConfiguration
      clientConnection: {kubeconfig: /etc/kubernetes/scheduler.conf}
      leaderElection: {leaderElect: true}
      EOF
      for node in m1 m2 m3; do render ~/cluster/scheduler-config.yaml $node /etc/kubernetes/scheduler-config.yaml; done
      cat >~/cluster/kube-scheduler.yaml
  - - |-
      --kubeconfig=/etc/kubernetes/scheduler.conf
          - --leader-elect=true
    - --config=/etc/kubernetes/scheduler-config.yaml
  - - |2
        volumes:
    - |2
          - {name: settings, mountPath: /etc/kubernetes/scheduler-config.yaml, readOnly: true}
        volumes:
        - {name: settings, hostPath: {path: /etc/kubernetes/scheduler-config.yaml, type: File}}
- source: https://github.com/mmumshad/kubernetes-the-hard-way/pull/118
  what: The kubelet API role is bound to a name other than that in the API server's client certificate.
  lesson: 6
  step: 2
  replace:
  - - --user=kube-apiserver-kubelet-client
    - --user=kube-apiserver
  undo: |
    kubectl delete clusterrolebinding apiserver-to-kubelet
  named: User kube-apiserver-kubelet-client
- source: https://github.com/opsnull/follow-me-install-kubernetes-cluster/issues/448
  what: The binding that lets the bootstrap token submit a CSR is skipped.
  lesson: 6
  step: 3
  replace:
  - - |-
      kubectl create clusterrolebinding request-node-certificates \
        --group=system:bootstrappers:kubeadm:default-node-token \
        --clusterrole=system:node-bootstrapper
    - ''
  undo: |
    kubectl delete clusterrolebinding approve-node-certificates
    kubectl -n kube-system delete secret bootstrap-token-byhand
  named: create certificatesigningrequests
- what: The roles are bound to system:bootstrappers, as in the Kubernetes documentation.
  lesson: 6
  step: 3
  replace:
  - - --group=system:bootstrappers:kubeadm:default-node-token
    - --group=system:bootstrappers
  - - request-node-certificates
    - create-csrs-for-bootstrapping
  - - approve-node-certificates
    - auto-approve-csrs-for-group
- source: https://github.com/ivanfioravanti/kubernetes-the-hard-way-on-azure/issues/6
  what: Every node's bridge gets the same pod subnet.
  lesson: 7
  step: 1
  replace:
  - - kubectl get node $node
    - kubectl get node m1
  undo: |
    kubectl delete daemonset probe --ignore-not-found
    kubectl scale deployment web --replicas=0
    for i in $(seq 90); do [ -z "$(kubectl get pods -l 'app in (probe, web)' -o name)" ] && break; sleep 1; done
    for node in m1 m2 m3; do
      SUBNET=$(kubectl get node $node -o jsonpath='{.spec.podCIDR}') render ~/cluster/bridge.conflist $node /etc/cni/net.d/10-bridge.conflist
      ssh -n $node 'ip link delete cni0; rm -rf /var/lib/cni/networks/pods'
    done
    kubectl scale deployment web --replicas=1
  named: subnet is
- source: https://github.com/kelseyhightower/kubernetes-the-hard-way/issues/539
  what: All three routes are set on every node, which displaces the route to its own bridge.
  lesson: 7
  step: 2
  replace:
  - - '[ $node = $owner ] || '
    - ''
  undo: |
    for node in m1 m2 m3; do
      subnet=$(kubectl get node $node -o jsonpath='{.spec.podCIDR}')
      ssh -n $node "ip route flush root $POD_CIDR; ip route replace $subnet dev cni0 proto kernel scope link src ${subnet%.*}.1"
    done
  named: its own subnet
- source: https://github.com/opsnull/follow-me-install-kubernetes-cluster/pull/194
  what: kube-proxy's clusterCIDR is the Service range instead of the pod range.
  lesson: 8
  step: 1
  replace:
  - - 'clusterCIDR: $POD_CIDR'
    - 'clusterCIDR: $SERVICE_CIDR'
  undo: |
    kubectl -n kube-system delete daemonset kube-proxy --cascade=foreground
    kubectl -n kube-system delete configmap kube-proxy
    kubectl delete service probe
  named: clusterCIDR is
- source: https://github.com/mmumshad/kubernetes-the-hard-way/issues/295
  what: CoreDNS has an outdated role that covers Endpoints but not EndpointSlices.
  lesson: 8
  step: 2
  replace:
  - - services,endpointslices,
    - services,endpoints,
  undo: |
    kubectl delete clusterrole coredns
    kubectl -n kube-system delete deployment coredns --cascade=foreground
  named: list endpointslices
- what: HAProxy uses one listen section, leastconn, and the one-line form of the health check.
  lesson: 9
  step: 3
  replace:
  - - |-
      frontend kubernetes_api
          bind :6443
          default_backend masters

      backend masters
          balance roundrobin
    - |-
      listen apiservers
          bind *:6443
          balance leastconn
  - - |-
      option httpchk
          http-check send meth GET uri /readyz
    - |-
      option httpchk GET /readyz
          http-check expect status 200
- source: https://github.com/kinvolk-archives/kubernetes-the-hard-way-vagrant/issues/41
  what: kube-proxy's kubeconfig names the first API server instead of the load balancer.
  lesson: 9
  step: 4
  replace:
  - - |-
      kubectl -n kube-system get configmap kube-proxy -o yaml |
        sed s/$M1:6443/$LB1:6443/ | kubectl replace -f -
    - ''
  named: configmap/kube-proxy
- what: The scheduler's kubeconfig is replaced while it runs.
  lesson: 9
  step: 2
  replace: []
  append: |
    until ssh -n m2 pgrep kube-scheduler; do sleep 1; done; sleep 4
    kubeconfig m2 scheduler /CN=system:kube-scheduler https://$M2:6443
  undo: |
    for node in m2 m3; do ssh -n $node "rm $MANIFESTS/kube-{scheduler,controller-manager}.yaml; while pgrep 'kube-(sched|contr)'; do sleep 1; done"; done
  named: restart-pod m2 kube-scheduler
