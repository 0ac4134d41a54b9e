#!/usr/bin/env bash
# Runs librdkafka's own tests of share consumers (KIP-932) with its test-runner.
#
# usage: scripts/compat/suites/librdkafka-share.sh [NAME...]
#
# Example of a quick run, which takes at most 5 minutes:
#
#   TIMEOUT=60 scripts/compat/suites/librdkafka-share.sh 0171_share_consumer_consume \
#       0172_share_consumer_acknowledge 0178_share_consumer_close 0180_share_consumer_config
#
# TIMEOUT is the maximum duration of a test in seconds. The default is 1500, which is also the limit
# that test 0174 sets for itself. The result of each test is printed at once. `run.sh --install
# librdkafka-share` only builds librdkafka, which takes a few minutes. `cargo xtask test` does not
# run these tests.
#
# Test 0174 needs an idle machine and a release build in DMQ. Its producers wait for the response
# after one record for each partition, about 44,000 times in a row. Each of these writes is synced
# on three brokers.
#
# The npm package of Confluent's JavaScript client contains the complete source of librdkafka with
# the tests. The crate that librdkafka.sh uses has an older version without them. Tests that need no
# broker, or only librdkafka's simulated one, are omitted. Each test has its own process, because the
# runner kills itself when a test takes too long.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs npm cc c++ make
package=1.11.1 version=2.16.0
source=$build/$version

fetch() {
    [ -e "$source/complete" ] && return
    debian libssl-dev zlib1g-dev libzstd-dev rapidjson-dev
    rm -rf "$source" "$build/fetch"
    mkdir -p "$build/fetch"
    (cd "$build/fetch" && npm pack --silent "@confluentinc/kafka-javascript@$package" && tar -xzf ./*.tgz) >"$build/build.log" 2>&1 ||
        fail_with_log "$build/build.log"
    mv "$build/fetch/package/deps/librdkafka" "$source"
    rm -rf "$build/fetch"
    (cd "$source" && ./configure --disable-gssapi --disable-curl && make -j2 libs && make -j2 -C tests build) \
        >"$build/build.log" 2>&1 || fail_with_log "$build/build.log"
    touch "$source/complete"
}

# all: prints the names of the tests.
all() {
    tr -s '\n ' ' ' <"$source/tests/test.c" | grep -oE '_TEST\([0-9]{4}_share_[a-z0-9_]+, [^;]*' | sed 's/ _TEST(/\n_TEST(/g' |
        grep -E '^_TEST\([0-9]{4}_share_[a-z0-9_]+, 0,' | sed -E 's/_TEST\(([0-9a-z_]+),.*/\1/'
}

# run_test NAME: runs a test and prints its result.
run_test() {
    echo "$1" >"$out/tests/$1.tests"
    # With -p4, the runner uses longer timeouts. It aborts if the test fails.
    { (cd "$source/tests" && TESTS=${1%%_*} TEST_REPORT=$out/tests/$1.json LD_LIBRARY_PATH=../src:../src-cpp \
        timeout "${TIMEOUT:-1500}" ./test-runner -p4 -L >"$out/tests/$1.log" 2>&1) || true; } 2>/dev/null
    python3 "$here/results.py" librdkafka "$out/tests/$1.tests"
}

fetch
# Some tests set a lock duration of 3 s, and Kafka's minimum is 15 s.
cluster num.partitions=4
"$DMQ" cluster config -c group.share.min.record.lock.duration.ms=1000 --services "$cluster_dir/services.json" \
    >"$out/configure.log" 2>&1 || fail_with_log "$out/configure.log"
printf 'bootstrap.servers=%s\n' "$bootstrap" >"$out/test.conf"
export RDKAFKA_TEST_CONF=$out/test.conf TEST_KAFKA_VERSION=4.2.0 BROKERS=$bootstrap
mkdir -p "$out/tests"
export source out here
export -f run_test
# The tests mostly wait.
selected_tests librdkafka-share all | xargs -r -P 3 -I NAME bash -c 'run_test NAME'
judge librdkafka-share "librdkafka $version (npm @confluentinc/kafka-javascript $package), share consumers" librdkafka "$out"/tests/*.tests
finish
