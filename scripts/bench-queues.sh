#!/usr/bin/env bash
# Compares the queues of DistributedMQ with others on this machine, in alternating runs. All systems
# sync every change. The script prints all results, their ratios and the goals.
#
# usage: scripts/bench-queues.sh [-q] [-r RUNS] [-p PART,PART]
#
# -q  quick run with little data: about 3 minutes instead of 35, and up to 2 for the installation.
#     The failover then delays many of the few delayed jobs, so their p99 misses its goal
# -r  number of runs, 3 by default, or 1 with -q
# -p  parts to measure, all by default:
#     share    share groups: 1, 8 and 32 consumers, compared with Apache Kafka. Also the cost of
#              sharing, compared with a plain consumer of DistributedMQ
#     jobs     jobs: enqueue, take and acknowledge, compared with NATS JetStream (three copies),
#              beanstalkd and Redis streams (one copy)
#     delayed  1,000,000 delayed jobs in 10 minutes, with a failover in the middle. Runs once
#
# DMQ  path of an existing binary; without it, the script builds one
#
# Each result is printed immediately. The comparison follows at the end, also after an interruption
# or a failure. The results remain in target/bench-queues/.
#
# Needs Java 17, mvn, Go, apt-get and python3. Kafka comes from Maven Central.
# scripts/bench/queue-servers.sh describes the other systems.
set -euo pipefail
cd "$(dirname "$0")/.."

runs=3 parts=share,jobs,delayed
consumers="1 8 32" records=200000 sharing_records=1000000 seconds=10 delayed=1000000 delayed_seconds=600
while getopts qr:p: option; do
    case $option in
    q) runs=1 consumers=8 records=20000 sharing_records=200000 seconds=3 delayed=10000 delayed_seconds=10 ;;
    r) chosen_runs=$OPTARG ;;
    p) parts=$OPTARG ;;
    *) sed -n '5,17s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
    esac
done
runs=${chosen_runs:-$runs}
for part in ${parts//,/ }; do
    case $part in share | jobs | delayed) ;; *) echo "unknown part '$part'; use share, jobs or delayed" >&2; exit 2 ;; esac
done

out=$PWD/target/bench-queues
mkdir -p "$out/load"
rm -f "$out/results.jsonl" "$out/client.log"
[ -n "${DMQ:-}" ] || cargo build --quiet --release
dmq=${DMQ:-target/release/dmq}
. scripts/bench/lib.sh
trap '[ ! -s "$out/results.jsonl" ] || python3 scripts/bench/compare.py "$out/results.jsonl"' EXIT

# has PART: whether the part is measured.
has() { [[ ",$parts," == *",$1,"* ]]; }

# add SYSTEM MEASUREMENT: adds the JSON object in the standard input to the results.
add() {
    sed "s/^{/{\"system\": \"$1\", \"way\": \"fsync\", \"run\": $run, \"figure\": \"$2\", /" | tee -a "$out/results.jsonl"
}

# figures EXPRESSION: evaluates a Python expression over `report`, the JSON output of `dmq bench`.
figures() { python3 -c "import json, sys; report = json.load(sys.stdin); print(json.dumps($1))"; }

# measure_share_group SYSTEM MEASUREMENT CONSUMERS
measure_share_group() {
    "$dmq" bench share-groups --bootstrap "$servers" --consumers "$3" --partitions 4 --records "$records" \
        --seconds "$seconds" -o json 2>>"$out/client.log" |
        figures '{"recordsPerSecond": round(report["figures"][0]["perSecond"]),
                  "brokersCpuMs": report["figures"][0].get("counts", {}).get("brokersCpuMs", 0),
                  "p99Ms": report["figures"][1]["p99Ms"],
                  "refused": sum(figure["refused"] for figure in report["figures"])}' |
        add "$1" "$2"
}

# measure_java_consumers SYSTEM: 8 share consumers of Kafka's own performance test. The time includes
# the start of the group.
measure_java_consumers() {
    "$dmq" bench produce --bootstrap "$servers" --topic java --partitions 4 --records "$records" >>"$out/client.log" 2>&1
    scripts/kafka-tools.sh configs --bootstrap-server "$servers" --alter --entity-type groups --entity-name java \
        --add-config share.auto.offset.reset=earliest >>"$out/client.log" 2>&1
    scripts/kafka-tools.sh share-consumer-perf-test --bootstrap-server "$servers" --topic java --group java \
        --messages "$records" --threads 8 --timeout 60000 --hide-header 2>>"$out/client.log" |
        awk -F', ' 'NF >= 7 {printf "{\"recordsPerSecond\": %d}\n", $5}' | tail -1 | add "$1" share-java
}

# measure_share_groups SYSTEM: one measurement for each number of consumers. The first one gives the
# JIT compiler time to optimize.
measure_share_groups() {
    local count
    measure_share_group "$1" warm-up 8
    for count in $consumers; do measure_share_group "$1" "share-$count" "$count"; done
    measure_java_consumers "$1"
}

# measure_sharing: the cost of sharing, compared with a plain consumer.
measure_sharing() {
    measure_share_groups dmq
    # With few records, both results would mostly contain the start of the consumers.
    local records=$sharing_records
    measure_share_group dmq sharing 4
    "$dmq" bench produce --bootstrap "$servers" --topic plain --partitions 4 --records "$records" >>"$out/client.log" 2>&1
    "$dmq" bench consume --bootstrap "$servers" --topic plain --records "$records" -o json 2>>"$out/client.log" |
        figures '{"recordsPerSecond": round(report["recordsPerSecond"])}' | add plain-consumer sharing
}

# measure_jobs SYSTEM SUFFIX: many clients with 100 jobs in each request, and one with a single job.
measure_jobs() {
    "$out/load/queue-load" "$1" "$servers" 16 100 200 "$seconds" | add "$1" "jobs-100$2"
    "$out/load/queue-load" "$1" "$servers" 1 1 200 "$seconds" | add "$1" "job$2"
}

# measure_own_jobs SUFFIX: the same with DistributedMQ.
measure_own_jobs() {
    servers=$(python3 - "$dir/services.json" <<'PY'
import json, sys
brokers = json.load(open(sys.argv[1]))["services"]["storage-services"]
print(*(f"{broker['id']}={broker['host']}:{broker['port']}" for broker in brokers), sep=",")
PY
    )
    measure_jobs dmq "$1"
}

# measure_delayed_jobs: with a temporary cluster, so that a broker can be killed.
measure_delayed_jobs() {
    run=1
    "$dmq" bench jobs --ephemeral --parts delayed --delayed "$delayed" --seconds "$delayed_seconds" --failover -o json \
        2>>"$out/client.log" |
        figures '{"p99Ms": report["figures"][0]["p99Ms"], **report["figures"][0]["counts"]}' | add dmq delayed
}

build_load() {
    cp scripts/bench/queue-load/*.go "$out/load/"
    cd "$out/load"
    [ -e go.mod ] || go mod init queue-load 2>/dev/null
    go build -o queue-load .
}

if has jobs; then
    attempt build_load
    attempt scripts/bench/queue-servers.sh install "$out"
    export PATH=$out/bin:$PATH
fi

for run in $(seq "$runs"); do
    if has share; then
        # Kafka 4.1 has share groups, but a new cluster does not enable them. Its brokers create
        # topics with one replica by default.
        settings="log.flush.interval.messages=1 default.replication.factor=3" KAFKA_FEATURE=share.version=1 \
            with_cluster scripts/bench/kafka-cluster.sh measure_share_groups kafka
        with_cluster scripts/bench/our-cluster.sh measure_sharing
    fi
    if has jobs; then
        with_cluster "scripts/bench/queue-servers.sh nats" measure_jobs nats ""
        with_cluster scripts/bench/our-cluster.sh measure_own_jobs ""
        with_cluster "scripts/bench/queue-servers.sh beanstalkd" measure_jobs beanstalkd -one-copy
        with_cluster "scripts/bench/queue-servers.sh redis" measure_jobs redis -one-copy
        BROKER_IDS=101 with_cluster scripts/bench/our-cluster.sh measure_own_jobs -one-copy
    fi
done
if has delayed; then attempt measure_delayed_jobs; fi
exit "$failed"
