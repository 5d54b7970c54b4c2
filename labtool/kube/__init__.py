"""What is asked of a lab's Kubernetes API, and done over it.

api_client.py   a client of it; retries.py says which requests it repeats
blank.py        the cluster that a user built with kubeadm in a blank lab
manual_upgrade.py  detects an upgrade that the user did with kubeadm
readiness.py    whether a lab serves, and waiting for it
stale_state.py  what is said of before its machines were started
workloads.py    which pods should run
power.py        machines switched on until all of that holds again
host_ports.py   ports of the nodes that an add-on would take from their owner's programs
drain.py        pods taken off a node as their owners allow
lab_status.py   a lab at this moment
"""
