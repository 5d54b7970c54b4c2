"""Edits the user's kubeconfig under kubectl's lock, preserving unrelated content exactly."""
