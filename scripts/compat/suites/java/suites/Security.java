package suites;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Arrays;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import javax.net.ssl.SSLContext;
import org.apache.kafka.clients.admin.AdminClientConfig;
import org.apache.kafka.common.security.ssl.DefaultSslEngineFactory;
import org.apache.kafka.test.TestSslUtils;

/**
 * The security of a cluster whose brokers have an authorizer in Kafka's test. Each port accepts
 * plain and encrypted connections. Clients of a test without a login are `User:ANONYMOUS`, and
 * this class logs in as the administrator with a certificate.
 */
final class Security {
    /** Settings that `services.json` and the certificates replace. */
    private static final Set<String> REPLACED = Set.of("authorizer.class.name", "principal.builder.class", "super.users");
    private static final Set<String> REPLACED_PREFIXES = Set.of("ssl.", "sasl.", "listener.name.");

    private static final String ADMIN = "admin";
    private static final String DIRECTORY = "security";

    private final Path directory;

    /** Describes the certificates of a cluster in this directory. */
    Security(Path cluster) {
        directory = cluster.resolve(DIRECTORY);
    }

    /** Whether brokers with these settings have an authorizer. */
    static boolean isNeeded(Map<String, String> settings) {
        return settings.containsKey("authorizer.class.name");
    }

    /** Whether `services.json` or the certificates replace a setting. */
    static boolean replaces(String setting) {
        return REPLACED.contains(setting) || REPLACED_PREFIXES.stream().anyMatch(setting::startsWith);
    }

    /** Returns the section of `services.json`. */
    static String section(Map<String, String> settings) {
        Set<String> superUsers = new LinkedHashSet<>(Set.of("User:" + ADMIN));
        Arrays.stream(settings.getOrDefault("super.users", "").split(";")).filter(user -> !user.isBlank()).forEach(superUsers::add);
        // With this class, all clients of a test have the principal that its authorizer accepts.
        if (settings.getOrDefault("principal.builder.class", "").endsWith("ReturningAuthorized")) {
            superUsers.add("User:ANONYMOUS");
        }
        return "{\"mode\":\"optional\",\"directory\":\"%s\",\"authorization\":\"enforce\",\"superUsers\":\"%s\"}"
            .formatted(DIRECTORY, String.join(";", superUsers));
    }

    /** Creates the certificates of these processes and of the administrator. */
    void create(Iterable<String> members) {
        for (String member : members) {
            run("cert", "node", member, "--host", "localhost", "--host", "127.0.0.1", "--ca", DIRECTORY, "--out", DIRECTORY);
        }
        run("cert", "user", ADMIN, "--ca", DIRECTORY, "--out", DIRECTORY);
        try {
            Files.writeString(keyFile(), Files.readString(directory.resolve("client.key")) + Files.readString(directory.resolve("client.crt")));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Returns the settings with which Kafka clients log in as the administrator. */
    Map<String, Object> adminSettings() {
        return Map.of("security.protocol", "SSL", "ssl.truststore.type", "PEM", "ssl.truststore.location", caFile().toString(),
            "ssl.keystore.type", "PEM", "ssl.keystore.location", keyFile().toString());
    }

    /** Returns a context for connections of the administrator. */
    SSLContext context() {
        Map<String, Object> settings = new HashMap<>(adminSettings());
        settings.put("bootstrap.servers", "localhost:1");
        DefaultSslEngineFactory factory = new DefaultSslEngineFactory();
        factory.configure(AdminClientConfig.configDef().parse(settings));
        return factory.sslContext();
    }

    /** Makes clients with this trust store accept the certificates of the brokers. */
    void addTo(File trustStore) {
        char[] password = TestSslUtils.TRUST_STORE_PASSWORD.toCharArray();
        try {
            KeyStore store = KeyStore.getInstance("JKS");
            if (trustStore.length() == 0) {
                store.load(null, password);
            } else {
                try (InputStream in = Files.newInputStream(trustStore.toPath())) {
                    store.load(in, password);
                }
            }
            try (InputStream in = Files.newInputStream(caFile())) {
                store.setCertificateEntry("cluster", CertificateFactory.getInstance("X.509").generateCertificate(in));
            }
            try (OutputStream out = Files.newOutputStream(trustStore.toPath())) {
                store.store(out, password);
            }
        } catch (IOException | GeneralSecurityException error) {
            throw new IllegalStateException(error);
        }
    }

    private Path caFile() {
        return directory.resolve("ca.crt");
    }

    private Path keyFile() {
        return directory.resolve("client.pem");
    }

    private void run(String... arguments) {
        ProcessBuilder builder = new ProcessBuilder(System.getProperty("dmq")).directory(directory.getParent().toFile()).redirectErrorStream(true);
        builder.command().addAll(Arrays.asList(arguments));
        builder.environment().put("DMQ_SERVICES", "services.json");
        try {
            Process process = builder.start();
            String output = new String(process.getInputStream().readAllBytes());
            if (process.waitFor() != 0) {
                throw new IllegalStateException("dmq " + String.join(" ", arguments) + ": " + output);
            }
        } catch (IOException | InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
