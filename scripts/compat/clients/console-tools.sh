#!/usr/bin/env bash
# Tests Apache Kafka's console tools with typical commands of an administrator.
#
# usage: console-tools.sh BOOTSTRAP TOPIC
set -euo pipefail
bootstrap=$1 topic=$2
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
at=(--bootstrap-server "$bootstrap")

# tool NAME ARGUMENT...: runs a tool. Prints its output and stores it.
tool() { timeout 120 "$here/../kafka-tools.sh" "$@" 2>&1 | tee "$work/output"; }

# expect_output PATTERN: fails if the output of the last tool does not match.
expect_output() { grep -Eq -- "$1" "$work/output" || { echo "the output does not match '$1'" >&2; return 1; }; }

tool topics "${at[@]}" --create --topic "$topic" --partitions 3 --replication-factor 3 --config retention.ms=86400000
expect_output "^Created topic $topic"
tool topics "${at[@]}" --alter --topic "$topic" --partitions 4
tool topics "${at[@]}" --describe --topic "$topic"
expect_output "PartitionCount: 4.ReplicationFactor: 3.Configs: .*retention.ms=86400000"
tool topics "${at[@]}" --list
expect_output "^$topic$"

for number in $(seq 100); do echo "key-$number:value $number"; done >"$work/sent"
tool console-producer "${at[@]}" --topic "$topic" --property parse.key=true --property key.separator=: <"$work/sent"
tool console-consumer "${at[@]}" --topic "$topic" --group "$topic" --from-beginning --max-messages 100 --timeout-ms 60000 \
    --property print.key=true --property key.separator=: | grep '^key-' | sort | cmp - <(sort "$work/sent")
tool get-offsets "${at[@]}" --topic "$topic"
[ "$(awk -F: '{ sum += $3 } END { print sum }' "$work/output")" = 100 ]
tool consumer-groups "${at[@]}" --describe --group "$topic"
expect_output "^$topic +$topic +0 +[0-9]+ +[0-9]+ +0 "
tool consumer-groups "${at[@]}" --group "$topic" --reset-offsets --to-earliest --topic "$topic" --execute
expect_output "^$topic +$topic +0 +0"
tool consumer-groups "${at[@]}" --delete --group "$topic"
expect_output "Deletion of requested consumer groups .* was successful"

# A share consumer of the Java client (KIP-932).
share=share-$topic
tool configs "${at[@]}" --alter --entity-type groups --entity-name "$share" --add-config share.auto.offset.reset=earliest
tool console-share-consumer "${at[@]}" --topic "$topic" --group "$share" --max-messages 100 --timeout-ms 60000 \
    --property print.key=true --property key.separator=: | grep '^key-' | sort | cmp - <(sort "$work/sent")
tool share-groups "${at[@]}" --describe --group "$share"
expect_output "^$share +$topic +0 "
tool groups "${at[@]}" --list
expect_output "^$share +Share "
tool share-groups "${at[@]}" --delete --group "$share"
expect_output "Deletion of requested share groups .* was successful"

tool configs "${at[@]}" --alter --entity-type topics --entity-name "$topic" --add-config max.message.bytes=2000000
tool configs "${at[@]}" --describe --entity-type topics --entity-name "$topic"
expect_output "max.message.bytes=2000000 .*DYNAMIC_TOPIC_CONFIG"
group=(--entity-type groups --entity-name "$topic")
tool configs "${at[@]}" --alter "${group[@]}" --add-config consumer.session.timeout.ms=50000
tool configs "${at[@]}" --describe "${group[@]}"
expect_output "consumer.session.timeout.ms=50000 .*DYNAMIC_GROUP_CONFIG"
tool configs "${at[@]}" --alter "${group[@]}" --add-config consumer.session.timeout.ms=1 || true
expect_output "at least 45000, which is .group.consumer.min.session.timeout.ms"
tool configs "${at[@]}" --alter "${group[@]}" --delete-config consumer.session.timeout.ms
for quota in "users $topic producer_byte_rate" "clients $topic consumer_byte_rate" "ips 10.255.0.1 connection_creation_rate"; do
    read -r type name key <<<"$quota"
    tool configs "${at[@]}" --alter --entity-type "$type" --entity-name "$name" --add-config "$key=1048576"
    tool configs "${at[@]}" --describe --entity-type "$type" --entity-name "$name"
    expect_output "Quota configs for .* '$name' are $key=1048576"
    tool configs "${at[@]}" --alter --entity-type "$type" --entity-name "$name" --delete-config "$key"
done
tool producer-perf-test --topic "$topic" --num-records 5000 --record-size 200 --throughput -1 \
    --producer-props "bootstrap.servers=$bootstrap" acks=all
expect_output "^5000 records sent"
tool verifiable-producer "${at[@]}" --topic "$topic" --max-messages 5
expect_output '"sent":5,"acked":5'

tool get-offsets "${at[@]}" --topic-partitions "$topic:0"
end=$(cut -d: -f3 "$work/output")
echo "{\"version\": 1, \"partitions\": [{\"topic\": \"$topic\", \"partition\": 0, \"offset\": $end}]}" >"$work/delete"
tool delete-records "${at[@]}" --offset-json-file "$work/delete"
expect_output "$topic-0.*low_watermark: $end"
tool log-dirs "${at[@]}" --describe --topic-list "$topic"
expect_output "\"partition\":\"$topic-0\""

# Removes the last replica, which can be the leader.
tool topics "${at[@]}" --describe --topic "$topic"
fewer=$(sed -n 's/.*Partition: 0\t.*Replicas: \([0-9]*,[0-9]*\),.*/\1/p' "$work/output")
echo "{\"version\": 1, \"partitions\": [{\"topic\": \"$topic\", \"partition\": 0, \"replicas\": [$fewer]}]}" >"$work/move"
tool reassign-partitions "${at[@]}" --reassignment-json-file "$work/move" --execute
expect_output "Successfully started partition reassignment for $topic-0"
deadline=$((SECONDS + 60))
until tool reassign-partitions "${at[@]}" --reassignment-json-file "$work/move" --verify && expect_output "$topic-0 is completed"; do
    [ "$SECONDS" -lt "$deadline" ]
done
tool leader-election "${at[@]}" --election-type preferred --all-topic-partitions
expect_output "[Ee]lection" || [ ! -s "$work/output" ]

tool metadata-quorum "${at[@]}" describe --status
expect_output "^LeaderId: +[0-9]"
tool metadata-quorum "${at[@]}" describe --replication
expect_output "Observer"
tool features "${at[@]}" describe
expect_output "share.version.*FinalizedVersionLevel: 2"
tool features "${at[@]}" upgrade --release-version 4.4 --dry-run
expect_output "metadata.version can be upgraded"
tool broker-api-versions "${at[@]}"
expect_output "Produce\(0\): 0 to"
broker=$(sed -n 's/.*(id: \([0-9]*\) .*/\1/p; T; q' "$work/output")
loggers=(--entity-type broker-loggers --entity-name "$broker")
tool configs "${at[@]}" --alter "${loggers[@]}" --add-config transport=WARN
tool configs "${at[@]}" --describe "${loggers[@]}"
expect_output "transport=WARN"
tool cluster cluster-id "${at[@]}"
expect_output "^Cluster ID:"
tool topics "${at[@]}" --delete --topic "$topic"
echo ok
