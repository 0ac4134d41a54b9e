#!/usr/bin/env bash
# Tests the Helm chart on Kubernetes. README.md lists what it needs.
#
# usage: DMQ=FILE kubernetes.sh [PYTEST_OPTION]...              in a new lab
#        DMQ=FILE LAB=DIR kubernetes.sh [PYTEST_OPTION]...      in a running lab
set -euo pipefail

here=$(dirname "$(realpath "$0")")

if [ -n "${INSIDE_LAB:-}" ]; then
    "$here/lab.sh" load "$1"/{dmq,postgres}.tar
    PYTHONDONTWRITEBYTECODE=1 exec python3 -m pytest "$here/kubernetes" "${@:2}"
fi

"$here/lab.sh" check
images=$(mktemp -d)
trap 'rm -rf "$images"' EXIT
"$here/images.sh" "$images" dmq postgres >/dev/null
if [ -n "${LAB:-}" ]; then
    "$here/lab.sh" run "$here/kubernetes.sh" "$images" "$@"
else
    DNS_CACHE=30 "$here/lab.sh" with kubernetes "$here/kubernetes.sh" "$images" "$@"
fi
