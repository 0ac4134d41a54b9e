#!/usr/bin/env bash
# Formats the scripts and styles of the console and of its tests with Prettier.
#
# usage: scripts/console/format.sh [--check]
set -euo pipefail
cd "$(dirname "$0")/../.."
scripts/console/install.sh
files=(crates/tools/console/{assets/*.{js,css},tests/pages/*.js} scripts/console/{,secure/}*.js)
target/console/node_modules/.bin/prettier --config scripts/console/.prettierrc.json --log-level warn \
    "${1:---write}" "${files[@]}"

if LC_ALL=C.UTF-8 grep -nE '^.{141}' "${files[@]}" >&2; then
    echo "These lines exceed 140 columns. Split the string or comment, or add a line break after '\${'." >&2
    exit 1
fi
