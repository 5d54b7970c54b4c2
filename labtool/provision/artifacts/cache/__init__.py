"""Stores, lists and removes the entries of the artifact cache."""
