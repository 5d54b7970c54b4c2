"""Runs a labtool command in a container, for Docker daemons that run in a VM.

From the VM's network namespace, node IPs are reachable and the kernel and CPU architecture are
the daemon's, so the rest of labtool can assume a local daemon (docs/engines.md). That container
is called the controller.

image.py    builds the controller image
shares.py   selects the directories and variables that the container gets
session.py  runs one command: streams, signals and exit code
tunnels.py  forwards the ports that the command listens on
host_ssh.py runs the container's ssh commands on the host
agent.py    the part that runs inside the container
background.py starts a command that outlives the container
vm.py       applies kernel settings in the VM
"""
