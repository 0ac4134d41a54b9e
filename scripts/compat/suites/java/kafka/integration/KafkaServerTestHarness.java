package kafka.integration;

import java.io.File;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.TreeMap;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import kafka.server.BrokerServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import kafka.server.QuorumTestHarness;
import kafka.utils.TestInfoUtils;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AccessControlEntryFilter;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.security.JaasTestUtils;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.Authorizer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInfo;
import org.junit.jupiter.params.provider.Arguments;
import scala.Option;
import scala.collection.Seq;
import scala.collection.mutable.Buffer;
import scala.jdk.javaapi.CollectionConverters;
import suites.Cluster;
import suites.ReplicaMocks;
import suites.BrokerMock;
import suites.TopicDefaults;

/**
 * Replaces Kafka's class of the same name, because it precedes it on the class path. Kafka's
 * integration tests get their brokers from this class. It contains the methods that the tests call.
 * Scala generates the names of default arguments.
 */
public abstract class KafkaServerTestHarness extends QuorumTestHarness implements TopicDefaults {
    private Cluster cluster;
    private TestInfo info;
    private Seq<KafkaConfig> configs;
    private final Map<Integer, BrokerServer> brokers = new TreeMap<>();

    /** The configurations of the brokers. Each test class implements this method. */
    public abstract Seq<KafkaConfig> generateConfigs();

    @Override
    @BeforeEach
    public void setUp(TestInfo testInfo) {
        info = testInfo;
        configureSecurityBeforeServersStart(testInfo);
        Map<Integer, Map<String, String>> all = new TreeMap<>();
        for (KafkaConfig config : CollectionConverters.asJava(configs())) {
            Map<String, String> settings = new HashMap<>();
            config.originals().forEach((name, value) -> settings.put(name, String.valueOf(value)));
            all.put(config.nodeId(), settings);
        }
        cluster = new Cluster(all);
        cluster.start();
        if (trustStoreFile().isDefined()) {
            cluster.addCertificateTo(trustStoreFile().get());
        }
        createScramAdmin();
        for (KafkaConfig config : CollectionConverters.asJava(configs())) {
            brokers.put(config.nodeId(), BrokerMock.in(cluster, config.nodeId(), config));
        }
        configureSecurityAfterServersStart();
    }

    public void configureSecurityBeforeServersStart(TestInfo testInfo) {
        // Some tests override this method.
    }

    public void configureSecurityAfterServersStart() {
        // Some tests override this method.
    }

    /** Kafka's tests add this user when they format the disks of the brokers. */
    private void createScramAdmin() {
        if (securityProtocol().name().startsWith("SASL_")) {
            ScramCredentialInfo info = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096);
            cluster.with(admin -> admin.alterUserScramCredentials(List.of(
                new UserScramCredentialUpsertion(JaasTestUtils.KAFKA_SCRAM_ADMIN, info, JaasTestUtils.KAFKA_SCRAM_ADMIN_PASSWORD))).all().get());
        }
    }

    /** Returns the settings with which Kafka clients log in as the administrator. */
    protected Map<String, Object> administratorSettings() {
        return cluster.adminSettings();
    }

    public void addAndVerifyAcls(scala.collection.immutable.Set<AccessControlEntry> acls, ResourcePattern resource) {
        List<AclBinding> added = CollectionConverters.asJava(acls).stream().map(acl -> new AclBinding(resource, acl)).toList();
        cluster.withConnected(admin -> admin.createAcls(added).all().get());
        Cluster.await("the ACLs exist: " + added, () -> aclsOf(resource).containsAll(added));
    }

    public void removeAndVerifyAcls(scala.collection.immutable.Set<AccessControlEntry> acls, ResourcePattern resource) {
        List<AclBinding> removed = CollectionConverters.asJava(acls).stream().map(acl -> new AclBinding(resource, acl)).toList();
        cluster.withConnected(admin -> admin.deleteAcls(removed.stream().map(AclBinding::toFilter).toList()).all().get());
        Cluster.await("the ACLs are deleted: " + removed, () -> aclsOf(resource).stream().noneMatch(removed::contains));
    }

    public Authorizer pickAuthorizerForWrite(Seq<? extends KafkaBroker> candidates, Seq<ControllerServer> controllers) {
        return candidates.head().authorizerPlugin().get().get();
    }

    public AuthorizableRequestContext anonymousAuthorizableContext() {
        // The authorizer of the mocks acts as the administrator.
        return null;
    }

    private Collection<AclBinding> aclsOf(ResourcePattern resource) {
        return cluster.withConnected(admin -> admin.describeAcls(new AclBindingFilter(resource.toFilter(), AccessControlEntryFilter.ANY)).values().get());
    }

    public void waitForUserScramCredentialToAppearOnAllBrokers(String user, String mechanism) {
        Cluster.await("the credential of " + user + " exists", () -> cluster.with(
            admin -> admin.describeUserScramCredentials(List.of(user)).users().get().contains(user)));
    }

    public void changeClientIdConfig(String clientId, Properties settings) {
        ClientQuotaEntity entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.CLIENT_ID, clientId));
        List<ClientQuotaAlteration.Op> changes = settings.entrySet().stream()
            .map(it -> new ClientQuotaAlteration.Op((String) it.getKey(), Double.valueOf(it.getValue().toString()))).toList();
        cluster.with(admin -> admin.alterClientQuotas(List.of(new ClientQuotaAlteration(entity, changes))).all().get());
    }

    /**
     * Replaces the check that all clients are closed. Otherwise a failed test would fail all tests
     * of its class.
     */
    @AfterAll
    public static void tearDownClass() {
    }

    @Override
    @AfterEach
    public void tearDown() {
        if (cluster != null) {
            cluster.close();
        }
    }

    @Override
    public Option<GroupProtocol> maybeGroupProtocolSpecified() {
        return TestInfoUtils.maybeGroupProtocolSpecified(info);
    }

    @Override
    public Seq<ControllerServer> controllerServers() {
        return scala(List.<ControllerServer>of());
    }

    public Seq<KafkaConfig> configs() {
        if (configs == null) {
            configs = generateConfigs();
        }
        return configs;
    }

    public Seq<KafkaConfig> instanceConfigs() {
        return configs;
    }

    public Buffer<KafkaBroker> brokers() {
        return CollectionConverters.asScala(List.copyOf(brokers.values()));
    }

    public Buffer<BrokerServer> brokerServers() {
        return CollectionConverters.asScala(List.copyOf(brokers.values()));
    }

    public Buffer<KafkaBroker> servers() {
        return brokers();
    }

    public Seq<KafkaBroker> aliveBrokers() {
        return scala(brokers.entrySet().stream().filter(entry -> cluster.isAlive(entry.getKey())).<KafkaBroker>map(Map.Entry::getValue).toList());
    }

    public Option<KafkaBroker> serverForId(int id) {
        return Option.apply(brokers.get(id));
    }

    public int boundPort(KafkaBroker broker) {
        return cluster.port(broker.config().nodeId());
    }

    public String bootstrapServers(ListenerName listener) {
        return cluster.bootstrap();
    }

    public ListenerName bootstrapServers$default$1() {
        return listenerName();
    }

    public SecurityProtocol securityProtocol() {
        return SecurityProtocol.PLAINTEXT;
    }

    public ListenerName listenerName() {
        return ListenerName.forSecurityProtocol(securityProtocol());
    }

    public Option<File> trustStoreFile() {
        return Option.empty();
    }

    public Option<Properties> serverSaslProperties() {
        return Option.empty();
    }

    public Option<Properties> clientSaslProperties() {
        return Option.empty();
    }

    public Time brokerTime(int id) {
        return Time.SYSTEM;
    }

    public void createOffsetsTopic(ListenerName listener, Properties adminConfig) {
        // The first search for a group creates the topic.
        cluster.with(admin -> admin.listConsumerGroupOffsets("any").all().get());
    }

    public ListenerName createOffsetsTopic$default$1() {
        return listenerName();
    }

    public Properties createOffsetsTopic$default$2() {
        return new Properties();
    }

    public scala.collection.immutable.Map<Object, Object> createTopic(
        String topic, int partitions, int replicas, Properties settings, ListenerName listener, Properties adminConfig) {
        return createTopic(topic, partitions, replicas, (Map<?, ?>) settings, listener, adminConfig);
    }

    public scala.collection.immutable.Map<Object, Object> createTopic(
        String topic, int partitions, int replicas, Map<?, ?> settings, ListenerName listener, Properties adminConfig) {
        Map<String, String> configs = new HashMap<>();
        settings.forEach((name, value) -> configs.put((String) name, String.valueOf(value)));
        return createAndWait(new NewTopic(topic, partitions, (short) replicas).configs(configs));
    }

    public int createTopic$default$2() {
        return 1;
    }

    public int createTopic$default$3() {
        return 1;
    }

    @Override
    public Properties createTopic$default$4() {
        return new Properties();
    }

    public ListenerName createTopic$default$5() {
        return listenerName();
    }

    public Properties createTopic$default$6() {
        return new Properties();
    }

    public scala.collection.immutable.Map<Object, Object> createTopicWithAssignment(
        String topic, scala.collection.Map<Object, Seq<Object>> assignment, ListenerName listener) {
        Map<Integer, List<Integer>> replicas = new HashMap<>();
        CollectionConverters.asJava(assignment).forEach((partition, ids) ->
            replicas.put((Integer) partition, CollectionConverters.asJava(ids).stream().map(id -> (Integer) id).toList()));
        return createAndWait(new NewTopic(topic, replicas));
    }

    public ListenerName createTopicWithAssignment$default$3() {
        return listenerName();
    }

    public void deleteTopic(String topic, ListenerName listener) {
        cluster.with(admin -> admin.deleteTopics(List.of(topic)).all().get());
    }

    public ListenerName deleteTopic$default$2() {
        return listenerName();
    }

    public int killRandomBroker() {
        List<Integer> alive = brokers.keySet().stream().filter(cluster::isAlive).toList();
        int chosen = alive.get(new Random().nextInt(alive.size()));
        cluster.stopBroker(chosen);
        return chosen;
    }

    public void killBroker(int index) {
        cluster.stopBroker(id(index));
    }

    public void killBroker(int index, Duration timeout) {
        killBroker(index);
    }

    public void startBroker(int index) {
        cluster.startBroker(id(index));
    }

    public void restartDeadBrokers(boolean reconfigure) {
        brokers.keySet().stream().filter(id -> !cluster.isAlive(id)).forEach(cluster::startBroker);
    }

    public boolean restartDeadBrokers$default$1() {
        return false;
    }

    public void ensureConsistentKRaftMetadata() {
        // The mocks wait for the metadata that a test requests.
    }

    public scala.collection.immutable.Map<String, Uuid> getTopicIds(Seq<String> names) {
        List<String> selected = CollectionConverters.asJava(names);
        return ids(cluster.topicIds().entrySet().stream().filter(entry -> selected.contains(entry.getKey()))
            .collect(Collectors.toMap(Map.Entry::getKey, Map.Entry::getValue)));
    }

    public scala.collection.immutable.Map<String, Uuid> getTopicIds() {
        return ids(cluster.topicIds());
    }

    public scala.collection.immutable.Map<Uuid, String> getTopicNames() {
        return ids(cluster.topicIds().entrySet().stream().collect(Collectors.toMap(Map.Entry::getValue, Map.Entry::getKey)));
    }

    // The parameters of the tests from 4.0.

    public static Stream<Arguments> getTestQuorumAndGroupProtocolParametersAll() {
        return Stream.of(Arguments.of("kraft", "classic"), Arguments.of("kraft", "consumer"));
    }

    public static Stream<Arguments> getTestQuorumAndGroupProtocolParametersClassicGroupProtocolOnly() {
        return Stream.of(Arguments.of("kraft", "classic"));
    }

    public static Stream<Arguments> getTestQuorumAndGroupProtocolParametersConsumerGroupProtocolOnly() {
        return Stream.of(Arguments.of("kraft", "consumer"));
    }

    private int id(int index) {
        return List.copyOf(brokers.keySet()).get(index);
    }

    /** Creates a topic, waits until all brokers know its leaders, and returns the leaders. */
    private scala.collection.immutable.Map<Object, Object> createAndWait(NewTopic topic) {
        return cluster.with(admin -> {
            admin.createTopics(List.of(topic)).all().get();
            Cluster.await("every broker knows all leaders of " + topic.name(), () ->
                brokers.keySet().stream().filter(cluster::isAlive).allMatch(id -> ReplicaMocks.isKnown(cluster, id, topic.name())));
            Map<Object, Object> leaders = new HashMap<>();
            admin.describeTopics(List.of(topic.name())).allTopicNames().get().get(topic.name()).partitions()
                .forEach(it -> leaders.put(it.partition(), it.leader().id()));
            return ids(leaders);
        });
    }

    private static <K, V> scala.collection.immutable.Map<K, V> ids(Map<K, V> map) {
        return scala.collection.immutable.Map.from(CollectionConverters.asScala(map));
    }

    private static <T> Seq<T> scala(List<T> list) {
        return CollectionConverters.asScala(list).toSeq();
    }
}
