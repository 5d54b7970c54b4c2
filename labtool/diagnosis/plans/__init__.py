"""Plans the repair of a cause as a list of actions. An action is data, and declares its effects.

selection.py  which findings the evidence blames
planners/     the actions for each finding's ID
actions.py    the kinds of action; effects.py describes what they do, for the guard
plan.py       orders the actions one node at a time, and adds the waits
evidence.py   what shows that the plan is needed, for the guard
checks.py     the final tests of what failed
rewriting.py  applies a correction to a text, with yaml_fields.py and syntax.py

workload_actions.py has the actions of `labtool explain`, which workloads/fixes/ plans.
"""
