"""Defines, reads, imports and assembles container images."""
