#!/usr/bin/env bash
# Compares the job queues of DistributedMQ with others on this machine, in alternating runs. All systems
# sync every change. The script prints all results, their ratios and the goals.
#
# usage: scripts/bench/queues.sh [-q] [-r RUNS] [-p PART,PART]
#
# -q  quick run with little data: less than 3 minutes, and up to 2 for the installation.
#     The failover then delays many of the few delayed jobs, so their p99 misses its goal
# -r  number of runs, 3 by default, or 1 with -q
# -p  parts to measure, all by default:
#     jobs     jobs: enqueue, take and acknowledge, compared with NATS JetStream (three copies),
#              beanstalkd and Redis streams (one copy)
#     delayed  1,000,000 delayed jobs in 10 minutes, with a failover in the middle. Runs once
#
# DMQ  path of an existing binary, next to `dmq-lab`; without it, the script builds both
#
# Each result is printed immediately. The comparison follows at the end, also after an interruption
# or a failure. The results remain in target/bench-queues/.
#
# Needs Go, apt-get and python3.
# scripts/bench/queue-servers.sh describes the other systems.
set -euo pipefail
cd "$(dirname "$0")/../.."

runs=3 parts=jobs,delayed
seconds=10 delayed=1000000 delayed_seconds=600
while getopts qr:p: option; do
    case $option in
    q) runs=1 seconds=3 delayed=10000 delayed_seconds=10 ;;
    r) chosen_runs=$OPTARG ;;
    p) parts=$OPTARG ;;
    *) sed -n '5,15s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
    esac
done
runs=${chosen_runs:-$runs}
for part in ${parts//,/ }; do
    case $part in jobs | delayed) ;; *) echo "unknown part '$part'; use jobs or delayed" >&2; exit 2 ;; esac
done

out=$PWD/target/bench-queues
mkdir -p "$out/load"
rm -f "$out/results.jsonl" "$out/client.log"
[ -n "${DMQ:-}" ] || cargo xtask build
lab=$(dirname "${DMQ:-target/release/dmq}")/dmq-lab
. scripts/bench/lib.sh
trap '[ ! -s "$out/results.jsonl" ] || python3 scripts/bench/compare.py "$out/results.jsonl"' EXIT

# has PART: whether the part is measured.
has() { [[ ",$parts," == *",$1,"* ]]; }

# add SYSTEM MEASUREMENT: adds the JSON object in the standard input to the results.
add() {
    sed "s/^{/{\"system\": \"$1\", \"way\": \"fsync\", \"run\": $run, \"figure\": \"$2\", /" | tee -a "$out/results.jsonl"
}

# figures EXPRESSION: evaluates a Python expression over `report`, the JSON output of `dmq-lab`.
figures() { python3 -c "import json, sys; report = json.load(sys.stdin); print(json.dumps($1))"; }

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
    "$lab" bench jobs --ephemeral --parts delayed --delayed "$delayed" --seconds "$delayed_seconds" --failover -o json \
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
