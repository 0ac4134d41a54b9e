#!/usr/bin/env bash
# Runs Apache Kafka on this machine for comparisons: three nodes in KRaft mode, each with the roles
# broker and controller. Needs Java 25, and mvn for scripts/compat/kafka-tools.sh, which installs
# the jars.
#
# usage: scripts/bench/kafka-cluster.sh start DIR [SETTING=VALUE...]
#        scripts/bench/kafka-cluster.sh stop DIR
#        scripts/bench/kafka-cluster.sh pids DIR
#        scripts/bench/kafka-cluster.sh hook DIR kill|start ID
#
# `start` prints the bootstrap servers. After a `stop`, it keeps the data. `stop` sends SIGKILL after
# 20 s. `hook` sends SIGKILL to a node, or restarts it.
#
# DIR contains the data, logs and process ids. DIR/started contains the start time in Unix
# milliseconds.
#
# KAFKA_TLS is a directory with ca.crt, the certificate of a CA, and keystore.pem, the key and the
# certificate of the brokers for 127.0.0.1. Brokers then have a second listener with TLS, whose
# addresses are in DIR/bootstrap-tls.
#
# The settings become part of each node's configuration. KAFKA_HEAP sets -Xms and -Xmx. The default
# is 1g, as in Kafka's own start script.
#
# KAFKA_JARS is a directory with the jars of another release than that of scripts/compat/kafka-tools.sh.
set -euo pipefail
cd "$(dirname "$0")/../.."

action=${1:?start, stop or pids}
dir=${2:?a directory}
shift 2
jars=${KAFKA_JARS:-$(scripts/compat/kafka-tools.sh jars)}

free_ports() {
    python3 - "$1" <<'PY'
import socket, sys
sockets = [socket.socket() for _ in range(int(sys.argv[1]))]
for bound in sockets:
    bound.bind(("127.0.0.1", 0))
print(*(bound.getsockname()[1] for bound in sockets))
PY
}

tls_settings() {
    echo "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"
    echo "ssl.keystore.type=PEM"
    echo "ssl.keystore.location=$KAFKA_TLS/keystore.pem"
    echo "ssl.truststore.type=PEM"
    echo "ssl.truststore.location=$KAFKA_TLS/ca.crt"
}

# configure [SETTING=VALUE...]: creates a configuration and a formatted directory for each node.
configure() {
    [ -e "$dir/bootstrap" ] && return
    mkdir -p "$dir"
    local ports voters cluster node listeners
    read -r -a ports <<<"$(free_ports 9)"
    voters=1@127.0.0.1:${ports[0]},2@127.0.0.1:${ports[1]},3@127.0.0.1:${ports[2]}
    # An id that starts with a dash would be read as an option.
    cluster=$(python3 -c 'import base64, uuid; print("x" + base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")[1:])')
    cat >"$dir/log4j2.properties" <<'CONF'
rootLogger.level=WARN
rootLogger.appenderRef.out.ref=OUT
appender.out.type=Console
appender.out.name=OUT
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=%d %p %m (%c)%n
CONF
    for node in 1 2 3; do
        listeners=PLAINTEXT://127.0.0.1:${ports[$((node + 2))]}${KAFKA_TLS:+,SSL://127.0.0.1:${ports[$((node + 5))]}}
        {
            echo "process.roles=broker,controller"
            echo "node.id=$node"
            echo "controller.quorum.voters=$voters"
            echo "controller.listener.names=CONTROLLER"
            echo "listeners=$listeners,CONTROLLER://127.0.0.1:${ports[$((node - 1))]}"
            echo "advertised.listeners=$listeners"
            echo "log.dirs=$dir/data-$node"
            echo "offsets.topic.replication.factor=3"
            echo "min.insync.replicas=2"
            [ -z "${KAFKA_TLS:-}" ] || tls_settings
            printf '%s\n' "$@"
        } >"$dir/node-$node.properties"
        java -cp "$jars/*" "-Dlog4j2.configurationFile=$dir/log4j2.properties" kafka.tools.StorageTool format \
            --cluster-id "$cluster" --config "$dir/node-$node.properties" \
            >"$dir/format-$node.log" 2>&1 || { cat "$dir/format-$node.log" >&2; exit 1; }
    done
    [ -z "${KAFKA_TLS:-}" ] || echo "127.0.0.1:${ports[6]},127.0.0.1:${ports[7]},127.0.0.1:${ports[8]}" >"$dir/bootstrap-tls"
    echo "127.0.0.1:${ports[3]},127.0.0.1:${ports[4]},127.0.0.1:${ports[5]}" >"$dir/bootstrap"
}

# launch NODE: starts its process.
launch() {
    # The options of Kafka's own start script. Compiler threads must not end, because their CPU time
    # shows whether the JVM is warm.
    java "-Xms${KAFKA_HEAP:-1g}" "-Xmx${KAFKA_HEAP:-1g}" -server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \
        -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -Djava.awt.headless=true \
        -XX:MaxInlineLevel=15 -XX:-UseDynamicNumberOfCompilerThreads \
        -cp "$jars/*" "-Dlog4j2.configurationFile=$dir/log4j2.properties" kafka.Kafka "$dir/node-$1.properties" \
        >>"$dir/node-$1.log" 2>&1 &
    echo $! >"$dir/node-$1.pid"
}

start() {
    configure "$@"
    date +%s%3N >"$dir/started"
    local node bootstrap
    for node in 1 2 3; do launch "$node"; done
    IFS=, read -r -a bootstrap <"$dir/bootstrap"
    for node in 1 2 3; do
        until (exec 3<>"/dev/tcp/${bootstrap[$((node - 1))]/://}") 2>/dev/null; do
            kill -0 "$(cat "$dir/node-$node.pid")" 2>/dev/null || { cat "$dir/node-$node.log" >&2; exit 1; }
            sleep 0.05
        done
    done
    cat "$dir/bootstrap"
}

# hook kill|start NODE: kills or restarts a node.
hook() {
    local pid
    pid=$(cat "$dir/node-$2.pid")
    case $1 in
    kill) kill -KILL "$pid" && while kill -0 "$pid" 2>/dev/null; do sleep 0.01; done ;;
    start) launch "$2" ;;
    *) echo "unknown action '$1'; use kill or start" >&2; exit 2 ;;
    esac
}

case $action in
start) start "$@" ;;
hook) hook "$@" ;;
pids) cat "$dir"/node-*.pid ;;
stop)
    for pid in $(cat "$dir"/node-*.pid); do kill "$pid" 2>/dev/null || true; done
    # The last node waits up to 5 minutes for a controller if the others have ended before it.
    deadline=$((SECONDS + 20))
    for pid in $(cat "$dir"/node-*.pid); do
        while kill -0 "$pid" 2>/dev/null; do
            [ "$SECONDS" -lt "$deadline" ] || kill -KILL "$pid" 2>/dev/null || true
            sleep 0.1
        done
    done
    ;;
*) echo "unknown action '$action'; use start, stop, hook or pids" >&2; exit 2 ;;
esac
