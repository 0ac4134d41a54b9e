import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/**
 * A Kafka Streams application with exactly_once_v2, and its input and output topics. `name` is also
 * the id of its group, and `protocol` is `classic` or `streams`.
 */
record Application(String bootstrap, String name, String protocol, Path states) {
    static final int PARTITIONS = 6;
    static final int KEYS = 60;
    /** Maximum time without progress. */
    static final long TIMEOUT_NANOS = TimeUnit.MINUTES.toNanos(2);

    static void check(boolean condition, Object message) {
        if (!condition) throw new AssertionError(message);
    }

    /** Returns the next output of a key, which depends on all its inputs and on their order. */
    static long aggregate(long previous, long value) {
        return 31 * previous + value;
    }

    /** Returns the number of records in the result of `read`. */
    static long size(Map<String, List<Long>> outputs) {
        return outputs.values().stream().mapToLong(List::size).sum();
    }

    Admin admin() {
        return Admin.create(Map.of("bootstrap.servers", bootstrap));
    }

    KafkaProducer<String, Long> producer() {
        return new KafkaProducer<>(
                Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new LongSerializer());
    }

    /** Creates the input and output topics, and writes the first `KEYS` inputs. */
    void create(KafkaProducer<String, Long> producer) throws Exception {
        try (Admin admin = admin()) {
            List<NewTopic> topics = new ArrayList<>();
            for (String suffix : List.of("-input", "-output")) {
                topics.add(new NewTopic(name + suffix, PARTITIONS, (short) 3));
            }
            admin.createTopics(topics).all().get(1, TimeUnit.MINUTES);
        }
        // The application fails if a broker does not know its input topic. After these records, all
        // leaders do.
        List<Future<RecordMetadata>> pending = new ArrayList<>();
        while (pending.size() < KEYS) pending.add(send(producer, pending.size()));
        for (Future<RecordMetadata> result : pending) result.get();
    }

    Future<RecordMetadata> send(KafkaProducer<String, Long> producer, long number) {
        return producer.send(new ProducerRecord<>(name + "-input", "key-" + number % KEYS, number));
    }

    /**
     * Creates an instance. It moves records to other keys, which needs a repartition topic, and
     * aggregates them. Each input has one output. The instance calls `onRecord` for each of them.
     */
    KafkaStreams instance(int number, Runnable onRecord) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(name + "-input", Consumed.with(Serdes.String(), Serdes.Long()))
                .peek((key, value) -> onRecord.run())
                .map((key, value) -> KeyValue.pair("moved-" + key, value))
                .groupByKey(Grouped.with(Serdes.String(), Serdes.Long()))
                .aggregate(
                        () -> 0L,
                        (key, value, previous) -> aggregate(previous, value),
                        Materialized.with(Serdes.String(), Serdes.Long()))
                .toStream()
                .peek((key, value) -> onRecord.run())
                .to(name + "-output", Produced.with(Serdes.String(), Serdes.Long()));
        Properties config = new Properties();
        config.putAll(Map.of(
                "bootstrap.servers", bootstrap,
                "application.id", name,
                "group.protocol", protocol,
                "state.dir", directory(number).toString(),
                "processing.guarantee", "exactly_once_v2",
                "replication.factor", 3,
                // With a cache, some inputs would have no output.
                "statestore.cache.max.bytes", 0));
        return new KafkaStreams(builder.build(), config);
    }

    /** Returns the directory with the local state of an instance. */
    Path directory(int number) {
        return states.resolve(name + "-" + number);
    }

    /** Fails unless the brokers list the group with the type of its protocol. */
    void checkGroupType() throws Exception {
        try (Admin admin = admin()) {
            List<GroupType> types = admin.listGroups().all().get().stream()
                    .filter(group -> group.groupId().equals(name))
                    .flatMap(group -> group.type().stream())
                    .toList();
            check(types.equals(List.of(GroupType.parse(protocol))), name + " has the types " + types);
        }
    }

    /**
     * Returns the committed output values of each key in their order. Waits for `count` records, and
     * then reads to the end. `checkAlive` throws if an instance has failed.
     */
    Map<String, List<Long>> read(long count, Runnable checkAlive) {
        String topic = name + "-output";
        Map<String, Object> config = Map.of(
                "bootstrap.servers", bootstrap,
                "isolation.level", "read_committed",
                "auto.offset.reset", "earliest");
        Map<String, List<Long>> outputs = new TreeMap<>();
        try (KafkaConsumer<String, Long> consumer =
                new KafkaConsumer<>(config, new StringDeserializer(), new LongDeserializer())) {
            List<TopicPartition> partitions = new ArrayList<>();
            for (int partition = 0; partition < PARTITIONS; partition++) {
                partitions.add(new TopicPartition(topic, partition));
            }
            consumer.assign(partitions);
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            long deadline = System.nanoTime() + TIMEOUT_NANOS;
            while (size(outputs) < count
                    || partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
                checkAlive.run();
                for (ConsumerRecord<String, Long> record : consumer.poll(Duration.ofMillis(200))) {
                    outputs.computeIfAbsent(record.key(), key -> new ArrayList<>()).add(record.value());
                    deadline = System.nanoTime() + TIMEOUT_NANOS;
                }
                check(System.nanoTime() < deadline, topic + " has " + size(outputs) + " of " + count + " records");
            }
        }
        return outputs;
    }
}
