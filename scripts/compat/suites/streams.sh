#!/usr/bin/env bash
# Runs a Kafka Streams application with exactly_once_v2 during `dmq drill run kill-random-brokers`, and
# compares its output with that of an undisturbed run.
#
# usage: scripts/compat/suites/streams.sh
#
# Kafka's own test of this, EosIntegrationTest, is in no published jar. streams/ExactlyOnce.java
# replaces it. The jars are those of java.sh. `cargo xtask test` does not run this test.
#
# KILLS is the number of killed brokers, 30 by default. A quick run takes about 2 minutes and does
# not change the report:
#
#   KILLS=3 scripts/compat/suites/streams.sh kill-random-brokers
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs java javac mvn
jars=$PWD/target/suites/java
[ -e "$jars/older/complete" ] || INSTALL_ONLY=1 "$here/java.sh"
cluster
failure=''
echo "the output is in $out/streams.log"
java -Xmx512m -XX:+UseSerialGC -cp "$jars/lib/*" "-Dlog4j2.configurationFile=$here/java/log4j2.properties" \
    "$here/streams/ExactlyOnce.java" "$bootstrap" "$out/states" \
    "$DMQ" drill run kill-random-brokers --data-dir "$cluster_dir" --times "${KILLS:-30}" >"$out/streams.log" 2>&1 ||
    failure="<failure message=\"see $out/streams.log\"/>"
if [ -n "$failure" ]; then
    tail -30 "$out/streams.log" >&2
    failed=1
else
    sed -n '/outputs are equal$/p' "$out/streams.log"
fi
printf '<testsuite><testcase classname="ExactlyOnce" name="kill-random-brokers">%s</testcase></testsuite>\n' "$failure" >"$out/streams.xml"
judge streams "Kafka Streams 4.1.1 (Maven Central), tests of this project" junit "$out/streams.xml"
finish
