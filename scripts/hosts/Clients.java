import java.time.Duration;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

// The Java clients of workload.py. They print a topic and a line of a history for each record. The
// writers stop at the end of the standard input; the reader runs until the process is killed.
//
// usage: Clients.java PROPERTIES PARTITIONS RECORDS_PER_SECOND

static final int WRITER = 2;

final Properties settings = new Properties();
int partitions;
volatile boolean isWriting = true;

void main(String[] args) throws Exception {
    settings.load(new StringReader(Files.readString(Path.of(args[0]))));
    partitions = Integer.parseInt(args[1]);
    try (var threads = Executors.newCachedThreadPool()) {
        new Thread(this::read).start();
        var writers = List.of(threads.submit(() -> write(Integer.parseInt(args[2]))), threads.submit(this::transact));
        System.in.read();
        isWriting = false;
        for (var writer : writers) writer.get();
    }
    IO.println("done");
}

long now() {
    return System.currentTimeMillis() * 1000;
}

void report(Object... columns) {
    IO.println(Stream.of(columns).map(it -> it.toString().replaceAll("\\s", " ")).collect(Collectors.joining("\t")));
}

ProducerRecord<String, String> record(String topic, long number, long sent) {
    return new ProducerRecord<>(topic, (int) (number % partitions), null, WRITER + " " + number + " " + sent);
}

KafkaProducer<String, String> producer(Map<String, String> more) {
    var all = (Properties) settings.clone();
    all.putAll(more);
    return new KafkaProducer<>(all, new StringSerializer(), new StringSerializer());
}

Void write(int rate) throws InterruptedException {
    try (var producer = producer(Map.of())) {
        for (long next = 0; isWriting; next++) {
            Thread.sleep(1000 / rate);
            long number = next, sent = now();
            var record = record("payments", number, sent);
            producer.send(record, (stored, error) -> report("payments", record.partition(),
                error == null ? "acknowledged" : "unknown", WRITER, number, error == null ? stored.offset() : "",
                sent, now(), error == null ? "" : error));
        }
    }
    return null;
}

/** Each transaction has two partitions, and each fifth one is aborted. After an error, a new producer takes over. */
Void transact() throws InterruptedException {
    long number = 0;
    for (boolean isSettled = false; !isSettled; ) {
        var producer = producer(Map.of("transactional.id", "ledger"));
        try {
            producer.initTransactions();
            while (isWriting) {
                Thread.sleep(100);
                runTransaction(producer, number += 2);
            }
            isSettled = true;
        } catch (KafkaException error) {
            System.err.println("a new producer takes over after " + error);
        } finally {
            producer.close(Duration.ZERO);
        }
    }
    return null;
}

void runTransaction(KafkaProducer<String, String> producer, long first) {
    long sent = now();
    var outcome = "refused";
    try {
        producer.beginTransaction();
        producer.send(record("ledger", first, sent));
        producer.send(record("ledger", first + 1, sent));
        if (first % 5 == 0) {
            producer.flush();
            producer.abortTransaction();
        } else {
            outcome = "unknown";
            producer.commitTransaction();
            outcome = "acknowledged";
        }
    } finally {
        for (long number : List.of(first, first + 1)) {
            report("ledger", number % partitions, outcome, WRITER, number, "", sent, now(), "not committed");
        }
    }
}

void read() {
    var all = (Properties) settings.clone();
    all.put("auto.offset.reset", "earliest");
    var consumer = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    consumer.assign(IntStream.range(0, partitions).mapToObj(it -> new TopicPartition("payments", it)).toList());
    while (true) {
        for (var record : consumer.poll(Duration.ofSeconds(1))) {
            var value = record.value().split(" ");
            report("payments", record.partition(), "read", value[0], value[1], record.offset(), value[2], now(), "Java");
        }
    }
}
