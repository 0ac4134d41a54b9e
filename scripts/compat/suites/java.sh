#!/usr/bin/env bash
# Runs Apache Kafka's own tests in Java and Scala: those in its test jars that use a cluster only as
# clients, and its programs that check a cluster.
#
# usage: scripts/compat/suites/java.sh [--short] [CLASS...]
#
# Example of a CLASS: kafka.server.JoinGroupRequestTest. `programs` runs the programs, and
# `programs::TransactionalMessageCopier` one of them.
#
# The jars come from Maven Central. Kafka's tests start Kafka's brokers. The classes in java/
# precede Kafka's on the class path and start a new cluster of DistributedMQ for each test instead.
# If the brokers of a test have an authorizer, the cluster has certificates and permissions, and
# clients without a login are the user under test (java/suites/Security.java).
# java/classes.txt lists the test classes, and java/programs.py runs the programs. For the classes
# of the tools, tests that request no cluster are omitted.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
needs java javac mvn
version=4.1.1
# After 4.0, many client tests moved to a jar that is not published. They come from this version.
older=4.0.1

fetch() {
    cmp --silent "$here/java/pom.xml" "$build/older/complete" && return
    rm -rf "$build/lib" "$build/older"
    mvn --quiet --batch-mode --file "$here/java/pom.xml" dependency:copy-dependencies -DincludeScope=runtime \
        "-DoutputDirectory=$build/lib" >&2
    mvn --quiet --batch-mode --file "$here/java/pom.xml" dependency:copy \
        "-Dartifact=org.apache.kafka:kafka_2.13:$older:jar:test" "-DoutputDirectory=$build/older" >&2
    mvn --quiet --batch-mode --file "$here/java/pom.xml" dependency:copy \
        "-Dartifact=org.apache.kafka:kafka-clients:$older:jar:test" "-DoutputDirectory=$build/older/clients" >&2
    cp "$here/java/pom.xml" "$build/older/complete"
}

compile() {
    rm -rf "$build/classes"
    mkdir -p "$build/classes"
    cp -r "$here/java/META-INF" "$build/classes"
    find "$here/java" -name '*.java' -print0 |
        xargs -0 javac -nowarn -d "$build/classes" -cp "$build/lib/*" >"$out/javac.log" 2>&1 || fail_with_log "$out/javac.log"
}

# junit CLASS: runs a test class in its own process, because some tests end their process.
junit() {
    local classes=$build/classes
    # These tests from 4.0 call a helper whose arguments have changed since then.
    [[ $1 != *ExpirationTest ]] || classes+=":$build/older/clients/*"
    mkdir -p "$out/$1/tmp"
    (cd "$out/$1" && java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 "-Ddmq=$(realpath "$DMQ")" "-Dslot=$SLOT" "-Dknown=$out/known" "-Djava.io.tmpdir=$out/$1/tmp" "-Dlist=$here/allow/java.txt" \
        "-Dlog4j2.configurationFile=$here/java/log4j2.properties" -Djunit.platform.reflection.search.useLegacySemantics=true -cp "$classes:$build/lib/*:$build/older/*" \
        org.junit.platform.console.ConsoleLauncher execute --select-class "$1" --include-classname '.*' --details=none --disable-banner \
        --disable-ansi-colors --reports-dir=. --config junit.jupiter.execution.timeout.default=120s \
        --config junit.jupiter.extensions.autodetection.enabled=true >junit.log 2>&1) || true
    # Removes clusters of tests that ended the process.
    rm -rf "$out/$1/tmp"
    [ -e "$out/$1/TEST-junit-jupiter.xml" ] || printf '<testsuite><testcase classname="%s" name="*"><failure message="the process ended before the tests did"/></testcase></testsuite>\n' \
        "$1" >"$out/$1/TEST-junit-jupiter.xml"
}

# all: prints the names of all test classes.
all() { grep -v '^ *#' "$here/java/classes.txt" && echo programs; }

fetch
installed
compile
selected_tests java all | sed 's/::.*//' | uniq >"$out/selected"
export DMQ out build here
export -f junit
sed '/^programs$/d' "$out/selected" | xargs -r -P 2 --process-slot-var=SLOT -I CLASS bash -c 'junit CLASS'
if grep -qx programs "$out/selected"; then
    cluster num.partitions=4
    mapfile -t programs < <(selected_tests java all | sed -n 's/^programs:://p')
    DMQ_SERVICES=$cluster_dir/services.json python3 "$here/java/programs.py" "$bootstrap" "$build/lib" "$out" "${programs[@]}"
fi
judge java "Apache Kafka $version, some tests of $older (Maven Central, test jars)" junit $(ls "$out"/*/TEST-junit-jupiter.xml "$out"/TEST-programs.xml 2>/dev/null)
finish
