#!/usr/bin/env bash
# Tests aiokafka.
#
# usage: scripts/compat/suites/aiokafka.sh [--short] [TEST...]
#
# No package registry has aiokafka's own tests: its source packages on PyPI omit them, and Debian
# has no package. The tests in aiokafka/ replace them, but they are less independent.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs python3
version=0.15.0
venv venv "aiokafka[lz4,snappy,zstd]==$version" pytest==9.2.0 pytest-timeout==2.4.0
mapfile -t tests < <(selected_tests aiokafka echo "$here/aiokafka")
tests=("${tests[@]/#test_aiokafka::/$here/aiokafka/test_aiokafka.py::}")
cluster num.partitions=4
BOOTSTRAP=$bootstrap "$build/venv/bin/python" -m pytest --rootdir "$here/aiokafka" -p no:cacheprovider --quiet --tb=short --timeout 90 \
    --junitxml "$out/aiokafka.xml" "${tests[@]}" >"$out/aiokafka.log" 2>&1 || true
judge aiokafka "aiokafka $version (PyPI), tests of this project" junit "$out/aiokafka.xml"
finish
