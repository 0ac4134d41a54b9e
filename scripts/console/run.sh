#!/usr/bin/env bash
# Tests the web console in Chromium, with a new cluster. See README.md in this directory.
#
# usage: scripts/console/run.sh                      the tests for a cluster without security
#        scripts/console/run.sh --secure [NAME...]   secure/NAME.test.js, or all files in secure/
#        scripts/console/run.sh --install            only installs the npm packages of the tests
#
# DMQ is the path of an existing binary; without it, the script builds one.
set -euo pipefail
cd "$(dirname "$0")/../.."
here=$PWD/scripts/console
build=$PWD/target/console

for program in node npm chromium-headless-shell kcat; do
    command -v "$program" >/dev/null || { echo "$program is not installed" >&2; exit 1; }
done
"$here/install.sh"
case ${1:-} in
"") files=("$here/browser.test.js") ;;
--install) exit 0 ;;
--secure)
    export SECURE=1
    files=()
    for name in "${@:2}"; do files+=("$here/secure/$name.test.js"); done
    [ $# -gt 1 ] || files=("$here"/secure/*.test.js)
    ;;
*) echo "unknown option '$1'; use --secure or --install" >&2; exit 2 ;;
esac

[ -n "${DMQ:-}" ] || { cargo xtask build && export DMQ=$PWD/target/release/dmq; }
dir=$(mktemp -d)
failed=1
finish() {
    scripts/bench/our-cluster.sh stop "$dir"
    if [ "$failed" = 0 ]; then rm -rf "$dir"; else echo "the files of the cluster are in $dir" >&2; fi
}
# Members of consumer groups notice a rebalance sooner.
export DMQ_SET=group.consumer.heartbeat.interval.ms=200
# Topics can be tiered, and their records are copied soon.
[ -z "${SECURE:-}" ] || DMQ_SET+=,remote.storage.url=$dir/tier,log.retention.check.interval.ms=1000
scripts/bench/our-cluster.sh start "$dir" >/dev/null
trap finish EXIT
timeout 60 bash -c 'until grep --quiet "^console " "$0"; do sleep 0.05; done' "$dir/up.log"
CONSOLE=$(sed -n 's/^console  *//p' "$dir/up.log")
export CONSOLE CLUSTER_DIR=$dir

log=$dir/tests.tap
status=0
for file in "${files[@]}"; do
    NODE_PATH=$build/node_modules timeout 900 node --test-reporter=tap "$file" 2>&1 || status=$?
done >"$log"
sed -n -E 's/^ok [0-9]+ - (.*)/test console: \1 ... ok/p; s/^not ok [0-9]+ - (.*)/test console: \1 ... FAILED/p' "$log"
passed=$(grep -c '^ok ' "$log" || true)
failed=$(grep -cE '^not ok |^ *ok .* # (SKIP|TODO)' "$log" || true)
# The program can end before all tests have a result.
[ "$status" = 0 ] || [ "$failed" -gt 0 ] || failed=1
[ $((passed + failed)) -gt 0 ] || failed=1
[ "$failed" = 0 ] || sed 's/^/    /' "$log"
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
