"""`labtool etcd drill` injects faults into etcd under load, and checks what clients saw.

rehearsal.py      runs one drill for each set of settings (deployment.py)
stages.py         provides the cluster, with the simulated network of sites.py
runner.py         injects faults.py into a lab or a local cluster while workload.py runs
judge.py          checks the clients' history for linearizability
violations.py     describes what watch_checks.py and store_checks.py find in observations.py
drill_result.py   holds the results
report.py         writes the results as JSON, JUnit XML and HTML

The other modules, by subject:

Faults: injector.py is the interface; repairs.py, local_faults.py and vm_faults.py add faults, which
use failover.py, timing.py and ledger.py.
Labs: lab_injector.py, lab_network.py, shaper.py and timed_faults.py.
Local clusters: local.py, local_injector.py, links.py, link_proxy.py and disk_stall.py.
The extended load of a local drill: store_workload.py, store_client.py and log_filler.py.
Clients and observers: registers.py, watching.py, leadership.py and background.py.
Histories: history.py, linearizability.py and revisions.py.
"""
