package suites;

import java.lang.reflect.Method;
import java.util.List;
import org.apache.kafka.common.test.ClusterInstance;
import org.apache.kafka.common.test.api.ClusterConfigProperty;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.Type;
import org.apache.kafka.tools.streams.DescribeStreamsGroupTest;
import org.junit.jupiter.api.Assertions;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;

/** Runs the checks of Kafka's `testDescribeStreamsGroups`, except for the one that needs a plugin. */
public class DescribeStreamsGroupWithoutPluginTest {
    private static final Class<?> TESTS = DescribeStreamsGroupTest.class;

    @ClusterTest(types = Type.KRAFT, serverProperties = {
        @ClusterConfigProperty(key = "group.streams.initial.rebalance.delay.ms", value = "0"),
        @ClusterConfigProperty(key = "group.streams.min.session.timeout.ms", value = "100"),
        @ClusterConfigProperty(key = "group.streams.min.heartbeat.interval.ms", value = "100")})
    public void testDescribeStreamsGroups(ClusterInstance cluster) throws Exception {
        List<Method> checks = ReflectionSupport.findMethods(TESTS,
            method -> method.getName().startsWith("assertDescribe") && !method.getName().contains("Topology"), HierarchyTraversalMode.TOP_DOWN);
        Assertions.assertFalse(checks.isEmpty());
        try (AutoCloseable first = start(cluster, "", 2); AutoCloseable second = start(cluster, "_2", 1)) {
            checks.forEach(check -> ReflectionSupport.invokeMethod(check, null, cluster.bootstrapServers()));
        }
    }

    /** Starts the application whose constants in Kafka's class have this suffix. */
    private static AutoCloseable start(ClusterInstance cluster, String suffix, int partitions) throws Exception {
        String input = constant("INPUT_TOPIC" + suffix);
        cluster.createTopic(input, partitions, (short) 1);
        Method start = TESTS.getDeclaredMethod("startStreamsApp", ClusterInstance.class, String.class, String.class, String.class);
        return (AutoCloseable) ReflectionSupport.invokeMethod(
            start, new DescribeStreamsGroupTest(), cluster, constant("APP_ID" + suffix), input, constant("OUTPUT_TOPIC" + suffix));
    }

    private static String constant(String name) throws Exception {
        return (String) ReflectionSupport.tryToReadFieldValue(TESTS.getDeclaredField(name), null).get();
    }
}
