#!/usr/bin/env bash
# Runs the published tests of confluent-kafka-python.
#
# usage: scripts/compat/suites/confluent-kafka.sh [--short] [NAME...]
#
# No registry has its integration tests (tests/integration in its repository). The package on PyPI
# contains only the drivers for Kafka's system tests, which confluent_kafka_test.py uses. librdkafka
# implements the protocol; librdkafka.sh runs its tests.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs python3
version=2.16.2

venv env confluent-kafka==$version pytest==9.2.0
cluster
mapfile -t tests < <(selected_tests confluent-kafka echo "$here/confluent_kafka_test.py")
BOOTSTRAP=$bootstrap "$build/env/bin/python" -m pytest --quiet --rootdir="$here" -p no:cacheprovider --basetemp="$out/tmp" --junitxml="$out/junit.xml" \
    "${tests[@]/#confluent_kafka_test::/$here/confluent_kafka_test.py::}" >"$out/pytest.log" 2>&1 || true
judge confluent-kafka "confluent-kafka $version (PyPI), drivers of Kafka's system tests" junit "$out/junit.xml"
finish
