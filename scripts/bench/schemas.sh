#!/usr/bin/env bash
# Measures the schema registry and the cost of validation, with three brokers on this machine.
# Exits with 1 if a result misses its limit.
#
# usage: scripts/bench/schemas.sh [-q] [PART...]
#
# reads       reads by id from all brokers, with 64 connections
# register    registrations of 2 KB, one at a time
# produce     1 KiB Avro records with keys from 8 clients to 64 partitions, without validation and
#             with the modes `id` and `payload`. The three alternate within one cluster, and
#             the results have two standard errors
# failover    imports 20,000 schemas of 5 KB. Then it kills the owner of the registry several times,
#             while clients register schemas and read cached ids
#
# -q runs each part briefly and with 200 schemas, and ignores the limits. DMQ is the path of an
# existing binary; without it, the script builds one. Needs Go and python3.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/bench/lib.sh

options=()
[ "${1:-}" != -q ] || { options=(-quick) && shift; }
[ $# -gt 0 ] || set -- reads register produce failover
out=$PWD/target/bench-schemas
mkdir -p "$out"
cp scripts/bench/schema-load/*.go scripts/compat/clients/franz-go/go.{mod,sum} "$out/"
(cd "$out" && go build -o schema-load .)
if [ -z "${DMQ:-}" ]; then
    cargo build --quiet --release
    export DMQ=${CARGO_TARGET_DIR:-target}/release/dmq
fi

# Each round writes 2.6 GB, and then deletes its topics.
export DMQ_FILE_DELETE_DELAY_MS=0

measure() { "$out/schema-load" "${options[@]}" -dir "$dir" -bootstrap "$servers" "$1"; }

for part in "$@"; do
    with_cluster scripts/bench/our-cluster.sh measure "$part"
done
exit "$failed"
