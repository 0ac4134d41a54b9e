package suites;

import java.lang.reflect.Method;
import kafka.integration.KafkaServerTestHarness;
import org.junit.jupiter.api.Test;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestDescriptor;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;

/**
 * Omits tests of Kafka's tools that use no cluster, for example tests of their command lines. No
 * broker can fail them.
 */
public final class ClusterTestFilter implements PostDiscoveryFilter {
    @Override
    public FilterResult apply(TestDescriptor test) {
        boolean isOut = test.getSource().filter(MethodSource.class::isInstance).map(MethodSource.class::cast)
            .filter(method -> hasNoCluster(method.getJavaMethod())).isPresent();
        return FilterResult.includedIf(!isOut);
    }

    private static boolean hasNoCluster(Method method) {
        Class<?> tests = method.getDeclaringClass();
        return tests.getName().startsWith("org.apache.kafka.tools.") && method.isAnnotationPresent(Test.class)
            && !KafkaServerTestHarness.class.isAssignableFrom(tests);
    }
}
