import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import java.util.regex.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.protocol.types.*;

/**
 * Generates two files in crates/protocol/kafka-wire/tests/golden, with random values that Apache Kafka's own classes
 * encode: newer-messages.txt has the versions that messages.txt lacks, and streams-records.txt the records of streams
 * groups. The same seed generates the same files.
 *
 *     cargo xtask kafka-messages --check        (downloads the jars to target)
 *     java -cp "target/kafka-clients/*" scripts/goldens/RandomGoldens.java
 */
public class RandomGoldens {
    static final Path CRATE = Path.of("crates/protocol/kafka-wire");
    static final Path GOLDEN = CRATE.resolve("tests/golden");
    static final List<String> RECORDS = List.of("Metadata", "MemberMetadata", "TargetAssignmentMetadata",
        "TargetAssignmentMember", "CurrentMemberAssignment", "Topology");
    static final Random RANDOM = new Random(20261231);

    @SafeVarargs
    static <T> T oneOf(T... values) {
        return values[RANDOM.nextInt(values.length)];
    }

    static Object value(Type type) {
        if (type.isNullable() && RANDOM.nextInt(4) == 0) return null;
        if (type instanceof Schema schema) {
            Struct struct = new Struct(schema);
            for (BoundField field : schema.fields()) struct.set(field, value(field.def.type));
            return struct;
        }
        if (type instanceof TaggedFields tagged) {
            TreeMap<Integer, Object> values = new TreeMap<>();
            new TreeMap<>(tagged.fields()).forEach((tag, field) -> {
                Object value = value(field.type);
                if (value != null && RANDOM.nextBoolean()) values.put(tag, value);
            });
            return values;
        }
        if (type.isArray()) {
            Object[] elements = new Object[oneOf(0, 1, 1, 1, 2)];
            Arrays.setAll(elements, index -> value(type.arrayElementType().orElseThrow()));
            return elements;
        }
        return switch (type.toString()) {
            case "BOOLEAN" -> RANDOM.nextBoolean();
            case "INT8" -> (byte) RANDOM.nextInt();
            case "INT16" -> (short) RANDOM.nextInt();
            case "UINT16" -> RANDOM.nextInt(1 << 16);
            case "INT32" -> RANDOM.nextInt();
            case "INT64" -> RANDOM.nextLong();
            case "UUID" -> new Uuid(RANDOM.nextLong(), RANDOM.nextLong());
            case "STRING", "COMPACT_STRING", "COMPACT_NULLABLE_STRING" -> oneOf("", "a", "orders", "gr\u00f6\u00dfe");
            default -> throw new IllegalArgumentException("add the type " + type);
        };
    }

    /** Reads random values with the generated class, which omits tagged fields with defaults when it writes them. */
    static ApiMessage message(String className, short version) throws Exception {
        Class<?> type = Class.forName("org.apache.kafka." + className);
        Struct struct = (Struct) value(((Schema[]) type.getField("SCHEMAS").get(null))[version]);
        ByteBuffer bytes = ByteBuffer.allocate(struct.sizeOf());
        struct.writeTo(bytes);
        ApiMessage message = (ApiMessage) type.getConstructor().newInstance();
        message.read(new ByteBufferAccessor(bytes.flip()), version);
        return message;
    }

    static String hex(ApiMessage message, short version) {
        return HexFormat.of().formatHex(MessageUtil.toVersionPrefixedBytes(version, message));
    }

    public static void main(String[] args) throws Exception {
        String known = "\n" + Files.readString(GOLDEN.resolve("messages.txt"));
        Matcher api = Pattern.compile("/// (\\w+), v(\\d+) to v(\\d+)\\.")
            .matcher(Files.readString(CRATE.resolve("src/messages/table.rs")));
        List<String> messages = new ArrayList<>();
        while (api.find()) {
            for (short version = Short.parseShort(api.group(2)); version <= Short.parseShort(api.group(3)); version++) {
                String start = api.group(1) + " " + version + " ";
                if (known.contains("\n" + start)) continue;
                for (String side : List.of("Request", "Response")) {
                    for (int i = 0; i < 4; i++) {
                        String hex = hex(message("common.message." + api.group(1) + side + "Data", version), version);
                        messages.add(start + side.toLowerCase() + " " + hex.substring(4));
                    }
                }
            }
        }
        Files.write(GOLDEN.resolve("newer-messages.txt"), messages);

        List<String> records = new ArrayList<>();
        for (String record : RECORDS) {
            String name = "coordinator.group.generated.StreamsGroup" + record;
            for (int i = 0; i < 4; i++) {
                byte[] key = MessageUtil.toCoordinatorTypePrefixedBytes(message(name + "Key", (short) 0));
                String value = hex(message(name + "Value", (short) 0), (short) 0);
                records.add("StreamsGroup" + record + " 0 " + HexFormat.of().formatHex(key) + " " + value);
            }
        }
        Files.write(GOLDEN.resolve("streams-records.txt"), records);
    }
}
