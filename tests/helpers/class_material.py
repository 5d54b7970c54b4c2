"""A course and a scenario for a class, and the list of its students."""

from __future__ import annotations

import json
import os

from labtool import paths

SCENARIO = str(paths.asset("scenarios") / "service-refuses")


def students(run):
    return json.loads(run("status", "--json").out)["students"]


def write_course(root):
    for name in ("a/task", "b/task", "first"):
        (root / name).mkdir(parents=True)
        index = {"backend": {"imageid": "kubernetes"}, "details": {"steps": [{"verify": "v.sh"}]}}
        (root / name / "index.json").write_text(json.dumps(index))
        (root / name / "check.sh").write_text("true")
        (root / name / "v.sh").symlink_to(root / name / "check.sh")
    (root / "outside").symlink_to("../../secret")
    os.mkfifo(root / "pipe")
    return root
