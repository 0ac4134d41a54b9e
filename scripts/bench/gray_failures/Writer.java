import java.util.Map;
import java.util.Random;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Writes to random partitions until it is killed. usage: Writer.java BOOTSTRAP TOPIC PARTITIONS RATE */
public class Writer {
    public static void main(String[] args) {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "acks", "all");
        var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(args[1]);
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
}
