#!/usr/bin/env bash
# Measures backups, restorations and the undo of a deletion, with a new cluster of three brokers.
#
# usage: scripts/bench/backup.sh [-q]
#
# -q           quick run of about 1 minute: 200000 records and 200 partitions
#
# DMQ          path of the binary, target/release/dmq by default
# RECORDS      number of records of 1 KiB, 1000000 by default
# PARTITIONS   number of partitions without records, 1000 by default
#
# Needs python3, and disk space for seven copies of the records. Takes about 2 minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."

export DMQ=${DMQ:-$PWD/target/release/dmq}
case ${1:-} in
'') records=${RECORDS:-1000000} partitions=${PARTITIONS:-1000} ;;
-q) records=${RECORDS:-200000} partitions=${PARTITIONS:-200} ;;
*) sed -n '4,6s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
work=$(mktemp -d)

cleanup() {
    local status=$?
    scripts/bench/our-cluster.sh stop "$work/data" || true
    if [ "$status" = 0 ]; then rm -rf "$work"; else echo "the files are in $work" >&2; fi
}
trap cleanup EXIT

# run COMMAND...: runs a command, and prints its output only if it fails.
run() {
    "$@" >"$work/output" 2>&1 || { cat "$work/output" >&2; echo "FAILED: $*" >&2; exit 1; }
}

# timed NAME GOAL COMMAND...: runs a command, and prints its duration.
timed() {
    local name=$1 goal=$2 began ms
    shift 2
    began=$(date +%s%3N)
    run "$@"
    ms=$(($(date +%s%3N) - began))
    printf '%-28s %8d ms %8d MB/s   goal: %s\n' "$name" "$ms" $((records * 1024 / 1000 / (ms + 1))) "$goal"
}

scripts/bench/our-cluster.sh start "$work/data" >/dev/null
export DMQ_SERVICES=$work/data/services.json
deadline=$((SECONDS + 60))
# The brokers may not be registered yet.
until "$DMQ" topic create orders --partitions 6 --replication-factor 3 >"$work/output" 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || { cat "$work/output" >&2; exit 1; }
    sleep 0.2
done
run "$DMQ" topic create empty --partitions "$partitions" --replication-factor 3
run "$DMQ" bench produce --topic orders --records "$records"

echo "MB/s refers to the size of all records."
timed "first backup" "500 MB/s per core, or the speed of the disk" "$DMQ" backup create "$work/backups"
timed "backup without new records" "1000 ms per 1000 partitions" "$DMQ" backup create "$work/backups"
timed "verification" "none" "$DMQ" backup verify "$work/backups" latest
timed "restoration, 3 replicas" "300 MB/s" "$DMQ" backup restore "$work/backups" --topic orders --as restored
run "$DMQ" topic delete orders
timed "undo of a deletion" "1000 ms" "$DMQ" topic restore orders
