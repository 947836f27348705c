# shellcheck shell=bash
# Installs the packages of examples/python, with ruff and mypy, and puts them on the PATH. Source it from the root.

venv=$(realpath -m "${CARGO_TARGET_DIR:-target}/python")
if [ ! -x "$venv/bin/pip" ] && ! python3 -m venv "$venv"; then
  # Debian has the module in a package of its own.
  apt-get update -qq
  apt-get install -qq -y python3-venv
  python3 -m venv --clear "$venv"
fi
PATH=$venv/bin:$PATH
pip install --quiet --disable-pip-version-check --requirement examples/python/requirements.txt
