"""The public Python API and its pytest plugin (docs/python-api.md)."""
