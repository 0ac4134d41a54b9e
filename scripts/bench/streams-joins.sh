#!/usr/bin/env bash
# Measures how long a streams group needs to become stable after an instance of Kafka Streams joins
# ten others. All instances run in one JVM, and the cluster has its default settings.
#
# usage: scripts/bench/streams-joins.sh [--kafka] [JOINS]
#
# JOINS is 10 by default; each takes about 10 s. --kafka measures Apache Kafka instead. DMQ is the path
# of the binary, target/release/dmq by default.
set -euo pipefail
cd "$(dirname "$0")/../.."
script=scripts/bench/our-cluster.sh
[ "${1:-}" != --kafka ] || { script=scripts/bench/kafka-cluster.sh && shift; }
out=target/bench-streams
source scripts/bench/lib.sh

measure() {
    java -Xmx1g -cp "$out:$jars/*" "-Dlog4j2.configurationFile=$jars/log4j2.properties" \
        Joins "$servers" "$dir/states" 10 "$1" 6
}

jars=$(scripts/compat/kafka-tools.sh jars)
javac -proc:none -d "$out" -cp "$jars/*" scripts/compat/suites/streams/*.java
with_cluster "$script" measure "${1:-10}"
exit "$failed"
