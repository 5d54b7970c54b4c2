"""Explains why one of the user's own objects does not work, for `labtool explain KIND/NAME`.

chain.py        collects the facts about an object, and turns them into links
facts.py        the collected data, and the queries that read it
reader.py       runs those queries on a lab; the only module with I/O
link.py         the result; names.py formats the names in it
fixes/          what to change, and the commands that change it
labels.py       label selectors
controllers.py  Deployments and other controllers
pods.py         a pod, with scheduling.py, host_ports.py, quantities.py, references.py
                and containers.py
services.py     a Service, with target_ports.py, node_ports.py and client_pods.py
network.py      real requests between pods; policies.py evaluates NetworkPolicies for them
resolvers.py    the name servers that a pod uses
ingresses.py    an Ingress
claims.py       a PersistentVolumeClaim
rbac.py         roles and bindings; access.py evaluates them for a ServiceAccount
dependencies.py the Services and permissions that a pod fails to use
objects.py      any kind; the remaining modules are named after the kind that they cover

Each kind has a generator of links. `link.follow` stops it at the first link that does not work, so
the code after a `yield` can assume that the earlier links work.
"""
