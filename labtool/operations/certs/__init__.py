"""Inspects, renews and rotates a lab's certificates while the cluster keeps running.

inspection.py  collects a node's certificate files, served certificates and process start times
rows.py        turns those observations into table rows that describe each problem
show.py        lists every certificate of a lab
install.py     writes certificates to a node and restarts components that do not reload them
renew.py       renews leaf certificates node by node, optionally with a chosen expiry date
rotate.py      replaces CAs, trusting both the old and the new one during the transition
distribute.py  installs CAs that were replaced by hand
"""
