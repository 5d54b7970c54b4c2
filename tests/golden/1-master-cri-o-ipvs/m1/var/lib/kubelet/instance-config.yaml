# Node-specific kubelet settings. The kubelet does not read this file: `kubeadm upgrade` merges it
# over the kubelet-config ConfigMap to regenerate config.yaml
# (cmd/kubeadm/app/phases/kubelet/config.go, WriteConfigToDisk).
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/crio/crio.sock
resolvConf: /etc/kubernetes/resolv.conf
# labtool provides the serving certificate below. Nodes that run `kubeadm join` request their own.
serverTLSBootstrap: false
tlsCertFile: /var/lib/kubelet/pki/kubelet.crt
tlsPrivateKeyFile: /var/lib/kubelet/pki/kubelet.key
