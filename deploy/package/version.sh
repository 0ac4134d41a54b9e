#!/usr/bin/env bash
# Prints the version in Cargo.toml. With a TAG, fails unless it is the tag of that version.
#
# usage: deploy/package/version.sh [TAG]
set -euo pipefail

version=$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"/\1/p' "$(dirname "$0")/../../Cargo.toml")
if [ $# -gt 0 ] && [ "$1" != "v$version" ]; then
    echo "the tag is $1, but Cargo.toml has version $version; see docs/develop/releasing.md" >&2
    exit 1
fi
echo "${version:?Cargo.toml has no version}"
