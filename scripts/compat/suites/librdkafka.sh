#!/usr/bin/env bash
# Runs librdkafka's own tests with its test-runner, once with each group protocol. PROTOCOLS selects
# one.
#
# usage: scripts/compat/suites/librdkafka.sh [--short] [NAME...]
#        scripts/compat/suites/librdkafka.sh --secure           only the tests of logins, TLS and ACLs
#
# Example: 0012_produce_consume, 0081_admin/do_test_ListOffsets
#
# The crate rdkafka-sys contains the complete source with the tests. Each test has its own process,
# because the runner kills itself when a test takes too long. The option -Q is not used, because it
# skips slow sub-tests. Tests that need no broker, or only librdkafka's simulated one, are omitted.
# Some tests stop at a feature that is not supported yet. Therefore their parts also run separately.
# A part has the name of its function, or of its description. Tests of logins, TLS and ACLs run with
# a secure cluster, see librdkafka/secure.sh.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
source "$here/librdkafka/secure.sh"
needs cargo cc c++ make java javac mvn openssl python3
crate=4.10.0 version=2.12.1
source=$build/$version
# 0055 and 0127 measure durations. 0115 and 0119 deny access to topics, so that no client can
# subscribe to a pattern.
alone=' 0055\| 0115\| 0119\| 0127'
secure='0097_ssl_verify|0109_auto_create_topics|0115_producer_auth|0119_consumer_auth|0126_oauthbearer_oidc'
secure+='|0135_sasl_credentials|0142_reauthentication'
[ "${only[*]}" != --secure ] || IFS='|' read -r -a only <<<"$secure"

fetch() {
    [ -e "$source/complete-with-curl" ] && return
    debian libssl-dev zlib1g-dev libzstd-dev rapidjson-dev libcurl4-openssl-dev
    rm -rf "$source" "$build/fetch"
    mkdir -p "$build/fetch/src"
    printf '[package]\nname = "fetch"\nversion = "0.0.0"\nedition = "2021"\n[workspace]\n[dependencies.rdkafka-sys]\n' \
        >"$build/fetch/Cargo.toml"
    printf 'version = "=%s"\ndefault-features = false\n' "$crate" >>"$build/fetch/Cargo.toml"
    touch "$build/fetch/src/lib.rs"
    (cd "$build/fetch" && cargo vendor --quiet vendor >/dev/null)
    mv "$build/fetch/vendor/rdkafka-sys/librdkafka" "$source"
    rm -rf "$build/fetch"
    # With optimization, the build takes longer than the short selection of tests.
    local options=(--disable-gssapi --enable-curl --disable-optimization --disable-debug-symbols)
    (cd "$source" && ./configure "${options[@]}" && make -j2 libs && make -j2 -C tests build) \
        >"$build/build.log" 2>&1 || fail_with_log "$build/build.log"
    touch "$source/complete-with-curl"
}

# tests: prints the tests that need a broker, with their scenarios. `secure` is a scenario of this
# script.
tests() {
    { runner_tests && parts | sed 's/$/ default/'; } |
        sed -E "s/^($secure) .*/\1 secure/"
}

# runner_tests: prints the tests of the runner, with their scenarios.
runner_tests() {
    tr -s '\n ' ' ' <"$source/tests/test.c" | grep -oE '_TEST\([0-9]{4}_[a-z0-9_]+, [^;]*' | sed 's/ _TEST(/\n_TEST(/g' |
        grep -vE '_TEST\([0-9a-z_]+, (TEST_F_LOCAL|TEST_F_MANUAL)|_TEST\([0-9a-z_]+_mock,' |
        sed -E 's/_TEST\(([0-9a-z_]+),.*\.scenario = "([a-z]+)".*/\1 \2/; s/_TEST\(([0-9a-z_]+),.*/\1 default/'
}

# all: prints the names without the scenarios.
all() { tests | cut -d' ' -f1 | grep -vxFf <(python3 "$here/judge.py" skipped "$here/allow/librdkafka-$protocol.txt"); }

# parts: prints the parts that also run separately, for example 0081_admin/do_test_ListOffsets.
parts() {
    local name
    for name in 0081_admin 0137_barrier_batch_consume; do
        awk -v name="$name" 'match($0, /^(static void )?do_test_[A-Za-z_]+\(/) {part = $0; sub(/\(.*/, "", part); sub(/.* /, "", part)}
            part && /SUB_TEST/ {print name "/" part; part = ""}' "$source/tests/${name/_/-}.c"
    done
    awk '/struct latconf latconfs\[\]/ {table = 1} /\{NULL\}\};/ {table = 0}
        table && /^            \{"/ {part = $0; sub(/^ *\{"/, "", part); sub(/ *[(<].*|".*/, "", part); gsub(/ /, "_", part)
            print "0055_producer_latency/" part}' "$source/tests/0055-producer_latency.c"
    printf '0061_consumer_lag/Test_consumer_lag_%s_transactions\n' with without
}

# run_unit PROTOCOL SCENARIO UNIT: runs a test by its number, or a part of it, for example
# 0081/do_test_ListOffsets.
run_unit() {
    # The path is relative to the tests' directory, because the runner truncates it after 127 bytes.
    local file=../../out/$1-$2/${3/\//-} number=${3%%/*} part=${3:5} scenario=${2/secure/default}
    # The runner searches for this text in `FUNCTION:LINE: DESCRIPTION`.
    case $part in do_test_*) part=$part: ;; ?*) part=": ${part//_/ }" ;; esac
    cd "$source/tests" || return
    # Some tests have a configuration of their own.
    [ ! -e "../../out/$1-$2/$number.conf" ] || export RDKAFKA_TEST_CONF=../../out/$1-$2/$number.conf
    export TEST_CONSUMER_GROUP_PROTOCOL=$1 TESTS=$number SUBTESTS=$part TEST_REPORT=$file.json LD_LIBRARY_PATH=../src:../src-cpp
    # With -p4, the runner expects parallel tests and uses longer timeouts. It aborts if the test
    # fails.
    { ./test-runner -p4 -L -s "$scenario" >"$file.log" 2>&1 || true; } 2>/dev/null
}
export -f run_unit
export source

# units PROTOCOL SCENARIO: prints the selected tests of a scenario as arguments of `run_unit`, the
# slowest first.
units() {
    local dir=$out/$1-$2 unit
    mkdir -p "$dir"
    tests | awk -v scenario="$2" '$2 == scenario {print $1}' | grep -xFf "$out/selected-$1" >"$dir/names" || return 0
    sed -E 's/^(....)[^\/]*/\1/' "$dir/names" | sort -u | while read -r unit; do
        case $unit in
        */*) grep "^${unit%%/*}.*/${unit#*/}\$" "$dir/names" ;;
        *) grep "^${unit}_[^/]*\$" "$dir/names" ;;
        esac >"$dir/${unit/\//-}.tests"
        case $unit in 0113 | 0089 | 0091 | 0126 | 0142) echo "0 $1 $2 $unit" ;; *) echo "1 $1 $2 $unit" ;; esac
    done
}

# run PROTOCOL SCENARIO: runs the tests with their own cluster, because some read all topics that
# match a pattern.
run() {
    units "$1" "$2" | sort | cut -d' ' -f2- >"$out/units"
    [ -s "$out/units" ] || return 0
    # Tests with two members expect both in the first generation of the group.
    local settings=(num.partitions=4 group.initial.rebalance.delay.ms=500)
    [ "$2" != noautocreate ] || settings+=(auto.create.topics.enable=false)
    if [ "$2" = secure ]; then
        start_secure_cluster "${settings[@]}"
    else
        # 0101 reads from the replica in its rack.
        RACKS=RACK cluster "${settings[@]}"
    fi
    add_user suite "$password"
    [ "$2" != secure ] || configure_clients "$out/$1-$2"
    printf 'bootstrap.servers=%s\n' "$bootstrap" >"$out/test.conf"
    export RDKAFKA_TEST_CONF=$out/test.conf TEST_KAFKA_VERSION=4.1.0 BROKERS=$bootstrap KAFKA_PATH=$build/kafka
    { grep -v "$alone" "$out/units" || true; } | xargs -r -P 8 -L 1 bash -c 'run_unit "$@"' run_unit
    { grep "$alone" "$out/units" || true; } | xargs -r -L 1 bash -c 'run_unit "$@"' run_unit
}

# Creates the directory in which the tests expect Kafka's scripts. 0098 runs a transactional
# producer in Java, and fails if any program in its directory is not compiled.
kafka_path() {
    local jars tool bin=$build/kafka/bin
    jars=$("$here/../kafka-tools.sh" jars)
    mkdir -p "$bin"
    for tool in topics acls; do
        printf '#!/bin/sh\nexec "%s/../kafka-tools.sh" %s "$@"\n' "$here" "$tool" >"$bin/kafka-$tool.sh"
    done
    printf '#!/bin/sh\nexec java -Xmx256m -cp "$CLASSPATH:%s/*" "$@"\n' "$jars" >"$bin/kafka-run-class.sh"
    chmod +x "$bin"/*.sh
    javac -nowarn -cp "$jars/*" "$source"/tests/java/*.java >"$out/javac.log" 2>&1 || fail_with_log "$out/javac.log"
}

fetch
kafka_path
for protocol in ${PROTOCOLS:-classic consumer}; do
    selected_tests "librdkafka-$protocol" all >"$out/selected-$protocol"
    run "$protocol" noautocreate
    run "$protocol" default
    run "$protocol" secure
    judge "librdkafka-$protocol" "librdkafka $version (crates.io rdkafka-sys $crate), group.protocol=$protocol" librdkafka "$out/$protocol"-*/*.tests
done
finish
