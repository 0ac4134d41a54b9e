import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;

/**
 * One node of Apache Kafka and its clients, in one JVM to save time. Reads commands from the
 * standard input, confirms each with a line, and ends with the input.
 *
 * <p>usage: Source SERVER_PROPERTIES BOOTSTRAP PASSWORD
 */
public class Source {
    public static void main(String[] args) {
        try {
            run(args[0], args[1], args[2]);
        } catch (Throwable error) {
            error.printStackTrace();
        }
        Runtime.getRuntime().halt(0);
    }

    static void run(String file, String bootstrap, String password) throws Exception {
        String user = "=[name=mirror,password=" + password + "]";
        StorageTool.execute(new String[] {"format", "-t", "c2VjdXJlZC1zb3VyY2UtMQ", "-c", file,
            "--add-scram", "SCRAM-SHA-256" + user, "--add-scram", "SCRAM-SHA-512" + user}, System.out);
        new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(file), false), Time.SYSTEM).startup();
        Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        KafkaStreams streams = null;
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); System.out.println("done")) {
            String[] words = input.nextLine().split(" ");
            switch (words[0]) {
                case "topic" -> admin.createTopics(List.of(new NewTopic(words[1], 1, (short) 1))).all().get();
                case "ALLOW", "DENY" -> admin.createAcls(List.of(new AclBinding(
                    new ResourcePattern(ResourceType.TOPIC, words[2], PatternType.LITERAL),
                    new AccessControlEntry(words[1], "*", AclOperation.READ, AclPermissionType.valueOf(words[0]))
                ))).all().get();
                case "start-streams" -> streams = startStreams(bootstrap, words[1]);
                case "stop-streams" -> streams.close();
                default -> throw new IllegalArgumentException(words[0]);
            }
        }
    }

    static KafkaStreams startStreams(String bootstrap, String topic) {
        Properties config = new Properties();
        config.putAll(Map.of("bootstrap.servers", bootstrap, "application.id", "app",
            "group.protocol", "streams", "state.dir", "state"));
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(topic, Consumed.with(Serdes.String(), Serdes.String())).foreach((key, value) -> {});
        KafkaStreams streams = new KafkaStreams(builder.build(), config);
        streams.start();
        return streams;
    }
}
