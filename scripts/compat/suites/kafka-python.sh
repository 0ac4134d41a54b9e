#!/usr/bin/env bash
# Runs kafka-python's own integration tests.
#
# usage: scripts/compat/suites/kafka-python.sh [--short] [NAME...]
#
# Example: test.integration.test_admin_integration::test_create_partitions
#
# The source package on PyPI contains them, except for the module that starts Apache Kafka.
# kafka-python/service.py replaces it. The tests expect a single broker with id 0. So one broker has
# this id, and tests that fail with more brokers run with a single one. The tests of SASL and TLS
# start Apache Kafka themselves, which kafka-python/running_cluster.py replaces.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs python3
version=3.0.13
source=$build/$version

fetch() {
    venv venv "kafka-python==$version" pytest==9.2.0 pytest-mock==3.17.0 pytest-timeout==2.4.0 py==1.11.0 lz4==4.4.5 \
        python-snappy==0.7.3 zstandard==0.26.0
    [ -e "$source/complete" ] && return
    rm -rf "$source"
    mkdir -p "$source"
    pip download --quiet --disable-pip-version-check --no-deps --no-binary :all: --dest "$source" "kafka-python==$version"
    tar --extract --gzip --strip-components 1 --directory "$source" --file "$source"/*.tar.gz
    rm -r "$source"/*.tar.gz "$source/kafka" # the tests use the installed package
    touch "$source/test/__init__.py" "$source/complete"
}

# run NAME ARGUMENT...: runs pytest and writes the results to $out/NAME.xml. With KAFKA_URI, the
# tests do not start Apache Kafka. KAFKA_VERSION is the newest release that the client knows.
run() {
    local name=$1
    shift
    cp "$here"/kafka-python/*.py "$source/test/"
    mkdir -p "$build/no-kafka"
    (cd "$source" && KAFKA_VERSION=4.3.0 KAFKA_ROOT=$build/no-kafka \
        "$build/venv/bin/python" -m pytest -o addopts= -o log_level=WARNING --quiet --tb=short --timeout 60 \
        --junitxml "$out/$name.xml" "$@" >"$out/$name.log" 2>&1) || true
}

# The settings of the brokers that kafka-python's tests usually start.
settings=(group.min.session.timeout.ms=1000 num.partitions=4)
alone=(test/integration/test_admin_integration.py::test_{alter_replica_log_dirs,delete_records})
secure=(test/integration/test_{sasl,ssl}_integration.py)
mapfile -t tests < <(selected_tests kafka-python echo test/integration)
# The lists contain the names from the results: module::test.
for at in "${!tests[@]}"; do
    name=${tests[at]}
    [[ $name == *::* ]] && tests[at]=$(tr . / <<<"${name%%::*}").py::${name#*::}
done
fetch
BROKER_IDS=0,1,2 cluster "${settings[@]}"
add_user suite password-of-the-suite
KAFKA_URI=kafka://${bootstrap%%,*} run cluster "${tests[@]}" "${alone[@]/#/--deselect=}" "${secure[@]/#/--deselect=}"
results=("$out/cluster.xml")
if [ -z "$short" ]; then
    BROKER_IDS=0 cluster "${settings[@]}"
    KAFKA_URI=kafka://$bootstrap run alone "${alone[@]}"
    SECURE=optional BROKER_IDS=0 cluster "${settings[@]}"
    allow_all ANONYMOUS alice
    add_user alice alice-secret # the user of the tests
    mkdir "$out/certificates"
    cp "$cluster_dir/data/security/ca.crt" "$out/certificates/ca-cert"
    SUITE_BROKER=$bootstrap SUITE_CERTIFICATES=$out/certificates run secure -p test.running_cluster "${secure[@]}"
    results+=("$out/alone.xml" "$out/secure.xml")
fi
judge kafka-python "kafka-python $version (PyPI, source package)" junit "${results[@]}"
finish
