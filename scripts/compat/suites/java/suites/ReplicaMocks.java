package suites;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import kafka.cluster.Partition;
import kafka.server.ReplicaManager;
import org.apache.kafka.clients.admin.DescribeProducersOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponsePartition;
import org.apache.kafka.common.message.MetadataResponseData.MetadataResponseTopic;
import org.apache.kafka.common.requests.FetchRequest;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.storage.internals.log.ProducerStateEntry;
import org.apache.kafka.storage.internals.log.ProducerStateManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import org.mockito.Mockito;
import scala.Option;
import scala.jdk.javaapi.OptionConverters;

/**
 * Mocks for the replicas of a broker: their leaders, leader epochs, and the start and end of their
 * logs. All values come from the broker through the client protocol. Followers return their records
 * to consumers with a rack.
 */
public final class ReplicaMocks {
    /** The last version of Fetch that identifies topics by name. */
    private static final short NAMES_TOPICS = 12;
    private static final long UNKNOWN = -1;

    private final Cluster cluster;
    private final int id;

    private ReplicaMocks(Cluster cluster, int id) {
        this.cluster = cluster;
        this.id = id;
    }

    /** Creates the mocks for a broker of the cluster. */
    static ReplicaManager of(Cluster cluster, int id) {
        ReplicaMocks replicas = new ReplicaMocks(cluster, id);
        ReplicaManager manager = Mockito.mock(ReplicaManager.class, call ->
            call.getMethod().getName().equals("logManager") ? logManager(call.getMethod().getReturnType(), cluster, id) : BrokerMock.unsupported(call));
        Mockito.doAnswer(call -> replicas.log(call.getArgument(0))).when(manager).localLog(Mockito.any());
        Mockito.doAnswer(call -> Option.apply(replicas.partition(call.getArgument(0)).orElse(null))).when(manager).onlinePartition(Mockito.any());
        return manager;
    }

    /** Creates a mock for the logs of a broker. Older releases have this class in Scala. */
    static Object logManager(Class<?> type, Cluster cluster, int id) {
        return Mockito.mock(type, call -> switch (call.getMethod().getName()) {
            case "getLog" -> {
                Option<UnifiedLog> log = new ReplicaMocks(cluster, id).log(call.getArgument(0));
                yield call.getMethod().getReturnType() == Optional.class ? OptionConverters.toJava(log) : log;
            }
            case "getLog$default$2" -> false;
            default -> BrokerMock.unsupported(call);
        });
    }

    /** Whether a broker knows this topic, with leaders of all its partitions. */
    public static boolean isKnown(Cluster cluster, int id, String topic) {
        return new ReplicaMocks(cluster, id).topic(topic)
            .filter(info -> info.partitions().stream().allMatch(partition -> partition.leaderId() >= 0)).isPresent();
    }

    /**
     * Returns the metadata of a topic from this broker. Empty if the broker is not running or does
     * not know the topic.
     */
    static Optional<MetadataResponseTopic> topic(Cluster cluster, int id, String topic) {
        return new ReplicaMocks(cluster, id).topic(topic);
    }

    private Option<UnifiedLog> log(TopicPartition partition) {
        return Option.apply(partitionInfo(partition).map(info -> logOf(partition)).orElse(null));
    }

    private UnifiedLog logOf(TopicPartition partition) {
        UnifiedLog log = Mockito.mock(UnifiedLog.class, BrokerMock::unsupported);
        Mockito.doAnswer(call -> fetchAtStart(partition).map(FetchResponseData.PartitionData::logStartOffset).orElse(UNKNOWN)).when(log).logStartOffset();
        Mockito.doAnswer(call -> fetchAtStart(partition).map(FetchResponseData.PartitionData::highWatermark).orElse(UNKNOWN)).when(log).highWatermark();
        Mockito.doAnswer(call -> end(partition)).when(log).logEndOffset();
        Mockito.doAnswer(call -> producers(partition)).when(log).producerStateManager();
        return log;
    }

    /** Returns the ids and epochs of the producers that this replica knows. */
    private ProducerStateManager producers(TopicPartition partition) {
        DescribeProducersOptions here = new DescribeProducersOptions().brokerId(id);
        Map<Long, ProducerStateEntry> entries = new HashMap<>();
        cluster.with(admin -> admin.describeProducers(List.of(partition), here).partitionResult(partition).get()).activeProducers().forEach(producer -> {
            ProducerStateEntry entry = BrokerMock.withResult(ProducerStateEntry.class, "producerEpoch", (short) producer.producerEpoch());
            Mockito.doReturn(producer.producerId()).when(entry).producerId();
            Mockito.doReturn(producer.toString()).when(entry).toString();
            entries.put(producer.producerId(), entry);
        });
        ProducerStateManager manager = Mockito.mock(ProducerStateManager.class, BrokerMock::unsupported);
        Mockito.doReturn(entries).when(manager).activeProducers();
        return manager;
    }

    /**
     * Fetches from this replica at the start offset of the leader's log. Empty if the replica has
     * not reached it yet.
     */
    private Optional<FetchResponseData.PartitionData> fetchAtStart(TopicPartition partition) {
        return fetch(partition, cluster.with(
            admin -> admin.listOffsets(Map.of(partition, OffsetSpec.earliest())).partitionResult(partition).get().offset()));
    }

    /** Returns the end of this replica's log: the highest offset that is not out of range. */
    private long end(TopicPartition partition) {
        long end = fetchAtStart(partition).map(FetchResponseData.PartitionData::highWatermark).orElse(UNKNOWN);
        while (end != UNKNOWN && fetch(partition, end + 1).isPresent()) {
            end++;
        }
        return end;
    }

    /** Fetches from this replica at an offset. Empty if it returns an error. */
    private Optional<FetchResponseData.PartitionData> fetch(TopicPartition partition, long offset) {
        var partitions = Map.of(partition, new FetchRequest.PartitionData(Uuid.ZERO_UUID, offset, FetchRequest.INVALID_LOG_START_OFFSET, 1, Optional.empty()));
        FetchRequest request = FetchRequest.Builder.forConsumer(NAMES_TOPICS, 0, 0, partitions).rackId("suite").build();
        FetchResponse response = (FetchResponse) cluster.send(id, request);
        return response.data().responses().stream().flatMap(topic -> topic.partitions().stream()).filter(info -> info.errorCode() == 0).findFirst();
    }

    private Optional<Partition> partition(TopicPartition partition) {
        return partitionInfo(partition).map(info -> {
            Partition mock = Mockito.mock(Partition.class, BrokerMock::unsupported);
            boolean leads = info.leaderId() == id;
            Mockito.doReturn(info.leaderEpoch()).when(mock).getLeaderEpoch();
            Mockito.doReturn(leads).when(mock).isLeader();
            Mockito.doReturn(Option.apply(info.leaderId() < 0 ? null : info.leaderId())).when(mock).leaderReplicaIdOpt();
            Mockito.doReturn(Option.apply(leads ? logOf(partition) : null)).when(mock).leaderLogIfLocal();
            return mock;
        });
    }

    /** Returns the metadata of a partition if the broker is running and has a replica of it. */
    private Optional<MetadataResponsePartition> partitionInfo(TopicPartition partition) {
        return topic(partition.topic()).flatMap(topic -> topic.partitions().stream()
            .filter(info -> info.partitionIndex() == partition.partition() && info.replicaNodes().contains(id)).findFirst());
    }

    private Optional<MetadataResponseTopic> topic(String topic) {
        if (!cluster.isAlive(id)) {
            return Optional.empty();
        }
        MetadataResponse response = (MetadataResponse) cluster.send(id, new MetadataRequest.Builder(List.of(topic), false).build());
        return response.data().topics().stream().filter(info -> info.errorCode() == 0).findFirst();
    }
}
