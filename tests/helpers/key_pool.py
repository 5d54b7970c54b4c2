"""Lets unit tests share RSA keys. Every lab needs one, and generating it takes 0.1 seconds."""

from __future__ import annotations

import functools
import itertools

from labtool.model.pki.certificates import PrivateKey, new_key


@functools.cache
def _rsa_key(_number: int) -> PrivateKey:
    return new_key("rsa")


class KeyPool:
    """The keys of one test. They all differ, but other tests get the same RSA keys."""

    def __init__(self) -> None:
        self._numbers = itertools.count()

    def new_key(self, algorithm: str) -> PrivateKey:
        if algorithm == "rsa":
            return _rsa_key(next(self._numbers))
        return new_key(algorithm)
