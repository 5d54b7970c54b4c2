"""Keeps or undoes the manual changes that labtool.diagnosis.drift finds.

repair.py   restores what the roles do not manage: binaries, images, Nodes
keys.py     saves key material from the nodes in the lab's PKI store
signers.py  adopts manually replaced CAs and service account keys
members.py  rejoins etcd members that lost their data
"""
