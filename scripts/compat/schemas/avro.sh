#!/usr/bin/env bash
# Starts Java's Avro library as a judge, which answers each line of its input with one line.
# avro/AvroJudge.java describes the lines. With --install, this only downloads and compiles.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../../.."
here=$PWD/scripts/compat/schemas/avro
build=$PWD/target/schema-judges/avro

if ! cat "$here/pom.xml" "$here/AvroJudge.java" | cmp --silent - "$build/complete"; then
    rm -rf "$build"
    mvn --quiet --batch-mode --file "$here/pom.xml" dependency:copy-dependencies \
        "-DoutputDirectory=$build/lib" </dev/null >&2
    javac -nowarn -d "$build/classes" -cp "$build/lib/*" "$here/AvroJudge.java" >&2
    cat "$here/pom.xml" "$here/AvroJudge.java" >"$build/complete"
fi
[ "${1:-}" = --install ] && exit
exec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dslf4j.internal.verbosity=ERROR \
    -cp "$build/classes:$build/lib/*" AvroJudge
