#!/usr/bin/env bash
# Compares DistributedMQ with a warm Apache Kafka on this machine, in alternating runs.
#
# usage: scripts/bench/vs-kafka.sh [OPTION...] [WORKLOAD...]        --help lists both
#
# DMQ is the path of an existing binary; without it, the script builds one. The data of both systems
# is in TMPDIR. docs/reference/benchmarks.md describes the method.
#
# Needs Linux, Java 25, mvn, Go, a C compiler, and python3 with venv. The workloads `*-librdkafka`
# also need that library and its headers.
set -euo pipefail
cd "$(dirname "$0")/../.."

python=target/bench-venv/bin/python
if [[ " $* " == *" --no-plots "* ]]; then
    python=python3
elif ! "$python" -c "import matplotlib" 2>/dev/null; then
    python3 -m venv --clear target/bench-venv
    "$python" -m pip install --quiet --disable-pip-version-check matplotlib==3.11.2
fi
exec "$python" -B scripts/bench/vs_kafka "$@"
