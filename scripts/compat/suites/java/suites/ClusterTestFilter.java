package suites;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Set;
import java.util.stream.Collectors;
import kafka.integration.KafkaServerTestHarness;
import org.junit.jupiter.api.Test;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestDescriptor;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;

/**
 * Omits tests of Kafka's tools that use no cluster, for example tests of their command lines. No
 * broker can fail them. Also omits the tests that the list in the property `list` skips.
 */
public final class ClusterTestFilter implements PostDiscoveryFilter {
    private static final String SKIP = "skip ";

    private final Set<String> skipped;

    /** Reads the list of skipped tests. */
    public ClusterTestFilter() {
        try {
            skipped = Files.readAllLines(Path.of(System.getProperty("list"))).stream().filter(line -> line.startsWith(SKIP))
                .map(line -> line.substring(SKIP.length()).replaceFirst("\\(.*", "")).collect(Collectors.toSet());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    @Override
    public FilterResult apply(TestDescriptor test) {
        boolean isOut = test.getSource().filter(MethodSource.class::isInstance).map(MethodSource.class::cast)
            .filter(method -> hasNoCluster(method.getJavaMethod()) || skipped.contains(method.getClassName() + "::" + method.getMethodName())).isPresent();
        return FilterResult.includedIf(!isOut);
    }

    private static boolean hasNoCluster(Method method) {
        Class<?> tests = method.getDeclaringClass();
        return tests.getName().startsWith("org.apache.kafka.tools.") && method.isAnnotationPresent(Test.class)
            && !KafkaServerTestHarness.class.isAssignableFrom(tests);
    }
}
