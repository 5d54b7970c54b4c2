"""One member of etcd, asked over its ports.

client.py        a client of one endpoint
credentials.py   as whom it comes, and whom it trusts
answers.py       what a member says; metrics.py has its figures, alarms.py a lab's alarms
etcd_errors.py   how a request fails; refusals.py has etcd's own words
tls.py           what a port shows to a stranger
standalone.py    etcd as a bare process on this machine
"""
