package kafka.api;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import kafka.server.BaseRequestTest;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.TestInfo;

/**
 * Replaces Kafka's class of the same name, because it precedes it on the class path. In Kafka's
 * class, the listener determines the principal. Here, clients without a login are the user under
 * test, and the administrator has a certificate.
 */
public class AbstractAuthorizerIntegrationTest extends BaseRequestTest {
    private final List<Admin> admins = new ArrayList<>();

    public static String BrokerListenerName() {
        return "BROKER";
    }

    public static String ClientListenerName() {
        return "CLIENT";
    }

    public static String ControllerListenerName() {
        return "CONTROLLER";
    }

    public static KafkaPrincipal BrokerPrincipal() {
        return new KafkaPrincipal(KafkaPrincipal.USER_TYPE, "admin");
    }

    public static KafkaPrincipal ClientPrincipal() {
        return KafkaPrincipal.ANONYMOUS;
    }

    public AbstractAuthorizerIntegrationTest() {
        producerConfig().setProperty("acks", "1");
        producerConfig().setProperty("enable.idempotence", "false");
        producerConfig().setProperty("max.block.ms", "50000");
        consumerConfig().setProperty("group.id", group());
    }

    @Override
    public ListenerName interBrokerListenerName() {
        return new ListenerName(BrokerListenerName());
    }

    @Override
    public ListenerName listenerName() {
        return new ListenerName(ClientListenerName());
    }

    @Override
    public int brokerCount() {
        return 1;
    }

    @Override
    public void brokerPropertyOverrides(Properties properties) {
        properties.putAll(Map.of("broker.id", "0", "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "offsets.topic.num.partitions", "1", "offsets.topic.replication.factor", "1", "transaction.state.log.num.partitions", "1",
            "transaction.state.log.replication.factor", "1", "transaction.state.log.min.isr", "1"));
    }

    @Override
    @BeforeEach
    public void setUp(TestInfo testInfo) {
        doSetup(testInfo, false);
        createOffsetsTopic(interBrokerListenerName(), new Properties());
    }

    @Override
    @AfterEach
    public void tearDown() {
        admins.forEach(Admin::close);
        super.tearDown();
    }

    @Override
    public Admin createAdminClient(ListenerName listener, Properties overrides) {
        if (!listener.equals(interBrokerListenerName())) {
            return super.createAdminClient(listener, overrides);
        }
        Map<String, Object> settings = new HashMap<>(administratorSettings());
        overrides.forEach((name, value) -> settings.put((String) name, value));
        admins.add(Admin.create(settings));
        return admins.get(admins.size() - 1);
    }

    public KafkaPrincipal clientPrincipal() {
        return ClientPrincipal();
    }

    public KafkaPrincipal brokerPrincipal() {
        return BrokerPrincipal();
    }

    public String clientPrincipalString() {
        return clientPrincipal().toString();
    }

    // The names in the requests of the tests.

    public Integer brokerId() {
        return 0;
    }

    public String topic() {
        return "topic";
    }

    public String sourceTopic() {
        return "source-topic";
    }

    public String topicPattern() {
        return "topic.*";
    }

    public String transactionalId() {
        return "transactional.id";
    }

    public long producerId() {
        return 83_392;
    }

    public int part() {
        return 0;
    }

    public int correlationId() {
        return 0;
    }

    public String clientId() {
        return "client-Id";
    }

    public TopicPartition tp() {
        return new TopicPartition(topic(), part());
    }

    public String logDir() {
        return "logDir";
    }

    public String group() {
        return "my-group";
    }

    public String shareGroup() {
        return "share-group";
    }

    public String streamsGroup() {
        return "streams-group";
    }

    public String protocolType() {
        return "consumer";
    }

    public String protocolName() {
        return "consumer-range";
    }

    public ResourcePattern clusterResource() {
        return resource(ResourceType.CLUSTER, "kafka-cluster");
    }

    public ResourcePattern topicResource() {
        return resource(ResourceType.TOPIC, topic());
    }

    public ResourcePattern sourceTopicResource() {
        return resource(ResourceType.TOPIC, sourceTopic());
    }

    public ResourcePattern groupResource() {
        return resource(ResourceType.GROUP, group());
    }

    public ResourcePattern shareGroupResource() {
        return resource(ResourceType.GROUP, shareGroup());
    }

    public ResourcePattern streamsGroupResource() {
        return resource(ResourceType.GROUP, streamsGroup());
    }

    public ResourcePattern transactionalIdResource() {
        return resource(ResourceType.TRANSACTIONAL_ID, transactionalId());
    }

    private static ResourcePattern resource(ResourceType type, String name) {
        return new ResourcePattern(type, name, PatternType.LITERAL);
    }
}
