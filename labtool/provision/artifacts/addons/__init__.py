"""Defines and builds the binaries and images of add-ons, which are not in the node image."""
