"""Carries out a drill's faults, on a lab or on local processes. injector.py is the interface."""
