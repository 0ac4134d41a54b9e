#!/usr/bin/env bash
# Compares the tiered storage of DistributedMQ with that of Apache Kafka. Both copy old records to a
# directory on this machine.
#
# usage: scripts/bench/tiers.sh [-q]
#
# -q        quick run of about 4 minutes: 100000 records per topic, 10000 per second
#
# DMQ       path of the binary, target/release/dmq by default
# RECORDS   number of records of 1 KiB per topic, 300000 by default; at least 30000
# RATE      records per second while they are written, 5000 by default
# SYSTEMS   what to measure, "kafka dmq" by default
#
# Writes and reads a topic on the disks of the brokers, and a tiered one. Compare the ratio of both
# rather than the latencies of the systems, because only DistributedMQ calls fsync for each record.
# The script prints each measurement at once, and the ratios after the last one of a system.
#
# Needs a JDK 17 and mvn for Kafka, and python3. Takes about 8 minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."

export DMQ=${DMQ:-$PWD/target/release/dmq}
records=300000 rate=5000
case ${1:-} in
'') ;;
-q) records=100000 rate=10000 ;;
*) sed -n '5,7s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
records=${RECORDS:-$records}
rate=${RATE:-$rate}
# Each of the three partitions has about eight segments. The minimum size in Kafka is 1 MiB.
segment_bytes=$((records * 1024 / 24))
[ "$segment_bytes" -ge 1048576 ] || { echo "RECORDS is $records; the minimum is 30000" >&2; exit 2; }
work=$(mktemp -d)
cluster=true

cleanup() {
    local status=$?
    "$cluster" stop "$work/data" || true
    if [ "$status" = 0 ]; then rm -rf "$work"; else echo "the files are in $work" >&2; fi
}
trap cleanup EXIT

# retry COMMAND...: repeats a command for up to five minutes until it succeeds.
retry() {
    local deadline=$((SECONDS + 300))
    until "$@" >"$work/output" 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { cat "$work/output" >&2; echo "FAILED: $*" >&2; exit 1; }
        sleep 1
    done
}

start_kafka() {
    cluster=scripts/bench/kafka-cluster.sh
    mkdir -p "$work/classes"
    javac -cp "$(scripts/compat/kafka-tools.sh jars)/*" -d "$work/classes" scripts/bench/DirectoryStorage.java
    bootstrap=$("$cluster" start "$work/data" \
        remote.log.storage.system.enable=true \
        remote.log.storage.manager.class.name=DirectoryStorage \
        "remote.log.storage.manager.class.path=$work/classes" \
        "rsm.config.dir=$work/tier" \
        remote.log.metadata.manager.listener.name=PLAINTEXT \
        remote.log.manager.task.interval.ms=1000 \
        log.initial.task.delay.ms=1000 \
        log.retention.check.interval.ms=1000)
}

start_dmq() {
    cluster=scripts/bench/our-cluster.sh
    bootstrap=$(DMQ_SET="remote.storage.url=$work/tier,log.retention.check.interval.ms=1000" \
        "$cluster" start "$work/data")
}

# create TOPIC SETTING=VALUE...
create() {
    local topic=$1 configs=()
    shift
    for config in "$@"; do configs+=(--config "$config"); done
    # Brokers may not be registered yet.
    retry scripts/compat/kafka-tools.sh topics --bootstrap-server "$bootstrap" --create --if-not-exists \
        --topic "$topic" --partitions 3 --replication-factor 3 "${configs[@]}"
}

# is_copied: whether at least three quarters of the records have left the disks of the leaders.
is_copied() {
    scripts/compat/kafka-tools.sh get-offsets --bootstrap-server "$bootstrap" --topic tiered --time earliest-local |
        awk -F: -v "records=$records" '{ sum += $3 } END { print sum + 0; exit (sum < records * 3 / 4) }'
}

# bench ACTION TOPIC [ARGUMENT...]: runs `dmq bench`, and prints one line.
bench() {
    "$DMQ" bench "$1" --bootstrap "$bootstrap" --topic "$2" --records "$records" "${@:3}" -o json |
        python3 -c 'import json, sys
report = json.load(sys.stdin)
latency = (report.get("latency") or {}).get("p99Ms")
print("%-6s %-8s %-7s %8.0f records/s" % (*sys.argv[1:], report["recordsPerSecond"]),
      "" if latency is None else f" p99 {latency} ms")' "$system" "$1" "$2" | tee -a "$work/results"
}

# compare: prints the ratios of the tiered topic to the local one.
compare() {
    awk -v "system_name=$system" '
        $1 == system_name && $2 == "consume" { rate[$3] += $4 }
        $1 == system_name && $2 == "produce" { p99[$3] = $7 }
        END {
            if (rate["local"] > 0)
                printf "%s: reads of the tiered topic have %.0f %% of the local speed; the goal is 70 %%\n",
                    system_name, 100 * rate["tiered"] / rate["local"]
            if (p99["local"] > 0)
                printf "%s: p99 of writes to the tiered topic is %.2f times the local one; the goal is 1.1\n",
                    system_name, p99["tiered"] / p99["local"]
        }' "$work/results"
}

for system in ${SYSTEMS:-kafka dmq}; do
    case $system in kafka | dmq) ;; *) echo "SYSTEMS contains $system; use kafka or dmq" >&2; exit 2 ;; esac
    mkdir "$work/tier"
    "start_$system"
    create local "segment.bytes=$segment_bytes"
    create tiered "segment.bytes=$segment_bytes" remote.storage.enable=true local.retention.ms=1000
    for topic in local tiered; do bench produce "$topic" --rate "$rate"; done
    retry is_copied
    for _ in 1 2 3; do
        for topic in local tiered; do bench consume "$topic" --patience 60; done
    done
    compare
    "$cluster" stop "$work/data"
    cluster=true
    rm -rf "$work/data" "$work/tier"
done
