package suites;

import kafka.api.SaslScramSslEndToEndAuthorizationTest;
import org.junit.jupiter.api.TestInfo;

/** Kafka's `EndToEndAuthorizationTest` with SCRAM and TLS, without the metrics of its process. */
public class ScramEndToEndAuthorizationTest extends SaslScramSslEndToEndAuthorizationTest {
    @Override
    public void configureSecurityBeforeServersStart(TestInfo testInfo) {
        // Kafka's class copies the trust store here, before it contains the CA of the cluster.
    }

    @Override
    public void confirmReauthenticationMetrics() {
        // Many tests end with this check, which reads the memory of Kafka's brokers.
    }
}
