//! Authorized operations (KIP-430) as sets of Kafka's `AclOperation`. Bit N stands for the
//! operation with code N.
//!
//! Handlers return all operations on a resource. The permission check then removes those that the
//! client may not perform.

const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const CREATE: i32 = 1 << 5;
const DELETE: i32 = 1 << 6;
const ALTER: i32 = 1 << 7;
const DESCRIBE: i32 = 1 << 8;
const CLUSTER_ACTION: i32 = 1 << 9;
const DESCRIBE_CONFIGS: i32 = 1 << 10;
const ALTER_CONFIGS: i32 = 1 << 11;
const IDEMPOTENT_WRITE: i32 = 1 << 12;

/// All operations on a topic.
pub(crate) const ON_TOPIC: i32 =
    READ | WRITE | CREATE | DELETE | ALTER | DESCRIBE | DESCRIBE_CONFIGS | ALTER_CONFIGS;

/// All operations on a group.
pub(crate) const ON_GROUP: i32 = READ | DELETE | DESCRIBE | DESCRIBE_CONFIGS | ALTER_CONFIGS;

/// All operations on the cluster.
pub(crate) const ON_CLUSTER: i32 =
    CREATE | ALTER | DESCRIBE | CLUSTER_ACTION | DESCRIBE_CONFIGS | ALTER_CONFIGS | IDEMPOTENT_WRITE;

/// Value of the field if the client did not request the operations.
pub(crate) const NOT_REQUESTED: i32 = i32::MIN;

/// Returns `all` if the client requested the operations.
pub(crate) const fn if_requested(is_requested: bool, all: i32) -> i32 {
    if is_requested { all } else { NOT_REQUESTED }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_sets_match_kafka() {
        assert_eq!((ON_TOPIC, ON_GROUP, ON_CLUSTER), (3576, 3400, 8096));
        assert_eq!(if_requested(false, ON_TOPIC), i32::MIN);
    }
}
