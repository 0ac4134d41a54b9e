import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.Function;
import org.apache.kafka.common.errors.StreamsInvalidTopologyException;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.coordinator.common.runtime.CoordinatorMetadataImage;
import org.apache.kafka.coordinator.group.api.streams.assignor.TopologyDescriber;
import org.apache.kafka.coordinator.group.generated.StreamsGroupTopologyValueJsonConverter;
import org.apache.kafka.coordinator.group.streams.StreamsTopology;
import org.apache.kafka.coordinator.group.streams.assignor.AssignmentConfigsImpl;
import org.apache.kafka.coordinator.group.streams.assignor.GroupSpecImpl;
import org.apache.kafka.coordinator.group.streams.assignor.MemberMetadataAndStateImpl;
import org.apache.kafka.coordinator.group.streams.assignor.StickyTaskAssignor;
import org.apache.kafka.coordinator.group.streams.topics.InternalTopicManager;
import org.slf4j.helpers.NOPLogger;

/**
 * Answers each line of JSON with the decision of Kafka's group coordinator. The tests in
 * `clients::streams_judge` compare it with ours.
 *
 * <pre>
 * {"topology": RECORD, "topics": {NAME: PARTITIONS}}
 *     {"invalid": MESSAGE}, or
 *     {"status": CODE, "detail": TEXT, "tasks": {ID: COUNT}, "missing": {NAME: [PARTITIONS, REPLICAS, SETTINGS]}}
 * {"subtopologies": {ID: [TASKS, IS_STATEFUL]}, "replicas": COUNT, "members": [MEMBER]}
 *     [{"active": TASKS, "standby": TASKS}]
 * </pre>
 *
 * TASKS is {ID: [PARTITION]}. A MEMBER has "process", "active", "standby", and "offsets" as
 * {ID: {PARTITION: OFFSET}}.
 */
public class StreamsJudge {
    private static final ObjectMapper JSON = new ObjectMapper();

    record Member(
            String process,
            Map<String, Set<Integer>> active,
            Map<String, Set<Integer>> standby,
            Map<String, Map<Integer, Long>> offsets) {}

    record Subtopologies(JsonNode byId) implements TopologyDescriber {
        public List<String> subtopologies() {
            return byId.properties().stream().map(Map.Entry::getKey).toList();
        }

        public int maxNumInputPartitions(String id) {
            return byId.get(id).get(0).asInt();
        }

        public boolean isStateful(String id) {
            return byId.get(id).get(1).asBoolean();
        }
    }

    public static void main(String[] arguments) throws Exception {
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = lines.readLine()) != null; ) {
            JsonNode request = JSON.readTree(line);
            System.out.println(JSON.writeValueAsString(request.has("topology") ? configure(request) : assign(request)));
        }
    }

    private static Object configure(JsonNode request) {
        var topology = StreamsTopology.fromRecord(StreamsGroupTopologyValueJsonConverter.read(request.get("topology"), (short) 0));
        var image = answering(CoordinatorMetadataImage.class, "topicMetadata", arguments ->
                Optional.ofNullable(request.get("topics").get((String) arguments[0])).map(partitions ->
                        answering(CoordinatorMetadataImage.TopicMetadata.class, "partitionCount", none -> partitions.asInt())));
        try {
            var configured = InternalTopicManager.configureTopics(NOPLogger.NOP_LOGGER, "group", "member", 0, topology, image, Time.SYSTEM);
            var tasks = new TreeMap<String, Integer>();
            configured.subtopologies().ifPresent(all -> all.forEach((id, it) -> tasks.put(id, it.numberOfTasks())));
            var missing = new TreeMap<String, Object>();
            configured.internalTopicsToBeCreated().forEach((name, topic) -> {
                var settings = topic.configs().stream().map(it -> List.of(it.name(), it.value())).toList();
                missing.put(name, List.of(topic.numPartitions(), topic.replicationFactor(), settings));
            });
            var problem = configured.topicConfigurationException();
            return Map.of("tasks", tasks, "missing", missing,
                    "status", problem.map(it -> (int) it.status().code()).orElse(-1),
                    "detail", problem.map(Exception::getMessage).orElse(""));
        } catch (StreamsInvalidTopologyException invalid) {
            return Map.of("invalid", invalid.getMessage());
        }
    }

    private static Object assign(JsonNode request) throws Exception {
        var members = new HashMap<String, MemberMetadataAndStateImpl>();
        for (Member member : JSON.treeToValue(request.get("members"), Member[].class)) {
            members.put("m" + members.size(), new MemberMetadataAndStateImpl(Optional.empty(), Optional.empty(),
                    member.process, Map.of(), member.active, member.standby, Map.of(), member.offsets, Map.of()));
        }
        var group = new GroupSpecImpl(members, new AssignmentConfigsImpl(request.get("replicas").asInt(), List.of()));
        var targets = new StickyTaskAssignor().assign(group, new Subtopologies(request.get("subtopologies"))).members();
        var answer = new ArrayList<Object>();
        while (answer.size() < members.size()) {
            var target = targets.get("m" + answer.size());
            answer.add(Map.of("active", target.activeTasks(), "standby", target.standbyTasks()));
        }
        return answer;
    }

    /** Implements one method of an interface. Any other call fails. */
    private static <T> T answering(Class<T> type, String name, Function<Object[], Object> answer) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, arguments) -> {
            if (!method.getName().equals(name)) throw new UnsupportedOperationException(method.toString());
            return answer.apply(arguments);
        }));
    }
}
