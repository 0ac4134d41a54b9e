import java.util.Map;
import java.util.Random;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Writes to random partitions and commits transactions until it is killed.
 * usage: Writer.java BOOTSTRAP TOPIC PARTITIONS RATE
 */
public class Writer {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "acks", "all");
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(args[1]);
        for (var name : new String[] {"java-0", "java-1", "java-2"}) {
            new Thread(() -> commitTransactions(args[0], name)).start();
        }
        var random = new Random();
        long start = System.nanoTime();
        for (long number = 0; ; number++) {
            LockSupport.parkNanos(start + number * 1_000_000_000 / Integer.parseInt(args[3]) - System.nanoTime());
            long id = number, sent = System.nanoTime();
            int partition = random.nextInt(Integer.parseInt(args[2]));
            System.out.println("sent " + id + " " + System.currentTimeMillis() / 1e3 + " " + partition);
            producer.send(new ProducerRecord<>(args[1], partition, null, new byte[100]), (stored, error) ->
                System.out.println((error == null ? "done " : "failed ") + id + " " + (System.nanoTime() - sent) / 1e9));
        }
    }

    @SuppressWarnings("removal")
    static void commitTransactions(String bootstrap, String name) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", name);
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        var offsets = Map.of(new TopicPartition("transactions", 0), new OffsetAndMetadata(1));
        producer.initTransactions();
        for (int number = 0; ; number++) {
            LockSupport.parkNanos(100_000_000);
            long sent = System.nanoTime();
            System.out.println("began " + name + number + " " + System.currentTimeMillis() / 1e3 + " " + number % 3);
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("transactions", number % 3, null, new byte[1]));
            producer.sendOffsetsToTransaction(offsets, new ConsumerGroupMetadata(name));
            producer.commitTransaction();
            System.out.println("done " + name + number + " " + (System.nanoTime() - sent) / 1e9);
        }
    }
}
