"""Operations on an existing lab that involve both its nodes and its Kubernetes API.

addon_change.py    installs and removes add-ons
cloud_nodes.py     hands nodes over to the cloud-controller-manager add-on
host_ports.py      rejects add-ons whose host ports are in use
image_load.py      loads container images into nodes
power.py           starts nodes and waits for the cluster
name_servers.py    updates the DNS servers of pods
managed_objects.py reads the objects that labtool manages, on a node
blank.py           connects to the cluster that kubeadm built in a blank or stock lab
stock.py           checks that the cluster of a stock lab is usable
manual_upgrade.py  detects an upgrade that the user ran with kubeadm
"""
