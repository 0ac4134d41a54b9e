package suites;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.BindException;
import java.net.ServerSocket;
import java.net.Socket;
import java.net.URI;
import java.net.URLConnection;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.net.ssl.HttpsURLConnection;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.common.requests.MetadataResponse;
import org.apache.kafka.common.requests.RequestHeader;

/**
 * A cluster with one metadata node, in its own directory. The processes run the binary in the
 * property `dmq`.
 */
public final class Cluster implements AutoCloseable {
    /** Settings that are the same for all brokers. The controllers store them. */
    private static final Predicate<String> IS_CLUSTER_WIDE = Pattern.compile(
        "min.insync.replicas|unclean.leader.election.enable|log.deletion.retention.ms|group\\.\\w+\\.(min|max)\\.(heartbeat.interval|session.timeout).ms").asMatchPredicate();

    /** Settings for the address and identity of a broker, which this class chooses. */
    private static final Set<String> CHOSEN_HERE = Set.of("node.id", "broker.id", "advertised.listeners", "log.dirs", "broker.rack");

    /**
     * Kafka's settings for processes, threads, connections and the intervals of checks that are
     * ignored here. No passing test depends on them. A test with another unknown setting fails,
     * because it would not test its subject.
     */
    private static final Set<String> WITHOUT_EFFECT = Set.of("auto.leader.rebalance.enable", "background.threads", "broker.heartbeat.interval.ms",
            "broker.session.timeout.ms", "controlled.shutdown.enable", "controller.listener.names", "controller.quorum.voters",
            "controller.socket.timeout.ms", "delete.topic.enable", "group.consumer.assignment.interval.ms",
            "group.share.assignment.interval.ms", "group.share.persister.class.name", "group.streams.topology.description.plugin.class",
            "inter.broker.listener.name", "listener.security.protocol.map", "listeners",
            "log.dir", "log.initial.task.delay.ms", "metadata.log.dir", "num.network.threads", "process.roles",
            "replica.fetch.backoff.ms",
            "replica.fetch.max.bytes", "replica.selector.class", "replica.socket.timeout.ms", "security.inter.broker.protocol",
            "server.max.startup.time.ms", "ssl.truststore.password", "transaction.abort.timed.out.transaction.cleanup.interval.ms",
            "transaction.remove.expired.transaction.cleanup.interval.ms", "unclean.leader.election.interval.ms", "unstable.api.versions.enable",
            "unstable.feature.versions.enable");

    /** The id of the cluster. It has the length that Kafka's tests expect. */
    public static final String ID = "suite-of-kafka-s-tests";

    /** The id of the metadata node: that of the first controller in Kafka's tests. */
    public static final int METADATA_NODE = 3000;

    private static final Duration TIMEOUT = Duration.ofSeconds(30);
    private static final int FIRST_PORT = 12_000;
    private static final int PORTS_OF_SLOT = 4_000;
    private static final int SLOT = Integer.getInteger("slot", 0);
    private static int nextPort;
    private static Set<String> known;

    private final Path dir;
    private final int metadataPort;
    private final Optional<Security> security;
    private final TreeMap<Integer, Integer> ports = new TreeMap<>();
    private final Map<Integer, Integer> restPorts = new HashMap<>();
    private final Map<Integer, Map<String, String>> settings = new HashMap<>();
    private final Map<Integer, Process> processes = new HashMap<>();
    private final Thread atExit = new Thread(this::killAll);
    private Process metadata;
    private Admin connected;
    private long requestsOfEndedProcesses;

    /** Prepares a cluster with these brokers and their settings. */
    public Cluster(Map<Integer, Map<String, String>> brokers) {
        try {
            dir = Files.createTempDirectory("suite-cluster");
            List<Integer> free = freePorts(1 + 2 * brokers.size());
            metadataPort = free.get(0);
            String node = "{\"id\":%d,\"host\":\"127.0.0.1\",\"port\":%d,\"url\":\"http://127.0.0.1:%d\",\"database\":\"sqlite:metadata/raft.db\"}"
                .formatted(METADATA_NODE, metadataPort, metadataPort);
            List<String> services = new ArrayList<>();
            int next = 1;
            for (int id : brokers.keySet()) {
                int rest = free.get(next++), kafka = free.get(next++);
                restPorts.put(id, rest);
                String rack = brokers.get(id).get("broker.rack");
                services.add("{\"id\":%d,\"host\":\"localhost\",\"port\":%d,\"url\":\"http://localhost:%d\",\"kafkaPort\":%d,\"dataDir\":\"broker-%d\"%s}"
                    .formatted(id, rest, rest, kafka, id, rack == null ? "" : ",\"rack\":\"" + rack + "\""));
                ports.put(id, kafka);
                settings.put(id, brokers.get(id));
            }
            Map<String, String> all = brokers.values().iterator().next();
            security = Security.isNeeded(all) ? Optional.of(new Security(dir)) : Optional.empty();
            Files.writeString(dir.resolve("services.json"), "{\"clusterId\":\"%s\",%s\"services\":{\"metadata-services\":[%s],\"storage-services\":[%s]}}"
                .formatted(ID, security.isEmpty() ? "" : "\"security\":" + Security.section(all) + ",", node, String.join(",", services)));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Starts all processes and waits until the brokers are registered. */
    public void start() {
        // Some tests of tools end the whole process.
        Runtime.getRuntime().addShutdownHook(atExit);
        security.ifPresent(it -> it.create(Stream.concat(Stream.of("metadata-" + METADATA_NODE), ports.keySet().stream().map(id -> "broker-" + id)).toList()));
        metadata = run("metadata-node", List.of("metadata-node", "--id", "" + METADATA_NODE), Map.of());
        // Brokers would otherwise pause before they search for the controller again.
        await("the metadata node accepts connections", () -> isListening(metadataPort));
        ports.keySet().forEach(this::launch);
        awaitAll();
        Map<String, String> all = settings.values().iterator().next();
        List<AlterConfigOp> clusterWide = all.entrySet().stream().filter(entry -> IS_CLUSTER_WIDE.test(entry.getKey()))
            .map(entry -> new AlterConfigOp(new ConfigEntry(entry.getKey(), entry.getValue()), AlterConfigOp.OpType.SET)).toList();
        if (!clusterWide.isEmpty()) {
            with(admin -> admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.BROKER, ""), clusterWide)).all().get());
        }
    }

    /** Starts a broker that was stopped. */
    public void startBroker(int id) {
        launch(id);
        awaitAll();
    }

    /**
     * Stops a broker with SIGTERM, and waits until the others know that it has ended. Kafka's tests
     * rely on its shutdown taking that long. Does nothing if the broker is not running.
     */
    public void stopBroker(int id) {
        if (isAlive(id)) {
            requestsOfEndedProcesses += handledRequests(id);
        }
        Process process = processes.remove(id);
        if (process != null) {
            end(process);
            await("the other brokers omit broker " + id, () -> processes.keySet().stream().filter(this::isAlive).noneMatch(other -> lists(other, id)));
        }
    }

    private boolean lists(int broker, int listed) {
        return ((MetadataResponse) send(broker, new MetadataRequest.Builder(List.of(), false).build())).brokersById().containsKey(listed);
    }

    /** Returns the addresses for clients. */
    public String bootstrap() {
        return ports.values().stream().map(port -> "localhost:" + port).collect(Collectors.joining(","));
    }

    /** Returns the Kafka port of a broker. */
    public int port(int id) {
        return ports.get(id);
    }

    /** Returns the ids of all brokers. */
    public Collection<Integer> ids() {
        return ports.keySet();
    }

    /** Whether the process of a broker runs. */
    public boolean isAlive(int id) {
        return processes.containsKey(id) && processes.get(id).isAlive();
    }

    /** Requests to the cluster through an admin client. */
    public interface AdminAction<T> {
        /** Sends the requests. */
        T with(Admin admin) throws Exception;
    }

    /** Returns the settings with which Kafka clients log in as the administrator. */
    public Map<String, Object> adminSettings() {
        Map<String, Object> settings = new HashMap<>(Map.of("bootstrap.servers", bootstrap(), "reconnect.backoff.ms", "10", "retry.backoff.ms", "10"));
        security.ifPresent(it -> settings.putAll(it.adminSettings()));
        return settings;
    }

    /** Makes clients with this trust store accept the certificates of the brokers. */
    public void addCertificateTo(File trustStore) {
        security.ifPresent(it -> it.addTo(trustStore));
    }

    /** Sends a request of the administrator to a broker. */
    AbstractResponse send(int id, AbstractRequest request) {
        RequestHeader header = new RequestHeader(request.apiKey(), request.version(), "suite", 0);
        try (Socket socket = connect(id)) {
            ByteBuffer bytes = request.serializeWithHeader(header);
            DataOutputStream out = new DataOutputStream(socket.getOutputStream());
            out.writeInt(bytes.remaining());
            out.write(bytes.array(), bytes.arrayOffset() + bytes.position(), bytes.remaining());
            DataInputStream in = new DataInputStream(socket.getInputStream());
            ByteBuffer response = ByteBuffer.wrap(in.readNBytes(in.readInt()));
            return AbstractResponse.parseResponse(response, header);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Opens a connection of the administrator to the Kafka port of a broker. */
    private Socket connect(int id) throws IOException {
        return security.isEmpty() ? new Socket("localhost", port(id)) : security.get().context().getSocketFactory().createSocket("localhost", port(id));
    }

    /** Runs an action with a new admin client. */
    public <T> T with(AdminAction<T> action) {
        try (Admin admin = Admin.create(adminSettings())) {
            return perform(action, admin);
        }
    }

    /**
     * Runs an action with an admin client that stays connected. This saves the TLS handshakes, but
     * the client can have outdated metadata.
     */
    public synchronized <T> T withConnected(AdminAction<T> action) {
        if (connected == null) {
            connected = Admin.create(adminSettings());
        }
        return perform(action, connected);
    }

    private static <T> T perform(AdminAction<T> action, Admin admin) {
        try {
            return action.with(admin);
        } catch (RuntimeException error) {
            throw error;
        } catch (Exception error) {
            throw new IllegalStateException(error);
        }
    }

    /**
     * Returns the ids of the topics by their names. Kafka's tests get them from the controller, because
     * a broker can lag. Internal topics are omitted: some tests delete all results, which only Kafka allows.
     */
    public Map<String, Uuid> topicIds() {
        try {
            Map<String, Uuid> ids = new HashMap<>();
            for (JsonNode topic : new ObjectMapper().readTree(get("127.0.0.1", metadataPort, "/api/v1/metadata/topics"))) {
                UUID id = UUID.fromString(topic.get("topicId").asText());
                ids.put(topic.get("topicName").asText(), new Uuid(id.getMostSignificantBits(), id.getLeastSignificantBits()));
            }
            ids.keySet().removeIf(name -> name.startsWith("__"));
            return ids;
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Returns the number of Kafka requests that the brokers have handled, also before restarts. */
    public long handledRequests() {
        return requestsOfEndedProcesses + processes.keySet().stream().filter(this::isAlive).mapToLong(this::handledRequests).sum();
    }

    private long handledRequests(int id) {
        return get("localhost", restPorts.get(id), "/metrics").lines()
            .filter(line -> line.startsWith("dmq_request_duration_seconds_count{"))
            .mapToLong(line -> (long) Double.parseDouble(line.substring(line.lastIndexOf(' ') + 1))).sum();
    }

    /** Sends a GET request as the administrator. */
    private String get(String host, int port, String path) {
        try {
            String scheme = security.isEmpty() ? "http" : "https";
            URLConnection request = URI.create("%s://%s:%d%s".formatted(scheme, host, port, path)).toURL().openConnection();
            security.ifPresent(it -> ((HttpsURLConnection) request).setSSLSocketFactory(it.context().getSocketFactory()));
            // An open connection would keep a thread, and the tests check for leaked threads.
            request.setRequestProperty("Connection", "close");
            try (InputStream body = request.getInputStream()) {
                return new String(body.readAllBytes(), StandardCharsets.UTF_8);
            }
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /**
     * Kills the cluster. Fails if a process exited by itself or panicked, even if the test did not
     * notice it.
     */
    @Override
    public void close() {
        List<Integer> lost = processes.keySet().stream().filter(id -> !isAlive(id)).toList();
        boolean isNodeLost = metadata != null && !metadata.isAlive();
        if (connected != null) {
            connected.close(Duration.ZERO);
        }
        killAll();
        Runtime.getRuntime().removeShutdownHook(atExit);
        try (Stream<Path> files = Files.walk(dir)) {
            List<Path> all = files.sorted(Comparator.reverseOrder()).toList();
            List<String> panics = new ArrayList<>();
            for (Path log : all.stream().filter(file -> file.toString().endsWith(".log") && file.getParent().equals(dir)).toList()) {
                Files.readAllLines(log).stream().filter(line -> line.contains("event=\"panic\"")).forEach(panics::add);
            }
            all.forEach(file -> file.toFile().delete());
            if (!lost.isEmpty() || isNodeLost || !panics.isEmpty()) {
                throw new IllegalStateException("brokers that exited by themselves: %s; metadata node exited: %s; panics: %s".formatted(lost, isNodeLost, panics));
            }
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Waits until a condition is met. */
    public static void await(String description, BooleanSupplier condition) {
        long deadline = System.nanoTime() + TIMEOUT.toNanos();
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() > deadline) {
                throw new IllegalStateException("timeout: " + description);
            }
            try {
                Thread.sleep(10);
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            }
        }
    }

    private void killAll() {
        processes.values().forEach(Process::destroyForcibly);
        processes.clear();
        if (metadata != null) {
            metadata.destroyForcibly();
        }
    }

    private void launch(int id) {
        Map<String, String> own = new TreeMap<>(settings.get(id));
        // Brokers expire producers when they check the retention.
        Optional.ofNullable(own.remove("producer.id.expiration.check.interval.ms"))
            .ifPresent(interval -> own.putIfAbsent("log.retention.check.interval.ms", interval));
        own.keySet().removeIf(IS_CLUSTER_WIDE);
        own.keySet().removeAll(CHOSEN_HERE);
        own.keySet().removeAll(WITHOUT_EFFECT);
        own.keySet().removeIf(name -> security.isPresent() && Security.replaces(name));
        // One of Kafka's tests uses the description of a setting as its name.
        own.keySet().removeIf(name -> name.contains(" "));
        // Commas separate the settings, so a value cannot contain one.
        List<String> unknown = own.isEmpty() ? List.of()
            : own.entrySet().stream().filter(it -> !known().contains(it.getKey()) || it.getValue().contains(",")).map(Map.Entry::toString).toList();
        if (!unknown.isEmpty()) {
            throw new IllegalStateException("brokers do not support these settings: " + unknown);
        }
        String set = own.entrySet().stream().map(entry -> entry.getKey() + "=" + entry.getValue()).collect(Collectors.joining(","));
        processes.put(id, run("broker-" + id, List.of("broker", "--id", "" + id), set.isEmpty() ? Map.of() : Map.of("DMQ_SET", set)));
    }

    private Process run(String name, List<String> arguments, Map<String, String> environment) {
        List<String> command = new ArrayList<>(List.of(System.getProperty("dmq")));
        command.addAll(arguments);
        ProcessBuilder builder = new ProcessBuilder(command).directory(dir.toFile()).redirectErrorStream(true)
            .redirectOutput(ProcessBuilder.Redirect.appendTo(dir.resolve(name + ".log").toFile()));
        builder.environment().putAll(environment);
        try {
            return builder.start();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static void end(Process process) {
        process.destroy();
        try {
            if (!process.waitFor(TIMEOUT.toSeconds(), TimeUnit.SECONDS)) {
                throw new IllegalStateException("a broker did not exit");
            }
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    /** Waits until all running brokers are registered. */
    private void awaitAll() {
        with(admin -> {
            await("the brokers " + processes.keySet() + " are registered", () -> {
                for (int id : processes.keySet()) {
                    if (!isAlive(id)) {
                        throw new IllegalStateException(logOf(id));
                    }
                }
                return processes.keySet().stream().map(ports::get).allMatch(Cluster::isListening) && nodes(admin).equals(processes.keySet());
            });
            return null;
        });
    }

    /** Whether a process accepts connections. A broker opens its port after it has registered. */
    private static boolean isListening(int port) {
        try (Socket socket = new Socket("127.0.0.1", port)) {
            return true;
        } catch (IOException notYet) {
            return false;
        }
    }

    private String logOf(int id) {
        try {
            return Files.readString(dir.resolve("broker-" + id + ".log"));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static Set<Integer> nodes(Admin admin) {
        try {
            DescribeClusterOptions soon = new DescribeClusterOptions().timeoutMs(2000);
            return admin.describeCluster(soon).nodes().get().stream().map(node -> node.id()).collect(Collectors.toSet());
        } catch (ExecutionException | InterruptedException notYet) {
            return Set.of();
        }
    }

    /** Returns the names of all broker settings. The file in the property `known` caches them. */
    private static synchronized Set<String> known() {
        Path cache = Path.of(System.getProperty("known"));
        try {
            if (known == null && Files.exists(cache)) {
                known = Set.copyOf(Files.readAllLines(cache));
            }
            if (known == null) {
                known = describedSettings();
                Files.move(Files.write(Files.createTempFile(cache.getParent(), "known", ""), known), cache, StandardCopyOption.ATOMIC_MOVE);
            }
            return known;
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static Set<String> describedSettings() {
        try (Cluster cluster = new Cluster(Map.of(0, Map.of()))) {
            cluster.start();
            ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, "0");
            return cluster.with(admin -> admin.describeConfigs(List.of(broker)).all().get().get(broker).entries().stream()
                .map(ConfigEntry::name).collect(Collectors.toSet()));
        }
    }

    /**
     * Returns free ports below the ephemeral range, so that no other process takes one before the
     * broker starts. Each process that runs tests in parallel has its own range.
     */
    private static synchronized List<Integer> freePorts(int count) throws IOException {
        List<Integer> free = new ArrayList<>();
        while (free.size() < count) {
            int port = FIRST_PORT + SLOT * PORTS_OF_SLOT + nextPort++ % PORTS_OF_SLOT;
            try (ServerSocket socket = new ServerSocket(port)) {
                free.add(socket.getLocalPort());
            } catch (BindException taken) {
                // Try the next port.
            }
        }
        return free;
    }
}
