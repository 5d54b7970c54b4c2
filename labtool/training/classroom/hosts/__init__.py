"""A class on several hosts, each of which runs an ordinary class with its share of the students.

ssh.py          reads the inventory, and runs labtool on a host
preparation.py  runs the playbook that installs Docker, labtool and the bundle
enrollment.py   adds an inventory's hosts, and checks that each entry leads to the right one
placement.py    decides where each lab is created
share.py        what a host receives from the trainer's computer
outgoing.py     selects the trainer's files that may go to a host
mirror.py       what a host returns, and the trainer's copy of it
remote.py       applies class commands to all hosts in parallel
tunnel.py       keeps a host's web server running and reachable
proxy.py        forwards a student's requests to their host
host_server.py  the web server that runs on a host
"""
