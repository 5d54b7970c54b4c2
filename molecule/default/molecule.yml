---
# The smallest lab, in Molecule's ansible-native form: labtool provides the nodes and the inventory.
# `molecule test` creates it, runs every role twice, previews a change, verifies it and deletes it.
dependency:
  name: galaxy
  enabled: false
ansible:
  executor:
    args:
      ansible_playbook:
        - --inventory=${MOLECULE_EPHEMERAL_DIRECTORY}/labtool/state/labs/molecule-default/inventory/hosts.yml
  env:
    LAB_NAME: molecule-default
    LAB_OPTIONS: 1-node
    LABTOOL_HOME: ${MOLECULE_EPHEMERAL_DIRECTORY}/labtool
    LABTOOL_CACHE: ${LABTOOL_CACHE:-~/.cache/labtool}
    ANSIBLE_ROLES_PATH: ${MOLECULE_PROJECT_DIRECTORY}/roles
    ANSIBLE_COLLECTIONS_PATH: ${MOLECULE_PROJECT_DIRECTORY}/labtool/collections
  cfg:
    defaults:
      forks: 5
      gathering: explicit
      interpreter_python: /usr/bin/python3
    connection:
      pipelining: true
  playbooks:
    create: ../shared/create.yml
    converge: ../shared/converge.yml
    side_effect: ../shared/ready.yml
    destroy: ../shared/destroy.yml
# Galaxy is not needed, because all dependencies are in the repository.
prerun: false
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - converge
    - idempotence
    - side_effect
    - side_effect ../shared/check.yml
    - verify
    - destroy
verifier:
  name: testinfra
  directory: ${MOLECULE_PROJECT_DIRECTORY}/labtool/verify/suite
  options:
    connection: docker
    hosts: molecule-default-m1
