---
# Makes a lab, or brings one to what was asked. Boot order, one play a layer.
#
# Without labtool:
#   ANSIBLE_CONFIG=<state folder of the lab>/ansible.cfg ansible-playbook playbooks/create.yml
#
# The roles' argument specs are not checked here: labtool has checked the lab as a whole, and
# a check per role and machine would take a second. A play of your own that names the roles
# under `roles:` has them checked.

# What is tagged `existing` only a lab needs that is there already: labtool leaves it out
# where it has just made every machine, since each task is a process for each of them.
- name: Find nodes that are up to date
  hosts: cluster:etcd:load_balancers
  gather_facts: false
  tags: existing
  tasks:
    - name: Check whether the node changed since the last run
      labtool.node.unchanged:
        objects: "{{ node.name == lab.masters[0].name and 'blank' not in group_names }}"
      register: create_state

    - name: Skip nodes that are up to date
      ansible.builtin.group_by:
        key: settled
      when: create_state.unchanged
      changed_when: false

    # What is changed on a lab that is there goes from one master to the next, so that its
    # API and its etcd keep serving; a new lab has nothing to wait for.
    - name: Select nodes for a rolling update
      ansible.builtin.group_by:
        key: changing
      when: create_state.inputs_changed
      changed_when: false

- name: Install packages on SSH hosts
  hosts: remote:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Install packages
      ansible.builtin.import_role:
        name: machine
        rolespec_validate: false

- name: Prepare the nodes
  hosts: cluster:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Prepare control-plane and worker nodes
      ansible.builtin.import_tasks: tasks/prepare_node.yml

- name: Import images on SSH hosts
  hosts: cluster:&remote:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Import the images
      ansible.builtin.import_role:
        name: node_images
        rolespec_validate: false

- name: Install keys and certificates
  hosts: cluster:etcd:load_balancers:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Install the node's PKI files
      ansible.builtin.import_role:
        name: pki
        rolespec_validate: false

- name: Start the load balancers
  hosts: load_balancers:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Start the load balancer
      ansible.builtin.import_role:
        name: load_balancer
        rolespec_validate: false

# A blank lab skips the cluster plays below. Its user builds the cluster with kubeadm.
- name: Prepare blank nodes for kubeadm
  hosts: blank:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Enable the kubelet
      ansible.builtin.import_role:
        name: blank
        rolespec_validate: false

- name: Start the kubelet on control-plane nodes
  hosts: masters:!blank:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Start the kubelet
      ansible.builtin.import_role:
        name: kubelet
        rolespec_validate: false

# On nodes of its own, or as static pods of the kubelets that have just been started.
- name: Start etcd
  hosts: etcd:!blank:!settled
  serial: "{{ 1 if groups['changing'] is defined else 0 }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the etcd member
      ansible.builtin.import_role:
        name: etcd
        rolespec_validate: false

# One API server fills the empty cluster quicker than three at once, which get into each
# other's way; while it does, the others start.
- name: Start the first control-plane node
  hosts: bootstrap:!blank:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the control plane
      ansible.builtin.import_role:
        name: control_plane
        rolespec_validate: false

    - name: Write the manifests of cluster objects and add-ons
      ansible.builtin.import_tasks: tasks/write_manifests.yml

- name: Start the other control-plane nodes
  hosts: masters:!bootstrap:!blank:!settled
  serial: "{{ 1 if groups['changing'] is defined else 0 }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Configure the control plane
      ansible.builtin.import_role:
        name: control_plane
        rolespec_validate: false

- name: Apply cluster objects and add-ons
  hosts: bootstrap:!blank:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Apply the manifests
      ansible.builtin.import_role:
        name: addons
        rolespec_validate: false

- name: Start the kubelet on worker nodes
  hosts: workers:!blank:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Start the kubelet
      ansible.builtin.import_role:
        name: kubelet
        rolespec_validate: false

- name: Provide the CNI manifests in a blank lab
  hosts: blank:!workers:!settled
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Write the CNI manifests
      ansible.builtin.include_role:
        name: "cni_{{ lab.spec.cni | replace('-', '_') }}"
        rolespec_validate: false
      when: lab.spec.cni != 'none'

- name: Record that the nodes are up to date
  hosts: cluster:etcd:load_balancers:!settled
  gather_facts: false
  tasks:
    - name: Record the deployed configuration
      labtool.node.unchanged:
        record: true
