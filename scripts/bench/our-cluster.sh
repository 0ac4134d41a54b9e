#!/usr/bin/env bash
# Runs a cluster of DistributedMQ on this machine for comparisons and tests: three metadata nodes
# and three brokers on free ports. It uses target/release/dmq, or the binary in DMQ.
#
# usage: scripts/bench/our-cluster.sh start DIR     prints the bootstrap servers
#        scripts/bench/our-cluster.sh stop DIR      a later `start` keeps the data
#        scripts/bench/our-cluster.sh pids DIR      process ids of the brokers and metadata nodes
#
# Environment variables for a new cluster:
#
# KAFKA_PORTS   ports of the Kafka listeners: PORT,PORT,PORT
# BROKER_IDS    ids of the brokers, 101,102,103 by default
# BROKER_HOST   host name of the brokers, 127.0.0.1 by default
# SECURE        if set, the cluster uses TLS, users and permissions; the files of the
#               administrator are in DIR/data/security. With `optional`, clients can also connect
#               without TLS or a login, as the user ANONYMOUS
# OIDC_ISSUER   with SECURE=optional: URL of an identity provider. Brokers accept its tokens for the
#               audience `dmq`
# OIDC_CA       file with the certificate of its CA
# LOGIN_PORT    port of a second Kafka listener of a single broker. It requires a login
# RACKS         gives each broker its own rack, named with this text and the broker's id
#
# DMQ_SET contains settings of the brokers: NAME=VALUE,NAME=VALUE. Set it for each `start`.
#
# DIR/started contains the start time in Unix milliseconds.
set -euo pipefail
cd "$(dirname "$0")/../.."

dmq=${DMQ:-target/release/dmq}
action=${1:?start, stop or pids}
dir=${2:?a directory}

configure() {
    [ -e "$dir/services.json" ] && return
    mkdir -p "$dir"
    python3 - "$dir/services.json" <<'PY'
import fcntl, json, os, socket, sys, tempfile


def free_ports(count):
    """Returns ports below the ephemeral range, so that no outgoing connection takes one while its
    server is down. A counter in a file keeps concurrent clusters apart."""
    with open(os.path.join(tempfile.gettempdir(), f"dmq-next-port-{os.getuid()}"), "a+") as counter:
        fcntl.flock(counter, fcntl.LOCK_EX)
        counter.seek(0)
        first, ports = int(counter.read() or 0), []
        for number in range(first, first + 4000):
            port = 10000 + number % 4000
            with socket.socket() as probe:
                try:
                    probe.bind(("127.0.0.1", port))
                except OSError:
                    continue
            ports.append(port)
            if len(ports) == count:
                counter.truncate(0)
                counter.write(str(number + 1))
                return ports
    sys.exit("no free ports from 10000 to 13999")


ids = [int(id) for id in os.environ.get("BROKER_IDS", "101,102,103").split(",")]
ports = free_ports(3 + 2 * len(ids))
if kafka_ports := os.environ.get("KAFKA_PORTS"):
    ports[3 + len(ids):] = map(int, kafka_ports.split(","))
host = os.environ.get("BROKER_HOST", "127.0.0.1")
url = lambda port: f"http://127.0.0.1:{port}"
metadata = [
    {"id": n + 1, "host": "127.0.0.1", "port": ports[n], "url": url(ports[n]), "database": f"sqlite:metadata-{n + 1}/raft.db"}
    for n in range(3)
]
storage = [
    {"id": id, "host": host, "port": rest, "url": f"http://{host}:{rest}", "kafkaPort": kafka, "dataDir": f"broker-{id}"}
    for id, rest, kafka in zip(ids, ports[3:], ports[3 + len(ids):])
]
if rack := os.environ.get("RACKS"):
    for broker in storage:
        broker["rack"] = f"{rack}{broker['id']}"
if login_port := os.environ.get("LOGIN_PORT"):
    storage[0]["listeners"] = [
        {"name": "PLAINTEXT", "port": storage[0].pop("kafkaPort")},
        {"name": "SASL_PLAINTEXT", "port": int(login_port)},
    ]
config = {"clusterId": "bench", "services": {"metadata-services": metadata, "storage-services": storage}}
if os.environ.get("SECURE") == "optional":
    directory = os.path.join(os.path.dirname(os.path.abspath(sys.argv[1])), "data", "security")
    config["security"] = {"mode": "optional", "directory": directory, "authorization": "enforce", "superUsers": "User:admin"}
    if issuer := os.environ.get("OIDC_ISSUER"):
        config["security"]["oidc"] = {"issuer": issuer, "audience": "dmq"}
with open(sys.argv[1], "w") as file:
    json.dump(config, file)
PY
    [ "${SECURE:-}" != optional ] || create_certificates >/dev/null
}

# create_certificates: creates the certificates of all processes and of the administrator.
create_certificates() {
    local security=$dir/data/security name
    mkdir -p "$security"
    [ -z "${OIDC_CA:-}" ] || cp "$OIDC_CA" "$security/oidc-ca.crt"
    for name in $(python3 -c 'import json, sys
services = json.load(open(sys.argv[1]))["services"]
for kind, name in ("metadata-services", "metadata"), ("storage-services", "broker"):
    print(*("%s-%d" % (name, entry["id"]) for entry in services[kind]))' "$dir/services.json"); do
        "$dmq" cert node "$name" --host 127.0.0.1 --host localhost --ca "$security" --out "$security" --services "$dir/services.json"
    done
    "$dmq" cert user admin --ca "$security" --out "$security" --services "$dir/services.json"
}

start() {
    configure
    date +%s%3N >"$dir/started"
    local port secure=()
    [ "${SECURE:-optional}" = optional ] || secure=(--secure)
    "$dmq" up --services "$dir/services.json" --data-dir "$dir" --quiet "${secure[@]}" >"$dir/up.log" 2>&1 &
    echo $! >"$dir/up.pid"
    for port in $(python3 -c 'import json, sys
for broker in json.load(open(sys.argv[1]))["services"]["storage-services"]:
    print(broker.get("kafkaPort") or broker["listeners"][0]["port"])' "$dir/services.json"); do
        until (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
            kill -0 "$(cat "$dir/up.pid")" 2>/dev/null || { cat "$dir/up.log" >&2; exit 1; }
            sleep 0.02
        done
        echo "127.0.0.1:$port"
    done | paste -sd,
}

case $action in
start) start ;;
pids) pgrep --parent "$(cat "$dir/up.pid")" --full ' (broker|metadata-node) ' ;;
stop)
    pid=$(cat "$dir/up.pid")
    kill -INT "$pid" 2>/dev/null || true
    while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
    ;;
*) echo "unknown action '$action'; use start, stop or pids" >&2; exit 2 ;;
esac
