import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.*;
import java.math.*;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.time.temporal.ChronoUnit;
import java.util.*;
import org.apache.avro.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;

/**
 * Reports what Java's Avro library makes of two schemas.
 *
 * <p>A request is {"seed", "schemas": [{"text", "references"}, {"text", "references"}]}. The answer
 * is an array with one object for each schema, which is empty if the schema cannot be parsed:
 *
 * <pre>
 * text, resolved    the printed schema, with the outermost type of each reference by name, and inlined
 * isValid           whether names and defaults are valid, too
 * isReadable        whether the other schema is a compatible reader
 * payload, json     a random value in base64, and as plain JSON with a wrapper for each union
 * isPayloadRead     whether the other schema reads this payload
 * </pre>
 */
@SuppressWarnings("deprecation")
public class AvroJudge {
    static final ObjectMapper JSON = new ObjectMapper();
    static Random random;

    public static void main(String[] args) throws IOException {
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        var out = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        for (String line; (line = in.readLine()) != null; ) {
            JsonNode request = JSON.readTree(line);
            random = new Random(request.get("seed").asLong());
            ObjectNode first = JSON.createObjectNode(), second = JSON.createObjectNode();
            Schema a = parse(request.at("/schemas/0"), first), b = parse(request.at("/schemas/1"), second);
            if (a != null && b != null) {
                judge(a, b, first);
                judge(b, a, second);
            }
            out.println(JSON.writeValueAsString(List.of(first, second)));
        }
    }

    static Schema parse(JsonNode source, ObjectNode answer) {
        for (boolean validates : new boolean[] {true, false}) {
            var names = validates ? NameValidator.UTF_VALIDATOR : NameValidator.NO_VALIDATION;
            var parser = new Schema.Parser(names).setValidateDefaults(validates);
            // Java checks the defaults again while it resolves names, by this setting of the thread.
            Schema.setValidateDefaults(validates);
            try {
                var referenced = new ArrayList<Schema>();
                for (JsonNode reference : source.get("references")) referenced.add(parser.parse(reference.asText()));
                Schema schema = parser.parse(source.get("text").asText());
                answer.put("text", schema.toString(referenced, false)).put("resolved", schema.toString());
                answer.put("isValid", validates);
                return schema;
            } catch (RuntimeException error) {
                answer.put("error", String.valueOf(error));
            }
        }
        return null;
    }

    static void judge(Schema writer, Schema reader, ObjectNode answer) throws IOException {
        try {
            var verdict = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getType();
            answer.put("isReadable", verdict == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE);
        } catch (AvroRuntimeException ambiguousAlias) {
            answer.put("isReadable", false);
        }
        Object value;
        try {
            value = generate(writer, 0);
        } catch (IllegalArgumentException noSmallValue) {
            return;
        }
        var bytes = new ByteArrayOutputStream();
        new GenericDatumWriter<>(writer).write(value, EncoderFactory.get().directBinaryEncoder(bytes, null));
        answer.put("payload", bytes.toByteArray()).put("json", JSON.writeValueAsString(plain(writer, value)));
        try {
            var data = new GenericData().setFastReaderEnabled(false);
            var decoder = DecoderFactory.get().binaryDecoder(bytes.toByteArray(), null);
            new GenericDatumReader<>(writer, reader, data).read(null, decoder);
            answer.put("isPayloadRead", true);
        } catch (RuntimeException | EOFException | StackOverflowError error) {
            // Other errors are no answer. The reader also fails on some arrays of empty records,
            // on records that contain themselves, and on some defaults for a later branch.
            String text = String.valueOf(error);
            if (text.contains(", expecting ") || text.contains("No match for"))
                answer.put("isPayloadRead", false).put("readError", text);
        }
    }

    static Object generate(Schema schema, int depth) {
        if (depth > 12) throw new IllegalArgumentException();
        int count = depth > 4 ? 0 : random.nextInt(3);
        return switch (schema.getType()) {
            case NULL -> null;
            case BOOLEAN -> random.nextBoolean();
            case INT -> random.nextInt() >> random.nextInt(32);
            case LONG -> random.nextLong() >> random.nextInt(64);
            case FLOAT -> count == 0 ? pick(Float.NaN, Float.NEGATIVE_INFINITY, -0f, 1f) : (float) real(30);
            case DOUBLE -> count == 0 ? pick(Double.NaN, Double.POSITIVE_INFINITY, -0d, 1d) : real(300);
            case STRING -> text();
            case BYTES -> ByteBuffer.wrap(bytes(schema, 1 + count));
            case FIXED -> new GenericData.Fixed(schema, bytes(schema, schema.getFixedSize()));
            case ENUM -> new GenericData.EnumSymbol(schema, pick(schema.getEnumSymbols().toArray()));
            case UNION -> generate(pick(schema.getTypes().toArray(Schema[]::new)), depth);
            case ARRAY -> {
                var items = new ArrayList<>();
                while (count-- > 0) items.add(generate(schema.getElementType(), depth + 1));
                yield items;
            }
            case MAP -> {
                var entries = new LinkedHashMap<>();
                while (count-- > 0) entries.put(text(), generate(schema.getValueType(), depth + 1));
                yield entries;
            }
            case RECORD -> {
                var record = new GenericData.Record(schema);
                for (var field : schema.getFields()) record.put(field.pos(), generate(field.schema(), depth + 1));
                yield record;
            }
        };
    }

    @SafeVarargs
    static <T> T pick(T... items) {
        return items[random.nextInt(items.length)];
    }

    static double real(int exponentMax) {
        return random.nextGaussian() * Math.pow(10, random.nextInt(2 * exponentMax) - exponentMax);
    }

    /** Some of these texts look like the wrapper of a union, or like a value of another type. */
    static String text() {
        return pick("", "a", "int", "map", "string", "NaN", "S0", "1.5", "2024-01-31", "\u00e4\"\n\u0001\ud83d\ude00");
    }

    static byte[] bytes(Schema schema, int length) {
        var bytes = new byte[length];
        random.nextBytes(bytes);
        if (!(schema.getLogicalType() instanceof LogicalTypes.Decimal decimal)) return bytes;
        var unscaled = new BigInteger(100, random).mod(BigInteger.TEN.pow(decimal.getPrecision()));
        var number = new BigDecimal(random.nextBoolean() ? unscaled : unscaled.negate(), decimal.getScale());
        var conversion = new Conversions.DecimalConversion();
        if (schema.getType() == Schema.Type.FIXED) return conversion.toFixed(number, schema, decimal).bytes();
        return conversion.toBytes(number, schema, decimal).array();
    }

    static Object plain(Schema schema, Object value) {
        String logical = schema.getLogicalType() == null ? "" : schema.getLogicalType().getName();
        var members = new LinkedHashMap<Object, Object>();
        switch (schema.getType()) {
            case INT, LONG -> {
                return logical.isEmpty() ? value : time(logical, ((Number) value).longValue());
            }
            case BYTES, FIXED -> {
                byte[] bytes = value instanceof GenericFixed fixed ? fixed.bytes() : ((ByteBuffer) value).array();
                if (schema.getLogicalType() instanceof LogicalTypes.Decimal decimal)
                    return new BigDecimal(new BigInteger(bytes), decimal.getScale()).toPlainString();
                if (!logical.equals("uuid")) return bytes;
                return new Conversions.UUIDConversion().fromFixed((GenericFixed) value, schema, null);
            }
            case ENUM -> {
                return value.toString();
            }
            case ARRAY -> {
                return ((List<?>) value).stream().map(item -> plain(schema.getElementType(), item)).toList();
            }
            case MAP -> ((Map<?, ?>) value).forEach((key, item) -> members.put(key, plain(schema.getValueType(), item)));
            case RECORD -> {
                for (var field : schema.getFields())
                    members.put(field.name(), plain(field.schema(), ((GenericRecord) value).get(field.pos())));
            }
            case UNION -> {
                if (value == null) return null;
                Schema branch = schema.getTypes().get(GenericData.get().resolveUnion(schema, value));
                members.put(branch.getFullName(), plain(branch, value));
            }
            default -> {
                return value;
            }
        }
        return members;
    }

    /** A value that RFC 3339 cannot express stays a number. */
    static Object time(String logical, long units) {
        String unit = logical.equals("date") ? "days" : logical.substring(logical.lastIndexOf('-') + 1);
        var epoch = LocalDate.EPOCH.atStartOfDay();
        var time = epoch.plus(units, ChronoUnit.valueOf(unit.toUpperCase(Locale.ROOT)));
        if (time.getYear() < 0 || time.getYear() > 9999) return units;
        if (logical.equals("date")) return time.toLocalDate().toString();
        if (logical.startsWith("time-"))
            return time.toLocalDate().equals(LocalDate.EPOCH) ? DateTimeFormatter.ISO_LOCAL_TIME.format(time) : units;
        return DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(time) + (logical.startsWith("local") ? "" : "Z");
    }
}
