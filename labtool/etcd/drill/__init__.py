"""`labtool etcd drill` injects faults into etcd under load, and checks what clients saw.

comparison.py  runs one drill for each set of settings
clusters.py    provides the cluster for one drill
runner.py      runs the phases of one drill, with options.py and fault_runner.py
settings/      the settings, sites and data of the user's own deployment
faults/        the faults, which use failover.py and timing.py
injectors/     carry them out on a lab, or on a cluster of local processes
workloads/     the clients and monitors that run meanwhile
checkers/      check what they recorded against etcd's guarantees
reports/       the results, as JSON, JUnit XML and HTML

upgrade_drill.py rehearses the upgrade of `labtool etcd check --upgrade-to` on local processes.
"""
