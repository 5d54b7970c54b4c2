"""Everything about etcd: a lab's, or any.

health/          one look at all members, and the table of checks
backup/          snapshots, restores, and a quorum that was lost
drill/           faults under load, and the verdict on what clients saw
target.py        which etcd is meant
settings.py      etcd's flags, environment and config file
remote_call.py   runs a function on a node
reporting.py     JUnit and HTML
start.py         several members that begin at the same moment
replace.py       one member replaced by a new one, on its own machine
maintenance.py   defragmentation and alarms
quantities.py    bytes and seconds as people read them
"""
