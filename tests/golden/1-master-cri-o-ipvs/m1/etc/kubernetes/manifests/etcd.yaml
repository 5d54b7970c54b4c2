apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://172.30.0.11:2379
  labels:
    component: etcd
    tier: control-plane
  name: etcd
  namespace: kube-system
spec:
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.7.4-0
    imagePullPolicy: IfNotPresent
    command:
    - etcd
    - --name=m1
    - --listen-client-urls=https://127.0.0.1:2379,https://172.30.0.11:2379
    - --advertise-client-urls=https://172.30.0.11:2379
    - --listen-peer-urls=https://172.30.0.11:2380
    - --initial-advertise-peer-urls=https://172.30.0.11:2380
    - --initial-cluster=m1=https://172.30.0.11:2380
    - --initial-cluster-state=existing
    - --initial-cluster-token=labtool-lab
    - --data-dir=/var/lib/etcd
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --client-cert-auth=true
    - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
    - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
    - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --peer-client-cert-auth=true
    - --snapshot-count=10000
    - --quota-backend-bytes=2147483648
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --feature-gates=InitialCorruptCheck=true
    - --watch-progress-notify-interval=5s
    ports:
    - name: probe-port
      containerPort: 2381
      protocol: TCP
    livenessProbe:
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: probe-port
        scheme: HTTP
      initialDelaySeconds: 10
      periodSeconds: 10
      timeoutSeconds: 15
      failureThreshold: 8
    readinessProbe:
      httpGet:
        host: 127.0.0.1
        path: /readyz?exclude=data_corruption
        port: probe-port
        scheme: HTTP
      periodSeconds: 1
      timeoutSeconds: 15
      failureThreshold: 3
    startupProbe:
      httpGet:
        host: 127.0.0.1
        path: /readyz?exclude=data_corruption
        port: probe-port
        scheme: HTTP
      periodSeconds: 2
      timeoutSeconds: 15
      failureThreshold: 120
    resources:
      requests:
        cpu: 100m
        memory: 100Mi
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
    - mountPath: /etc/kubernetes/pki/etcd
      name: etcd-certs
  hostNetwork: true
  priority: 2000001000
  # This is enough for in-flight requests, and acknowledged writes are already on disk. etcd would
  # otherwise wait 7 s per listener for the API servers' watches, which never end (etcd,
  # server/embed/etcd.go, Close).
  terminationGracePeriodSeconds: 3
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - name: etcd-certs
    hostPath:
      path: /etc/kubernetes/pki/etcd
      type: DirectoryOrCreate
  - name: etcd-data
    hostPath:
      path: /var/lib/etcd
      type: DirectoryOrCreate
