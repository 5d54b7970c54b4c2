"""Applies accidents to a stock lab, and pastes the repairs that `status` prints over SSH.

    LABTOOL_HOME=DIRECTORY python -m bench.repairs [--additions SEED] TOPOLOGY FILE DIR [ID ...]

FILE lists accidents as in tests/unit/diagnosis/root_cause/accidents.yaml, and those for TOPOLOGY
are applied. A harmless one tests that `status` reports no cause. With --additions, the cluster
first gets five harmless additions, which must survive, and `status` compares with a healthy
observation. DIR receives that as healthy-SEED.json.xz, each transcript as ID.txt and each
observation as ID.json.xz. `labtool status --from` shows what it names without the comparison.
Accidents that already have a transcript are skipped.

The lab repairs-TOPOLOGY returns to a save after each accident, and is kept for the next run.
"""

from __future__ import annotations

import argparse
import os
import random
import tempfile
import time
from pathlib import Path
from typing import Any, TextIO

import yaml

from labtool import paths
from labtool.model.plan.topology import Topology
from labtool.wait import poll
from tests.helpers.e2e.accidents import Operator, apply, printed_scripts
from tests.helpers.e2e.additions import apply_additions, live_additions, surviving
from tests.helpers.e2e.harness import CommandLine, CommandResult, Lab, Labs
from tests.helpers.recordings import SUFFIX

SAVE = "before-accident"
# A Node takes up to 50 seconds to become NotReady.
SYMPTOM_SECONDS = 45
RECOVERY_SECONDS = 100
MAX_PASTES = 3


class Trial:
    """One accident on a lab, with its transcript."""

    def __init__(self, lab: Lab, operator: Operator, transcript: TextIO, *options: str) -> None:
        self._lab, self._operator, self._transcript = lab, operator, transcript
        self._options = options

    def run(self, accident: dict[str, Any], recording: Path) -> str:
        """Apply the accident, follow the advice, and return the outcome."""
        print(f"cause: {accident['cause']}", file=self._transcript, flush=True)
        if problem := apply(Topology.from_dict(self._lab.topology), accident):
            return f"not applied: {problem}"
        for _ in poll(SYMPTOM_SECONDS, every=10):
            recording.unlink(missing_ok=True)
            status = self._status(f"--save={recording}")
            is_named = "is:  " in status.out and ". Cause: " in status.out
            if printed_scripts(status) or is_named or (accident["harmless"] and not status.code):
                break
        if accident["harmless"]:
            return "a cause is reported" if status.code else "no cause"
        if not printed_scripts(status):
            return "no command" if status.code else "no cause"
        return self._repair(printed_scripts(status))

    def _repair(self, scripts: list[str]) -> str:
        """Paste the scripts, and then any new ones that `status` prints once they have settled."""
        pasted: list[str] = []
        while scripts and len(pasted) < MAX_PASTES:
            for script in scripts:
                self._logged(self._operator.paste(script, code=None))
            pasted += scripts
            for _ in poll(RECOVERY_SECONDS, every=20):
                if not (status := self._status()).code:
                    return f"{self._verdict()} (pastes: {len(pasted)})"
            scripts = [script for script in printed_scripts(status) if script not in pasted]
        return f"not repaired (pastes: {len(pasted)})"

    def _verdict(self) -> str:
        # After an outage of the API, a client can take a minute to watch it again.
        if all(self._logged(self._lab.run("verify", code=None)).code for _ in range(2)):
            return "verify fails"
        template = "--template={{.data.a | base64decode}}"
        secret = self._logged(self._lab.kubectl("get", "secret", "earlier", template, code=None))
        return "repaired" if secret.out == "kept" else "data lost"

    def _status(self, *options: str) -> CommandResult:
        return self._logged(self._operator.run("status", "--strict", *self._options, *options))

    def _logged(self, result: CommandResult) -> CommandResult:
        print(f"\n{time.strftime('%T')} {result}", file=self._transcript, flush=True)
        return result


def main() -> None:
    """Try the selected accidents, and print the outcome of each."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--additions", metavar="SEED")
    parser.add_argument("topology")
    parser.add_argument("file", type=Path)
    parser.add_argument("directory", type=Path)
    parser.add_argument("ids", nargs="*")
    options = parser.parse_args()
    directory = options.directory.resolve()
    directory.mkdir(parents=True, exist_ok=True)
    cli = CommandLine(Path(os.environ["LABTOOL_HOME"]), paths.cache_dir())
    lab = Labs(cli, "repairs").create(options.topology, options.topology, "--stock", timeout=900)
    with tempfile.TemporaryDirectory() as terminal:
        operator = Operator(lab, Path(terminal), over_ssh=True)
        if lab.kubectl("get", "secret", "earlier", code=None).code:
            lab.kubectl("create", "secret", "generic", "earlier", "--from-literal=a=kept")
            lab.run("save", SAVE)
        topology, seed = Topology.from_dict(lab.topology), options.additions
        names, save, comparison = [], SAVE, []
        if seed:
            names, save = random.Random(seed).sample(live_additions(), 5), f"additions-{seed}"  # noqa: S311 - seeded
            healthy = directory / f"healthy-{seed}{SUFFIX}"
            comparison = [f"--baseline={healthy}"]
            print(f"additions: {', '.join(names)}", flush=True)
            if not healthy.exists():
                lab.run("load", SAVE, "--quick", "--yes", timeout=900)
                if errors := apply_additions(topology, names, seed):
                    raise SystemExit("\n".join(errors))
                operator.wait_until_healthy(120)
                operator.run("status", f"--save={healthy}")
                lab.run("save", save, "--replace")
        for accident in yaml.safe_load(options.file.read_bytes()):
            name = accident["id"]
            is_selected = name in options.ids if options.ids else not accident.get("spare")
            path = directory / f"{name}.txt"
            if not is_selected or accident["lab"] != options.topology or path.exists():
                continue
            # A save does not have the rules and routes in the nodes' kernels.
            apply_additions(topology, sorted({*names} - {*surviving(topology, names, seed)}), seed)
            with path.open("w", encoding="utf-8") as transcript:
                trial = Trial(lab, operator, transcript, *comparison)
                outcome = trial.run(accident, directory / f"{name}{SUFFIX}")
            if outcome.startswith(("repaired", "verify fails", "not repaired")):
                outcome += (
                    f"; additions lost: {sorted({*names} - {*surviving(topology, names, seed)})}"
                )
            print(f"{time.strftime('%T')} {name}: {outcome}", flush=True)
            lab.run("load", save, "--quick", "--yes", timeout=900)


if __name__ == "__main__":
    main()
