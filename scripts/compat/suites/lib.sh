# Functions for the scripts of the suites, which source this file. See README.md in this directory.
#
# A suite's script is called with [--short] [TEST...]. It downloads the client's tests, starts a
# cluster with `cluster`, runs the tests, and passes their results to `judge`. It can use these
# variables:
#
#   short        1 if only the short selection runs
#   only         names of tests on the command line. They run regardless of the lists. Their results are
#                printed without a comparison
#   build        directory for downloaded sources and builds: target/suites/SUITE
#   out          empty directory for the output of tests and the logs of clusters:
#                target/suites/SUITE/out
#   DMQ          path of the binary, next to `dmq-lab`; without it, the script builds both
#
# With INSTALL_ONLY=1, a script ends as soon as its tests are installed.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
here=$PWD/scripts/compat/suites
suite=$(basename "$0" .sh)
export PYTHONDONTWRITEBYTECODE=1
build=$PWD/target/suites/$suite
out=$build/out
short='' only=()
for word in "$@"; do
    if [ "$word" = --short ]; then short=1; else only+=("$word"); fi
done
rm -rf "$out"
mkdir -p "$build" "$out"
failed=''
if [ -z "${DMQ:-}" ]; then
    cargo xtask build
    export DMQ=$PWD/target/release/dmq
fi

# needs COMMAND...: fails if a command is missing.
needs() {
    local command
    for command in "$@"; do
        command -v "$command" >/dev/null || { echo "test suite $suite ... FAILED: $command is not installed"; exit 1; }
    done
}

# fail_with_log LOG: ends the suite and prints the log of a failed command.
fail_with_log() {
    tail -30 "$1" >&2
    exit 1
}

# debian PACKAGE...: installs missing Debian packages. This needs root.
debian() {
    local missing=() package
    for package in "$@"; do
        [ "$(dpkg-query --show --showformat='${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
    done
    [ ${#missing[@]} = 0 ] && return
    { apt-get update -qq && apt-get install -qq --yes "${missing[@]}"; } >"$build/apt.log" 2>&1 && return
    echo "$suite needs these packages: ${missing[*]}" >&2
    fail_with_log "$build/apt.log"
}

# venv NAME PACKAGE...: creates a Python environment with these packages in $build/NAME.
venv() {
    local dir=$build/$1
    shift
    [ -e "$dir/complete" ] && return
    python3 -m venv --clear "$dir"
    "$dir/bin/pip" install --quiet --disable-pip-version-check "$@"
    touch "$dir/complete"
}

# go_tests PROGRAM MODULE VERSION PACKAGE: builds a program that runs the tests of a package. Go
# modules include their tests.
go_tests() {
    [ -e "$1" ] && return
    rm -rf "$build/module"
    mkdir -p "$build/module"
    (cd "$build/module" && go mod init suite && go get "$2@v$3" && go get -t "$4" && go test -c -o "$1" "$4") \
        >"$build/build.log" 2>&1 || fail_with_log "$build/build.log"
}

cluster_dir='' clusters=0
stop_cluster() {
    [ -n "$cluster_dir" ] || return 0
    local logs=$out/cluster-$((++clusters))
    "$here/../../bench/our-cluster.sh" stop "$cluster_dir"
    mkdir "$logs"
    mv "$cluster_dir/up.log" "$cluster_dir"/data/logs/*.log "$logs" || true
    rm -rf "$cluster_dir"
    cluster_dir=''
    # The suite fails even if its tests did not notice the problem.
    if grep -hE 'event="panic"|exited with .* be restarted|must be killed' "$logs"/*.log; then
        echo "test suite $suite ... FAILED: a process panicked, exited or did not stop; see the logs in $logs"
        failed=1
    fi
}
trap 'stop_cluster' EXIT

# installed: ends the script if it must only install its tests. `cluster` calls it.
installed() { [ -z "${INSTALL_ONLY:-}" ] || exit 0; }

# cluster [SETTING=VALUE...]: stops the current cluster and starts a new one with three brokers.
# Sets `bootstrap` to their addresses. The environment variables of bench/our-cluster.sh apply.
cluster() {
    installed
    stop_cluster
    # As in Kafka's test clusters, groups start at once instead of waiting for more members.
    [[ " $*" == *" group.initial.rebalance.delay.ms="* ]] || set -- group.initial.rebalance.delay.ms=0 "$@"
    cluster_dir=$(mktemp -d)
    bootstrap=$(IFS=, && DMQ_SET="$*" "$here/../../bench/our-cluster.sh" start "$cluster_dir")
}

# add_user NAME PASSWORD: creates a user of the current cluster, and waits until all brokers accept
# its password. ACLs can only be created in a cluster with users. The short selection needs none.
add_user() {
    [ -z "$short" ] || return 0
    local password=$cluster_dir/password bench
    echo "$2" >"$password"
    "$DMQ" user add "$1" --password-stdin --services "$cluster_dir/services.json" <"$password" >/dev/null
    # Each client of the benchmark repeats a failed login, except for the first one.
    bench=("$(dirname "$DMQ")/dmq-lab" bench logins -n 30 --clients 3
        --bootstrap "$bootstrap" --services "$cluster_dir/services.json")
    timeout 30 bash -c 'until "$@"; do :; done' add_user "${bench[@]}" --user "$1" --password-file "$password" \
        >"$out/add-user.log" 2>&1 || fail_with_log "$out/add-user.log"
}

# allow_all USER...: gives all permissions to users of the current cluster, which has ACLs.
allow_all() {
    local user
    for user in "$@"; do
        "$DMQ" allow "$user" admin --services "$cluster_dir/services.json" >"$out/allow.log" 2>&1 || fail_with_log "$out/allow.log"
    done
}

# selected_tests LIST [COMMAND...]: prints the tests to run, one per line: those on the command
# line, the short selection, or all tests, which the command prints.
selected_tests() {
    if [ ${#only[@]} -gt 0 ]; then
        printf '%s\n' "${only[@]}"
    elif [ -n "$short" ]; then
        python3 "$here/judge.py" short "$here/allow/$1.txt"
    else
        "${@:2}"
    fi
}

# judge LIST CLIENT FORMAT FILE...: compares the results with the list. CLIENT describes the tests
# with their version and source. FORMAT is a format of results.py.
judge() {
    local list=$1 client=$2 format=$3 verdict=0
    shift 3
    local results=$PWD/target/suites/$list.tsv
    [ -z "$short" ] && [ ${#only[@]} = 0 ] || results=$out/$list.tsv
    python3 "$here/results.py" "$format" "$@" >"$results.new"
    { echo "# $client" && cat "$results.new"; } >"$results"
    rm "$results.new"
    if [ ${#only[@]} -gt 0 ]; then
        python3 "$here/judge.py" show "$results"
    else
        python3 "$here/judge.py" check ${short:+--short} "$here/allow/$list.txt" "$results" || verdict=1
        [ -n "$short" ] || [ "$verdict" != 0 ] ||
            flock target/suites/report.lock python3 "$here/report.py" "$results"
    fi
    [ "$verdict" = 0 ] || failed=1
}

# finish: the last command of each suite.
finish() {
    stop_cluster
    [ -z "$failed" ]
}
