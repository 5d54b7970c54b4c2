---
# The groups of live tests, and the code that each one covers. A name is a pytest marker and an
# argument of `./lab test`.
#
# `labtool` lists packages and modules, `roles` lists directories in roles/ and templates/, and
# `paths` lists anything else. The most specific entry applies, in every group that lists it.
core:
  tests: the tests that always run, which any change to the product can affect
  labtool: [__init__, __main__, cli, console, errors, parallel, paths, process, py.typed, wait]
ha:
  tests: client impact and recovery when a control-plane node or load balancer fails
  labtool: [api, diagnosis, kube, lab_ops, lifecycle, plan]
  roles: [control_plane, load_balancer]
  paths: [playbooks]
verify:
  tests: the verify command, and the faults that its checks must detect
  labtool: [commands/verify, diagnosis, node_scripts, verify]
nodes:
  tests: creating, adding and removing nodes, including interruptions and status
  labtool:
    [ansible, collections, commands, host, kube, lab_ops, lifecycle, machines, node_scripts, nodes, plan,
     restart, spec, state]
  roles: [containerd, kubeadm_objects, kubelet, node, node_image, node_images]
  paths: [playbooks]
images:
  tests: the node image, release downloads and workload images
  labtool: [artifacts, commands/artifacts, commands/image, lab_ops]
  roles: [node_image, node_images]
  paths: [artifacts]
settings:
  tests: changing the settings of a lab, kind configurations and dry runs
  labtool: [collections, lifecycle, plan, render, restart, spec]
  roles: [control_plane, etcd, kubelet]
  paths: [playbooks]
drift:
  tests: finding, keeping and repairing changes that users make by hand
  labtool: [collections, commands/diff, drift, lifecycle]
kubeadm:
  tests: blank and stock labs, and the tasks of kubernetes.io
  labtool: [lifecycle, upgrade/packages]
  roles: [blank, node, stock]
etcd:
  tests: the etcd commands, and the faults of external etcd
  labtool: [commands/etcd, etcd, etcd_client, node_scripts, restart]
  roles: [etcd]
drill:
  tests: etcd fault drills under load
  labtool: [commands/etcd/drill, etcd/drill, etcd_client]
certs:
  tests: certificates and CAs
  labtool: [certs, commands/certs, kubeconfig, pki, restart]
  roles: [pki]
saves:
  tests: saving and loading labs
  labtool: [commands/load, commands/save, commands/saves, machines/docker_changes, machines/docker_disks, saves]
compatibility:
  tests: labs, saves and bundles from earlier releases
  labtool: [artifacts, collections, commands/bundle, lifecycle, machines, plan, saves, spec, state]
  paths: [tests/released]
packaging:
  tests: installations from a wheel and from a git URL
  labtool: [__init__, __main__, cli, paths, ui]
upgrade:
  tests: upgrading Kubernetes
  labtool: [artifacts, collections, commands/upgrade, restart, upgrade]
  roles: [control_plane, etcd, kubelet]
  paths: [playbooks]
conformance:
  tests: upstream's conformance specs
  roles: [cni_flannel, containerd, control_plane, coredns, kube_proxy, kubelet, node_image]
  paths: [artifacts, tests/e2e/conformance]
ssh:
  tests: the SSH provider and the collection's playbooks
  labtool: [lifecycle/standalone, machines/remote, machines/ssh, node_scripts]
  roles: [machine]
  paths: [molecule, playbooks]
vm:
  tests: VM nodes, IPVS and its faults, and the SSH provider on a QEMU guest
  labtool: [artifacts/node/vm_image, etcd/drill/vm_faults, machines/guests, machines/remote/tunnel]
  roles: [vm_image]
cni:
  tests: pod networks and their faults, address families and NetworkPolicies
  labtool: [plan, plan/cni, preflight, spec, verify]
  roles: [cni_calico, cni_cilium, cni_flannel, coredns, kube_proxy, network_policies]
runtimes:
  tests: CRI-O, alone and beside containerd
  labtool: [machines/cri_o, plan/runtimes]
  roles: [cri_o]
addons:
  tests: add-ons and their faults
  labtool: [artifacts/addons, commands/addon, lab_ops/addon_change, plan/addons, verify]
  roles: [addons]
learn:
  tests: scenarios, exams and courses
  labtool: [commands/exam, commands/learn, commands/scenario, courses, scenarios]
  paths: [scenarios]
observe:
  tests: trace, diagram, explain, classes and the web UI
  labtool:
    [classroom, commands/class, commands/diagram, commands/explain, commands/trace, commands/ui, node_scripts,
     observe, ui]
engines:
  tests: Podman, a Docker daemon in a simulated VM, published ports and host mounts
  labtool: [cli/dispatch, controller, host/location, spec/host_access]
stock-host:
  tests: host isolation and non-root use, in a QEMU guest
  labtool: [machines/docker_isolation, preflight]
  roles: [node_image]
