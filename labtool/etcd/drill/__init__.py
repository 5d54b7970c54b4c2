"""Real faults on a real etcd under load, and a verdict on what its clients saw.

rehearsal.py      one run for each deployment.py, on stages.py with the network of sites.py
runner.py         faults.py under a workload.py, by an injector: on a lab or on loopback
judge.py          whether one etcd can explain the history of what clients saw
drill_result.py   what came of it all
report.py         that as JSON, JUnit XML and a page
"""
