apiVersion: v1
kind: ServiceAccount
metadata:
  name: kube-network-policies
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kube-network-policies
rules:
- apiGroups: [""]
  resources: ["pods", "namespaces"]
  verbs: ["list", "watch"]
- apiGroups: ["networking.k8s.io"]
  resources: ["networkpolicies"]
  verbs: ["list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kube-network-policies
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kube-network-policies
subjects:
- kind: ServiceAccount
  name: kube-network-policies
  namespace: kube-system
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: kube-network-policies
  namespace: kube-system
  labels:
    k8s-app: kube-network-policies
spec:
  selector:
    matchLabels:
      k8s-app: kube-network-policies
  template:
    metadata:
      labels:
        k8s-app: kube-network-policies
    spec:
      hostNetwork: true
      priorityClassName: system-node-critical
      serviceAccountName: kube-network-policies
      # After SIGTERM it stops processing packets, but would wait another 5 s before it exits.
      terminationGracePeriodSeconds: 1
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      containers:
      - name: kube-network-policies
        image: registry.k8s.io/networking/kube-network-policies:v1.1.1
        imagePullPolicy: IfNotPresent
        command:
        - /bin/netpol
        - --hostname-override=$(NODE_NAME)
        - --nfqueue-id=98
        - --fail-open=false
        - --metrics-bind-address=127.0.0.1:9080
        # Do not apply policies to established connections, because kernel support for that varies.
        - --strict-mode=false
        env:
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        # Bypass the kubernetes Service, because kube-proxy may not have programmed its rules yet.
        - name: KUBERNETES_SERVICE_HOST
          value: "172.30.0.11"
        - name: KUBERNETES_SERVICE_PORT
          value: "6443"
        # A hung process keeps its queue, which blocks the first packet of every connection.
        livenessProbe:
          httpGet:
            host: 127.0.0.1
            port: 9080
            path: /metrics
          periodSeconds: 3
          timeoutSeconds: 3
          failureThreshold: 4
        resources:
          requests:
            cpu: 100m
            memory: 50Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: ["ALL"]
            add: ["NET_ADMIN"]
        # containerd reports each pod's address through NRI before the pod starts.
        volumeMounts:
        - mountPath: /var/run/nri
          name: nri
      volumes:
      - name: nri
        hostPath:
          path: /run/nri
