"""Manages a lab's local state: its state directory, its lock and its unfinished operations."""
