"""What checks use to inspect nodes: connections, probe results and shared assertions."""
