#!/usr/bin/env bash
# Runs a command for which the kernel starts arm64 programs in QEMU, also as child processes.
#
# usage: with-arm64.sh COMMAND...
#
# Needs Debian's qemu-user-static. If the machine has not registered it, this needs root and Linux 6.7,
# and registers it only for a new user namespace.
set -euo pipefail

formats=/proc/sys/fs/binfmt_misc
if [ "$(uname -m)" = aarch64 ] || [ -e $formats/qemu-aarch64 ]; then exec "$@"; fi

# Only a process outside the namespace can map all users, which Postgres needs.
coproc holder { exec unshare --user sh -c 'echo ready && exec cat'; }
read -r _ <&"${holder[0]}"
# shellcheck disable=SC2154  # set by coproc
process=/proc/$holder_PID
for map in uid_map gid_map; do echo '0 0 65536' >"$process/$map"; done
# shellcheck disable=SC2016  # expanded by the inner shell
nsenter --user="$process/ns/user" unshare --mount sh -c \
    'mount -t binfmt_misc none "$0" && cat /usr/lib/binfmt.d/qemu-aarch64.conf >"$0/register" && exec "$@"' \
    $formats "$@"
