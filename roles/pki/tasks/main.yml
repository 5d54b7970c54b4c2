---
- name: Install keys, certificates and kubeconfigs
  labtool.node.deploy:
    pki: true
    # The controller manager has it while a CA is being rotated (docs/certs.md).
    absent: "{{ pki_signing_pair if lab.signing_pair == 'ca' else [] }}"
    commands:
      - argv: "{{ pki_reach_kubelet }}"
        when_changed: /etc/kubernetes/pki/apiserver-kubelet-client.crt
  vars:
    # The first handshake with a new certificate ends all connections of an API server to kubelets,
    # its own too (client-go, transport/cert_rotation.go, loadClientCert): no `kubectl logs` of
    # somebody's, but this request. A new machine has no API server yet.
    pki_reach_kubelet:
      - sh
      - -uc
      - |
        [ -e /etc/kubernetes/manifests/kube-apiserver.yaml ] || exit 0
        for _ in 1 2 3; do
            kubectl --kubeconfig=/etc/kubernetes/admin.conf --server="$1" --request-timeout=3s \
                get --raw "/api/v1/nodes/$2/proxy/healthz" >/dev/null 2>&1 && break
        done
        exit 0
      - reach
      - "https://{{ lab.loopback | labtool.node.in_url }}:6443"
      - "{{ node.name }}"
    pki_signing_pair: [/etc/kubernetes/pki/ca-signing.crt, /etc/kubernetes/pki/ca-signing.key]
