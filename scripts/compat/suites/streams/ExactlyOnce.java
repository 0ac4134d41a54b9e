import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/**
 * Runs a Kafka Streams application with exactly_once_v2 while a command damages the cluster, and
 * again without the command. Fails if the outputs differ, or if a thread of the application ends.
 *
 * <p>usage: java ExactlyOnce.java BOOTSTRAP STATE_DIR COMMAND...
 */
public class ExactlyOnce {
    static final int PARTITIONS = 6;
    static final int KEYS = 60;
    static final int INSTANCES = 2;
    /** Maximum time without a new output. */
    static final long TIMEOUT_NANOS = TimeUnit.MINUTES.toNanos(2);

    /** Decides whether there is another input record. */
    interface Input {
        boolean continuesWith(long number) throws Exception;
    }

    /** Continues until a command has ended, which starts with the first call. */
    static class UntilCommandEnds implements Input {
        final List<String> command;
        Process process;

        UntilCommandEnds(List<String> command) {
            this.command = command;
        }

        @Override
        public boolean continuesWith(long number) throws Exception {
            if (process == null) process = new ProcessBuilder(command).inheritIO().start();
            return !process.waitFor(2, TimeUnit.MILLISECONDS);
        }
    }

    /** The number of input records, and the output values of each key in their order. */
    record Result(long inputs, Map<String, List<Long>> outputs) {}

    static void check(boolean condition, Object message) {
        if (!condition) throw new AssertionError(message);
    }

    /**
     * Moves records to other keys, which needs a repartition topic, and aggregates them. Each input has
     * one output, which depends on all earlier inputs of the key and on their order.
     */
    static Topology topology(String input, String output) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(input, Consumed.with(Serdes.String(), Serdes.Long()))
                .map((key, value) -> KeyValue.pair("moved-" + key, value))
                .groupByKey(Grouped.with(Serdes.String(), Serdes.Long()))
                .aggregate(
                        () -> 0L,
                        (key, value, sum) -> 31 * sum + value,
                        Materialized.with(Serdes.String(), Serdes.Long()))
                .toStream()
                .to(output, Produced.with(Serdes.String(), Serdes.Long()));
        return builder.build();
    }

    static KafkaStreams start(String bootstrap, Path states, String name, int instance) {
        Properties config = new Properties();
        config.putAll(Map.of(
                "bootstrap.servers", bootstrap,
                "application.id", name,
                "state.dir", states.resolve(name + "-" + instance).toString(),
                "processing.guarantee", "exactly_once_v2",
                "replication.factor", 3,
                // With a cache, some inputs would have no output.
                "statestore.cache.max.bytes", 0));
        KafkaStreams streams = new KafkaStreams(topology(name + "-input", name + "-output"), config);
        streams.start();
        return streams;
    }

    /** Runs the application with new topics until it has processed the input. */
    static Result process(String bootstrap, Path states, String name, Input input) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        try (Admin admin = Admin.create(config)) {
            List<NewTopic> topics = new ArrayList<>();
            for (String suffix : List.of("-input", "-output")) {
                topics.add(new NewTopic(name + suffix, PARTITIONS, (short) 3));
            }
            admin.createTopics(topics).all().get(1, TimeUnit.MINUTES);
        }
        List<KafkaStreams> instances = new ArrayList<>();
        List<Future<RecordMetadata>> pending = new ArrayList<>();
        try {
            try (KafkaProducer<String, Long> producer =
                    new KafkaProducer<>(config, new StringSerializer(), new LongSerializer())) {
                // The application fails if a broker does not know its input topic. After these records,
                // all leaders do.
                while (pending.size() < KEYS) pending.add(send(producer, name, pending.size()));
                producer.flush();
                for (int instance = 0; instance < INSTANCES; instance++) {
                    instances.add(start(bootstrap, states, name, instance));
                }
                while (input.continuesWith(pending.size())) pending.add(send(producer, name, pending.size()));
            }
            for (Future<RecordMetadata> result : pending) result.get();
            return new Result(pending.size(), read(bootstrap, name + "-output", pending.size(), instances));
        } finally {
            stop(instances);
        }
    }

    static void stop(List<KafkaStreams> instances) {
        for (KafkaStreams instance : instances) instance.close(Duration.ofMinutes(1));
    }

    static Future<RecordMetadata> send(KafkaProducer<String, Long> producer, String name, long number) {
        return producer.send(new ProducerRecord<>(name + "-input", "key-" + number % KEYS, number));
    }

    /** Reads enough committed records, stops the application, and reads those that remain. */
    static Map<String, List<Long>> read(
            String bootstrap, String topic, long count, List<KafkaStreams> instances) {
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
            long deadline = System.nanoTime() + TIMEOUT_NANOS;
            while (size(outputs) < count) {
                for (KafkaStreams instance : instances) {
                    KafkaStreams.State state = instance.state();
                    check(state.isRunningOrRebalancing(), "the application is in state " + state);
                }
                ConsumerRecords<String, Long> records = consumer.poll(Duration.ofMillis(200));
                add(records, outputs);
                if (!records.isEmpty()) deadline = System.nanoTime() + TIMEOUT_NANOS;
                check(
                        System.nanoTime() < deadline,
                        topic + " has " + size(outputs) + " of " + count + " records");
            }
            stop(instances);
            deadline = System.nanoTime() + TIMEOUT_NANOS;
            Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
                check(System.nanoTime() < deadline, topic + " cannot be read to its end");
                add(consumer.poll(Duration.ofMillis(200)), outputs);
            }
        }
        return outputs;
    }

    static void add(ConsumerRecords<String, Long> records, Map<String, List<Long>> outputs) {
        for (ConsumerRecord<String, Long> record : records) {
            outputs.computeIfAbsent(record.key(), key -> new ArrayList<>()).add(record.value());
        }
    }

    static long size(Map<String, List<Long>> outputs) {
        return outputs.values().stream().mapToLong(List::size).sum();
    }

    static void compare(Result disturbed, Result undisturbed) {
        long expected = undisturbed.inputs();
        check(size(undisturbed.outputs()) == expected, "the undisturbed run needs " + expected + " outputs");
        check(disturbed.outputs().keySet().equals(undisturbed.outputs().keySet()), "the keys differ");
        disturbed.outputs().forEach((key, values) -> {
            List<Long> others = undisturbed.outputs().get(key);
            check(values.equals(others), key + ": " + values + " differs from " + others);
        });
    }

    public static void main(String[] args) {
        UntilCommandEnds command = new UntilCommandEnds(List.of(args).subList(2, args.length));
        int status = 1;
        try {
            Path states = Path.of(args[1]);
            Result disturbed = process(args[0], states, "disturbed", command);
            System.out.println("the disturbed run has " + disturbed.inputs() + " outputs");
            check(command.process.exitValue() == 0, "the command fails");
            Result undisturbed =
                    process(args[0], states, "undisturbed", number -> number < disturbed.inputs());
            compare(disturbed, undisturbed);
            System.out.println(disturbed.inputs() + " outputs are equal");
            status = 0;
        } catch (Throwable error) {
            error.printStackTrace();
        }
        if (command.process != null) command.process.destroy();
        // Threads of a failed application do not end by themselves.
        System.exit(status);
    }
}
