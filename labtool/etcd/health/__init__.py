"""Whether an etcd is well.

observe.py    one look at all members; quorum.py and overview.py say what it means
evidence.py   all that the checks read; checks/ is the table of them, finding.py what they find
inventory_target.py   an existing cluster over SSH; machine_facts.py and node_probe.py read nodes
check_report.py       the results as JSON, JUnit and HTML
"""
