"""`labtool trace`: creates a pod, and times each step from the API request to the running pod.

manifest.py     the objects to create
workload.py     creates and deletes them
follow.py       waits until the pod is ready or stuck
recorder.py     collects audit events, etcd writes and logs from the nodes
history.py      reads the pod's earlier versions if there is no audit log
attribution.py  identifies the node behind a step
timeline.py     joins that evidence into steps
run.py          all of the above, in order
"""
