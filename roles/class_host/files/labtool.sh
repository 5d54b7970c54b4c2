#!/bin/sh
# Runs the labtool that is installed next to this file.
unset PYTHONPATH PYTHONHOME
export LC_ALL=C.UTF-8
exec "$(dirname -- "$(readlink -f -- "$0")")/venv/bin/python" -P -m labtool "$@"
