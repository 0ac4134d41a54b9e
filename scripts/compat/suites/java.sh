#!/usr/bin/env bash
# Runs Apache Kafka's own tests in Java and Scala: those in its test jars that use a cluster only as
# clients, and its programs that check a cluster.
#
# usage: scripts/compat/suites/java.sh [--short] [CLASS...]
#
# Example of a CLASS: kafka.server.JoinGroupRequestTest. `CLASS#testA|testB` runs only these methods.
# `programs` runs the programs, and `programs::TransactionalMessageCopier` one of them.
# JOBS is the number of classes that run at the same time, 2 by default.
#
# The jars come from Maven Central. Kafka's tests start Kafka's brokers. The classes in java/
# precede Kafka's on the class path and start a new cluster of DistributedMQ for each test instead.
# If the brokers of a test have an authorizer, the cluster has certificates and permissions, and
# clients without a login are the user under test (java/suites/Security.java).
# java/classes.txt lists the test classes, and java/programs.py runs the programs. For the classes
# of the tools, tests that request no cluster are omitted. java/older-classes.txt lists the tests
# that the current release does not publish.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs java javac mvn
version=$("$here/../kafka-tools.sh" version)
# With each release, more tests move to a jar that is not published. They come from these releases,
# and run with the clients of the first one, because they use classes that have changed since then.
older=4.1.1 oldest=4.0.1

maven() { mvn --quiet --batch-mode --file "$here/java/pom.xml" "-P$profile" "-Dkafka=$release" "$@" >&2; }

# fetch PROFILE RELEASE DIRECTORY: downloads the jars of a profile in java/pom.xml.
fetch() {
    local profile=$1 release=$2 dir=$3 wanted
    wanted=$(echo "$release $oldest" && cat "$here/java/pom.xml")
    [ "$(cat "$dir/complete" 2>/dev/null)" != "$wanted" ] || return 0
    rm -rf "$dir"
    maven dependency:copy-dependencies -DincludeScope=runtime "-DoutputDirectory=$dir"
    if [ "$profile" = older ]; then
        maven dependency:copy "-Dartifact=org.apache.kafka:kafka_2.13:$oldest:jar:test" "-DoutputDirectory=$dir/oldest"
        maven dependency:copy "-Dartifact=org.apache.kafka:kafka-clients:$oldest:jar:test" "-DoutputDirectory=$dir/oldest/clients"
    fi
    echo "$wanted" >"$dir/complete"
}

compile() {
    rm -rf "$build/classes"
    mkdir -p "$build/classes"
    cp -r "$here/java/META-INF" "$build/classes"
    find "$here/java" -name '*.java' -print0 |
        xargs -0 javac -nowarn -d "$build/classes" -cp "$build/lib/*" >"$out/javac.log" 2>&1 || fail_with_log "$out/javac.log"
}

# junit CLASS[#METHODS]: runs a test class in its own process, because some tests end their process.
junit() {
    local class=${1%#*} jars="$build/lib/*" methods=()
    local dir=$out/$class
    if grep -qxF -e "$1" -e "$class" "$here/java/older-classes.txt"; then
        jars="$build/older/*:$build/older/oldest/*" dir+=-older
        # These tests from 4.0 call a helper whose arguments have changed since then.
        [[ $class != *ExpirationTest ]] || jars="$build/older/oldest/clients/*:$jars"
    fi
    [[ $1 != *#* ]] || methods=(--include-methodname ".*#(${1#*#})")
    mkdir -p "$dir/tmp"
    (cd "$dir" && java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-Ddmq=$(realpath "$DMQ")" "-Dslot=$SLOT" "-Dknown=$out/known" "-Djava.io.tmpdir=$dir/tmp" "-Dlist=$here/allow/java.txt" \
        "-Dlog4j2.configurationFile=$here/java/log4j2.properties" -Djunit.platform.reflection.search.useLegacySemantics=true -cp "$build/classes:$jars" \
        org.junit.platform.console.ConsoleLauncher execute --select-class "$class" "${methods[@]}" --include-classname '.*' --details=none --disable-banner \
        --disable-ansi-colors --reports-dir=. --config junit.jupiter.execution.timeout.default=120s \
        --config junit.jupiter.extensions.autodetection.enabled=true >junit.log 2>&1) || true
    # Removes clusters of tests that ended the process.
    rm -rf "$dir/tmp"
    [ -e "$dir/TEST-junit-jupiter.xml" ] || printf '<testsuite><testcase classname="%s" name="*"><failure message="the process ended before the tests did"/></testcase></testsuite>\n' \
        "$class" >"$dir/TEST-junit-jupiter.xml"
}

# all: prints the names of all test classes.
all() { grep -hv '^#' "$here/java/classes.txt" "$here/java/older-classes.txt" && echo programs; }

fetch current "$version" "$build/lib"
[ -n "$short" ] || fetch older "$older" "$build/older"
installed
compile
selected_tests java all | sed 's/::.*//' | uniq >"$out/selected"
export DMQ out build here
export -f junit
sed '/^programs$/d' "$out/selected" | xargs -r -P "${JOBS:-2}" --process-slot-var=SLOT -n 1 bash -c 'junit "$1"' junit
if grep -qx programs "$out/selected"; then
    cluster num.partitions=4 group.streams.initial.rebalance.delay.ms=0
    mapfile -t programs < <(selected_tests java all | sed -n 's/^programs:://p')
    DMQ_SERVICES=$cluster_dir/services.json python3 "$here/java/programs.py" "$bootstrap" "$build" "$out" "${programs[@]}"
fi
judge java "Apache Kafka $version, some tests of $older and $oldest (Maven Central, test jars)" junit $(ls "$out"/*/TEST-junit-jupiter.xml "$out"/TEST-programs.xml 2>/dev/null)
finish
