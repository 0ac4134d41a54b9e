#!/usr/bin/env bash
# Runs node-rdkafka's own end-to-end tests.
#
# usage: scripts/compat/suites/node-rdkafka.sh [--short] [NAME...]
#
# Example: "Admin createTopic::should create topic sucessfully"
#
# Its npm package contains the tests, and the source of librdkafka, which it builds.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs node npm c++ make
version=3.6.1 mocha=10.8.2
package=$build/node_modules/node-rdkafka

fetch() {
    [ -e "$build/complete" ] && return
    debian libssl-dev zlib1g-dev libzstd-dev
    npm install --silent --prefix "$build" "node-rdkafka@$version" "mocha@$mocha" >"$build/build.log" 2>&1 ||
        fail_with_log "$build/build.log"
    touch "$build/complete"
}

# either NAME...: prints a pattern that matches only these tests. mocha joins their titles with
# spaces.
either() {
    local name
    for name in "$@"; do printf '%s\n' "${name/::/ }"; done | sed 's/[][\.*^$()+?{}|/]/\\&/g; s/.*/^&$/' | paste -sd'|'
}

# chosen: prints the pattern of the selected tests. Without a selection, it matches all tests that
# the list does not skip.
chosen() {
    local names
    mapfile -t names < <(selected_tests node-rdkafka true)
    if [ ${#names[@]} -gt 0 ]; then
        either "${names[@]}"
    else
        mapfile -t names < <(python3 "$here/judge.py" skipped "$here/allow/node-rdkafka.txt")
        echo "^(?!($(either "${names[@]}")))"
    fi
}

fetch
cluster
for topic in test test2 test3 test4 test5 test6; do
    "$DMQ" topic create "$topic" --services "$cluster_dir/services.json" --partitions 1 >"$out/topics.log" 2>&1 || fail_with_log "$out/topics.log"
done
grep=$(chosen)
(cd "$package" && KAFKA_HOST=$bootstrap timeout 900 "$build/node_modules/.bin/mocha" --exit --timeout 120000 --ui bdd \
    --grep "$grep" --reporter xunit --reporter-option "output=$out/mocha.xml" e2e/*.spec.js >"$out/mocha.log" 2>&1) || true
judge node-rdkafka "node-rdkafka $version (npm), its end-to-end tests" junit "$out/mocha.xml"
finish
