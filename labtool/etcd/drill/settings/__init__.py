"""Reads the settings and the sites of the user's own etcd deployment, for a drill."""
