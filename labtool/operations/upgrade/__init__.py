"""Upgrades a running lab to the next Kubernetes release, one node at a time.

plan.py            validates the target version and lists the steps
record.py          records progress in the state directory
node_binaries.py   copies and installs the new binaries and images
node_steps.py      implements each step and the checks that follow it
run.py             runs the steps, resuming after an interruption
packages.py        provides the packages for a manual upgrade with apt and kubeadm
"""
