#!/usr/bin/env bash
# Follows docs/operate/production.md on three and five hosts, and breaks them while clients write.
#
# usage: scripts/hosts/run.sh [OPTION...] [FAULT...]        --help lists both
#
# Each host is a set of namespaces with its own disk, name, systemd and Postgres. All share one kernel.
# DMQ_LAB is the path of dmq-lab, which checks the histories; the default is target/release/dmq-lab.
#
# Needs Debian, root, a mounted cgroup2, systemd, sudo, postgresql, iproute2, nftables, procps, Java 25,
# mvn, and python3 with venv. Without --package, it also needs what deploy/package/build.sh needs.
set -euo pipefail
cd "$(dirname "$0")/../.."

python=target/bench-venv/bin/python
if ! "$python" -c "import confluent_kafka" 2>/dev/null; then
    python3 -m venv target/bench-venv
    "$python" -m pip install --quiet --disable-pip-version-check confluent-kafka==2.16.2
fi
KAFKA_JARS=$(scripts/compat/kafka-tools.sh jars)
export KAFKA_JARS DMQ_LAB=${DMQ_LAB:-$PWD/target/release/dmq-lab}
exec "$python" -B scripts/hosts "$@"
