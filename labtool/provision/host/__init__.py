"""Inspects the local host: its resources, its kernel and its Docker daemon."""
