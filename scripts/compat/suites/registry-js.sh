#!/usr/bin/env bash
# Runs the end-to-end tests of Confluent's JavaScript client for schema registries.
#
# usage: scripts/compat/suites/registry-js.sh [--short] [TEST...]
#
# Only the addresses in the tests are changed. They send their records with Confluent's Kafka client,
# whose native library is not in a package registry, so registry/kafka-javascript.js replaces it.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
source "$here/registry/install.sh"
install_js
cluster auto.create.topics.enable=true
tests=$registry/e2e
rm -rf "$tests"
cp -r "$registry/node_modules/@confluentinc/schemaregistry/dist" "$tests"
urls=$(registry_urls)
sed -i "s|localhost:9092|${bootstrap%%,*}|; s|http://localhost:8081|${urls%%,*}|" \
    "$tests"/e2e/*.spec.js "$tests/test/test-constants.js"
cp "$here/registry/kafka-javascript.js" "$tests/"
names=$(selected_tests registry-js true | sed 's/::/ /; s/[][().*+?^$|\\]/\\&/g' | paste -sd'|')
config='{"roots": ["<rootDir>/e2e"], "testRegex": "spec\\.js$", "transform": {}, "testTimeout": 30000,
    "moduleNameMapper": {"^@confluentinc/kafka-javascript$": "<rootDir>/kafka-javascript.js"}}'
(
    cd "$tests"
    JEST_JUNIT_OUTPUT_FILE=$out/results.xml JEST_JUNIT_CLASSNAME='{classname}' JEST_JUNIT_TITLE='{title}' \
        KAFKAJS_NO_PARTITIONER_WARNING=1 timeout 600 "$registry/node_modules/.bin/jest" --config "$config" \
        --rootDir . --runInBand --forceExit --reporters default --reporters jest-junit --testNamePattern "$names"
) >"$out/jest.log" 2>&1 || true
judge registry-js "@confluentinc/schemaregistry $js_version (npm), end-to-end tests" junit "$out/results.xml"
finish
