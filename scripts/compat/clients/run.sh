#!/usr/bin/env bash
# Tests Kafka clients of other projects with a new cluster. See README.md in this directory.
#
# usage: scripts/compat/clients/run.sh [--install | --list] [CLIENT...]
#
# Without a name, all clients run. With --install, the script only installs them. --list only prints
# their names.
#
# BOOTSTRAP=HOST:PORT[,...] uses a running cluster, whose brokers are not killed. Needs python3 with
# venv, and for some clients: kcat, java and mvn, node and npm, go.
set -euo pipefail
cd "$(dirname "$0")/../../.."
here=$PWD/scripts/compat/clients
build=$PWD/target/clients
mode=''
case ${1:-} in --install | --list) mode=$1 && shift ;; esac
clients=("$@")
[ $# -gt 0 ] || clients=(kcat librdkafka kafka-python aiokafka java console-tools kafkajs franz-go)
[ "$mode" != --list ] || exec echo "${clients[*]}"
mkdir -p "$build"

# venv NAME PACKAGE...: creates a Python environment with these packages.
venv() {
    local dir=$build/$1
    shift
    [ -e "$dir/complete" ] && return
    python3 -m venv --clear "$dir"
    "$dir/bin/pip" install --quiet --disable-pip-version-check "$@"
    touch "$dir/complete"
}

install_kcat() { command -v kcat >/dev/null || { echo "kcat is not installed" >&2; exit 1; }; }
run_kcat() { "$here/kcat.sh" "$@"; }

install_librdkafka() { venv librdkafka confluent-kafka==2.16.2; }
run_librdkafka() { "$build/librdkafka/bin/python" "$here/librdkafka.py" "$@"; }

install_kafka-python() { venv kafka-python kafka-python==3.0.13 lz4==4.4.5 python-snappy==0.7.3 zstandard==0.26.0; }
run_kafka-python() { "$build/kafka-python/bin/python" "$here/kafka_python.py" "$@"; }

install_aiokafka() { venv aiokafka "aiokafka[lz4,snappy,zstd]==0.15.0"; }
run_aiokafka() { "$build/aiokafka/bin/python" "$here/aiokafka_client.py" "$@"; }

install_java() { "$here/../kafka-tools.sh" jars >/dev/null; }
run_java() {
    local jars
    jars=$("$here/../kafka-tools.sh" jars)
    java -cp "$jars/*" "-Dlog4j2.configurationFile=$jars/log4j2.properties" "$here/JavaClient.java" "$@"
}

install_console-tools() { install_java; }
run_console-tools() { "$here/console-tools.sh" "$@"; }

install_kafkajs() { [ -e "$build/kafkajs/node_modules/kafkajs" ] || npm install --silent --prefix "$build/kafkajs" kafkajs@2.2.4; }
run_kafkajs() { NODE_PATH=$build/kafkajs/node_modules KAFKAJS_NO_PARTITIONER_WARNING=1 node "$here/kafkajs.js" "$@"; }

install_franz-go() { (cd "$here/franz-go" && go build -o "$build/franz-go" .); }
run_franz-go() { "$build/franz-go" "$@"; }

for client in "${clients[@]}"; do
    "install_$client"
done
[ "$mode" != --install ] || exit 0
passed=0 failed=0
if [ -z "${BOOTSTRAP:-}" ]; then
    [ -n "${DMQ:-}" ] || { cargo xtask build && export DMQ=target/release/dmq; }
    dir=$(mktemp -d)
    # Groups start at once instead of waiting for more members, and members heartbeat more often.
    export DMQ_SET=${DMQ_SET:-group.initial.rebalance.delay.ms=0,group.consumer.heartbeat.interval.ms=200}
    BOOTSTRAP=$(scripts/bench/our-cluster.sh start "$dir")
    finish() {
        scripts/bench/our-cluster.sh stop "$dir"
        if [ "$failed" = 0 ]; then rm -rf "$dir"; else echo "the files of the cluster are in $dir" >&2; fi
    }
    trap finish EXIT
    # With these variables, a client kills the leader of the partition to which it produces.
    export KILL_LEADER=$here/kill-leader.py CLUSTER_DIR=$dir/data
else
    unset KILL_LEADER
    echo "no leader is killed in the existing cluster at $BOOTSTRAP"
fi
for client in "${clients[@]}"; do
    begun=$(date +%s%N)
    if "run_$client" "$BOOTSTRAP" "check-$client-$begun" >"$build/$client.log" 2>&1; then
        echo "test client $client ... ok, $((($(date +%s%N) - begun) / 1000000)) ms"
        passed=$((passed + 1))
    else
        echo "test client $client ... FAILED"
        sed 's/^/    /' "$build/$client.log"
        failed=$((failed + 1))
    fi
done
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
