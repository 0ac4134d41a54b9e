# Functions for the curl scripts, which source this file. Needs bash, curl, grep and sed.

# Base URLs of the metadata nodes. DMQ_METADATA=URL[,URL] replaces them.
IFS=',' read -r -a nodes <<<"${DMQ_METADATA:-http://localhost:9091,http://localhost:9092,http://localhost:9093}"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

die() {
    echo "FAILED: $*" >&2
    [ -s "$work/head" ] && sed 's/^/    /' "$work/head" >&2
    [ -s "$work/body" ] && sed 's/^/    /' "$work/body" >&2
    exit 1
}

# call METHOD URL [ARGUMENT...]: sends a request with curl and prints it. Sets `status`, and stores
# the headers and the body for the following functions.
call() {
    local method=$1 url=$2
    shift 2
    echo
    echo "\$ curl -X $method $url $*"
    status=$(curl --silent --show-error --max-time 10 -X "$method" "$url" "$@" \
        --dump-header "$work/head" --output "$work/body" --write-out '%{http_code}') || die "no response from $url"
    [ -e "$work/body" ] || : >"$work/body"
    echo "$status $(head -c 400 "$work/body")"
}

# header NAME: prints a header of the last response, or nothing if it is absent.
header() {
    sed -n "s/^$1: *//Ip" "$work/head" | tr -d '\r' | tail -n 1
}

# field NAME: prints the first string or number with this name in the JSON of the last response.
field() {
    grep -o "\"$1\":\(\"[^\"]*\"\|[0-9]*\)" "$work/body" | head -n 1 | sed 's/^[^:]*://; s/^"//; s/"$//'
}

# expect NAME ACTUAL EXPECTED: fails if the values differ.
expect() {
    [ "$2" = "$3" ] || die "$1 is '$2'; expected '$3'"
    echo "  ok: $1 is $2"
}

# Searches for the controller. Sets controller_id, controller_url and controller_term.
find_controller() {
    local node
    for node in "${nodes[@]}"; do
        if curl --silent --max-time 5 --output "$work/body" "$node/api/v1/metadata/controller" &&
            [ -n "$(field controllerUrl)" ]; then
            controller_id=$(field controllerId)
            controller_url=$(field controllerUrl)
            controller_term=$(field controllerTerm)
            return
        fi
    done
    die "none of these metadata nodes knows the controller: ${nodes[*]}"
}
