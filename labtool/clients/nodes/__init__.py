"""The probe: a script that runs a batch of jobs on a node, and the builders of those jobs."""
