"""The CLI commands. Each module defines one click command, named `command`.

To add a command, add a module. The first line of its docstring appears in `labtool --help`.
tests/unit/model/state/test_operations.py tests which commands may run while another operation is
unfinished.
"""
