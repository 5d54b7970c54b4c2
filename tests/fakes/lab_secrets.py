"""Placeholder secrets for rendering templates."""

from __future__ import annotations

import base64

SECRETS = {
    "bootstrap_token_id": "abcdef",
    "bootstrap_token_secret": "0123456789abcdef",
    "encryption_key": base64.b64encode(b"0123456789abcdef0123456789abcdef").decode(),
}
