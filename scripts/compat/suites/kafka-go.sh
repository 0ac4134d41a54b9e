#!/usr/bin/env bash
# Runs kafka-go's own tests that need a broker.
#
# usage: scripts/compat/suites/kafka-go.sh [--short] [NAME...]
#
# Example: TestReader
#
# Go modules include their tests. These expect a single broker at localhost:9092, which requires a
# login at localhost:9093. So both ports must be free.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs go
version=0.4.51
package=github.com/segmentio/kafka-go

# tests: prints the names of the tests that connect to the broker, directly or through a table of
# tests. Omits tests that expect an unreachable broker, and tests with predefined responses.
# TestSASL belongs to the package sasl.
tests() {
    echo TestSASL
    cat "$(cd "$build/module" && go list -m -f '{{.Dir}}' "$package")"/*_test.go | awk '
        /^func Test/ {name = $2; sub(/\(.*/, "", name)}
        name && /newLocalClient|createTopic\(|makeTopic\(|localhost:9092|127\.0\.0\.1:9093|test(Reader|Writer|Conn|Dialer|ConsumerGroup|Client|Batch)[A-Z]/ {print name; name = ""}
        /^}/ {name = ""}' | grep -vE '^Test(DescribeGroups|ErrorCannotConnect|NetworkAddress|BatchQueue)' | sort -u
}

# run PROGRAM ARGUMENT...: runs the selected tests and writes the results to $out/PROGRAM.json.
run() {
    (cd "$out" && KAFKA_VERSION=4.1.0 "$build/$1-$version" -test.v=test2json "${@:2}" -test.run "^($(paste -sd'|' "$out/selected"))\$" || true) \
        2>"$out/$1.log" | go tool test2json -t >"$out/$1.json"
}

go_tests "$build/kafka-go-$version" "$package" "$version" "$package"
go_tests "$build/sasl-$version" "$package" "$version" "$package/sasl"
selected_tests kafka-go tests | cut -d/ -f1 | sort -u >"$out/selected"
# The tests expect a broker that accepts very large messages.
BROKER_IDS=1 BROKER_HOST=localhost KAFKA_PORTS=9092 LOGIN_PORT=9093 cluster message.max.bytes=100000000
add_user suite password-of-the-suite
# The users and the topic that the tests of SASL expect.
add_user adminplain admin-secret
add_user adminscram256 admin-secret-256
add_user adminscram512 admin-secret-512
"$DMQ" topic create test-writer-0 --services "$cluster_dir/services.json" --partitions 3 >"$out/topics.log" 2>&1 || fail_with_log "$out/topics.log"
# These tests are skipped: three panic with any broker, which ends all other tests. In one, two
# members expect 12 records each, but one of them is assigned only 8. In another, kafka-go sometimes
# closes a connection that is in use.
skipped='TestReaderConsumerGroup/(verify_offset_committed|consumer_group_commits_on_close|consumer_group_rebalance$)'
skipped+='|TestConn/nettest/ConcurrentMethods'
run kafka-go -test.timeout 15m -test.parallel 4 -test.skip "$skipped"
run sasl
judge kafka-go "kafka-go $version (Go module)" go "$out/kafka-go.json" "$out/sasl.json"
finish
