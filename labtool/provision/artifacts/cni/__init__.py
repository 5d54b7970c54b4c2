"""Provides the binaries, images and CRDs of CNI plugins that are not in every node image."""
