namespace: labtool
name: node
version: 0.7.0-dev0
readme: labtool/collections/ansible_collections/labtool/node/README.md
authors:
  - The labtool authors
description: Highly available Kubernetes and etcd clusters with the kubeadm layout
tags: [infrastructure, kubernetes, etcd]
license:
  - Apache-2.0
build_ignore:
  - ".*"
  - "*.ini"
  - "*.key"
  - "*.pem"
  - CONTRIBUTING.md
  - README.md
  - SECURITY.md
  - bench
  - build
  - dist
  - docs
  - hatch_build.py
  - inventory
  - lab
  - lab.yaml
  - mkdocs.yml
  - molecule
  - pins
  - pyproject.toml
  - reports
  - requirements.lock
  - requirements-dev.lock
  - scenarios
  - site
  - tests
  - venv
  # Everything in labtool/ except the add-ons' manifests, and collections/, which the symlinks
  # plugins and meta/* point into.
  - labtool/[!ac]*
  - labtool/a[!d]*
  - labtool/addons/*.py
  - labtool/addons/*.tsv
  - labtool/addons/*/addon.yaml
  - labtool/addons/*/go
  - labtool/addons/*/package
  - labtool/c[!o]*
  - labtool/co[!l]*
