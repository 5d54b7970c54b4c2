#!/bin/sh
# Installs source.tar.gz in the current directory, with the Python in $1. Prints what it changed.
# Each stamp is written last, so that an interrupted step is repeated.
if ! { [ -d src ] && sha256sum --check --status source.installed 2>/dev/null; }; then
  rm -rf source.installed src
  tar --extract --gzip --touch --no-same-owner --file source.tar.gz
  sha256sum source.tar.gz >source.installed
  echo "Installed the source"
fi

inputs="$("$1" --version) $(sha256sum requirements.lock)"
if [ "$(cat venv/installed 2>/dev/null)" != "$inputs" ]; then
  "$1" -m venv --clear venv
  # Python compiles each module when it is first imported, and most never are.
  venv/bin/python -I -m pip install --quiet --no-input --disable-pip-version-check --no-cache-dir \
    --no-compile --no-deps --require-hashes --requirement requirements.lock
  # labtool's child processes do not inherit PYTHONPATH.
  for site in venv/lib/*/site-packages; do echo "$PWD/src" >"$site/labtool.pth"; done
  echo "$inputs" >venv/installed
  echo "Installed the dependencies"
fi
