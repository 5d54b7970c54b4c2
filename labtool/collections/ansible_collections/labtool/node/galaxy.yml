namespace: labtool
name: node
version: 0.1.0
readme: README.md
authors:
  - The labtool authors
description: What labtool's roles need on a node - files, units, objects and the way in
license:
  - Apache-2.0
repository: https://example.invalid/labtool
