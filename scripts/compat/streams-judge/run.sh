#!/usr/bin/env bash
# Starts the classes of Kafka's coordinator for streams groups as a judge, which answers each line
# of its input with one line. StreamsJudge.java describes the lines.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
jars=$("$here/../kafka-tools.sh" jars </dev/null)
exec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-Dlog4j2.configurationFile=$jars/log4j2.properties" \
    -cp "$jars/*" "$here/StreamsJudge.java"
