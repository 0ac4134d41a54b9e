//! Maps a group to its partition of `__consumer_offsets`, or a transactional id to its partition of
//! `__transaction_state`.

/// Returns the partition for an id as Kafka does: the hash of the Java string without its sign bit,
/// modulo the number of partitions. `partitions` below 1 counts as 1.
pub fn partition_of(id: &str, partitions: i32) -> i32 {
    (java_hash(id) & i32::MAX) % partitions.max(1)
}

/// Java's `String.hashCode`.
pub(crate) fn java_hash(text: &str) -> i32 {
    text.encode_utf16().fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_matches_javas_hash() {
        // "hello".hashCode() == 99162322, "console-consumer".hashCode() == -1389222957.
        assert_eq!(partition_of("hello", i32::MAX), 99_162_322);
        assert_eq!(partition_of("", 50), 0);
        assert_eq!(partition_of("a", 50), 97 % 50);
        assert_eq!(partition_of("polygenelubricants", 50), 0, "the smallest possible hash");
        assert_eq!(partition_of("anything", 0), 0);
    }
}
