---
- name: Restart the kubelet
  ansible.builtin.systemd_service:
    name: kubelet.service
    state: restarted
  when: "'kubelet.service' in _kubelet_files.stale_units"
  notify: Wait for the kubelet to sync its pods

# Until then, the kubelet cannot stop a static pod whose manifest changes (kubelet.go, deletePod).
# The API server may be down, so running out of attempts is not an error.
- name: Wait for the kubelet to sync its pods
  ansible.builtin.uri:
    url: "https://localhost:{{ lab.spec.extra_args.kubelet.get('port', 10250) }}/pods"
    client_cert: /etc/kubernetes/pki/apiserver-kubelet-client.crt
    client_key: /etc/kubernetes/pki/apiserver-kubelet-client.key
    validate_certs: false  # the certificate does not name localhost
    use_proxy: false
    return_content: true
    timeout: 5
  register: _kubelet_pods
  until: >-
    '"kubernetes.io/config.source":"api"' in _kubelet_pods.content | default('')
    or _kubelet_pods.attempts >= 15
  retries: 15
  delay: 1
  failed_when: false
  no_log: true  # pod specs can contain secrets
  when: node.role == 'master' and not ansible_check_mode
