# Copyright: the labtool authors
# SPDX-License-Identifier: Apache-2.0
"""Documentation of the plan action."""

DOCUMENTATION = """
module: plan
short_description: Plan a cluster from the inventory
description:
  - Runs the preflight checks, generates the PKI and packs the binaries, all on the controller.
  - Every host must have registered the result of labtool.node.inspect as C(lab_host).
author: the labtool authors
options:
  groups: {description: "inventory groups to use", type: list, elements: str, required: true}
  config: {description: "fields of lab.yaml", type: dict, default: {}}
"""

EXAMPLES = """
- name: Plan an etcd cluster
  labtool.node.plan:
    groups: [etcd]
    config: {name: etcd}
  run_once: true
  register: lab_plan
"""

RETURN = """
lab: {description: "the lab variable for the roles", type: dict, returned: success}
nodes: {description: "the node variable of each host", type: dict, returned: success}
new: {description: "whether no run has completed yet", type: bool, returned: success}
archives: {description: "the archive that each host still needs", type: dict, returned: success}
unpack: {description: "a shell script that installs an archive", type: str, returned: success}
"""
