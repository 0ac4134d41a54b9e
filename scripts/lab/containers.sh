#!/usr/bin/env bash
# Tests the image and the Compose files with Docker. README.md lists what it needs.
#
# usage: DMQ=FILE containers.sh [PYTEST_OPTION]...              in a new lab
#        DMQ=FILE LAB=DIR containers.sh [PYTEST_OPTION]...      in a running lab
#
# --rounds N   how often the commands in the header of each Compose file run (default 20)
set -euo pipefail

here=$(dirname "$(realpath "$0")")

if [ -n "${INSIDE_LAB:-}" ]; then
    "$here/images.sh" "$1/images" >/dev/null
    "$here/lab.sh" load "$1/images/postgres.tar"
    MODULES=$1 PYTHONDONTWRITEBYTECODE=1 exec python3 -m pytest "$here/containers" "${@:2}"
fi

"$here/lab.sh" check
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The lab has no route to the registries of the Testcontainers modules.
npm install --silent --ignore-scripts --prefix "$work" @testcontainers/kafka@12.2.0
cp "$here/containers/kafka_module.go" "$work"
(cd "$work" && go mod init module && go get github.com/testcontainers/testcontainers-go/modules/kafka@v0.45.0 &&
    go build kafka_module.go)
mvn --quiet --batch-mode --file "$here/containers/pom.xml" dependency:copy-dependencies -DoutputDirectory="$work/jars"
if [ -n "${LAB:-}" ]; then
    "$here/lab.sh" run "$here/containers.sh" "$work" "$@"
else
    "$here/lab.sh" with docker "$here/containers.sh" "$work" "$@"
fi
