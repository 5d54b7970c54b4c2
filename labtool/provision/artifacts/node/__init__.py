"""Builds the node image, and the equivalent archive for SSH hosts."""
