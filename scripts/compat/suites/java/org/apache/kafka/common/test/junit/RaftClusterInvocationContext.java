package org.apache.kafka.common.test.junit;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.common.utils.internals.Exit;
import org.apache.kafka.server.fault.FaultHandlerException;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.TestTemplateInvocationContext;
import suites.Cluster;
import suites.BrokerMock;

/**
 * Replaces Kafka's class of the same name, because it precedes it on the class path. Kafka's class
 * starts a Kafka cluster for each `@ClusterTest`; this one starts a cluster of DistributedMQ.
 */
public class RaftClusterInvocationContext implements TestTemplateInvocationContext {
    private final String name;
    private final ClusterConfig config;
    private final boolean isCombined;

    /** Called by ClusterTestExtensions. */
    public RaftClusterInvocationContext(String name, ClusterConfig config, boolean isCombined) {
        this.name = name;
        this.config = config;
        this.isCombined = isCombined;
    }

    @Override
    public String getDisplayName(int index) {
        String tags = config.displayTags().stream().sorted().collect(Collectors.joining(","));
        return "%s %s%s%s".formatted(name, isCombined ? "combined" : "isolated", tags.isEmpty() ? "" : " ", tags);
    }

    @Override
    public List<Extension> getAdditionalExtensions() {
        DmqCluster instance = new DmqCluster(config);
        if (isCombined && config.clusterTypes().contains(Type.KRAFT)) {
            ExecutionCondition never = context -> ConditionEvaluationResult.disabled("omitted: brokers and controllers are always separate processes, so this repeats another test");
            return List.of(never, new ClusterInstanceParameterResolver(instance));
        }
        BeforeEachCallback before = context -> {
            // A command that would exit fails the test, unless the test replaces this procedure.
            if (context.getRequiredTestClass().getName().startsWith("org.apache.kafka.tools.")) {
                Exit.setExitProcedure((status, message) -> {
                    throw new IllegalStateException("the command exited with status %d: %s".formatted(status, message));
                });
            }
            // These tests expect that offsets end with their topic. By default, both can be restored for a day.
            if (context.getRequiredTestClass().getSimpleName().equals("OffsetFetchRequestTest")) {
                instance.defaults.put("log.deletion.retention.ms", "0");
            }
            // These tests commit offsets while one of two replicas is down, which Kafka's default allows.
            if (context.getRequiredTestMethod().getName().matches("testDescribeConsumerGroupWithoutLeaders|testResetOffsetsWithOfflinePartitionNotInResetTarget")) {
                instance.defaults.put("min.insync.replicas", "1");
            }
            if (config.isAutoStart()) {
                instance.start();
            }
        };
        AfterTestExecutionCallback after = context -> {
            boolean isIdle = instance.isIdle() && context.getExecutionException().isEmpty();
            instance.stop();
            // Such a test would pass without a cluster.
            Assumptions.assumeFalse(isIdle, "the test sends no request to a broker");
        };
        return List.of(before, after, new ClusterInstanceParameterResolver(instance));
    }

    /** The cluster in the form that the tests expect. */
    private static final class DmqCluster implements ClusterInstance {
        private final ClusterConfig config;
        private final Map<Integer, KafkaBroker> brokers = new TreeMap<>();
        private final Map<String, String> defaults = new HashMap<>();
        private Cluster cluster;
        private long requestsBefore;
        private boolean stopped;

        DmqCluster(ClusterConfig config) {
            this.config = config;
        }

        @Override
        public void start() {
            Map<Integer, Map<String, String>> all = new TreeMap<>();
            IntStream.range(0, config.numBrokers()).forEach(id -> {
                Map<String, String> settings = new HashMap<>(defaults);
                settings.putAll(config.serverProperties());
                settings.putAll(config.perServerOverrideProperties().getOrDefault(id, Map.of()));
                all.put(id, settings);
            });
            cluster = new Cluster(all);
            cluster.start();
            all.forEach((id, settings) -> brokers.put(id, BrokerMock.in(cluster, id, BrokerMock.config(id, settings))));
            requestsBefore = cluster.handledRequests();
        }

        /** Whether no broker has received a request since the start. */
        boolean isIdle() {
            return cluster == null || !stopped && cluster.handledRequests() == requestsBefore;
        }

        @Override
        public boolean started() {
            return cluster != null;
        }

        @Override
        public void stop() {
            if (cluster != null && !stopped) {
                cluster.close();
            }
            stopped = true;
        }

        @Override
        public boolean stopped() {
            return stopped;
        }

        @Override
        public Type type() {
            return Type.KRAFT;
        }

        @Override
        public ClusterConfig config() {
            return config;
        }

        @Override
        public Map<Integer, KafkaBroker> brokers() {
            return brokers;
        }

        @Override
        public Map<Integer, KafkaBroker> aliveBrokers() {
            return brokers.entrySet().stream().filter(entry -> cluster.isAlive(entry.getKey()))
                .collect(Collectors.toMap(Map.Entry::getKey, Map.Entry::getValue));
        }

        @Override
        public Set<GroupProtocol> supportedGroupProtocols() {
            return Set.of(GroupProtocol.CLASSIC, GroupProtocol.CONSUMER);
        }

        @Override
        public String bootstrapServers() {
            return cluster.bootstrap();
        }

        @Override
        public String clusterId() {
            return cluster.with(admin -> admin.describeCluster().clusterId().get());
        }

        @Override
        public ListenerName clientListener() {
            return config.brokerListenerName();
        }

        @Override
        public void shutdownBroker(int id) {
            cluster.stopBroker(id);
        }

        @Override
        public void startBroker(int id) {
            cluster.startBroker(id);
        }

        @Override
        public void restartBroker(int id, Map<String, Object> settings) {
            throw new UnsupportedOperationException("a restart with other settings");
        }

        @Override
        public void restartBrokersWithSwappedClientListenerPorts(int first, int second) {
            throw new UnsupportedOperationException("a restart with other ports");
        }

        @Override
        public Map<String, Object> setClientSslConfig(Map<String, Object> settings) {
            return settings;
        }

        @Override
        public void waitForReadyBrokers() {
            // `start` already waits for them.
        }

        @Override
        public void waitTopicCreation(String topic, int partitions) {
            waitForTopic(topic, partitions);
            Cluster.await("every broker knows " + topic, () -> aliveBrokers().values().stream().allMatch(broker -> broker.metadataCache().contains(topic)));
        }

        /** Tests of older releases call this method. */
        public void waitForTopic(String topic, int partitions) {
            Cluster.await(topic + " has " + partitions + " partitions", () -> partitions(topic) == partitions);
        }

        @Override
        public void waitTopicDeletion(String topic) {
            waitForTopic(topic, 0);
        }

        private int partitions(String topic) {
            return cluster.with(admin -> {
                try {
                    return (int) admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().stream()
                        .filter(partition -> partition.leader() != null || partition.replicas().stream().allMatch(Node::isEmpty)).count();
                } catch (ExecutionException unknown) {
                    return 0;
                }
            });
        }

        @Override
        public Optional<FaultHandlerException> firstFatalException() {
            return Optional.empty();
        }

        @Override
        public Optional<FaultHandlerException> firstNonFatalException() {
            return Optional.empty();
        }

        @Override
        public Set<Integer> controllerIds() {
            return Set.of(Cluster.METADATA_NODE);
        }

        // Controllers of DistributedMQ do not speak the Kafka protocol.

        @Override
        public Map<Integer, ControllerServer> controllers() {
            // Tests request the controller by its id to look up topics. It is not among the values,
            // because Kafka's helpers would read the log of each one.
            return new HashMap<>() {
                @Override
                public ControllerServer get(Object id) {
                    return BrokerMock.controllerOf(cluster);
                }
            };
        }

        @Override
        public ListenerName controllerListenerName() {
            return config.controllerListenerName();
        }

        @Override
        public String bootstrapControllers() {
            throw new UnsupportedOperationException("controllers do not speak the Kafka protocol");
        }

        @Override
        public List<Integer> controllerBoundPorts() {
            throw new UnsupportedOperationException("controllers do not speak the Kafka protocol");
        }
    }
}
