#!/usr/bin/env bash
# Tests backups and tiered storage with Azurite, Microsoft's emulator of Azure Blob Storage. Fails
# if a restored or tiered record differs from the original, or if objects are not deleted.
#
# usage: scripts/compat/azure.sh
#
# DMQ   path of the binary, target/release/dmq by default
#
# Installs Azurite in target/azurite. Needs node, npm, python3, curl and openssl. Takes about a
# minute. After a failure, the files of the clusters and of Azurite remain.
set -euo pipefail
cd "$(dirname "$0")/../.."

[ $# = 0 ] || { sed -n '5,7s/^# \{0,1\}//p' "$0" >&2; exit 2; }
export DMQ=${DMQ:-$PWD/target/release/dmq} LC_ALL=C
version=3.37.0
azurite=$PWD/target/azurite/$version
# The size of a part of a multipart upload, see crates/storage/object-storage/src/writer.rs.
part_bytes=$((16 << 20))
backups=az://dmq/backups/prod
records=az://dmq/records/prod
work=$(mktemp -d)
cluster=
server=

cleanup() {
    local status=$?
    [ -z "$cluster" ] || scripts/bench/our-cluster.sh stop "$cluster" || true
    [ -z "$server" ] || { kill "$server" && wait "$server"; } 2>/dev/null || true
    if [ "$status" = 0 ]; then rm -rf "$work"; else echo "the files are in $work" >&2; fi
}
trap cleanup EXIT

die() {
    echo "FAILED: $*" >&2
    exit 1
}

# run COMMAND...: runs a command, and prints its output only if it fails.
run() {
    "$@" >"$work/output" 2>&1 || { cat "$work/output" >&2; die "$*"; }
}

# refused TEXT COMMAND...: expects that a command fails, and that its output contains the text.
refused() {
    ! "${@:2}" >"$work/output" 2>&1 || die "${*:2} has succeeded"
    grep --quiet "$1" "$work/output" || { cat "$work/output" >&2; die "the error lacks '$1'"; }
}

# await COMMAND...: repeats a command for up to two minutes until it succeeds.
await() {
    local deadline=$((SECONDS + 120))
    until "$@" >"$work/output" 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { cat "$work/output" >&2; die "$*"; }
        sleep 0.5
    done
}

# azure METHOD PATH QUERY: sends a request for the container, independently of `dmq`.
azure() {
    curl --silent --show-error --fail --max-time 60 -X "$1" "$AZURE_ENDPOINT/dmq$2?$3&$signature"
}

# objects PREFIX: prints the size and the name of each object, the largest one last.
objects() {
    azure GET '' "restype=container&comp=list&prefix=$1" | python3 -c 'import sys
from xml.etree import ElementTree
for blob in ElementTree.parse(sys.stdin).iter("Blob"):
    print(blob.findtext("Properties/Content-Length"), blob.findtext("Name"))' | sort -n
}

# size PREFIX: prints the total size of the objects.
size() {
    objects "$1" | awk '{ sum += $1 } END { print sum + 0 }'
}

is_empty() {
    local found
    found=$(objects "$1") && echo "$found" && [ -z "$found" ]
}

# check_multipart PREFIX: fails unless the largest object was uploaded in several parts.
check_multipart() {
    local name
    name=$(objects "$1" | tail -n 1 | cut -d' ' -f2)
    azure GET "/$name" comp=blocklist >"$work/blocks"
    grep --quiet "<Size>$part_bytes</Size></Block><Block>" "$work/blocks" || die "$name has one part"
}

start_azurite() {
    # npm writes this file at the end of an installation.
    [ -e "$azurite/node_modules/.package-lock.json" ] ||
        run npm install --prefix "$azurite" --ignore-scripts --no-audit --no-fund "azurite@$version"
    # Settings of a real account must not apply.
    unset "${!AZURE_@}"
    AZURE_STORAGE_ACCOUNT_KEY=$(openssl rand -base64 32)
    export AZURE_STORAGE_ACCOUNT_NAME=dmqtest AZURE_STORAGE_ACCOUNT_KEY AZURE_ALLOW_HTTP=true
    AZURITE_ACCOUNTS=dmqtest:$AZURE_STORAGE_ACCOUNT_KEY \
        node "$azurite/node_modules/azurite/dist/src/blob/main.js" --blobHost 127.0.0.1 --blobPort 0 \
        --location "$work/azurite" --disableTelemetry >"$work/azurite.log" 2>&1 &
    server=$!
    await grep 'listens on' "$work/azurite.log"
    AZURE_ENDPOINT=$(sed -n 's/.*listens on //p' "$work/azurite.log")/dmqtest
    export AZURE_ENDPOINT
    # A shared access signature for the whole account.
    signature=$(python3 -c 'import base64, hmac, os, urllib.parse
fields = dict(sp="rwdlc", ss="b", srt="sco", st="", se="2099-01-01T00:00:00Z", sip="", spr="", sv="2019-12-12")
key = base64.b64decode(os.environ["AZURE_STORAGE_ACCOUNT_KEY"])
text = "\n".join(["dmqtest", *fields.values(), ""])
fields["sig"] = base64.b64encode(hmac.digest(key, text.encode(), "sha256"))
print(urllib.parse.urlencode({name: value for name, value in fields.items() if value}))')
    run azure PUT '' restype=container
}

# start_cluster NAME: stops the running cluster, and starts this one. It keeps its data.
start_cluster() {
    [ -z "$cluster" ] || scripts/bench/our-cluster.sh stop "$cluster"
    cluster=$work/$1
    export DMQ_SERVICES=$cluster/services.json
    DMQ_SET=remote.storage.url=$records,log.retention.check.interval.ms=1000 \
        scripts/bench/our-cluster.sh start "$cluster" >/dev/null
    await has_brokers
}

has_brokers() {
    [ "$("$DMQ" broker list | grep --count ONLINE)" = 3 ]
}

# produce PARTITION COUNT: writes random records of 1000 bytes to `orders`.
produce() {
    head -c $(($2 * 750)) /dev/urandom | base64 --wrap 1000 |
        run "$DMQ" produce orders --partition "$1" --header "count=$2"
}

# dump TOPIC: prints all records with their positions, timestamps and headers.
dump() {
    "$DMQ" consume "$1" --timeout 1m --format '%p %o %T %h %s\n' | sort
}

# compare TOPIC: fails unless the topic has exactly the original records.
compare() {
    dump "$1" >"$work/found"
    cmp "$work/expected" "$work/found" || die "$1 has other records than the original"
}

# is_cold: whether no broker has the first segment of partition 0 on its disk.
is_cold() {
    ! compgen -G "$cluster/broker-*/orders-0/00000000000000000000.log"
}

test_access() {
    local key
    run "$DMQ" backup check-store "$records"
    is_empty '' >/dev/null || die "the check has left objects"
    key=$(openssl rand -base64 32)
    refused '403 Forbidden' env "AZURE_STORAGE_ACCOUNT_KEY=$key" "$DMQ" backup check-store "$records"
    refused ContainerNotFound "$DMQ" backup list az://missing/prod
    echo "ok: the check passes; a wrong key and a missing container are reported"
}

test_backups() {
    local first before
    start_cluster old
    run "$DMQ" topic create orders --partitions 2 --config segment.bytes=20000000
    produce 0 25000
    produce 1 1000
    run "$DMQ" consume orders --group billing
    openssl rand -hex 32 >"$work/key"
    run "$DMQ" backup create "$backups" --key-file "$work/key"
    check_multipart backups/
    first=$(size backups/)
    produce 0 500
    produce 1 500
    run "$DMQ" backup create "$backups" --key-file "$work/key"
    # The small object of partition 1 is written again, together with the new records.
    [ "$(size backups/)" -lt $((first + 3000000)) ] || die "the second backup is not incremental"
    run "$DMQ" backup verify "$backups" --key-file "$work/key"
    run "$DMQ" backup verify "$backups" --quick
    echo "ok: a full and an incremental backup are created and verified"

    dump orders >"$work/expected"
    [ "$(wc -l <"$work/expected")" = 27000 ] || die "the original topic lacks records"
    start_cluster new
    run "$DMQ" backup restore "$backups" --key-file "$work/key"
    compare orders
    "$DMQ" consume orders --group billing >"$work/found" 2>"$work/output" || die "the group cannot read"
    [ "$(wc -l <"$work/found")" = 1000 ] || die "the group has other offsets"
    echo "ok: a new cluster has the same records, and the group continues at its offsets"

    run "$DMQ" backup create "$backups" --key-file "$work/key" --full
    before=$(size backups/)
    run "$DMQ" backup create "$backups" --key-file "$work/key" --full
    run "$DMQ" backup expire "$backups" --keep 0s --execute
    [ "$(size backups/)" -lt $((before + 1000000)) ] || die "expired objects remain"
    run "$DMQ" backup restore "$backups" --topic orders --as copy --read-only --key-file "$work/key"
    compare copy
    echo "ok: expired backups are deleted, and the last one has the same records"
}

test_tiered_storage() {
    ! is_cold >/dev/null || die "the first segment is missing before tiered storage is enabled"
    run "$DMQ" topic config orders -c remote.storage.enable=true -c local.retention.ms=1000
    await is_cold
    check_multipart records/
    # The restart empties the brokers' caches.
    start_cluster new
    compare orders
    echo "ok: the brokers read the same records from object storage"

    run "$DMQ" topic delete orders --purge
    await is_empty records/
    echo "ok: the objects of the deleted topic are deleted"
}

start_azurite
test_access
test_backups
test_tiered_storage
