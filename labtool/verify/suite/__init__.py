"""The checks, one module for each part of a lab.

A check is a function decorated with `@check(...)` that raises `CheckFailed`. Its parameters are
supplied by name (docs/verify.md): `host`, `node`, `lab`, `api`, `cluster` and `where`.
"""
