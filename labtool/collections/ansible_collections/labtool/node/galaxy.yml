namespace: labtool
name: node
version: 0.0.0  # `labtool collection` sets the version of the package
readme: README.md
authors:
  - The labtool authors
description: Highly available Kubernetes and etcd clusters with the kubeadm layout
tags: [infrastructure, kubernetes, etcd]
license:
  - Apache-2.0
