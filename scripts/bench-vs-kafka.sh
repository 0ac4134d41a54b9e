#!/usr/bin/env bash
# Compares DistributedMQ with Apache Kafka on the same machine, with the same topics, settings and
# clients (librdkafka and `dmq bench`). The runs alternate, each with a new cluster of three
# brokers. The script prints all results and their ratios. Each run is too short for the JVM to
# finish compiling, so the ratios overstate the advantage over Kafka; see docs/benchmarks.md.
#
# usage: scripts/bench-vs-kafka.sh [RUNS]        RUNS with each durability, 3 by default
#
# Durability `fsync`: a response to acks=all means that all in-sync replicas have called fsync. This
# is the default of DistributedMQ. Kafka topics get flush.messages=1.
# Durability `page-cache`: Kafka's default. DistributedMQ topics get flush.policy=os.
#
# DMQ       path of an existing binary; without it, the script builds one
# OLD       path of an older binary, which then replaces Kafka; no result may be 5 % worse
# RECORDS   number of records, 200000 by default
# SIZE      size of a record in bytes, 1024 by default
# WAYS      durabilities to measure, "fsync page-cache" by default
# SKIP      measurements to skip, from latency-rf3 on; later ones do not find their records
#
# Needs Java 17, mvn, and python3 with venv. Kafka comes from Maven Central, the client from PyPI.
# The results remain in target/bench-vs-kafka/.
set -euo pipefail
cd "$(dirname "$0")/.."

runs=${1:-3}
records=${RECORDS:-200000}
size=${SIZE:-1024}
ways=${WAYS:-fsync page-cache}
skip=${SKIP:-}
out=$PWD/target/bench-vs-kafka
rm -rf "$out"
mkdir -p "$out"

python=$PWD/target/bench-venv/bin/python
if ! "$python" -c "import confluent_kafka" 2>/dev/null; then
    python3 -m venv --clear target/bench-venv
    target/bench-venv/bin/pip install --quiet --disable-pip-version-check confluent-kafka==2.16.1
fi
[ -n "${DMQ:-}" ] || cargo build --quiet --release

# skipped MEASUREMENT: whether SKIP contains it.
skipped() { [[ " $skip " == *" $1 "* ]]; }

# load MEASUREMENT ARGUMENT...: runs load.py and adds a line to the results.
load() {
    local figure=$1
    shift
    skipped "$figure" && return 0
    "$python" scripts/bench/load.py "$@" 2>>"$out/client.log" |
        sed "s/^{/{\"system\": \"$system\", \"way\": \"$way\", \"run\": $run, \"figure\": \"$figure\", /" |
        tee -a "$out/results.jsonl"
}

# field NAME: prints a field of the last line of the results.
field() {
    tail -1 "$out/results.jsonl" | "$python" -c 'import json, sys; print(json.loads(input())[sys.argv[1]])' "$1"
}

# own MEASUREMENT ACTION TOPIC RECORDS [ARGUMENT...]: the same with `dmq bench`, which uses less CPU
# time than Python.
own() {
    local figure=$1 action=$2 topic=$3 count=$4
    shift 4
    skipped "$figure" && return 0
    "${DMQ:-target/release/dmq}" bench "$action" --bootstrap "$bootstrap" --topic "$topic" --records "$count" "$@" -o json 2>>"$out/client.log" |
        "$python" -c "import json, sys
report = json.load(sys.stdin)
print(json.dumps({'system': '$system', 'way': '$way', 'run': $run, 'figure': '$figure',
                  'recordsPerSecond': round(report['recordsPerSecond']), **report.get('latency', {})}))" |
        tee -a "$out/results.jsonl"
}

# measure SETTING: all measurements with a new cluster of $system and durability $way.
measure() {
    local setting=$1 bootstrap pids
    DMQ=$server load ready - ready 3 0 "$dir/started" "$cluster" start "$dir"
    bootstrap=$(field bootstrap)
    pids=$("$cluster" pids "$dir" | paste -sd,)
    load create "$bootstrap" create replicated 6 3 min.insync.replicas=2 $setting
    load create "$bootstrap" create single 6 1 min.insync.replicas=1 $setting
    # Gives the JIT compiler time to optimize.
    load warm-up "$bootstrap" produce replicated "$((records / 4))" --size "$size"
    load produce-rf3 "$bootstrap" produce replicated "$records" --size "$size" --pids "$pids"
    # All runs of both systems use half of the maximum rate from the first run with this durability.
    [ -e "$out/rate-$way" ] || echo $(($(field recordsPerSecond) / 2)) >"$out/rate-$way"
    load produce-rf1 "$bootstrap" produce single "$records" --size "$size" --pids "$pids"
    load latency-rf3 "$bootstrap" produce replicated "$((records / 4))" --size "$size" --rate "$(cat "$out/rate-$way")" --linger 0
    own own-latency-rf3 produce replicated "$((records / 4))" --rate "$(cat "$out/rate-$way")" --append
    own own-rf3 produce replicated "$records" --append
    own own-rf1 produce single "$records" --append
    load end-to-end "$bootstrap" end-to-end replicated 5000 --size "$size" --rate 1000
    load history "$bootstrap" consume replicated "$records" --pids "$pids"
    own own-history consume replicated "$records"
    load tail "$bootstrap" tail replicated "$records" --size "$size" --pids "$pids"
    # The durability does not change the following measurement, so run it only once.
    [ "$way" = "${ways##* }" ] && ! skipped restart-1000 || return 0
    for number in $(seq 10); do load create "$bootstrap" create "many-$number" 100 3; done
    "$cluster" stop "$dir"
    DMQ=$server load restart-1000 - ready 3 1000 "$dir/started" "$cluster" start "$dir"
}

# run_system SYSTEM SETTING: starts a cluster, measures it and stops it.
run_system() {
    system=$1 dir=$(mktemp -d)
    cluster=scripts/bench/our-cluster.sh server=${DMQ:-}
    case $system in kafka) cluster=scripts/bench/kafka-cluster.sh ;; old) server=$OLD ;; esac
    trap '"$cluster" stop "$dir"' EXIT
    measure "$2"
    trap - EXIT
    "$cluster" stop "$dir"
    rm -rf "$dir"
}

for run in $(seq "$runs"); do
    for way in $ways; do
        case $way in
        fsync) ours='' of_kafka=flush.messages=1 ;;
        page-cache) ours=flush.policy=os of_kafka='' ;;
        *) echo "WAYS contains $way; use fsync or page-cache" >&2; exit 2 ;;
        esac
        if [ -n "${OLD:-}" ]; then run_system old "$ours"; else run_system kafka "$of_kafka"; fi
        run_system dmq "$ours"
    done
done
"$python" scripts/bench/compare.py "$out/results.jsonl"
