---
# The rows of the test matrix, by area. `python -m tests.helpers.support` computes each status.
# COMPUTERS in helpers/support.py names the rows that docs/support.md summarizes.
#
#   feature     the name in the `feature` marker of the row's live tests, and in matrix.tsv
#   unit        a file of unit tests, which every run includes, for a row without live tests
#   substitute  what replaces the actual software
#   variant     true if only the release tier tests the row, because it repeats another row's feature
#   limits      what the tests do not cover, or how they run
Host:
  Debian 12:
    feature: debian-12
  Debian 13, cgroup v2, AppArmor, Docker 26:
    feature: debian-13
    limits: An emulated QEMU guest, a non-root user and volumes on Btrfs
  Debian 13, cgroup v2, SELinux:
    feature: selinux
    limits: An emulated guest that enforces Debian's policy
  arm64:
    feature: arm64
    limits: An emulated guest, cross-compiled binaries and a `1-node` lab
  Docker snap:
    unit: unit/preflight/test_setup_script.py
    substitute: A stub `snap` command
  macOS, also on Intel:
    feature: macos
    substitute: Linux that reports itself as macOS, with stubs of Apple's tools
  Ubuntu, Fedora, RHEL, ZFS; Windows (WSL 2): {}
Engine:
  Docker as a non-root user:
    feature: non-root
  Docker Desktop, Colima:
    feature: docker-vm
    substitute: A dockerd in its own namespaces
    limits: "Not covered: a real VM's kernel, file sharing and port proxy, and the default controller base image"
  Docker Desktop's MTU and kernel:
    feature: docker-desktop
    substitute: An MTU of 65535, and a simulated lack of nftables features
  Rootful Podman:
    feature: podman
    limits: "Debian's package and a non-root user. Not covered: the systemd socket"
  "`podman machine`": {}
Installation:
  A wheel and a git URL:
    feature: installation
    limits: A non-root user. Includes `verify`, the web UI, the start of the tour, and `upgrade-check` over SSH
  Labs, saves and bundles from labtool 0.2 and earlier:
    feature: labtool-0.2
  A lab, a save, a class and course progress from labtool 0.3:
    feature: labtool-0.3
    limits: "`1-node`, one etcd member on an emulated VM, and a class of one student"
  A lab, a save, a class, exams and tour progress from labtool 0.4:
    feature: labtool-0.4
    limits: "`1-node`, and a class of one student"
  A lab with an add-on directory, a save, a class with hosts and course progress from labtool 0.5:
    feature: labtool-0.5
    limits: "`1-node`, and one host, which is a set of namespaces"
  A lab, a save, a class, progress and an observation from labtool 0.6:
    feature: labtool-0.6
    limits: "`1-node`, and a class of one student"
Binaries:
  Release downloads, mirrors and proxies:
    feature: downloads
    substitute: Local HTTP servers and registries
    limits: Upstream's hosts were never contacted
  Root file system built in a container:
    feature: rootfs-in-container
    substitute: A local Debian 12 image instead of Docker Hub's
  Workload images, also in bundles:
    feature: workload-images
    limits: Pulls use a local registry
Kubernetes:
  Conformance specs on 1.37:
    feature: conformance
  1.36, and the upgrade to 1.37:
    feature: upgrade
    limits: "`3-master`, interrupted and resumed under writes"
  Upgrade with external etcd and manual edits:
    feature: upgrade-external-etcd
  "`upgrade-check` from 1.36 to 1.37":
    feature: upgrade-check
    substitute: Edits of a recorded cluster
  Upgrade over SSH:
    variant: true
    feature: upgrade-ssh
    substitute: Containers that run sshd
  1.38, and the upgrade to it:
    feature: later-kubernetes
    limits: "`create` and `verify` on `1-node`, and `upgrade` on `3-master`"
  Scenarios, add-ons, Calico, Cilium and CRI-O with 1.38: {}
  The pinned 1.34 and 1.35:
    feature: earlier-kubernetes
    limits: Only `create` and `verify` on `1-node`
  Upgrades from 1.34 or 1.35 to the next minor version: {}
  An unpinned patch release:
    feature: unpinned-patch
    substitute: conda-forge's 1.34.0 and 1.34.3 on a local mirror, with the other components of 1.36
  A minor version that labtool does not know:
    feature: unknown-minor
    substitute: The default release, hidden from the pins and served by a local mirror
    limits: Upgrades to such a version were only planned, in unit tests
Topology:
  "`1-node`, `3-master`: commands, failover and removed containers":
    feature: basic-topologies
  External etcd:
    feature: external-etcd
  Two load balancers:
    feature: two-load-balancers
  kube-vip:
    feature: kube-vip
    limits: Built from source
  Adding, removing, replacing and naming nodes:
    feature: node-changes
Certificates:
  Renewal and CA rotation:
    feature: certs
Saves:
  Saving and loading:
    feature: saves
  Quick reset:
    feature: quick-reset
    limits: cgroup v1 only
etcd backup:
  Backup and recovery:
    feature: etcd-backup
  "`etcd backup`, and a rebuild from it":
    feature: scheduled-backup
    limits: Stacked etcd, on container nodes with Debian 12 and containerd
  "`kubectl --from` and `check --read-objects`":
    feature: read-backup
    limits: The default Kubernetes version; no real KMS plugin
etcd runbook:
  "`etcd recover --inventory`":
    feature: etcd-runbook
    limits: Container nodes with Debian 12 and containerd
etcd checks:
  "`--endpoints`, 3.4 to 3.7":
    feature: etcd-endpoints
  Database size by resource type:
    feature: etcd-space
  "`--upgrade-to`":
    feature: etcd-upgrade-check
    substitute: etcd from Debian or built from source, and a local mirror
  Audit of a kubeadm cluster:
    feature: etcd-audit
  Kubespray, k3s, RKE2:
    feature: etcd-distributions
    substitute: etcd configured as they configure it
etcd drills:
  X1 to X8 and X15 to X17 on a lab:
    feature: lab-drill
    limits: Stacked and external etcd, IPv4
  X9 to X14 on a lab:
    variant: true
    feature: default-drill
    limits: Stacked etcd, IPv4
  X1 to X13 and X15 to X22 with `--local`:
    feature: local-drill
    limits: etcd 3.7; X2, X18 to X20 and X22 from 3.4
  "`--from` and `check --drill`":
    feature: drill-from-data
  The default drill on SSH hosts:
    variant: true
    feature: ssh-drill
    substitute: Containers that run sshd
    limits: With `ssh.api`, only one member
Runtimes, proxy modes:
  CRI-O on `3-master`, beside containerd and in a blank lab:
    feature: cri-o
    limits: Built from source, not upstream's release bundle
  CRI-O with other minor versions, `upgrade`, bundles, VM nodes, SSH hosts or stock labs: {}
  IPVS mode:
    feature: ipvs
    limits: "`1-node --vm all`"
  IPVS with several nodes, container nodes, SSH hosts or IPv6: {}
Network:
  Flannel with NetworkPolicies:
    feature: flannel
  Flannel with IPv6 and dual-stack:
    feature: ip-families
  NodePorts on all node addresses; the host's DNS name; the `registry` add-on:
    feature: host-network
    limits: Flannel, IPv4, Docker on Linux
  Calico with VXLAN, BGP, IPv6 and dual-stack:
    feature: calico
    limits: Images built from source, not the official ones
  Cilium with IPv4:
    feature: cilium
    limits: Images built from source, not the official ones
  Cilium with IPv6 or dual-stack: {}
Add-ons:
  Use, removal and faults:
    feature: addons
    limits: Built from source
  "`cloud-controller`":
    feature: cloud-controller
  The `dashboard` add-on:
    feature: dashboard
    limits: An image built from source, not the official one. The fault test used a substitute web server
Configuration:
  kind and kubeadm configurations; `kubeconfig --internal`; the GitHub Action's commands:
    feature: imported-configs
    limits: "Not covered: pulls through a translated mirror"
  Changed settings, `ports` and `mounts`; dry runs; user namespaces:
    feature: changed-settings
  A lab from an exported lab.yaml:
    feature: exported-labs
    limits: One container node, on one computer
Manual changes:
  "`diff`, repair, replaced CAs and added keys; edits during other commands":
    feature: manual-changes
    limits: "Replaced CAs: only with one control-plane node"
  Manual changes with SSH labs, Calico or Cilium: {}
"`verify`":
  Injected faults:
    feature: verify-faults
  Customized clusters; plain pytest with the docker, paramiko and ansible backends:
    feature: verify-customized
  As the Molecule verifier:
    feature: molecule
Diagnosis:
  "`status`, `verify`, `diff` and `etcd status` with Flannel and IPv4":
    unit: unit/diagnosis/root_cause/test_accidents.py
    substitute: Recordings of accidents on real labs
  "`status` on `3-master`: common faults, and a node that cannot be observed":
    feature: status
  "`status --save`, and `status` and `diagram` with `--from`":
    feature: saved-observation
  "`explain KIND/NAME`":
    feature: explain-workloads
    limits: "Not covered: external IPs"
  Repairs that `status` prints:
    feature: repairs
    limits: Container nodes with Debian 12, containerd and Flannel
  "`--inventory` with stacked or external etcd":
    feature: inventory-status
    limits: Container nodes with Debian 12 and containerd
  "`--inventory` with Kubespray":
    feature: inventory-kubespray
    substitute: A kubeadm cluster that is rearranged into its layout
  "`--inventory` with Kubespray's defaults":
    feature: inventory-kubespray-defaults
    substitute: The same, with images built from source, and IPVS only on an emulated worker
  "`--inventory` with Cilium instead of kube-proxy":
    feature: inventory-cilium
    limits: One emulated VM
  "`--inventory` with Calico and sudo":
    feature: inventory-calico
    limits: Built from source; no operator, IP-in-IP or eBPF
  Diagnosis with SSH labs, IPv6 or add-ons: {}
Trace, diagram, web UI:
  "`1-node` and `3-master` with Flannel; Chromium; `logs --export`":
    feature: ui
  Diagrams of up to 20 nodes:
    unit: unit/diagnosis/test_diagram.py
    substitute: Generated samples
  Firefox; iptables mode; IPv6:
    variant: true
    feature: ui-setups
    limits: "Not covered in Firefox: terminals and practice"
  SSH hosts:
    variant: true
    feature: ui-ssh
    substitute: Containers that run sshd
  Labs with Calico:
    feature: ui-calico
    limits: Built from source
  Blank labs, Cilium; Safari: {}
Practice:
  The guided tour:
    feature: tour
    limits: Default `3-master` and `1-node` labs
  Build a cluster by hand:
    feature: by-hand
    limits: A blank `3-master` lab of containers
  Scenarios and exams:
    feature: scenarios
    limits: Every solution and mistake, on the declared topology
  Challenges:
    feature: challenges
    limits: Flannel and containerd, on container labs
Teaching:
  Courses in Killercoda's format:
    feature: courses
    limits: As root on Linux
  Memory, CPU and process limits of nodes:
    feature: node-limits
    limits: "One node, with Docker on cgroup v1. Not covered: added nodes"
  A class of three labs:
    feature: class
    limits: "TLS on 127.0.0.1. Not covered: published ports"
  A class behind nginx or Caddy, or with a generated certificate:
    feature: class-proxy
    limits: "One student, on 127.0.0.1. Not covered: a proxy on another host"
  "A week of a class: lessons, restarts, new students and links, and an exam":
    variant: true
    feature: class-week
    limits: "A restart of the Docker daemon stands in for a reboot. Not covered: the systemd unit"
  A class on two hosts, one of which is killed during an exam:
    variant: true
    feature: class-hosts
    limits: "The hosts are namespaces of one computer. Not covered: network delay, and a trainer on macOS"
  "A class on a fresh host: preparation, limits on cgroup v2 and a reboot":
    feature: class-fresh-host
    limits: "One student on an emulated Debian 13 guest, whose disk has the node image. Not covered: Ubuntu"
  Grading a class while an API server is down:
    variant: true
    feature: class-grading
  The grading buttons of the trainer's and students' pages:
    feature: grading-pages
    substitute: Simulated nodes
  The commands of the class tutorial:
    feature: class-tutorial
kubeadm:
  Blank labs; `kubeadm upgrade` of a managed lab from 1.36 to 1.37:
    feature: blank-labs
    limits: Includes the drill's X2, X7, X8 and X11
  Stock labs, also with that upgrade:
    feature: stock-labs
    limits: Flannel, IPv4. Includes the default drill
  The copy of a cluster, and the rehearsal of an upgrade from 1.36 to 1.37:
    feature: rehearsal
    substitute: A stock lab that is reached over SSH
  Planned changes of your own cluster:
    feature: planned-changes
    substitute: A kubeadm cluster on blank nodes that is reached over SSH
  The tasks of kubernetes.io:
    feature: kubernetes-io
  Stock labs with Calico:
    feature: stock-calico
    limits: Built from source
  Stock labs with Cilium or IPv6: {}
VM nodes:
  Console, `reboot`, swap, modules and clock:
    feature: vm-guest
    limits: Emulated
  "`--vm etcd`, and the drill's X23 to X27":
    feature: vm-etcd
    limits: Emulated
  "`1-node --vm all`":
    feature: vm-cluster
    limits: Emulated
  KVM; several Kubernetes VMs, as in `3-master --vm all`: {}
  VMs with drill faults that do not require them, faults from the web UI, upgrades, IPv6 or Podman: {}
SSH hosts:
  Debian hosts, Kubespray inventories and `ssh.api`:
    feature: ssh-hosts
    substitute: Containers that run sshd
    limits: Flannel, and no reboot
  One virtual machine with cgroup v2:
    feature: ssh-vm
    limits: An emulated QEMU guest
  The collection's `cluster` and `etcd` playbooks:
    feature: collection
    substitute: Containers that run sshd, with preinstalled packages
  Ubuntu hosts, bare metal, cloud VMs; a kernel that lacks nftables features: {}
Python API:
  The API and the pytest fixture:
    feature: python-api
Project:
  The HA, CKA and etcd tutorials:
    feature: tutorials
    limits: "Not covered: the etcd tutorial's `--inventory` command"
  The routine tier's single run of each scenario:
    feature: first-solutions
    limits: Repeats a part of the row "Scenarios and exams"
  The CI workflows in `.github/workflows/`:
    limits: Checked with actionlint. The Docker Desktop job's commands ran locally, without registry pulls
