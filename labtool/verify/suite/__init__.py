"""The built-in checks, with one module per component or feature.

A check is a function decorated with `@check(...)` that raises `CheckFailed`. The decorator takes
the check's name, a sentence that is true of a healthy lab, and what the check needs:

- `on` selects the targets, such as `m1`, `m1:6443`, `m1:ipv6` or `m1>m2`. The check runs once for
  each, or by default once for the lab.
- `probe_jobs` declares commands and requests to run on the node, by key. The check reads a result
  as `node[key]`.
- `uses` lists the test objects that exist before the check starts. The `probes` set runs two test
  server pods on each node, named `probe` and `peer`.

If many checks of a module share arguments, it binds them once with `partial(check, ...)`.

The function's parameters are supplied by name (docs/contributing/write-a-check.md): `host`, `node`,
`lab`, `api`, `cluster`, `where`, which is the target, and `family`, which is its address family.
"""
