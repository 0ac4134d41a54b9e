#!/usr/bin/env bash
# Moves three applications from Apache Kafka to DistributedMQ, one after the other, while all of
# them write and read. Then one of them returns to Kafka. Fails if a record is lost, duplicated or
# changed, or if a consumer group skips or repeats one.
#
# usage: scripts/compat/mirror-kafka.sh [-q]
#
# -q        quick run of about 3 minutes, with 20000 records
#
# DMQ       path of the binary, target/release/dmq by default
# RECORDS   number of records of each application before the migration, 100000 by default
#
# Each application has a topic, a producer and a consumer group of the same name. Its producer
# writes about 1000 numbers per second. During the first copy, a Kafka broker is killed.
#
# Needs Java 25 and mvn for Kafka, and python3. Takes about 5 minutes. After a failure, the files of
# both clusters remain.
set -euo pipefail
cd "$(dirname "$0")/../.."

export DMQ=${DMQ:-$PWD/target/release/dmq} KAFKA_HEAP=512m LC_ALL=C
case ${1:-} in
'') records=${RECORDS:-100000} ;;
-q) records=${RECORDS:-20000} ;;
*) sed -n '6,8s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
apps=(orders payments clicks)
work=$(mktemp -d)
old=$work/kafka
new=$work/dmq

cleanup() {
    local status=$?
    for app in "${apps[@]}"; do touch "$work/$app.stop"; done
    for pid in $(jobs -p); do kill "$pid" 2>/dev/null || true; done
    scripts/bench/kafka-cluster.sh stop "$old" || true
    scripts/bench/our-cluster.sh stop "$new" || true
    if [ "$status" = 0 ]; then rm -rf "$work"; else echo "the files are in $work" >&2; fi
}
trap cleanup EXIT

die() {
    echo "FAILED: $*" >&2
    exit 1
}

# retry COMMAND...: repeats a command for up to two minutes until it succeeds.
retry() {
    local deadline=$((SECONDS + 120))
    until "$@" >"$work/output" 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { cat "$work/output" >&2; die "$*"; }
        sleep 0.5
    done
}

# write_numbers APP BROKERS: writes numbers until the file APP.stop exists. APP.next contains the
# next one.
write_numbers() {
    {
        local next
        next=$(cat "$work/$1.next")
        while [ ! -e "$work/$1.stop" ]; do
            seq "$next" $((next + 99))
            next=$((next + 100))
            sleep 0.1
        done
        echo "$next" >"$work/$1.next"
    } | "$DMQ" produce "$1" --bootstrap "$2" --timeout 1m --delivery-timeout 2m >>"$work/$1.log" 2>&1
}

declare -A producers consumers

start_producer() {
    rm -f "$work/$1.stop"
    write_numbers "$1" "$2" &
    producers[$1]=$!
}

stop_producer() {
    touch "$work/$1.stop"
    wait "${producers[$1]}" || { tail "$work/$1.log" >&2; die "the producer of $1"; }
}

# start_consumer APP BROKERS: reads the topic as the group, and adds the numbers to APP.read.
start_consumer() {
    "$DMQ" consume "$1" --bootstrap "$2" --timeout 1m --group "$1" --follow \
        >>"$work/$1.read" 2>>"$work/$1.log" &
    consumers[$1]=$!
}

# stop_consumer APP: stops the consumer wherever it is. It commits its position first.
stop_consumer() {
    kill -TERM "${consumers[$1]}"
    wait "${consumers[$1]}" || { tail "$work/$1.log" >&2; die "the consumer of $1"; }
}

# is_current: whether the mirror has copied all topics, except for the newest records.
is_current() {
    "$DMQ" mirror status old -o json | python3 -c 'import json, sys
lags = [topic["lag"] for mirror in json.load(sys.stdin) for topic in mirror["topics"]]
sys.exit(len(lags) < int(sys.argv[1]) or any(lag is None or lag > 1000 for lag in lags))' "${#apps[@]}"
}

# dump APP BROKERS: prints the partition, the offset, the timestamp and the value of each record.
dump() {
    "$DMQ" consume "$1" --bootstrap "$2" --read-committed --format '%p %o %T %s\n' | sort
}

# check_numbers ERROR APP: fails unless the standard input has each number of the application once.
check_numbers() {
    sort -n >"$work/found"
    seq $(($(cat "$work/$2.next") - 1)) >"$work/expected"
    cmp -s "$work/expected" "$work/found" && return
    diff "$work/expected" "$work/found" | head -5 >&2 || true
    die "$2: $1"
}

# check APP BROKERS: compares the topic and the progress of its group with what was written. The
# clients of the application are stopped.
check() {
    # Without --follow, the command ends when the group has read everything.
    "$DMQ" consume "$1" --bootstrap "$2" --group "$1" >>"$work/$1.read" 2>>"$work/$1.log"
    "$DMQ" consume "$1" --bootstrap "$2" --read-committed | check_numbers "the topic has other records" "$1"
    check_numbers "the group has read other records" "$1" <"$work/$1.read"
    echo "ok: $1 has $(wc -l <"$work/expected") records, and its group has read each of them once"
}

# has_read_more APP LINES: whether the group has read more than LINES records.
has_read_more() {
    [ "$(wc -l <"$work/$1.read")" -gt "$2" ]
}

# move APP BROKERS COMMAND...: stops the clients, runs the command, starts the clients with the other
# cluster, and waits until the consumer receives records.
move() {
    local app=$1 to=$2 began ms lines
    began=$(date +%s%3N)
    shift 2
    stop_producer "$app"
    stop_consumer "$app"
    retry "$@"
    ms=$(($(date +%s%3N) - began))
    lines=$(wc -l <"$work/$app.read")
    start_producer "$app" "$to"
    start_consumer "$app" "$to"
    retry has_read_more "$app" "$lines"
    echo "ok: $app has moved; its clients were stopped for $ms ms (goal: 5000 ms)"
}

old_brokers=$(scripts/bench/kafka-cluster.sh start "$old")
new_brokers=$(scripts/bench/our-cluster.sh start "$new")
export DMQ_SERVICES=$new/services.json

for app in "${apps[@]}"; do
    # Kafka's controllers may still elect their leader.
    retry scripts/compat/kafka-tools.sh topics --bootstrap-server "$old_brokers" --create --if-not-exists \
        --topic "$app" --partitions 6 --replication-factor 3 --config segment.bytes=1048576
    seq "$records" | "$DMQ" produce "$app" --bootstrap "$old_brokers" >>"$work/$app.log"
    echo $((records + 1)) >"$work/$app.next"
    start_producer "$app" "$old_brokers"
done
retry "$DMQ" mirror start old --from "$old_brokers"
scripts/bench/kafka-cluster.sh hook "$old" kill 1
scripts/bench/kafka-cluster.sh hook "$old" start 1
for app in "${apps[@]}"; do start_consumer "$app" "$old_brokers"; done
retry is_current
echo "ok: all topics have been copied; a Kafka broker was killed meanwhile"

for app in "${apps[@]}"; do
    move "$app" "$new_brokers" "$DMQ" mirror promote old --topic "$app" --quiet 1s
    # Kafka still has all records from before the move.
    dump "$app" "$old_brokers" >"$work/old.txt"
    dump "$app" "$new_brokers" >"$work/new.txt"
    [ -s "$work/old.txt" ] || die "$app: Kafka has no records"
    [ -z "$(comm -23 "$work/old.txt" "$work/new.txt" | head -1)" ] || die "$app: the copy differs"
done

move "${apps[0]}" "$old_brokers" "$DMQ" mirror back old --topic "${apps[0]}"
for app in "${apps[@]}"; do
    stop_producer "$app"
    stop_consumer "$app"
done
check "${apps[0]}" "$old_brokers"
for app in "${apps[@]:1}"; do check "$app" "$new_brokers"; done
