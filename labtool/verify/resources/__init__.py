"""The Kubernetes objects that checks deploy, as plain data."""
