#!/usr/bin/env bash
# Runs the test suites of Kafka clients and writes docs/reference/compatibility-report.md. See README.md in
# this directory.
#
# usage: scripts/compat/suites/run.sh [--install | --list] [--short] [SUITE...]     without a name, all suites
#
# --short runs only the tests marked `short` in allow/ and writes no report. --install downloads and
# builds the tests, but does not run them. --list only prints the names of the suites. DMQ is the
# path of an existing binary; without it, the script builds one.
set -euo pipefail
cd "$(dirname "$0")/../../.."
here=$PWD/scripts/compat/suites
export PYTHONDONTWRITEBYTECODE=1
short='' list='' suites=()
for word in "$@"; do
    case $word in
    --short) short=--short ;;
    --list) list=1 ;;
    --install) export INSTALL_ONLY=1 DMQ=none ;;
    *) suites+=("$word") ;;
    esac
done
[ ${#suites[@]} -gt 0 ] ||
    suites=(librdkafka librdkafka-share confluent-kafka node-rdkafka franz-go kafka-go kafka-python aiokafka kafkajs java
        streams registry-js registry-go registry-clients)
selected=()
for name in "${suites[@]}"; do
    # A suite has one list, or one for each way to run it.
    [ -z "$short" ] || grep --quiet --no-messages '^short ' "$here/allow/$name"*.txt || continue
    selected+=("$name")
done
[ -z "$list" ] || exec echo "${selected[*]}"
if [ -z "${DMQ:-}" ]; then
    cargo xtask build
    export DMQ=$PWD/target/release/dmq
fi
failed=0
for name in "${selected[@]}"; do
    "$here/$name.sh" $short || failed=1
done
exit $failed
