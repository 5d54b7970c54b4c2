"""Helpers that drive real labs, daemons, guests and browsers."""
