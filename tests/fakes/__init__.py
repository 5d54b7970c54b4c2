"""Substitutes for nodes, hosts, clusters and upstream's servers."""
