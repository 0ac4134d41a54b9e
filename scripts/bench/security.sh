#!/usr/bin/env bash
# Measures the cost of TLS, logins and permissions, in new clusters of three brokers, and compares
# the results with the goals. With another binary, measures both in turn and prints the ratios.
#
# usage: scripts/bench/security.sh [-q] [OLD]        OLD is the path of the other `dmq`
#
# -q        quick run with little data: about 3 minutes instead of 10. The results are less exact
#
# DMQ       path of an existing binary; without it, the script builds one. It is also the client of
#           all measurements.
# RUNS      number of runs with each system, 3 by default, or 1 with -q
# RECORDS   number of records, 300000 by default, or 60000 with -q
# CLIENTS   number of clients that connect at once, 10000 by default, or 2000 with -q
# SKIP      measurements to skip: `code`
#
# | mode | connections |
# |---|---|
# | plain | without TLS, in a cluster without security |
# | tls | TLS with the certificate of the administrator |
# | login | TLS, and the password of a user whose permissions are ACLs |
# | acls | the same with 10,000 more ACLs |
# | code | none: the time of a single authorization, from `cargo bench -p access` |
#
# The connections per second include a login with SCRAM-SHA-256 in the modes `login` and `acls`.
#
# Each result is printed immediately. The medians and the goals follow at the end, also after an
# interruption or a failure. The results remain in target/bench-security/.
#
# Needs cargo, python3, curl, and `dmq-lab` next to DMQ.
set -euo pipefail
cd "$(dirname "$0")/../.."

defaults=(3 300000 10000)
while getopts q option; do
    case $option in
    q) defaults=(1 60000 2000) ;;
    *) sed -n '5,14s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
    esac
done
shift $((OPTIND - 1))
runs=${RUNS:-${defaults[0]}} records=${RECORDS:-${defaults[1]}} clients=${CLIENTS:-${defaults[2]}}
[ -n "${DMQ:-}" ] || cargo xtask build
client=$(realpath "${DMQ:-target/release/dmq}")
old=${1:+$(realpath "$1")}

out=$PWD/target/bench-security
results=$out/results.tsv
rm -rf "$out"
mkdir -p "$out"
. scripts/bench/lib.sh
trap '[ ! -s "$results" ] || python3 scripts/bench/security-report.py "$results"' EXIT

# skipped MEASUREMENT: whether SKIP contains it.
skipped() { [[ " ${SKIP:-} " == *" $1 "* ]]; }

# result MEASUREMENT FIELD: adds a field of the JSON report on standard input to the results.
result() {
    python3 -c 'import json, sys
value = json.load(sys.stdin)
for key in sys.argv[4].split("."):
    value = value[int(key) if key.isdigit() else key]
print(*sys.argv[1:4], value, sep="\t")' "$system" "$mode" "$1" "$2" | tee -a "$results"
}

# bench BENCHMARK ARGUMENT...: runs a benchmark of the current cluster with the options of $mode.
bench() {
    local program=$client
    [ "$1" != logins ] || program=$(dirname "$client")/dmq-lab
    "$program" bench "$@" --bootstrap "$servers" "${options[@]}" -o json 2>>"$out/client.log"
}

# measure_records MODE [OPTION...]
measure_records() {
    mode=$1
    shift
    options=("$@")
    topic=(--topic "bench-$mode" --partitions 6 --replication-factor 1)
    bench produce "${topic[@]}" --append -n "$records" --warm-up "$((records / 10))" | result "written records/s" recordsPerSecond
    bench consume "${topic[@]}" -n "$records" | result "read records/s" recordsPerSecond
}

# measure MODE [OPTION...]
measure() {
    measure_records "$@"
    bench produce "${topic[@]}" --append -n 10000 --rate 2000 | result "p99 at 2,000 records/s, ms" latency.p99Ms
    bench logins | result "connections/s" figures.0.perSecond
    bench logins -n "$clients" --clients "$clients" | result "all clients at once, ms" figures.0.maxMs
}

# measure_connected_client: repeats the writes and the last measurement of `measure` at the same
# time.
measure_connected_client() {
    local ms writer
    # The writer needs as long as the clients did before, and 2 s for the start of the consumer.
    ms=$(tail -n 1 "$results" | cut -f 4 | cut -d . -f 1)
    bench produce "${topic[@]}" --append -n "$((ms * 2 + 4000))" --rate 2000 >"$dir/writer.json" &
    writer=$!
    # Waits for the first record.
    timeout 30 "$client" consume "bench-$mode" --from latest --follow -n 1 --bootstrap "$servers" \
        "${options[@]}" >/dev/null 2>>"$out/client.log"
    bench logins -n "$clients" --clients "$clients" >/dev/null
    wait "$writer"
    result "the same while clients connect, ms" latency.p99Ms <"$dir/writer.json"
}

# measure_changes: the time until all brokers apply changes of permissions and users.
measure_changes() {
    local times
    times=$(python3 scripts/bench/access-changes.py "$servers" "$security/ca.crt" bench-tls "$client" "${admin[@]}")
    result "new ACL, ms" allowedMs <<<"$times"
    result "removed ACL, ms" refusedMs <<<"$times"
    result "deleted user, ms" closedMs <<<"$times"
}

# measure_authorizations: the slowest median with 10,000 ACLs, and that with a cache.
measure_authorizations() {
    local times
    system=new mode=code
    times=$(cargo bench --quiet -p access --bench authorize | python3 -c 'import json, re, sys
units = {"ns": 1e-3, "µs": 1, "ms": 1e3, "s": 1e6}
times = {}
for line in sys.stdin:
    if found := re.fullmatch(r"(.*): ([0-9.]+)(ns|µs|ms|s)\n", line):
        times[found[1]] = float(found[2]) * units[found[3]]
uncached = max(time for name, time in times.items() if name.startswith("10000 ACLs"))
print(json.dumps({"uncached": uncached, "cached": times["allowed by the cache of a connection"]}))')
    result "authorization, us" uncached <<<"$times"
    result "cached authorization, us" cached <<<"$times"
}

# add_user: creates the user `bench`. The directory DIR/login has only the certificate of the CA, so
# that clients do not log in as the administrator.
add_user() {
    local end=$((SECONDS + 15))
    mkdir "$dir/login"
    cp "$security/ca.crt" "$dir/login/"
    echo "password-of-the-benchmark" >"$dir/login/password"
    "$client" allow bench admin "${admin[@]}" >/dev/null
    "$client" user add bench --password-stdin "${admin[@]}" <"$dir/login/password" >/dev/null
    mode=login options=("${login[@]}")
    # Brokers receive new users with a short delay.
    until bench logins -n 100 >/dev/null; do
        [ "$SECONDS" -lt "$end" ] || { echo "the brokers do not accept the new user" >&2; return 1; }
    done
}

# add_acls: adds 10,000 ACLs in 100 requests.
add_acls() {
    local port url body
    port=$(python3 -c 'import json, sys
print(json.load(open(sys.argv[1]))["services"]["metadata-services"][0]["port"])' "$dir/services.json")
    url=$(curl -sSf -K "$security/curl.conf" "https://127.0.0.1:$port/api/v1/metadata/controller" |
        python3 -c 'import json, sys; print(json.load(sys.stdin)["controllerUrl"])')
    python3 -c 'import json
for first in range(0, 10000, 100):
    print(json.dumps({"add": [{
        "resourceType": "TOPIC",
        "resourceName": f"team-{number % 100}.orders-{number}",
        "patternType": "PREFIXED" if number % 2 else "LITERAL",
        "principal": f"User:service-{number}",
        "operation": "WRITE",
        "permission": "ALLOW",
    } for number in range(first, first + 100)]}))' |
        while read -r body; do
            # The URLs of nodes always start with http.
            curl -sSf -K "$security/curl.conf" -H "content-type: application/json" -d "$body" \
                "https://${url#*://}/api/v1/metadata/acls" >/dev/null
        done
}

measure_secure() {
    security=$dir/data/security
    admin=(--services "$dir/services.json" --security-directory "$security")
    login=(--security-directory "$dir/login" --user bench --password-file "$dir/login/password")
    measure tls --security-directory "$security"
    add_user
    measure login "${login[@]}"
    measure_connected_client
    add_acls
    measure acls "${login[@]}"
    measure_changes
}

for _ in $(seq "$runs"); do
    for system in ${old:+old} new; do
        program=$client
        [ "$system" = new ] || program=$old
        DMQ=$program with_cluster scripts/bench/our-cluster.sh measure plain
        DMQ=$program SECURE=1 with_cluster scripts/bench/our-cluster.sh measure_secure
    done
done
skipped code || attempt measure_authorizations
exit "$failed"
