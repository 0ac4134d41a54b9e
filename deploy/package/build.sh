#!/usr/bin/env bash
# Builds the Debian package and the archive for this machine, in target/package or in DIR.
#
# usage: deploy/package/build.sh [--binary FILE] [--for-test] [DIR]
#
# --binary FILE   package this static program for amd64 or arm64, instead of compiling one
# --for-test      build only the Debian package, without compression, and accept a dynamic program
#
# Needs GoReleaser (https://goreleaser.com), `file`, and what compile.sh needs.
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
binary='' output=$root/target/package skip=before,docker,sign compression=xz
while [ $# -gt 0 ]; do
    case $1 in
    --binary) binary=${2:?a file} && shift 2 ;;
    --for-test) export DMQ_ALLOW_DYNAMIC=1 && skip+=,archive compression=none && shift ;;
    -*) sed -n '2,9s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
    *) output=$1 && shift ;;
    esac
done
for program in goreleaser file; do
    command -v "$program" >/dev/null || { echo "$program is missing; see docs/operate/install.md" >&2 && exit 1; }
done
[ -n "$binary" ] || binary=$("$root/deploy/package/compile.sh")

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
DMQ_PLATFORM=linux_amd64 DMQ_VERSION=$("$root/deploy/package/version.sh")
[[ $(file --brief --dereference "$binary") != *aarch64* ]] || DMQ_PLATFORM=linux_arm64
export DMQ_PLATFORM DMQ_VERSION DMQ_BINARIES=$work
mkdir "$work/$DMQ_PLATFORM"
ln -s "$(realpath "$binary")" "$work/$DMQ_PLATFORM/dmq"
# GoReleaser has no templates for these two fields.
sed -e "s|^dist: .*|dist: $work/dist|" -e "s|compression: xz|compression: $compression|" \
    "$root/.config/goreleaser.yml" >"$work/goreleaser.yml"
(cd "$root" && goreleaser release --snapshot --config "$work/goreleaser.yml" --skip "$skip")
mkdir -p "$output"
find "$work/dist" -maxdepth 1 -type f \( -name 'dmq_*' -o -name checksums.txt \) -exec mv -t "$output" {} +
ls -sh "$output"
