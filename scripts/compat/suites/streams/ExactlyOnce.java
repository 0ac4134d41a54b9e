import java.nio.file.Path;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.producer.*;

/**
 * Runs a Kafka Streams application with exactly_once_v2 while a command damages the cluster and
 * instances are killed, and again without these faults. Fails if the outputs differ, or if an
 * instance ends by itself.
 *
 * <p>usage: java ExactlyOnce BOOTSTRAP PROTOCOL STATE_DIR KILLED_INSTANCES RUNS COMMAND...
 */
public class ExactlyOnce {
    static final int INSTANCES = 2;
    /** The mean time between two killed instances, in inputs. Inputs are 2 ms apart. */
    static final int INPUTS_PER_KILL = 2000;

    /** Decides whether there is another input record. */
    interface Input {
        boolean continuesWith(long number, List<Instance> instances) throws Exception;
    }

    /**
     * Continues until all faults have happened. They start when all instances process records. The
     * runs of the command are spread over the kills, so that both kinds of faults overlap.
     */
    static class Faults implements Input {
        final List<String> command;
        final int kills;
        final int runs;
        final Random random = new Random();
        Process process;
        int killed;
        int started;
        long deadline = System.nanoTime() + Application.TIMEOUT_NANOS;

        Faults(List<String> command, int kills, int runs) {
            this.command = command;
            this.kills = kills;
            this.runs = runs;
        }

        @Override
        public boolean continuesWith(long number, List<Instance> instances) throws Exception {
            Thread.sleep(2);
            boolean isRunning = process != null && process.isAlive();
            Application.check(isRunning || process == null || process.exitValue() == 0, "the command fails");
            if (started == runs && killed == kills) return isRunning;
            // An instance without tasks has no transaction that a kill could interrupt.
            if (!instances.stream().allMatch(Instance::hasProcessed)) {
                Application.check(System.nanoTime() < deadline, "an instance processes no records");
                return true;
            }
            deadline = System.nanoTime() + Application.TIMEOUT_NANOS;
            if (!isRunning && started < runs && killed * runs >= started * kills) {
                process = new ProcessBuilder(command).inheritIO().start();
                started++;
            }
            if (killed < kills && random.nextInt(INPUTS_PER_KILL) == 0) {
                instances.get(random.nextInt(instances.size())).killAndRestart();
                System.out.println("killed " + ++killed + " of " + kills + " instances, after " + number + " inputs");
            }
            return true;
        }
    }

    /** The number of input records, and the output values of each key in their order. */
    record Result(long inputs, Map<String, List<Long>> outputs) {}

    /** Runs the application with new topics until it has processed the input. */
    static Result process(Application application, Input input) throws Exception {
        List<Instance> instances = new ArrayList<>();
        Runnable checkAlive = () -> instances.forEach(Instance::checkAlive);
        List<Future<RecordMetadata>> pending = new ArrayList<>();
        long inputs = Application.KEYS;
        try (KafkaProducer<String, Long> producer = application.producer()) {
            application.create(producer);
            while (instances.size() < INSTANCES) instances.add(new Instance(application, instances.size()));
            while (input.continuesWith(inputs, instances)) {
                checkAlive.run();
                pending.add(application.send(producer, inputs++));
            }
        }
        for (Future<RecordMetadata> result : pending) result.get();
        application.read(inputs, checkAlive);
        application.checkGroupType();
        for (Instance instance : instances) instance.stop();
        // Duplicates can follow the expected number of records.
        return new Result(inputs, application.read(inputs, () -> {}));
    }

    static void compare(Result disturbed, Result undisturbed) {
        long expected = undisturbed.inputs();
        Application.check(
                Application.size(undisturbed.outputs()) == expected,
                "the undisturbed run needs " + expected + " outputs");
        Application.check(disturbed.outputs().keySet().equals(undisturbed.outputs().keySet()), "the keys differ");
        disturbed.outputs().forEach((key, values) -> {
            List<Long> others = undisturbed.outputs().get(key);
            Application.check(values.equals(others), key + ": " + values + " differs from " + others);
        });
    }

    public static void main(String[] args) {
        Faults faults = new Faults(
                List.of(args).subList(5, args.length), Integer.parseInt(args[3]), Integer.parseInt(args[4]));
        int status = 1;
        try {
            Path states = Path.of(args[2]);
            Result disturbed = process(new Application(args[0], "disturbed", args[1], states), faults);
            System.out.println("the disturbed run has " + disturbed.inputs() + " outputs");
            Result undisturbed = process(
                    new Application(args[0], "undisturbed", args[1], states),
                    (number, instances) -> number < disturbed.inputs());
            compare(disturbed, undisturbed);
            System.out.println(disturbed.inputs() + " outputs are equal");
            status = 0;
        } catch (Throwable error) {
            error.printStackTrace();
        }
        ProcessHandle.current().children().forEach(ProcessHandle::destroy);
        System.exit(status);
    }
}
