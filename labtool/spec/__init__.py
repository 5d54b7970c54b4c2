"""What was asked for: a topology word or a lab.yaml.

lab_spec.py        what a lab.yaml may say
topology_word.py   how many nodes a word such as `3-master` asks for
lab_yaml.py        reads and checks all of it; mistakes.py names line and column
kind_config.py     translates a kind configuration
host_access.py     published ports and host mounts
settings.py        what may be changed of a lab that is there
versions.py        releases of Kubernetes and what goes with each
names.py, networks.py, downloads.py   the rules for names, addresses and mirrors
"""
