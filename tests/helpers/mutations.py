"""Damages JSON values at random, for the seeded property tests of labtool's readers."""

from __future__ import annotations

ODD_TEXTS = ["", ".", "..", "/", "../x", "../../../../x", "a/../../x", "a/b", "-x", "\x1b[2J", "é"]
ODD_VALUES = [*ODD_TEXTS, "a\n", "\0", "a" * 300, None, True, -1, 10**400, 1.5, [], [[]], {}]


def mutate(value, rng):
    """Return a copy in which one value, at any depth, is replaced, renamed or removed."""
    if not (isinstance(value, dict | list) and value):
        return rng.choice(ODD_VALUES)
    copy, chance = value.copy(), rng.random()
    key = rng.choice(list(value) if isinstance(value, dict) else range(len(value)))
    if chance < 0.1:
        del copy[key]
    elif chance < 0.2 and isinstance(copy, dict):
        copy[rng.choice(ODD_TEXTS)] = copy.pop(key)
    else:
        copy[key] = rng.choice(ODD_VALUES) if chance < 0.3 else mutate(value[key], rng)
    return copy
