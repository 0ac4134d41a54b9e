package suites;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.engine.UniqueId;

/**
 * Omits the tests that the list in the property `list` skips. A discovery filter could only omit
 * all variants of a method together.
 */
public final class SkipList implements ExecutionCondition {
    private static final String SKIP = "skip ";

    /** Names without the types of the parameters, as in `Class::method[2]`. */
    private final Set<String> skipped;

    /** Reads the list. */
    public SkipList() throws IOException {
        skipped = Files.readAllLines(Path.of(System.getProperty("list"))).stream().filter(line -> line.startsWith(SKIP))
            .map(line -> line.substring(SKIP.length()).replaceFirst(" # .*", "").replaceFirst("\\(.*\\)", "")).collect(Collectors.toSet());
    }

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        String segment = UniqueId.parse(context.getUniqueId()).getLastSegment().getValue();
        String variant = segment.startsWith("#") ? "[" + segment.substring(1) + "]" : "";
        boolean isSkipped = context.getTestMethod()
            .filter(method -> skipped.contains(context.getRequiredTestClass().getName() + "::" + method.getName() + variant)).isPresent();
        return isSkipped ? ConditionEvaluationResult.disabled("omitted: the list skips this test") : ConditionEvaluationResult.enabled(null);
    }
}
