#!/usr/bin/env bash
# Tests kafkajs.
#
# usage: scripts/compat/suites/kafkajs.sh [--short] [TEST...]
#
# No package registry has usable tests of kafkajs: on npm, only version 0.1.0 contains tests, and it
# supports only Produce 0 to 2, which current brokers refuse. The tests in kafkajs/ replace them,
# but they are less independent.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs node npm
version=2.2.4
[ -e "$build/node_modules/kafkajs" ] || npm install --silent --prefix "$build" "kafkajs@$version"
# Selects tests by name. In the results, the names have the prefix `test::`.
chosen=()
while IFS= read -r name; do
    chosen+=("--test-name-pattern=^${name#test::}\$")
done < <(selected_tests kafkajs true)
cluster num.partitions=4
BOOTSTRAP=$bootstrap NODE_PATH=$build/node_modules KAFKAJS_NO_PARTITIONER_WARNING=1 \
    timeout 600 node --test "${chosen[@]}" --test-reporter=junit --test-reporter-destination="$out/kafkajs.xml" "$here/kafkajs/kafkajs.test.js" \
    >"$out/kafkajs.log" 2>&1 || true
judge kafkajs "kafkajs $version (npm), tests of this project" junit "$out/kafkajs.xml"
finish
