#!/usr/bin/env bash
# Makes one of three hosts slow or half connected, and measures what clients notice.
#
# usage: scripts/bench/gray-failures.sh [OPTION...] [FAULT...]        --help lists both
#
# DMQ is the path of the binary; the default is target/release/dmq. The script fails if DistributedMQ
# misses a target. docs/reference/benchmarks.md describes the method.
#
# Needs Linux, root, iproute2, nftables, Java 25, mvn, a C compiler, and python3 with venv.
set -euo pipefail
cd "$(dirname "$0")/../.."

python=target/bench-venv/bin/python
if ! "$python" -c "import matplotlib, confluent_kafka" 2>/dev/null; then
    python3 -m venv target/bench-venv
    "$python" -m pip install --quiet --disable-pip-version-check matplotlib==3.11.2 confluent-kafka==2.16.2
fi
KAFKA_JARS=$(scripts/compat/kafka-tools.sh jars)
export KAFKA_JARS PYTHONPATH=$PWD/scripts/hosts DMQ=${DMQ:-$PWD/target/release/dmq}
exec "$python" -B scripts/bench/gray_failures "$@"
