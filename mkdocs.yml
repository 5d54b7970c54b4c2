---
# The documentation site: `zensical serve` or `zensical build`.
site_name: labtool
theme:
  font: false
  features: [content.code.copy, navigation.sections, navigation.footer]
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - tables
  - toc: {permalink: true}
nav:
  - index.md
  - Get started: [install.md, hosts.md, engines.md]
  - Tutorials: [tutorial-ha.md, tutorial-cka.md, tutorial-etcd.md, tutorial-class.md]
  - How-to guides:
      - Explore: [verify.md, diagnosis.md, observe.md, workloads.md, ui.md]
      - Practice: [scenarios.md, courses.md, kubeadm.md, manual-changes.md, saves.md]
      - Operate: [nodes.md, vms.md, runtimes-and-proxy-modes.md, addons.md, certs.md, upgrade.md, artifacts.md]
      - etcd: [etcd.md, etcd-backup.md, etcd-recovery.md, etcd-drill.md, etcd-audit.md, etcd-judge.md]
      - Networking: [cni.md, network-policies.md, ipv6.md, load-balancers.md, registries.md]
      - Automate: [ssh.md, collection.md, overrides.md, python-api.md]
  - Reference: [commands.md, lab-yaml.md, kind.md, layout.md, ports.md, roles.md, inventory.md, cka.md, support.md]
  - errors.md
  - Design: [architecture.md, failover.md, security.md, speed.md]
