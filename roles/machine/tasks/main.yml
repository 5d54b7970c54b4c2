---
- name: Install missing packages, write /etc/hosts, load kernel modules
  labtool.node.bootstrap:
    packages: >-
      {{ {'etcd': machine_etcd_packages, 'load_balancer': machine_balancer_packages}
         .get(node.role, machine_node_packages) }}
    machines: "{{ groups['remote'] | map('extract', hostvars, 'node') | list }}"
    kernel_modules: "{{ machine_kernel_modules if node.role in ['master', 'worker'] else [] }}"

# Each file of templates/machine/ comes to its path on the machine.
- name: Load the kernel modules at boot
  labtool.node.deploy:
    role: machine
