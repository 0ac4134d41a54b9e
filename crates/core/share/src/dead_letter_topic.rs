//! The name of a group's dead-letter topic.

use common::topic_name::TOPIC_NAME_LENGTH_MAX;
use sha2::{Digest as _, Sha256};

/// The header of a dead letter that names its group, as in Kafka.
pub const DEAD_LETTER_GROUP_HEADER: &str = "__dlq.errors.group";

/// Precedes the hash in the name of a topic. Ids that contain it get a hash, too, so that no group
/// can choose an id that maps to another group's topic.
const HASH_SEPARATOR: &str = "--";

/// Returns the topic name for a group that has not configured one. Each group has its own, because
/// all readers of the topic see its records.
///
/// Group ids can contain any character. `_` is replaced as well, because topic names must differ in
/// more than `.` and `_`. A name that is changed or shortened ends with a hash of the id.
pub fn dead_letter_topic(prefix: &str, group_id: &str) -> String {
    let is_valid = |char: char| char.is_ascii_alphanumeric() || matches!(char, '.' | '-');
    let fits = prefix.len().saturating_add(group_id.len()) <= TOPIC_NAME_LENGTH_MAX;
    if fits && group_id.chars().all(is_valid) && !group_id.contains(HASH_SEPARATOR) {
        return format!("{prefix}{group_id}");
    }
    let digest = Sha256::digest(group_id);
    let hash = digest.iter().take(8).fold(0_u64, |hash, byte| (hash << 8) | u64::from(*byte));
    let suffix = format!("{HASH_SEPARATOR}{hash:016x}");
    let replaced = group_id.chars().map(|char| if is_valid(char) { char } else { '-' });
    let start = prefix.chars().chain(replaced).take(TOPIC_NAME_LENGTH_MAX - suffix.len());
    start.chain(suffix.chars()).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use common::TopicName;

    use super::*;

    #[test]
    fn each_group_id_gives_a_valid_topic_name_of_its_own() {
        assert_eq!(dead_letter_topic("dlq.", "mail.send-2"), "dlq.mail.send-2");
        assert_eq!(dead_letter_topic("dlq.", "a_b"), "dlq.a-b--648fa9b31bc7ff7e");
        let long = "a".repeat(245);
        let longer = "a".repeat(246);
        let unicode = "ü".repeat(1_000);
        let ids = ["a_b", "a-b", "a.b", "a b", "aüb", "a-b--648fa9b31bc7ff7e", &long, &longer, &unicode];
        let names: BTreeSet<String> = ids.iter().map(|id| dead_letter_topic("dlq.", id)).collect();
        assert_eq!(names.len(), ids.len());
        assert!(names.iter().all(|name| TopicName::new(name).is_ok() && !name.contains('_')), "{names:?}");
    }
}
