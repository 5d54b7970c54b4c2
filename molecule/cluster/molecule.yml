---
# Three control-plane nodes on stock SSH hosts, from the built and installed collection.
dependency:
  name: galaxy
  enabled: false
ansible:
  executor:
    args:
      ansible_playbook:
        - --inventory=${MOLECULE_EPHEMERAL_DIRECTORY}/machines/hosts.yml
        - --extra-vars=lab_name=molecule-cluster
  env:
    LAB_NAME: molecule-cluster
    LAB_HOSTS: m=3
    LABTOOL_HOME: ${MOLECULE_EPHEMERAL_DIRECTORY}/labtool
    LABTOOL_CACHE: ${LABTOOL_CACHE:-~/.cache/labtool}
    ANSIBLE_COLLECTIONS_PATH: ${MOLECULE_EPHEMERAL_DIRECTORY}/installed
    ANSIBLE_SSH_COMMON_ARGS: -o UserKnownHostsFile=${MOLECULE_EPHEMERAL_DIRECTORY}/machines/known_hosts
  playbooks:
    create: ../collection/create.yml
    converge: converge.yml
    verify: verify.yml
    destroy: ../collection/destroy.yml
prerun: false
scenario:
  test_sequence: [destroy, create, converge, idempotence, verify, destroy]
verifier:
  name: ansible
