import java.io.*;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Producers with the Java client. ../external.go defines the arguments, input and output. */
public class Producers {
    static final PrintStream out = new PrintStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out)));

    public static void main(String[] args) throws Exception {
        byte[] values = System.in.readAllBytes();
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "compression.type", args[2],
                "linger.ms", args[3], "enable.metrics.push", false);
        var threads = new ArrayList<Thread>();
        while (threads.size() < Integer.parseInt(args[4])) {
            var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
            producer.partitionsFor(args[1]);
            threads.add(new Thread(() -> write(producer, args, values)));
        }
        threads.forEach(Thread::start);
        // `checkError` also flushes the output.
        while (!out.checkError() && threads.stream().allMatch(Thread::isAlive)) Thread.sleep(10);
        System.exit(1);
    }

    static void write(Producer<byte[], byte[]> producer, String[] args, byte[] values) {
        int size = Integer.parseInt(args[5]);
        long interval = Long.parseLong(args[6]);
        var random = new SplittableRandom();
        for (long next = now() + random.nextLong(interval + 1); ; next += interval) {
            long due = interval == 0 ? now() : next;
            while (now() < due) LockSupport.parkNanos(due - now());
            byte[] key = args[7].equals("true") ? bytes(random.nextLong()) : null;
            var value = ByteBuffer.allocate(size).putLong(due).put(values, random.nextInt(values.length - size), size - 8);
            producer.send(new ProducerRecord<>(args[1], key, value.array()),
                    (metadata, error) -> out.writeBytes(bytes(error == null ? now() - due : -1)));
        }
    }

    static long now() { return ChronoUnit.NANOS.between(Instant.EPOCH, Instant.now()); }

    static byte[] bytes(long number) { return ByteBuffer.allocate(8).putLong(number).array(); }
}
