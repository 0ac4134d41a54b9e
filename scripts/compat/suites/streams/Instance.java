import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.streams.KafkaStreams;

/** An instance of the application in its own process, so that it can be killed. */
final class Instance {
    private final Application application;
    private final int number;
    private Process process;
    private boolean hasProcessed;

    Instance(Application application, int number) throws IOException {
        this.application = application;
        this.number = number;
        start();
    }

    private void start() throws IOException {
        List<String> command = new ArrayList<>(List.of(ProcessHandle.current().info().command().orElseThrow()));
        command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
        command.addAll(List.of("-cp", System.getProperty("java.class.path"), "Instance"));
        command.addAll(List.of(application.bootstrap(), application.name(), application.protocol()));
        command.addAll(List.of(application.states().toString(), Integer.toString(number)));
        ProcessBuilder builder = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT);
        // Otherwise each killed process would leave a temporary copy of the library.
        Path directory = Files.createDirectories(application.directory(number));
        builder.environment().put("ROCKSDB_SHAREDLIB_DIR", directory.toString());
        process = builder.start();
        hasProcessed = false;
    }

    /** Whether the current process has processed a record. */
    boolean hasProcessed() {
        try {
            hasProcessed |= process.getInputStream().available() > 0;
            return hasProcessed;
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    void checkAlive() {
        Application.check(process.isAlive(), "instance " + number + " of " + application.name() + " has ended");
    }

    /** Sends SIGKILL, and starts a new process with the same local state. */
    void killAndRestart() throws IOException, InterruptedException {
        checkAlive();
        process.destroyForcibly().waitFor();
        start();
    }

    /** Closes the instance, and waits for the end of its process. */
    void stop() throws IOException, InterruptedException {
        process.getOutputStream().close();
        boolean hasEnded = process.waitFor(Application.TIMEOUT_NANOS, TimeUnit.NANOSECONDS);
        Application.check(hasEnded && process.exitValue() == 0, "instance " + number + " does not stop cleanly");
    }

    /** Runs until the standard input ends. Prints a line when it processes its first record. */
    public static void main(String[] args) throws IOException {
        AtomicBoolean isFirst = new AtomicBoolean(true);
        Application application = new Application(args[0], args[1], args[2], Path.of(args[3]));
        KafkaStreams streams = application.instance(Integer.parseInt(args[4]), () -> {
            if (isFirst.getAndSet(false)) System.out.println("processing");
        });
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
        });
        streams.start();
        System.in.readAllBytes();
        System.exit(streams.close(Duration.ofMinutes(1)) ? 0 : 1);
    }
}
