#!/usr/bin/env bash
# Installs the Debian package, starts a metadata node and a broker as their systemd units describe, writes and reads a
# record, and stops them. Changes nothing on this machine: root installs into a temporary copy of the file system. Without
# the permission to mount one, the package is installed into an empty directory, where its own scripts do nothing.
#
# usage: deploy/package/test.sh PACKAGE [FILE]      FILE replaces /etc/dmq/services.json; it contains node 1 and broker 101
set -euo pipefail

# Runs this script in an overlay over the file system, which ends with the namespace.
run_on_copy() {
    local copy=$1
    mount -t tmpfs tmpfs "$copy"
    mkdir "$copy"/{changes,work,system}
    mount -t overlay overlay -o "lowerdir=/,upperdir=$copy/changes,workdir=$copy/work" "$copy/system"
    mount --rbind /proc "$copy/system/proc"
    mount --rbind /dev "$copy/system/dev"
    mkdir "$copy/system/package"
    cp "$0" "$copy/system/package/test.sh"
    cp "$2" "$copy/system/package/dmq.deb"
    [ -z "$3" ] || cp "$3" "$copy/system/package/services.json"
    chroot "$copy/system" /package/test.sh --installed "$3"
}

die() {
    echo "FAILED: $*" >&2
    tail -n 20 "$logs"/* >&2 || true
    exit 1
}

clean_up() {
    [ ${#pids[@]} = 0 ] || kill -KILL "${pids[@]}" 2>/dev/null || true
    rm -rf "$logs" "$root"
}

# start UNIT ID: runs the command of a systemd unit.
start() {
    local command
    command=" $(sed -n 's/^ExecStart=//p' "$root/usr/lib/systemd/system/$1@.service")"
    command=${command//%i/$2}
    # shellcheck disable=SC2086  # the command consists of words
    "${user[@]}" ${command// \// $root/} >"$logs/$1" 2>&1 &
    pids+=($!)
}

case ${1:?a Debian package} in
--copy)
    run_on_copy "${@:2}"
    exit
    ;;
--installed) package=/package/dmq.deb services=${2:+/package/services.json} root='' ;;
*)
    package=$1 services=${2:-}
    if [ "$(id -u)" = 0 ] && unshare --mount true 2>/dev/null; then
        copy=$(mktemp -d)
        trap 'rmdir "$copy"' EXIT
        unshare --mount "$0" --copy "$copy" "$package" "$services"
        exit
    fi
    root=$(mktemp -d)
    ;;
esac

logs=$(mktemp -d)
user=() pids=()
trap clean_up EXIT
if [ -z "$root" ]; then
    dpkg --install "$package"
    user=(setpriv --reuid=dmq --regid=dmq --init-groups)
else
    mkdir -p "$root/var/lib/dpkg/info" "$root/var/lib/dpkg/updates" "$root/var/lib/dmq"
    : >"$root/var/lib/dpkg/status"
    dpkg --root="$root" --log=/dev/null --force-not-root --force-bad-path --force-script-chrootless --force-depends \
        --install "$package"
fi
[ -z "$services" ] || cat "$services" >"$root/etc/dmq/services.json"
export DMQ_SERVICES=$root/etc/dmq/services.json
dmq=$root/usr/bin/dmq

start dmq-metadata-node 1
start dmq-broker 101
SECONDS=0
until "$dmq" cluster status >"$logs/status" 2>&1; do
    [ $SECONDS -lt 60 ] || die "the cluster is not healthy after 60 s"
    sleep 0.2
done
"$dmq" topic create packaged || die "no topic can be created"
echo hello | "$dmq" produce packaged || die "no record can be written"
[ "$("$dmq" consume packaged)" = hello ] || die "the record cannot be read"

# The broker stops first, so that it can transfer its partitions.
for pid in "${pids[1]}" "${pids[0]}"; do
    kill -TERM "$pid"
    wait "$pid" || die "a server exited with $? after SIGTERM"
done
pids=()
echo "package passed"
