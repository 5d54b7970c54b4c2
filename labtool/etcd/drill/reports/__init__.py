"""The results of a drill, and their reports."""
