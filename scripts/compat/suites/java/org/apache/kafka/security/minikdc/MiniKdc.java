package org.apache.kafka.security.minikdc;

import java.util.Properties;

/**
 * Replaces Kafka's Kerberos server, which needs many other libraries. All tests of SASL read its
 * settings, but only those of Kerberos start it.
 */
public final class MiniKdc {
    private MiniKdc() {
    }

    /** Returns the settings of a server. */
    public static Properties createConfig() {
        return new Properties();
    }
}
