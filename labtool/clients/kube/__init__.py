"""The Kubernetes API client, and the queries and actions that are built on it.

api_client.py         connects to the API; retries.py decides which requests are retried
json_client.py        the client, which reads and writes objects of any kind as plain JSON
pages.py              reads a collection one page at a time
relay.py              reads the API of a user's own cluster through a node
node_kubectl.py       runs kubectl on a control-plane node
readiness.py          checks and waits until a cluster is ready
stale_state.py        detects status that predates a restart of nodes
workloads.py          reads the state of pods, selects those to wait for, and measures rollouts
restart_workloads.py  restarts system workloads, and propagates a new CA
drain.py              drains a node
blank.py              connects to a cluster that kubeadm built
manual_upgrade.py     detects that the user has upgraded it
"""
