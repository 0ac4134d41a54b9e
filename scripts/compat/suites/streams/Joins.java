import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.streams.*;

/**
 * Runs instances of a Kafka Streams application with `group.protocol=streams` in one process.
 * Another instance joins and leaves several times. Prints how long the group needs to become
 * stable. Fails if it does not, or if the output is wrong.
 *
 * <p>usage: java Joins BOOTSTRAP STATE_DIR INSTANCES JOINS QUIET_SECONDS
 *
 * <p>The group is stable for QUIET_SECONDS before each join. Members of a group that has just changed
 * send more heartbeats, so an earlier join would be too fast.
 */
public class Joins {
    private final Application application;
    private final Admin admin;
    private final List<KafkaStreams> instances = new ArrayList<>();
    private final KafkaProducer<String, Long> producer;
    private long inputs = Application.KEYS;

    Joins(Application application) throws Exception {
        this.application = application;
        admin = application.admin();
        producer = application.producer();
        application.create(producer);
    }

    /** Starts an instance. Returns the time of the start, after the creation of its clients. */
    long start() {
        KafkaStreams streams = application.instance(instances.size(), () -> {});
        instances.add(streams);
        long begun = System.nanoTime();
        streams.start();
        return begun;
    }

    void stopLast() {
        CloseOptions leave = CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP);
        KafkaStreams last = instances.remove(instances.size() - 1);
        Application.check(last.close(leave.withTimeout(Duration.ofMinutes(1))), "an instance does not stop");
    }

    void checkAlive() {
        for (KafkaStreams instance : instances) {
            Application.check(instance.state().isRunningOrRebalancing(), "an instance is " + instance.state());
        }
    }

    /** Whether the coordinator has given tasks to all instances, and none of them has to move. */
    boolean isStable() throws Exception {
        StreamsGroupDescription group;
        try {
            group = admin.describeStreamsGroups(List.of(application.name())).all().get().get(application.name());
        } catch (ExecutionException error) {
            if (error.getCause() instanceof GroupIdNotFoundException) return false;
            throw error;
        }
        return group.groupState() == GroupState.STABLE
                && group.members().size() == instances.size()
                && group.members().stream().noneMatch(member -> member.assignment().activeTasks().isEmpty());
    }

    /** Whether all instances have restored their tasks and process records. */
    boolean isRunning() {
        return instances.stream().allMatch(instance -> instance.state() == KafkaStreams.State.RUNNING
                && instance.metadataForLocalThreads().stream().noneMatch(thread -> thread.activeTasks().isEmpty()));
    }

    /** Waits for a condition, and returns the seconds since `begun`. */
    double await(String description, long begun, Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            checkAlive();
            Application.check(System.nanoTime() - begun < Application.TIMEOUT_NANOS, "timeout: " + description);
            Thread.sleep(20);
        }
        return (System.nanoTime() - begun) / 1e9;
    }

    /** Writes an input for each key, and compares all outputs with the expected ones. */
    void checkOutput() {
        for (int key = 0; key < Application.KEYS; key++) application.send(producer, inputs++);
        Map<String, List<Long>> expected = new TreeMap<>();
        for (long input = 0; input < inputs; input++) {
            List<Long> values = expected.computeIfAbsent("moved-key-" + input % Application.KEYS, key -> new ArrayList<>());
            values.add(Application.aggregate(values.isEmpty() ? 0 : values.get(values.size() - 1), input));
        }
        Map<String, List<Long>> outputs = application.read(inputs, this::checkAlive);
        Application.check(outputs.equals(expected), outputs + " differs from " + expected);
    }

    void run(int count, int joins, int quietSeconds) throws Exception {
        while (instances.size() < count) start();
        List<Double> stable = new ArrayList<>(), running = new ArrayList<>();
        for (int join = 0; join < joins; join++) {
            if (join > 0) stopLast();
            await("the group is stable", System.nanoTime(), () -> isStable() && isRunning());
            checkOutput();
            // The random part spreads the joins over the heartbeat interval.
            if (quietSeconds > 0) Thread.sleep(1000L * quietSeconds + new Random().nextInt(1000));
            long begun = start();
            stable.add(await("the new instance has tasks", begun, this::isStable));
            running.add(await("all instances run", begun, this::isRunning));
        }
        checkOutput();
        application.checkGroupType();
        System.out.println("| one instance joins " + count + " others | median | maximum | all joins |\n|---|---|---|---|");
        print("until the assignment is stable", stable);
        print("until all instances have restored their tasks", running);
    }

    static void print(String name, List<Double> seconds) {
        List<Double> sorted = seconds.stream().sorted().toList();
        double median = (sorted.get((sorted.size() - 1) / 2) + sorted.get(sorted.size() / 2)) / 2;
        String all = String.join(", ", seconds.stream().map(each -> String.format(Locale.ROOT, "%.2f", each)).toList());
        System.out.printf(Locale.ROOT, "| %s | %.2f s | %.2f s | %s |%n", name, median, Collections.max(sorted), all);
    }

    public static void main(String[] args) {
        int status = 1;
        try {
            new Joins(new Application(args[0], "joins", "streams", Path.of(args[1])))
                    .run(Integer.parseInt(args[2]), Integer.parseInt(args[3]), Integer.parseInt(args[4]));
            status = 0;
        } catch (Throwable error) {
            error.printStackTrace();
        }
        // The threads of the instances do not end by themselves.
        System.exit(status);
    }
}
