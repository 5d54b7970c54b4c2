---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: calico-node
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: calico-node
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: calico-node
subjects:
- kind: ServiceAccount
  name: calico-node
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: calico-node
rules:
- apiGroups: [""]
  resources: ["pods", "nodes", "namespaces", "serviceaccounts", "services", "endpoints"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["discovery.k8s.io"]
  resources: ["endpointslices"]
  verbs: ["list", "watch"]
- apiGroups: ["networking.k8s.io"]
  resources: ["networkpolicies"]
  verbs: ["list", "watch"]
- apiGroups: ["policy.networking.k8s.io"]
  resources: ["clusternetworkpolicies"]
  verbs: ["list", "watch"]
# A lab has none of these, but Felix does not start until it is allowed to list them.
- apiGroups: ["kubevirt.io"]
  resources: ["virtualmachineinstancemigrations"]
  verbs: ["list", "watch"]
- apiGroups: [""]
  resources: ["configmaps"]
  resourceNames: ["kubeadm-config", "full-cluster-state"]
  verbs: ["get"]
# calico-node stores the node's address and tunnel address in Node annotations.
- apiGroups: [""]
  resources: ["nodes/status"]
  verbs: ["patch", "update"]
# The CNI plugin uses this token to access the API.
- apiGroups: [""]
  resources: ["serviceaccounts/token"]
  resourceNames: ["calico-cni-plugin"]
  verbs: ["create"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["*"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["bgpconfigurations", "caliconodestatuses", "clusterinformations", "felixconfigurations",
              "ipamconfigs", "ippools", "tiers"]
  verbs: ["create", "update"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["blockaffinities", "ipamblocks", "ipamhandles"]
  verbs: ["create", "update", "delete"]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: calico-cni-plugin
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: calico-cni-plugin
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: calico-cni-plugin
subjects:
- kind: ServiceAccount
  name: calico-cni-plugin
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: calico-cni-plugin
rules:
- apiGroups: [""]
  resources: ["pods", "nodes", "namespaces"]
  verbs: ["get"]
- apiGroups: [""]
  resources: ["pods/status"]
  verbs: ["patch"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["clusterinformations", "ipamconfigs", "ippools", "ipreservations"]
  verbs: ["get", "list"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["ipamconfigs"]
  verbs: ["create"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["blockaffinities", "ipamblocks", "ipamhandles"]
  verbs: ["get", "list", "create", "update", "delete"]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: calico-kube-controllers
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: calico-kube-controllers
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: calico-kube-controllers
subjects:
- kind: ServiceAccount
  name: calico-kube-controllers
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: calico-kube-controllers
rules:
- apiGroups: [""]
  resources: ["nodes", "pods", "namespaces", "services"]
  verbs: ["get", "list", "watch"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["*"]
  verbs: ["get", "list", "watch"]
# The controllers check that all nodes run the same version, and watch for a CRD that only a
# migration installs.
- apiGroups: ["apps"]
  resources: ["daemonsets"]
  resourceNames: ["calico-node"]
  verbs: ["get"]
- apiGroups: ["apiextensions.k8s.io"]
  resources: ["customresourcedefinitions"]
  verbs: ["get", "list", "watch"]
# Clean up the IP allocations and host endpoints of deleted nodes.
- apiGroups: ["crd.projectcalico.org"]
  resources: ["blockaffinities", "hostendpoints", "ipamblocks", "ipamconfigs", "ipamhandles", "tiers"]
  verbs: ["create", "update", "delete"]
- apiGroups: ["crd.projectcalico.org"]
  resources: ["clusterinformations", "kubecontrollersconfigurations",
              "kubecontrollersconfigurations/status"]
  verbs: ["create", "update"]
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: calico-config
  namespace: kube-system
data:
  # What stands between underscores is filled in on each node. Without an MTU here pods get the one
  # that Felix finds.
  cni_network_config: |
    {
      "name": "k8s-pod-network",
      "cniVersion": "0.3.1",
      "plugins": [
        {
          "type": "calico",
          "datastore_type": "kubernetes",
          "nodename": "__KUBERNETES_NODE_NAME__",
          "mtu": 0,
          "log_level": "info",
          "log_file_path": "/var/log/calico/cni/cni.log",
          "ipam": {
            "type": "calico-ipam",
            "assign_ipv4": "true",
            "assign_ipv6": "false"
          },
          "policy": {
            "type": "k8s"
          },
          "kubernetes": {
            "kubeconfig": "__KUBECONFIG_FILEPATH__"
          }
        },
        {
          "type": "portmap",
          "snat": true,
          "capabilities": {
            "portMappings": true
          }
        }
      ]
    }
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: calico-node
  namespace: kube-system
  labels:
    k8s-app: calico-node
spec:
  selector:
    matchLabels:
      k8s-app: calico-node
  template:
    metadata:
      # The CNI configuration is installed at startup. This digest restarts the pods when it
      # changes.
      annotations:
        labtool/config: "045d172a75119f1d"
      labels:
        k8s-app: calico-node
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      serviceAccountName: calico-node
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      # There is no state to save on shutdown.
      terminationGracePeriodSeconds: 0
      initContainers:
      - name: install-cni
        image: quay.io/calico/cni:v3.32.1
        imagePullPolicy: IfNotPresent
        command: ["/opt/cni/bin/install"]
        env:
        - name: KUBERNETES_SERVICE_HOST
          value: "172.30.0.11"
        - name: KUBERNETES_SERVICE_PORT
          value: "6443"
        - name: KUBERNETES_NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: CNI_NETWORK_CONFIG
          valueFrom:
            configMapKeyRef:
              name: calico-config
              key: cni_network_config
        # The container runtime ignores a file with this name. See the postStart hook below.
        - name: CNI_CONF_NAME
          value: 10-calico.waiting
        - name: CNI_OLD_CONF_NAME
          value: 10-calico.waiting
        - name: SLEEP
          value: "false"
        # The node already has newer versions of these plugins.
        - name: SKIP_CNI_BINARIES
          value: bandwidth,flannel,host-local,loopback,portmap,tuning
        securityContext:
          privileged: false
        volumeMounts:
        - mountPath: /host/opt/cni/bin
          name: cni-bin
        - mountPath: /host/etc/cni/net.d
          name: cni-net
      containers:
      - name: calico-node
        image: quay.io/calico/node:v3.32.1
        imagePullPolicy: IfNotPresent
        env:
        - name: KUBERNETES_SERVICE_HOST
          value: "172.30.0.11"
        - name: KUBERNETES_SERVICE_PORT
          value: "6443"
        - name: NODENAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: DATASTORE_TYPE
          value: kubernetes
        - name: WAIT_FOR_DATASTORE
          value: "true"
        - name: CLUSTER_TYPE
          value: k8s
        - name: CALICO_NETWORKING_BACKEND
          value: vxlan
        - name: CALICO_DISABLE_FILE_LOGGING
          value: "true"
        # Use the address that the kubelet registered for the node.
        - name: IP
          value: autodetect
        - name: IP_AUTODETECTION_METHOD
          value: kubernetes-internal-ip
        - name: CALICO_IPV4POOL_CIDR
          value: 10.244.0.0/16
        - name: CALICO_IPV4POOL_VXLAN
          value: Always
        - name: CALICO_IPV4POOL_NAT_OUTGOING
          value: "true"
        - name: IP6
          value: none
        - name: CALICO_IPV6POOL_CIDR
          value: none
        - name: FELIX_IPV6SUPPORT
          value: "false"
        # Use the same backend as kube-proxy, so that all of a node's rules are in one place.
        - name: FELIX_NFTABLESMODE
          value: Enabled
        # Otherwise Felix creates an nftables ARP table in either mode, and panics on a kernel without
        # CONFIG_NF_TABLES_ARP. Only the live migration of VMs needs it (projectcalico/calico#12146).
        - name: FELIX_FEATUREDETECTOVERRIDE
          value: NFTablesSupported=false
        # Kubelet probes come from the node, and pods connect to services that listen on the node.
        - name: FELIX_DEFAULTENDPOINTTOHOSTACTION
          value: ACCEPT
        - name: FELIX_HEALTHENABLED
          value: "true"
        - name: FELIX_HEALTHHOST
          value: 127.0.0.1
        - name: FELIX_VXLANVNI
          value: "4096"
        - name: FELIX_XDPENABLED
          value: "false"
        - name: FELIX_USAGEREPORTINGENABLED
          value: "false"
        # The kubelet treats the network as ready once a CNI configuration exists. Upstream writes
        # it before Felix runs, so early pods fail and are retried only after 10 s. Wait for the MTU
        # file, which is the last thing that pods need. Copy the configuration, because containerd
        # notices a written file but not a new link.
        lifecycle:
          postStart:
            exec:
              command:
              - /bin/sh
              - -c
              - >-
                rm -f /dev/shm/cni-configured;
                until [ -s /var/lib/calico/mtu ]; do sleep 0.1; done;
                cd /host/etc/cni/net.d && cp 10-calico.waiting 10-calico.conflist &&
                : >/dev/shm/cni-configured
        # If the kubelet restarts during the hook, it leaves the container running and never runs the
        # hook again. This probe then restarts the container. /dev/shm is writable in every pod.
        startupProbe:
          exec:
            command: ["/bin/sh", "-c", "[ -e /dev/shm/cni-configured ]"]
          periodSeconds: 1
          timeoutSeconds: 10
        livenessProbe:
          httpGet:
            host: 127.0.0.1
            path: /liveness
            port: 9099
          initialDelaySeconds: 10
          periodSeconds: 30
          timeoutSeconds: 10
        readinessProbe:
          httpGet:
            host: 127.0.0.1
            path: /readiness
            port: 9099
          periodSeconds: 1
          timeoutSeconds: 1
        resources:
          requests:
            cpu: 100m
            memory: 100Mi
        # calico-node sets sysctls on each pod's interface.
        securityContext:
          privileged: true
        volumeMounts:
        - mountPath: /host/etc/cni/net.d
          name: cni-net
        - mountPath: /lib/modules
          name: modules
          readOnly: true
        - mountPath: /run/xtables.lock
          name: xtables-lock
        - mountPath: /var/lib/calico
          name: state
        - mountPath: /var/run/calico
          name: run
      volumes:
      - name: cni-bin
        hostPath:
          path: /opt/cni/bin
          type: DirectoryOrCreate
      - name: cni-net
        hostPath:
          path: /etc/cni/net.d
          type: DirectoryOrCreate
      - name: modules
        hostPath:
          path: /lib/modules
      - name: xtables-lock
        hostPath:
          path: /run/xtables.lock
          type: FileOrCreate
      - name: state
        hostPath:
          path: /var/lib/calico
          type: DirectoryOrCreate
      - name: run
        hostPath:
          path: /run/calico
          type: DirectoryOrCreate
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: calico-kube-controllers
  namespace: kube-system
  labels:
    k8s-app: calico-kube-controllers
spec:
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      k8s-app: calico-kube-controllers
  template:
    metadata:
      labels:
        k8s-app: calico-kube-controllers
    spec:
      priorityClassName: system-cluster-critical
      serviceAccountName: calico-kube-controllers
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - key: CriticalAddonsOnly
        operator: Exists
      - key: node-role.kubernetes.io/control-plane
        effect: NoSchedule
      securityContext:
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: calico-kube-controllers
        image: quay.io/calico/kube-controllers:v3.32.1
        imagePullPolicy: IfNotPresent
        env:
        - name: KUBERNETES_SERVICE_HOST
          value: "172.30.0.11"
        - name: KUBERNETES_SERVICE_PORT
          value: "6443"
        - name: DATASTORE_TYPE
          value: kubernetes
        # The node controller releases the addresses of deleted nodes and pods.
        - name: ENABLED_CONTROLLERS
          value: node
        # Each probe runs a 50 MB binary, so probes are infrequent after the first success. The pod
        # receives no traffic, so being ready only means that it has started.
        startupProbe:
          exec:
            command: ["/usr/bin/check-status", "-r"]
          periodSeconds: 1
          timeoutSeconds: 1
          failureThreshold: 120
        livenessProbe:
          exec:
            command: ["/usr/bin/check-status", "-l"]
          periodSeconds: 60
          timeoutSeconds: 10
        resources:
          requests:
            cpu: 10m
            memory: 50Mi
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities:
            drop: ["ALL"]
