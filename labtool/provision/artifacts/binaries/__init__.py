"""Builds binaries from pinned Go modules, if they cannot be downloaded from a release."""
