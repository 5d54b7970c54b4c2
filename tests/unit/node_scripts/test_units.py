"""Tests which conditions keep a systemd unit from starting."""

import pytest

from labtool.node_scripts.units import unmet_conditions


@pytest.mark.parametrize(
    ("lines", "unmet"),
    [
        (["ConditionPathExists=DIR/absent", "ConditionPathIsDirectory=DIR"], [0]),
        (["ConditionPathExists=!DIR", "AssertFileNotEmpty=DIR/absent"], [0, 1]),
        (["#ConditionPathExists=DIR/absent", "ConditionPathExists=DIR/%H"], []),
        (["AssertPathExists=DIR/absent", "ConditionPathExists=DIR/absent", "ConditionHost="], [0]),
        (["ConditionPathExists=|DIR/absent", "ConditionPathExists=|DIR"], []),
        (["ConditionPathExists=|DIR/absent", "ConditionDirectoryNotEmpty=|DIR"], [0, 1]),
        (["ConditionHost=other", "ConditionCPUs=>0"], [0]),
        (["ConditionPathExists=DIR"], []),  # restored since the last attempt
    ],
)
def test_only_conditions_that_prevent_the_next_start_are_reported(tmp_path, lines, unmet):
    lines = [line.replace("DIR", str(tmp_path)) for line in lines]
    status = f"├─ ConditionHost=other was not met\n└─ ConditionPathExists={tmp_path} was not met"
    assert unmet_conditions("\n".join(lines), status) == [lines[index] for index in unmet]
