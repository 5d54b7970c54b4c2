---
# Unlike ansible.builtin.apt, this needs no python3-apt and records what `labtool delete` must purge.
- name: Install missing packages
  labtool.node.bootstrap:
    packages: >-
      {{ {'etcd': machine_etcd_packages, 'load_balancer': machine_balancer_packages}
         .get(node.role, machine_node_packages)
         | union(machine_balancer_packages if lab.node_proxy | default(false) and _machine_runs_pods else [])
         | union(['ipvsadm'] if lab.spec.proxy_mode == 'ipvs' and _machine_runs_pods else []) | sort }}

- name: Add the node names to /etc/hosts
  ansible.builtin.blockinfile:
    path: /etc/hosts
    marker: "# {mark} labtool"
    block: |
      {% for peer in groups['remote'] | map('extract', hostvars, 'node') | sort(attribute='name') %}
      {{ peer.address }} {{ peer.name }}
      {% endfor %}
    unsafe_writes: true  # in a container, the file is a mount point

- name: Load the kernel modules
  ansible.builtin.command:
    argv: "{{ ['modprobe', '--all', '--verbose'] + machine_kernel_modules }}"
  register: _machine_modprobe
  changed_when: "'insmod' in _machine_modprobe.stdout and _machine_modprobe.rc == 0"
  failed_when: false  # a module may be built in; verify reports what the kernel lacks
  when: _machine_runs_pods

# Blocking a CIDR that contains the user's SSH client would lock the user out.
- name: Look for SSH clients in the pod and Service CIDRs
  ansible.builtin.command: ss --no-header --tcp --numeric --processes state established dst {{ item }}
  loop: ["{{ lab.pod_cidr }}", "{{ lab.service_cidr }}"]
  register: _machine_connections
  changed_when: false
  check_mode: false
  ignore_errors: "{{ ansible_check_mode }}"  # ss may not be installed yet
  when: _machine_runs_pods

# Each file in templates/machine/ is written to the same path on the host.
- name: Write the module list, and keep pod and Service traffic off the default route
  labtool.node.deploy:
    role: machine
    units:
      - name: labtool-containment.service
        restart_on: [/etc/systemd/system/labtool-containment.service]
        skip: "{{ not _machine_runs_pods }}"
  vars:
    _machine_ssh_cidrs: >-
      {{ _machine_connections.results | selectattr('stdout', 'defined') | selectattr('stdout', 'search', '"sshd')
         | map(attribute='item') }}
