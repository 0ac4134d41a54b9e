#!/usr/bin/env bash
# Compares our Protobuf with protoc, Python's json_format and `buf breaking`. The test
# `clients::schema_formats::protobuf` starts this script and answers its requests.
#
#   scripts/compat/schemas/protobuf.sh COUNT     COUNT generated files and pairs of files
#   scripts/compat/schemas/protobuf.sh --install
#
# Needs python3 with venv.
set -euo pipefail
cd "$(dirname "$0")/../../.."
venv=$PWD/target/clients/protobuf-judge
if [ ! -e "$venv/complete" ]; then
    python3 -m venv --clear "$venv"
    "$venv/bin/pip" install --quiet --disable-pip-version-check buf-bin==1.75.0 grpcio-tools==1.86.1 protobuf==7.37.1 >&2
    touch "$venv/complete"
fi
[ "$1" != --install ] || exit 0
PATH=$venv/bin:$PATH exec python -B scripts/compat/schemas/protobuf_judge.py "$@"
