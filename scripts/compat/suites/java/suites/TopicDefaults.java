package suites;

import java.util.Map;

/**
 * Current tests expect a `Map` from this method, and older ones `Properties`. A class that overrides
 * it with `Properties` has both signatures.
 */
public interface TopicDefaults {
    /** Returns the default for the settings of a new topic. */
    Map<?, ?> createTopic$default$4();
}
