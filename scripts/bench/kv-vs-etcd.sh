#!/usr/bin/env bash
# Compares the key-value store of DistributedMQ with etcd on the same machine. The runs alternate,
# each with a new cluster of three nodes that sync every write. The script prints all results, their
# ratios, and the absolute goals of the project.
#
# usage: scripts/bench/kv-vs-etcd.sh [-q] [RUNS]
#
# RUNS       number of runs, 3 by default, or 1 with -q
# -q         quick run of about 2 minutes: 2 s for each load test, and 5 killed leaders
#
# The same program (scripts/bench/kv-load) sends the requests to both: JSON to DistributedMQ, and
# both JSON and gRPC to etcd. Keys have 16 bytes, and values have 256.
#
# The failover of etcd is measured with its default timeouts, and with short ones for a local
# network. DistributedMQ has its default timeouts.
#
# `dmq bench kv` measures whether changes of the metadata wait for the store, in a cluster with
# brokers. ISR changes take the same way through the controller as the measured changes of a topic.
#
# DMQ            path of an existing binary; without it, the script builds one
# DURATION       duration of each load test in seconds, 5 by default
# KILLS          number of killed leaders in each run, 10 by default
# INSTALL_ONLY   if set, the script only installs etcd and builds the clients
#
# Needs Go and python3. Without etcd in the PATH, the script downloads Debian's `etcd-server` and
# does not install it. Each result is printed at once, and remains in target/bench-kv/results.jsonl.
# If the script is interrupted, scripts/bench/compare.py can still compare the results in this file.
set -euo pipefail
cd "$(dirname "$0")/../.."

runs=3 duration=5 kills=10
if [ "${1:-}" = -q ]; then
    runs=1 duration=2 kills=5
    shift
fi
runs=${1:-$runs}
duration=${DURATION:-$duration}
kills=${KILLS:-$kills}
client_version=v3.6.17
out=$PWD/target/bench-kv
mkdir -p "$out/load"
rm -f "$out/results.jsonl" "$out/client.log"

if ! command -v etcd >/dev/null; then
    export PATH=$out/etcd/usr/bin:$PATH
    if ! command -v etcd >/dev/null; then
        mkdir -p "$out/etcd"
        # The list of packages may be missing or too old.
        (
            cd "$out/etcd" && rm -f ./*.deb &&
                { apt-get download -qq etcd-server ||
                    { apt-get update -qq && apt-get download -qq etcd-server; }; } &&
                dpkg --extract etcd-server_*.deb .
        ) >"$out/etcd.log" 2>&1 || { cat "$out/etcd.log" >&2; exit 1; }
    fi
fi
etcd --version | sed -n 1p

# The Go module is created here, because its dependencies are only needed for this comparison.
cp scripts/bench/kv-load/*.go "$out/load/"
install_modules() {
    [ -e complete ] && return
    rm -f go.mod go.sum
    go mod init kv-load && go get "go.etcd.io/etcd/client/v3@$client_version" && go mod tidy && touch complete
}
(cd "$out/load" && install_modules && go build -o kv-load .) >"$out/build.log" 2>&1 ||
    { cat "$out/build.log" >&2; exit 1; }
[ -z "${INSTALL_ONLY:-}" ] || exit 0
if [ -z "${DMQ:-}" ]; then
    cargo build --quiet --release
    export DMQ=${CARGO_TARGET_DIR:-target}/release/dmq
fi

# measure SYSTEM MEASUREMENT ARGUMENT...: runs kv-load and adds a line to the results. kv-load fails if
# a single request fails, for example during an election on a busy machine. It then runs once more.
measure() {
    local system=$1 measurement=$2 result
    shift 2
    local load=("$out/load/kv-load" "${system/etcd-short-timeouts/etcd-json}" "$urls" "$@")
    result=$("${load[@]}") || result=$("${load[@]}")
    echo "{\"system\": \"$system\", \"way\": \"fsync\", \"run\": $run, \"figure\": \"$measurement\", ${result#\{}" |
        tee -a "$out/results.jsonl"
}

# measure_load SYSTEM: measures writes and reads.
measure_load() {
    measure "$1" put-1 load put 1 "$duration"
    measure "$1" put-256 load put 256 "$duration"
    measure "$1" get-64 load get 64 "$duration"
    measure "$1" get-linearizable-64 load get-linearizable 64 "$duration"
}

# with_cluster dmq|etcd COMMAND...: runs the command with a new cluster.
with_cluster() {
    cluster=$1 dir=$(mktemp -d)
    shift
    trap 'scripts/bench/kv-cluster.sh "$cluster" stop "$dir"; rm -rf "$dir"' EXIT
    urls=$(scripts/bench/kv-cluster.sh "$cluster" start "$dir")
    "$@"
    trap - EXIT
    scripts/bench/kv-cluster.sh "$cluster" stop "$dir"
    rm -rf "$dir"
}

# measure_all SYSTEM...: measures each system in the same cluster, and then the failover.
measure_all() {
    local system
    for system in "$@"; do measure_load "$system"; done
    measure_failover "$1"
}

measure_failover() {
    measure "$1" failover failover "$kills" "$dir" scripts/bench/kv-cluster.sh "$cluster" launch "$dir"
}

# measure_metadata: measures changes of a topic without and with 256 clients that write keys.
measure_metadata() {
    "$DMQ" bench kv --ephemeral --parts metadata --seconds "$duration" -o json 2>>"$out/client.log" |
        python3 -c "import json, sys
idle, busy = json.load(sys.stdin)['figures']
for figure, measured in ('metadata-idle', idle), ('metadata-256', busy):
    print(json.dumps({'system': 'dmq', 'way': 'fsync', 'run': $run, 'figure': figure, 'p50Ms': measured['p50Ms'],
                      'p99Ms': measured['p99Ms'], 'p99ToIdle': round(measured['p99Ms'] / idle['p99Ms'], 2)}))" |
        tee -a "$out/results.jsonl"
}

for run in $(seq "$runs"); do
    with_cluster etcd measure_all etcd-json etcd-grpc
    ETCD_ARGUMENTS="--heartbeat-interval=20 --election-timeout=200" \
        with_cluster etcd measure_failover etcd-short-timeouts
    with_cluster dmq measure_all dmq
    measure_metadata || echo "cannot measure changes of the metadata; see $out/client.log" >&2
done
python3 scripts/bench/compare.py "$out/results.jsonl"
