#!/usr/bin/env bash
# Runs Apache Kafka's console tools with any cluster. Needs Java 25, and mvn.
#
# usage: scripts/compat/kafka-tools.sh TOOL ARGUMENT...      the same as kafka-TOOL.sh of Kafka:
#
#        scripts/compat/kafka-tools.sh topics --bootstrap-server localhost:19092 --list
#        scripts/compat/kafka-tools.sh console-producer --bootstrap-server localhost:19092 --topic orders
#        scripts/compat/kafka-tools.sh jars                  installs Kafka and prints its directory
#        scripts/compat/kafka-tools.sh version               prints the release of Kafka
set -euo pipefail

# The release of Kafka for all tests and benchmarks.
KAFKA=4.4.0
jars=$(cd "$(dirname "$0")/../.." && pwd)/target/kafka-$KAFKA
# A tool needs only one core and little memory. It also starts faster with these options.
java=(java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$jars/*"
    "-Dlog4j2.configurationFile=$jars/log4j2.properties")

install() {
    [ -e "$jars/complete" ] && [ -e "$jars/kafka-tools-$KAFKA.jar" ] && return
    local pom
    pom=$(mktemp -d)
    cat >"$pom/pom.xml" <<XML
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion><groupId>tools</groupId><artifactId>kafka</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>$KAFKA</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>$KAFKA</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>$KAFKA</version></dependency>
    <dependency><groupId>org.apache.logging.log4j</groupId><artifactId>log4j-slf4j-impl</artifactId><version>2.25.5</version></dependency>
  </dependencies>
</project>
XML
    mvn --quiet --batch-mode --file "$pom/pom.xml" dependency:copy-dependencies -DincludeScope=runtime \
        "-DoutputDirectory=$jars" >&2
    rm -rf "$pom"
    # The tools write results to the standard output. Only errors of the libraries go to the
    # standard error.
    cat >"$jars/log4j2.properties" <<'CONF'
rootLogger.level=ERROR
rootLogger.appenderRef.err.ref=ERR
appender.err.type=Console
appender.err.name=ERR
appender.err.target=SYSTEM_ERR
appender.err.layout.type=PatternLayout
appender.err.layout.pattern=%d %p %m (%c)%n
CONF
    # An archive of the classes that a tool loads (JEP 350) shortens each start by a third. This
    # request fails at once, and the tools also work without the archive.
    "${java[@]}" "-XX:ArchiveClassesAtExit=$jars/classes.jsa" "$(class_of topics)" --list --bootstrap-server 127.0.0.1:1 \
        --command-config <(printf '%s=1\n' default.api.timeout.ms request.timeout.ms) >/dev/null 2>&1 || true
    touch "$jars/complete"
}

class_of() {
    case $1 in
    topics) echo org.apache.kafka.tools.TopicCommand ;;
    configs) echo org.apache.kafka.tools.ConfigCommand ;;
    acls) echo org.apache.kafka.tools.AclCommand ;;
    console-producer) echo org.apache.kafka.tools.ConsoleProducer ;;
    console-consumer) echo org.apache.kafka.tools.consumer.ConsoleConsumer ;;
    console-share-consumer) echo org.apache.kafka.tools.consumer.ConsoleShareConsumer ;;
    groups) echo org.apache.kafka.tools.GroupsCommand ;;
    share-groups) echo org.apache.kafka.tools.consumer.group.ShareGroupCommand ;;
    streams-groups) echo org.apache.kafka.tools.streams.StreamsGroupCommand ;;
    streams-application-reset) echo org.apache.kafka.tools.StreamsResetter ;;
    consumer-groups) echo org.apache.kafka.tools.consumer.group.ConsumerGroupCommand ;;
    get-offsets) echo org.apache.kafka.tools.GetOffsetShell ;;
    delete-records) echo org.apache.kafka.tools.DeleteRecordsCommand ;;
    leader-election) echo org.apache.kafka.tools.LeaderElectionCommand ;;
    reassign-partitions) echo org.apache.kafka.tools.reassign.ReassignPartitionsCommand ;;
    log-dirs) echo org.apache.kafka.tools.LogDirsCommand ;;
    metadata-quorum) echo org.apache.kafka.tools.MetadataQuorumCommand ;;
    features) echo org.apache.kafka.tools.FeatureCommand ;;
    broker-api-versions) echo org.apache.kafka.tools.BrokerApiVersionsCommand ;;
    cluster) echo org.apache.kafka.tools.ClusterTool ;;
    producer-perf-test) echo org.apache.kafka.tools.ProducerPerformance ;;
    consumer-perf-test) echo org.apache.kafka.tools.ConsumerPerformance ;;
    share-consumer-perf-test) echo org.apache.kafka.tools.ShareConsumerPerformance ;;
    verifiable-share-consumer) echo org.apache.kafka.tools.VerifiableShareConsumer ;;
    verifiable-producer) echo org.apache.kafka.tools.VerifiableProducer ;;
    verifiable-consumer) echo org.apache.kafka.tools.VerifiableConsumer ;;
    dump-log) echo org.apache.kafka.tools.DumpLogSegments ;;
    transactions) echo org.apache.kafka.tools.TransactionsCommand ;;
    *) echo "unknown tool '$1'; the tools are:" $(sed -n 's/^    \([a-z-]*\)) echo org.*/\1/p' "$0") >&2; return 2 ;;
    esac
}

[ $# -gt 0 ] || { sed -n '2,9s/^# \{0,1\}//p' "$0" >&2; exit 2; }
tool=$1
shift
if [ "$tool" = version ]; then
    echo "$KAFKA"
elif [ "$tool" = jars ]; then
    install
    echo "$jars"
else
    class=$(class_of "$tool")
    install
    # Java ignores the archive of another version, but would say so on the standard output.
    [ ! -e "$jars/classes.jsa" ] || java+=("-XX:SharedArchiveFile=$jars/classes.jsa" '-Xlog:cds*=off')
    exec "${java[@]}" "$class" "$@"
fi
