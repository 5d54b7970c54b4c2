"""What checks use to act on the cluster: the API client and the lifecycle of test objects."""
