#!/usr/bin/env bash
# Runs franz-go's own tests: those of its package kgo that need a broker, and those that its authors
# ported from Kafka's integration tests for their simulated cluster.
#
# usage: scripts/compat/suites/franz-go.sh [--short] [NAME...]
#
# Example: TestGroupETL
#
# KGO_TEST_RECORDS is the number of records that some tests move through a chain of topics. KILLS is
# the maximum number of brokers that are killed during the tests of the package kgo, one every few
# seconds. For example, for transactions:
#
#        KGO_TEST_RECORDS=500000 KILLS=30 scripts/compat/suites/franz-go.sh TestTxnEtl
#
# Go modules include their tests. franz-go/kfake.go replaces the simulated cluster with a real one.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs go
version=1.22.6 kadm=1.20.1 kfake=v0.0.0-20260918054303-01f206a7e32c
package=github.com/twmb/franz-go

# The tests are unchanged, but import another package.
fetch_of_kafka() {
    local module=$build/of-kafka imitation
    [ "$build/kgo-of-kafka-$kfake" -nt "$here/franz-go/kfake.go" ] && return
    rm -rf "$module"
    mkdir -p "$module/kfake" "$module/tests"
    cp "$here/franz-go/kfake.go" "$module/kfake/"
    (
        cd "$module/kfake" && go mod init "$package/pkg/kfake"
        cd "$module" && go mod init suite
        imitation=$(go mod download -json "$package/pkg/kfake@$kfake" | sed -nE 's/^\s*"Dir": "(.*)".*/\1/p')
        cp "$imitation"/kafka_tests/*_test.go tests/
        chmod -R u+w tests
        go mod edit -replace "$package/pkg/kfake=./kfake"
        go get "$package@v$version" "$package/pkg/kadm@v$kadm" && go mod tidy
        go test -c -o "$build/kgo-of-kafka-$kfake" ./tests
    ) >"$build/build-of-kafka.log" 2>&1 || fail_with_log "$build/build-of-kafka.log"
}

# tests_for_kills PROGRAM: builds the tests of kgo with one change. If its search for a coordinator
# reaches a dead broker, the client reports an ErrGroupSession and joins its group again. TestTxnEtl
# then continues instead of failing. Its checks of the records are unchanged.
tests_for_kills() {
    local module=$build/for-kills
    [ -e "$1" ] && return
    rm -rf "$module"
    cp -r --no-preserve=mode "$(cd "$build/module" && go list -m -f '{{.Dir}}' "$package")" "$module"
    sed -i 's/len(fetchErrs) > 0 {/len(fetchErrs) > 0 \&\& !errors.As(fetches.Err(), new(*ErrGroupSession)) {/' \
        "$module/pkg/kgo/txn_test.go"
    (cd "$module" && go test -c -o "$1" ./pkg/kgo) >"$build/build-for-kills.log" 2>&1 ||
        fail_with_log "$build/build-for-kills.log"
}

# kill_brokers: kills and restarts brokers until the tests have ended. Without the pauses, a classic
# group could not complete a rebalance before the client stops retrying.
kill_brokers() {
    local kills=0
    while sleep 4 && [ "$kills" -lt "$KILLS" ] && [ ! -e "$out/ended" ]; do
        "$DMQ" drill run kill-partition-leader --data-dir "$cluster_dir" >>"$out/drill.log" 2>&1
        kills=$((kills + 1))
    done
    echo "$kills brokers were killed"
}

# tests: prints the names of the tests that connect to the broker. Omits one that has a race.
tests() {
    cat "$(cd "$build/module" && go list -m -f '{{.Dir}}' "$package")"/pkg/kgo/*_test.go |
        awk '/^func Test/ {name = $2; sub(/\(.*/, "", name)} name && /newTestClient\(|testClientOpts\(|tmpTopic|getSeedBrokers|adm\(\)|scramSeeds/ {print name; name = ""} /^}/ {name = ""}' |
        grep -vx Test848RegexBrokerResolves | sort -u
}

# tests_of_kafka: prints the names of the tests that do not control the responses of a broker. Omits
# a test that works only if one broker leads all partitions, because it waits for two members in
# turn.
tests_of_kafka() {
    cat "$build"/of-kafka/tests/*_test.go |
        awk '/^func Test/ {name = $2; sub(/\(.*/, "", name)} /ControlKey\(|Fault\(|fetchGate\(/ {name = ""} /^}/ && name {print name; name = ""}' |
        grep -vx Test848ConsumerLeaveReassigns | sort
}

# run LIST TESTS CLIENT PROGRAM [FLAG...]: runs the selected tests of a list that the command TESTS
# prints. PROGRAM was built with `go test -c`.
run() {
    local list=$1 client=$3 program=$4 names
    names=$(selected_tests "$1" "$2" | cut -d/ -f1 | sort -u | { grep -xFf <("$2") || true; } | paste -sd'|')
    [ -n "$names" ] || return 0
    shift 4
    (cd "$out" && "$program" -test.v=test2json -test.run "^($names)\$" "$@" || true) 2>"$out/$list.log" |
        go tool test2json -t >"$out/$list.json"
    judge "$list" "$client" go "$out/$list.json"
}

go_tests "$build/kgo-$version" "$package" "$version" "$package/pkg/kgo"
program=$build/kgo-$version
[ -z "${KILLS:-}" ] || { program+=-for-kills && tests_for_kills "$program"; }
fetch_of_kafka
cluster
# The number of records that some tests move through a chain of topics.
records=100000
[ -z "$short" ] || records=10000
export KGO_SEEDS=$bootstrap KGO_TEST_RECORDS=${KGO_TEST_RECORDS:-$records} KGO_LOG_LEVEL=none
add_user suite password-of-the-suite
export KGO_TEST_SCRAM=suite:password-of-the-suite KGO_TEST_SCRAM_SEEDS=$bootstrap
if [ -n "${KILLS:-}" ]; then
    kill_brokers &
    drill=$!
fi
run franz-go tests "franz-go $version (Go module), package kgo" "$program" -test.timeout 20m -test.parallel 6
touch "$out/ended"
[ -z "${KILLS:-}" ] || wait "$drill" || fail_with_log "$out/drill.log"
# The tests expect the broker ids 0 to 2.
BROKER_IDS=0,1,2 cluster
export BOOTSTRAP=$bootstrap
run franz-go-of-kafka tests_of_kafka "franz-go $version (Go module), tests ported from Kafka" "$build/kgo-of-kafka-$kfake" \
    -test.timeout 10m -test.parallel 1
finish
