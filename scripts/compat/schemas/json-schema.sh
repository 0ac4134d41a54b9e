#!/usr/bin/env bash
# Prints the cases of json_schema_cases.py. Usage: json-schema.sh --install | suite | pairs COUNT
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
build=$here/../../../target/schemas/json-schema
mkdir -p "$build"
(
    flock 9
    [ ! -e "$build/venv/complete" ] || exit 0
    python3 -m venv --clear "$build/venv"
    "$build/venv/bin/pip" install --quiet --disable-pip-version-check \
        jsonschema==4.26.0 hypothesis==6.179.0 hypothesis-jsonschema==0.23.3
    touch "$build/venv/complete"
) 9>"$build/lock" >&2
[ "${1:-}" != --install ] || exit 0
# Hypothesis writes its caches to the current directory.
cd "$build"
PYTHONDONTWRITEBYTECODE=1 PYTHONHASHSEED=0 exec venv/bin/python "$here/json_schema_cases.py" "$@"
