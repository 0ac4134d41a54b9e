//! The limits of the system. Relations between them are checked at compile time.
//!
//! The limits ensure that no input can make a node allocate unlimited memory.
//!
//! Limits that affect the result of a replicated command are part of the protocol: nodes with
//! different limits would diverge. Changing such a limit requires a new feature level.

// --- Topics and partitions ---

/// Maximum number of topics in a cluster.
pub const TOPICS_MAX: usize = 250_000;
pub const PARTITIONS_PER_TOPIC_MAX: usize = 10_000;
/// Maximum number of partitions in a cluster.
pub const PARTITIONS_MAX: usize = 1_000_000;
/// Maximum number of replicas per partition.
pub const REPLICATION_FACTOR_MAX: usize = 64;
/// Maximum number of deleted topics that can be restored. Beyond this limit, the oldest one is
/// purged.
pub const DELETED_TOPICS_MAX: usize = 1_000;
/// Maximum total number of partitions in restorable deleted topics.
pub const DELETED_PARTITIONS_MAX: usize = 100_000;
/// Maximum length of a topic setting's value, in bytes. Setting names come from a fixed list.
pub const TOPIC_CONFIG_VALUE_BYTES_MAX: usize = 4_096;
/// Maximum total length of a topic's setting values, in bytes.
pub const TOPIC_CONFIGS_BYTES_MAX: usize = 16_384;

// --- Brokers ---

/// Maximum number of registered brokers, including those that are OFFLINE.
pub const BROKERS_MAX: usize = 1_000;
/// Maximum length of a broker's host name, in bytes (RFC 1035).
pub const BROKER_HOST_BYTES_MAX: usize = 253;
/// Maximum length of a broker's rack name, in bytes.
pub const BROKER_RACK_BYTES_MAX: usize = 255;
/// Maximum number of data directory stamps in a registration. A broker adds one at each start until
/// a registration succeeds.
pub const DIRECTORY_STAMPS_MAX: usize = 64;
/// Maximum number of Kafka listeners per broker.
pub const LISTENERS_MAX: usize = 16;
pub const LISTENER_NAME_LENGTH_MAX: usize = 64;

// --- Users ---

/// Maximum length of a principal name, in bytes. The name can come from a certificate.
pub const PRINCIPAL_BYTES_MAX: usize = 512;

// --- Groups ---

/// Maximum length of a group id, in bytes.
pub const GROUP_ID_BYTES_MAX: usize = 1_024;
/// Maximum number of groups with their own settings.
pub const GROUPS_WITH_CONFIGS_MAX: usize = 10_000;

// --- Commands ---

/// Maximum number of ISR changes in a command.
pub const ISR_CHANGES_PER_COMMAND_MAX: usize = 10_000;
/// Maximum number of partitions in one election command.
pub const ELECTIONS_PER_COMMAND_MAX: usize = 10_000;
/// Maximum number of partitions in one reassignment command.
pub const REASSIGNMENTS_PER_COMMAND_MAX: usize = 10_000;
/// Maximum leader epoch that a restored topic can start with.
pub const FIRST_LEADER_EPOCH_MAX: usize = 1_000_000_000;
/// Number of producer ids in a block (KIP-730).
pub const PRODUCER_ID_BLOCK_SIZE: i32 = 1_000;

// --- Idempotency keys ---

/// Maximum number of requests that are remembered for idempotency.
pub const REQUESTS_MAX: usize = 16_384;
/// Maximum time for which a request is remembered, in ms.
pub const REQUESTS_AGE_MS_MAX: u64 = 15 * 60 * 1_000;
/// Maximum number of partitions in all remembered results. This bounds their memory usage.
pub const REQUESTS_PARTITIONS_MAX: usize = 250_000;

// --- Change log ---

/// Maximum number of events that a node keeps for brokers that need a delta. A cluster with many
/// partitions keeps more.
pub const CHANGE_LOG_EVENTS_MAX: usize = 20_000;
/// Maximum size of these events in memory, in bytes (estimated).
pub const CHANGE_LOG_BYTES_MAX: usize = 4 * 1_024 * 1_024;

const _: () = {
    assert!(PARTITIONS_MAX >= 100_000, "the design requires 100,000 partitions");
    assert!(PARTITIONS_PER_TOPIC_MAX <= PARTITIONS_MAX, "a single topic must fit into the cluster");
    assert!(PARTITIONS_PER_TOPIC_MAX <= DELETED_PARTITIONS_MAX, "the largest topic can be restored");
    assert!(PARTITIONS_PER_TOPIC_MAX <= i32::MAX as usize, "partition ids are i32 in Kafka's protocol");
    assert!(REPLICATION_FACTOR_MAX <= i16::MAX as usize, "replication factors are i16 in Kafka's protocol");
    assert!(REPLICATION_FACTOR_MAX <= BROKERS_MAX, "the replicas of a partition are on different brokers");
    assert!(
        TOPIC_CONFIG_VALUE_BYTES_MAX <= TOPIC_CONFIGS_BYTES_MAX,
        "a single value must fit into the settings of a topic"
    );
    assert!(REQUESTS_PARTITIONS_MAX >= PARTITIONS_PER_TOPIC_MAX, "the largest result must fit");
    assert!(
        ISR_CHANGES_PER_COMMAND_MAX >= PARTITIONS_PER_TOPIC_MAX,
        "the ISRs of a topic change in one command"
    );
    assert!(PRODUCER_ID_BLOCK_SIZE > 0, "a block contains at least one id");
};
