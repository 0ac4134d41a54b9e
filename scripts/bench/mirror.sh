#!/usr/bin/env bash
# Compares `dmq mirror` with MirrorMaker 2. Each one copies the same topics from Apache Kafka to a
# new cluster of DistributedMQ on this machine.
#
# usage: scripts/bench/mirror.sh [-q]
#
# -q        quick run of about 3 minutes: 200000 records, and 5000 for the lag
#
# DMQ       path of the binary, target/release/dmq by default
# RECORDS   number of records of 1 KiB in the first copy, 500000 by default
# LIVE      number of records for the measurement of the lag, 20000 by default; 1000 per second
# SYSTEMS   what to measure, "mirrormaker dmq" by default
#
# Prints the throughput of the first copy, and the time from the producer until a consumer of the
# new cluster has the record. The CPU time is that of MirrorMaker and of the new cluster, from the
# first copied record on. The results of each system are printed as soon as they are known, and
# their comparison with the goals at the end. The lag includes the time that Kafka needs to commit a
# record. The last measurement shows this part with a consumer of Kafka itself.
#
# Needs Java 25 and mvn for Kafka, and python3. Takes about 5 minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."

export DMQ=${DMQ:-$PWD/target/release/dmq} KAFKA_HEAP=512m
records=500000 live=20000
case ${1:-} in
'') ;;
-q) records=200000 live=5000 ;;
*) sed -n '5,7s/^# \{0,1\}//p' "$0" >&2; exit 2 ;;
esac
records=${RECORDS:-$records}
live=${LIVE:-$live}
work=$(mktemp -d)
old=$work/kafka
new=$work/none
mirrormaker=''
declare -A per_cpu_second lag_p99

cleanup() {
    local status=$?
    for pid in $(jobs -p); do kill "$pid" 2>/dev/null || true; done
    scripts/bench/our-cluster.sh stop "$new" 2>/dev/null || true
    scripts/bench/kafka-cluster.sh stop "$old" || true
    if [ "$status" = 0 ]; then rm -rf "$work"; else echo "the files are in $work" >&2; fi
}
trap cleanup EXIT

# retry COMMAND...: repeats a command for up to a minute until it succeeds. Brokers may not be
# registered yet.
retry() {
    local deadline=$((SECONDS + 60))
    until "$@" >"$work/output" 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { cat "$work/output" >&2; echo "FAILED: $*" >&2; exit 1; }
        sleep 0.2
    done
}

# write_live COUNT: writes records with the current time to the topic `live` of Kafka.
write_live() {
    seq "$1" | "$DMQ" produce live --bootstrap "$old_brokers" --rate 1000 >/dev/null
    written=$((written + $1))
}

# count TOPIC: prints the number of records that a topic of the new cluster has.
count() {
    # A missing topic has no records.
    { "$DMQ" topic describe "$1" -o json 2>/dev/null || true; } | tr ',{}' '\n' |
        awk -F: '/"latest"/ { sum += $2 } END { print sum + 0 }'
}

# check_progress DEADLINE TOPIC: fails after the deadline, or if MirrorMaker has ended.
check_progress() {
    [ "$SECONDS" -lt "$1" ] || { echo "FAILED: $2 has only $(count "$2") records" >&2; exit 1; }
    [ -z "$mirrormaker" ] || kill -0 "$mirrormaker" 2>/dev/null ||
        { tail -30 "$new/mm2.log" >&2; echo "FAILED: MirrorMaker has ended" >&2; exit 1; }
}

# await TOPIC COUNT: waits for records in the new cluster, at most 10 minutes.
await() {
    local deadline=$((SECONDS + 600))
    until [ "$(count "$1")" -ge "$2" ]; do
        check_progress "$deadline" "$1"
        sleep 0.1
    done
}

# await_first TOPIC PID...: waits for the first record, at most 5 minutes. Sets `began` and `cpu` to
# the time and the CPU time of the last check that found none.
await_first() {
    local topic=$1 deadline=$((SECONDS + 300)) now used
    shift
    while true; do
        now=$(date +%s%3N) used=$(cpu_ms "$@")
        [ "$(count "$topic")" -eq 0 ] || return 0
        began=$now cpu=$used
        check_progress "$deadline" "$topic"
        sleep 0.1
    done
}

# cpu_ms PID...: prints the CPU time that the processes have used.
cpu_ms() {
    for pid in "$@"; do sed 's/.*) //' "/proc/$pid/stat"; done |
        awk -v "ticks=$(getconf CLK_TCK)" '{ sum += $12 + $13 } END { printf "%d\n", sum * 1000 / ticks }'
}

start_mirrormaker() {
    cat >"$new/mm2.properties" <<CONF
clusters=old, new
old.bootstrap.servers=$old_brokers
new.bootstrap.servers=$new_brokers
old->new.enabled=true
old->new.topics=history, live
old->new.sync.group.offsets.enabled=true
old->new.sync.topic.acls.enabled=false
new->old.enabled=false
emit.heartbeats.enabled=false
replication.factor=3
tasks.max=6
CONF
    java -Xms1g -Xmx1g -XX:+UseG1GC -cp "$jars/*" "-Dlog4j2.configurationFile=$old/log4j2.properties" \
        org.apache.kafka.connect.mirror.MirrorMaker "$new/mm2.properties" >"$new/mm2.log" 2>&1 &
    mirrormaker=$!
}

# measure_lag BROKERS TOPIC FILE: writes new records to Kafka, and stores in a file how long they take
# to reach a consumer of the topic.
measure_lag() {
    local reader
    rm -f "$work/ready"
    "$DMQ" consume "$2" --bootstrap "$1" --follow --count $((written + live)) --format '%T\n' |
        timeout 600 python3 scripts/bench/lag.py "$written" "$work/ready" >"$3" &
    reader=$!
    until [ -e "$work/ready" ]; do
        kill -0 "$reader" || exit 1
        sleep 0.1
    done
    write_live "$live"
    wait "$reader"
}

# measure SYSTEM PREFIX: copies the topics with a system, which puts the prefix before their names.
measure() {
    local began cpu ms pids
    new=$work/$1
    new_brokers=$(scripts/bench/our-cluster.sh start "$new")
    export DMQ_SERVICES=$new/services.json
    read -r -a pids <<<"$(scripts/bench/our-cluster.sh pids "$new" | paste -sd' ')"
    # MirrorMaker ends if its topics cannot get three replicas.
    retry "$DMQ" topic create ready --replication-factor 3
    if [ "$1" = mirrormaker ]; then
        start_mirrormaker
        pids+=("$mirrormaker")
    else
        retry "$DMQ" mirror start old --from "$old_brokers" --topic history --topic live
    fi
    began=$(date +%s%3N) cpu=$(cpu_ms "${pids[@]}")
    await_first "$2history" "${pids[@]}"
    await "$2history" "$records"
    ms=$(($(date +%s%3N) - began))
    cpu=$(($(cpu_ms "${pids[@]}") - cpu))
    per_cpu_second[$1]=$((records * 1000 / (cpu + 1)))
    echo "$1: $records records in $ms ms, $((records * 1000 / (ms + 1))) per second," \
        "${per_cpu_second[$1]} per CPU second"

    await "$2live" "$written"
    measure_lag "$new_brokers" "$2live" "$new/lag.txt"
    echo "$1: $(cat "$new/lag.txt")"
    lag_p99[$1]=$(sed 's/.* p99 \([0-9-]*\) ms.*/\1/' "$new/lag.txt")

    if [ -n "$mirrormaker" ]; then
        kill "$mirrormaker"
        wait "$mirrormaker" || true
        mirrormaker=''
    fi
    scripts/bench/our-cluster.sh stop "$new"
}

# compare: compares the results with the goals.
compare() {
    [ -n "${per_cpu_second[dmq]:-}" ] || return 0
    echo "dmq: lag p99 ${lag_p99[dmq]} ms; the goal is at most 100 ms"
    [ -n "${per_cpu_second[mirrormaker]:-}" ] || return 0
    awk -v "ours=${per_cpu_second[dmq]}" -v "theirs=${per_cpu_second[mirrormaker]}" 'BEGIN {
        printf "records per CPU second: %.1f times MirrorMaker; the goal is at least 5 times\n", ours / theirs
    }'
}

jars=$PWD/target/mirror-maker
mvn --quiet --batch-mode --file scripts/bench/mirror-maker.xml dependency:copy-dependencies -DincludeScope=runtime \
    "-DoutputDirectory=$jars" >&2
old_brokers=$(scripts/bench/kafka-cluster.sh start "$old")
written=0
for topic in history live; do
    retry scripts/compat/kafka-tools.sh topics --bootstrap-server "$old_brokers" --create --if-not-exists \
        --topic "$topic" --partitions 6 --replication-factor 3
done
"$DMQ" bench produce --bootstrap "$old_brokers" --topic history --records "$records" >/dev/null
write_live 1000
for system in ${SYSTEMS:-mirrormaker dmq}; do
    case $system in
    mirrormaker) measure "$system" old. ;;
    dmq) measure "$system" "" ;;
    *) echo "SYSTEMS contains $system; use mirrormaker or dmq" >&2; exit 2 ;;
    esac
done
measure_lag "$old_brokers" live "$work/lag.txt"
echo "Kafka without a mirror: $(cat "$work/lag.txt")"
compare
