---
- name: Install keys, certificates and kubeconfigs
  labtool.node.deploy:
    pki: true
    # The controller manager signs with this key pair only during a CA rotation (docs/labs/certs.md).
    absent: "{{ pki_signing_pair if lab.signing_pair == 'ca' else [] }}"
  vars:
    pki_signing_pair: [/etc/kubernetes/pki/ca-signing.crt, /etc/kubernetes/pki/ca-signing.key]
  register: _pki_files

# The first handshake with a new certificate closes all of an API server's kubelet connections
# (client-go, transport/cert_rotation.go). Trigger it now, so that no `kubectl logs` fails later.
# `exec` always opens a connection. Other requests reuse an idle one, which needs no handshake.
- name: Make the API server load its new kubelet client certificate
  ansible.builtin.command:
    cmd: >-
      timeout 5 kubectl --kubeconfig=/etc/kubernetes/admin.conf
      --server=https://{{ lab.loopback | labtool.node.in_url }}:6443
      --namespace=kube-system exec kube-apiserver-{{ node.name }} -- kube-apiserver --version
    removes: /etc/kubernetes/manifests/kube-apiserver.yaml
  register: _pki_handshake
  until: _pki_handshake.rc == 0 or _pki_handshake.attempts >= 3
  delay: 0
  changed_when: false
  failed_when: false  # the API server may be down
  when:
    - not ansible_check_mode
    - "'/etc/kubernetes/pki/apiserver-kubelet-client.crt' in _pki_files.changed_paths"
  tags: existing
