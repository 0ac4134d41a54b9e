# Functions for the benchmark scripts, which source this file in the root directory of the
# repository. `out` is the directory of the results. OUT/client.log, if it exists, contains the
# progress and the errors of the clients.

# 1 if a measurement has failed.
failed=0

# The EXIT trap of a script then prints the results so far.
trap 'exit 130' INT TERM

# attempt COMMAND...: runs a measurement in a subshell. After a failure, the script continues.
attempt() {
    local status
    # In a condition, the subshell would ignore `set -e`.
    set +e
    (
        set -e
        failed=0
        "$@"
        exit "$failed"
    )
    status=$?
    set -e
    [ "$status" -ne 0 ] || return 0
    failed=1
    echo "FAILED: $*" >&2
    [ ! -e "$out/client.log" ] || tail -n 5 "$out/client.log" >&2
}

# with_cluster SCRIPT COMMAND...: runs a measurement with a new cluster. `dir` contains its
# directory, and `servers` the output of its start.
with_cluster() { attempt run_with_cluster "$@"; }

run_with_cluster() {
    cluster=$1
    shift
    dir=$(mktemp -d)
    trap end_cluster EXIT
    # shellcheck disable=SC2086 # The script can have an argument.
    servers=$($cluster start "$dir")
    "$@"
}

end_cluster() {
    local status=$?
    [ "$status" -eq 0 ] || tail -n 5 "$dir"/*.log >&2 || true
    $cluster stop "$dir" || true
    rm -rf "$dir"
}
