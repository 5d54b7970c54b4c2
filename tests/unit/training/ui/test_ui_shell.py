"""The scrollback that a reconnected terminal receives."""

import random

from labtool.training.ui.shell import Scrollback


def test_scrollback_is_bounded_and_keeps_the_modes_of_dropped_output():
    rng, scrollback = random.Random(74), Scrollback(size=500)  # noqa: S311
    output = b"\x1b[?2004h\x1b[?1049h\x1b[?2004l" + b"\x1b[1mline\x1b[0m\r\n" * 2000 + b"last"
    while output:
        size = rng.randint(1, 300)
        scrollback.add(output[:size])
        output = output[size:]
        assert len(scrollback.replay()) < 1100
    modes = b"\x1b[?2004l\x1b[?1049h"
    assert scrollback.replay().startswith((modes + b"\x1b[", modes + b"\n"))
    assert scrollback.replay().endswith(b"line\x1b[0m\r\nlast")
