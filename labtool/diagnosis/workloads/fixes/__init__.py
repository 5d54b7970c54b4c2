"""Derives the fix for a link that does not work. labtool prints its commands, and never runs them.

fix.py          the result, with or without commands
advice.py       what to say about a broken link that has no fix of its own
patches.py      the actions that change an object; they get commands if the guard accepts them
pod_specs.py    applies a change of a pod to the controller that owns it
spelling.py     decides whether a name is a misspelling of another

The remaining modules find the right value for the fields that they are named after.
"""
