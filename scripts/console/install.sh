#!/usr/bin/env bash
# Installs the npm packages of package-lock.json in target/console, unless they are up to date.
set -euo pipefail
cd "$(dirname "$0")/../.."
here=$PWD/scripts/console
build=$PWD/target/console
mkdir -p "$build"

# npm writes the second file at the end of an installation.
if ! cmp --quiet "$here/package-lock.json" "$build/package-lock.json" ||
    [ ! -e "$build/node_modules/.package-lock.json" ]; then
    cp "$here"/package*.json "$build"
    npm ci --silent --prefix "$build"
fi
