apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  anonymous:
    enabled: false
  webhook:
    cacheTTL: 0s
    enabled: true
  x509:
    clientCAFile: /etc/kubernetes/pki/ca.crt
authorization:
  mode: Webhook
  webhook:
    cacheAuthorizedTTL: 0s
    cacheUnauthorizedTTL: 0s
cgroupDriver: systemd
clusterDNS:
- 10.96.0.10
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/crio/crio.sock
# The disk of a lab is the whole machine's: evicting pods for it would help nobody.
evictionHard:
  imagefs.available: 0%
  imagefs.inodesFree: 0%
  memory.available: 100Mi
  nodefs.available: 0%
  nodefs.inodesFree: 0%
imageGCHighThresholdPercent: 100
# Since 1.35 a kubelet on cgroup v1 refuses to start unless told otherwise.
failCgroupV1: false
# Swap belongs to the host; a lab neither uses nor forbids it.
failSwapOn: false
healthzBindAddress: 127.0.0.1
healthzPort: 10248
memorySwap: {}
resolvConf: /etc/kubernetes/resolv.conf
rotateCertificates: true
shutdownGracePeriod: 0s
shutdownGracePeriodCriticalPods: 0s
staticPodPath: /etc/kubernetes/manifests
# Upstream waits a minute. A static pod whose first report came before the API had its
# priority classes is reported again at the next synchronisation.
syncFrequency: 10s
tlsCertFile: /var/lib/kubelet/pki/kubelet.crt
tlsPrivateKeyFile: /var/lib/kubelet/pki/kubelet.key
