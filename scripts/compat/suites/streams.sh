#!/usr/bin/env bash
# Runs a Kafka Streams application with exactly_once_v2.
#
# usage: scripts/compat/suites/streams.sh [--short] [TEST...]
#
# ExactlyOnce::classic   runs during `dmq drill run kill-random-brokers`, and compares the output with
#                        that of an undisturbed run
# ExactlyOnce::streams   the same with group.protocol=streams, and instances are killed, too
# Joins::streams         an instance joins a running application with group.protocol=streams
#
# Kafka's own test of this, EosIntegrationTest, is in no published jar. The programs in streams/
# replace it.
#
# KILLS is the number of killed brokers, and that of killed instances: 30 by default. A quick run takes
# about 2 minutes and does not change the report:
#
#   KILLS=3 scripts/compat/suites/streams.sh ExactlyOnce::streams
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs java javac mvn
jars=$("$here/../kafka-tools.sh" jars)
installed
javac -J-XX:TieredStopAtLevel=1 -proc:none -d "$out/classes" -cp "$jars/*" "$here"/streams/*.java >"$out/javac.log" 2>&1 ||
    fail_with_log "$out/javac.log"

program() {
    java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$out/classes:$jars/*" \
        "-Dlog4j2.configurationFile=$jars/log4j2.properties" "$@"
}

# exactly_once PROTOCOL KILLED_INSTANCES. Each drill kills three brokers in turn, and then all at once.
exactly_once() {
    program ExactlyOnce "$bootstrap" "$1" "$cluster_dir/states" "$2" $(((${KILLS:-30} + 2) / 3)) \
        "$DMQ" drill run kill-random-brokers --data-dir "$cluster_dir" --times 3
}

run_test() {
    case $1 in
    ExactlyOnce::classic) exactly_once classic 0 ;;
    ExactlyOnce::streams)
        # The tasks of a killed instance wait for the end of its session.
        "$DMQ" cluster config --config group.streams.min.session.timeout.ms=6000 --services "$cluster_dir/services.json" &&
            "$DMQ" group config disturbed --config streams.session.timeout.ms=6000 --config streams.num.standby.replicas=1 \
                --services "$cluster_dir/services.json" &&
            exactly_once streams "${KILLS:-30}"
        ;;
    Joins::streams) program Joins "$bootstrap" "$cluster_dir/states" 1 1 0 ;;
    *) echo "unknown test '$1'" && false ;;
    esac
}

cases=''
for test in $(selected_tests streams echo ExactlyOnce::classic ExactlyOnce::streams Joins::streams); do
    cluster group.streams.initial.rebalance.delay.ms=0
    log=$out/${test/::/-}.log failure='' begun=$SECONDS
    echo "the output is in $log"
    if run_test "$test" >"$log" 2>&1; then
        sed -n '/outputs are equal$/p' "$log"
    else
        tail -30 "$log" >&2
        failure="<failure message=\"see $log\"/>" failed=1
    fi
    cases+="<testcase classname=\"${test%::*}\" name=\"${test#*::}\" time=\"$((SECONDS - begun))\">$failure</testcase>"
done
echo "<testsuite>$cases</testsuite>" >"$out/streams.xml"
judge streams "Kafka Streams $("$here/../kafka-tools.sh" version) (Maven Central), tests of this project" junit "$out/streams.xml"
finish
