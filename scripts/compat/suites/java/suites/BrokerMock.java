package suites;

import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import kafka.network.SocketServer;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaApis;
import kafka.server.KafkaConfig;
import kafka.server.ReplicaManager;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;
import org.mockito.Mockito;
import org.mockito.invocation.InvocationOnMock;
import org.mockito.stubbing.Answer;
import scala.Option;

/**
 * Mocks for the broker objects that Kafka's tests use. They return the address, the settings, and
 * the topics and replicas of a real broker, and they stop and start it. Access to any other
 * internals fails the test.
 *
 * <p>The mocks also serve the tests of older releases. Methods whose types differ between the
 * releases are matched by name.
 */
public final class BrokerMock {
    /** The protocol does not return this epoch to clients. */
    private static final int UNKNOWN_EPOCH = -1;

    private BrokerMock() {
    }

    /** Creates a mock for a broker of the cluster. */
    public static BrokerServer in(Cluster cluster, int id, KafkaConfig config) {
        SocketServer socket = Mockito.mock(SocketServer.class, BrokerMock::unsupported);
        Mockito.doAnswer(call -> cluster.port(id)).when(socket).boundPort(Mockito.any());
        BrokerServer broker = Mockito.mock(BrokerServer.class, call -> part(cluster, id, call));
        Mockito.doReturn(socket).when(broker).socketServer();
        Mockito.doAnswer(call -> cluster.port(id)).when(broker).boundPort(Mockito.any());
        Mockito.doReturn(config).when(broker).config();
        KafkaApis apis = Mockito.mock(KafkaApis.class, call -> part(cluster, id, call));
        Mockito.doReturn(Cluster.ID).when(apis).clusterId();
        Mockito.doReturn(id).when(apis).brokerId();
        Mockito.doReturn(apis).when(broker).dataPlaneRequestProcessor();
        Mockito.doAnswer(call -> cluster.isAlive(id) ? BrokerState.RUNNING : BrokerState.NOT_RUNNING).when(broker).brokerState();
        ReplicaManager replicas = ReplicaMocks.of(cluster, id);
        Mockito.doReturn(replicas).when(broker).replicaManager();
        Mockito.doReturn(Cluster.ID).when(broker).clusterId();
        var authorizer = Option.apply(Plugin.wrapInstance(new AclClient(cluster), null, "authorizer.class.name"));
        Mockito.doReturn(authorizer).when(broker).authorizerPlugin();
        Mockito.doReturn(authorizer).when(apis).authorizerPlugin();
        Mockito.doAnswer(action(() -> cluster.stopBroker(id))).when(broker).shutdown();
        Mockito.doAnswer(action(() -> cluster.stopBroker(id))).when(broker).shutdown(Mockito.any());
        Mockito.doNothing().when(broker).awaitShutdown();
        Mockito.doAnswer(action(() -> cluster.startBroker(id))).when(broker).startup();
        return broker;
    }

    /** Creates a mock for the controller, which only returns the ids of topics. */
    public static ControllerServer controllerOf(Cluster cluster) {
        Controller controller = Mockito.mock(Controller.class, BrokerMock::unsupported);
        Mockito.doAnswer(call -> CompletableFuture.completedFuture(cluster.topicIds())).when(controller).findAllTopicIds(Mockito.any());
        ControllerServer server = Mockito.mock(ControllerServer.class, BrokerMock::unsupported);
        Mockito.doReturn(controller).when(server).controller();
        return server;
    }

    /** Creates the configuration that Kafka's tests would use for this broker. */
    public static KafkaConfig config(int id, Map<String, String> settings) {
        Properties all = new Properties();
        all.putAll(Map.of("node.id", "" + id, "process.roles", "broker", "controller.quorum.voters", "3000@localhost:1",
            "controller.listener.names", "CONTROLLER", "listeners", "PLAINTEXT://localhost:0"));
        all.putAll(settings);
        return KafkaConfig.fromProps(all);
    }

    private static Answer<Void> action(Runnable action) {
        return call -> {
            action.run();
            return null;
        };
    }

    static Object unsupported(InvocationOnMock call) {
        if (call.getMethod().getDeclaringClass() == Object.class) {
            return "a broker of DistributedMQ";
        }
        throw new UnsupportedOperationException("access to the internals of a broker: " + call.getMethod());
    }

    /** Answers a call that returns a part of the broker. */
    private static Object part(Cluster cluster, int id, InvocationOnMock call) {
        Class<?> type = call.getMethod().getReturnType();
        return switch (call.getMethod().getName()) {
            case "metadataCache" -> cache(type, cluster, id);
            case "logManager" -> ReplicaMocks.logManager(type, cluster, id);
            case "groupCoordinator" -> withResult(type, "groupMetadataTopicConfigs", new Properties());
            case "lifecycleManager" -> withResult(type, "initialUnfenceFuture", CompletableFuture.completedFuture(null));
            default -> unsupported(call);
        };
    }

    /** Creates a mock that supports one method. */
    static <T> T withResult(Class<T> type, String method, Object result) {
        return Mockito.mock(type, call -> call.getMethod().getName().equals(method) ? result : unsupported(call));
    }

    private static Object cache(Class<?> type, Cluster cluster, int id) {
        return Mockito.mock(type, call -> switch (call.getMethod().getName()) {
            case "contains" -> ReplicaMocks.topic(cluster, id, call.getArgument(0)).isPresent();
            case "numPartitions" -> {
                if ("__consumer_offsets".equals(call.getArgument(0))) {
                    // Waits until a coordinator has loaded its partition, because some tests ask
                    // only once.
                    cluster.with(admin -> admin.listConsumerGroupOffsets("any").all().get());
                    Cluster.await("a broker knows the offsets topic", () -> ReplicaMocks.isKnown(cluster, id, "__consumer_offsets"));
                }
                yield ReplicaMocks.topic(cluster, id, call.getArgument(0)).map(topic -> topic.partitions().size());
            }
            case "getAllTopics" -> cluster.with(admin -> admin.listTopics().names().get());
            case "getTopicId" -> ReplicaMocks.topic(cluster, id, call.getArgument(0)).map(MetadataResponseTopic::topicId).orElse(Uuid.ZERO_UUID);
            case "getPartitionLeaderEndpoint" -> partition(cluster, id, call).flatMap(info -> node(cluster, info.leaderId()));
            case "hasAliveBroker" -> cluster.isAlive(call.getArgument(0));
            case "getLeaderAndIsr" -> partition(cluster, id, call).map(info -> new LeaderAndIsr(
                info.leaderId(), info.leaderEpoch(), info.isrNodes(), LeaderRecoveryState.RECOVERED, UNKNOWN_EPOCH));
            default -> unsupported(call);
        });
    }

    /** Returns the metadata of the partition whose topic and number are the arguments of a call. */
    private static Optional<MetadataResponsePartition> partition(Cluster cluster, int id, InvocationOnMock call) {
        int number = call.getArgument(1);
        return ReplicaMocks.topic(cluster, id, call.getArgument(0)).stream().flatMap(topic -> topic.partitions().stream())
            .filter(info -> info.partitionIndex() == number).findFirst();
    }

    private static Optional<Node> node(Cluster cluster, int id) {
        return cluster.with(admin -> admin.describeCluster().nodes().get()).stream().filter(node -> node.id() == id).findFirst();
    }
}
