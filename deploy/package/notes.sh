#!/usr/bin/env bash
# Prints the section of CHANGELOG.md for the version in Cargo.toml, and fails if there is none.
# A prerelease such as 0.2.0-rc.1 uses the section of 0.2.0.
set -euo pipefail

here=$(dirname "$0")
version=$("$here/version.sh")
version=${version%%-*}
notes=$(awk -v version="$version" '/^## / { found = $2 == version; next } found' "$here/../../CHANGELOG.md")
echo "${notes:?CHANGELOG.md has no section for $version; see docs/develop/releasing.md}"
