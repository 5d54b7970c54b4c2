---
# The API server reads its configuration files only at startup. A change to their templates also
# changes the manifest, but reverting a manual edit does not.
- name: Restart the API server
  ansible.builtin.shell: |
    for id in $(crictl ps -q --name '^kube-apiserver$' --label io.kubernetes.pod.namespace=kube-system); do
      crictl stop -t 3 "$id" && crictl rm "$id" || true
    done
  changed_when: true
  when:
    - "'/etc/kubernetes/manifests/kube-apiserver.yaml' not in _control_plane_files.changed_paths"
    - _control_plane_files.changed_paths | reject('search', '/manifests/') | length > 0
