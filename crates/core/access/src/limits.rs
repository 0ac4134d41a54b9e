//! Limits on the replicated access data. They are part of the protocol between the controllers:
//! changing one requires a new feature level.

/// Maximum number of ACLs in a cluster.
pub const ACLS_MAX: usize = 100_000;
/// Maximum number of ACLs that one command creates or deletes.
pub const ACLS_PER_COMMAND_MAX: usize = 10_000;
/// Maximum number of filters in one request that deletes ACLs.
pub const ACL_FILTERS_PER_REQUEST_MAX: usize = 100;
/// Maximum length of a resource name in an ACL, in bytes. Group ids have the same limit.
pub const RESOURCE_NAME_BYTES_MAX: usize = common::limits::GROUP_ID_BYTES_MAX;
/// Maximum length of the host in an ACL, in bytes.
pub const HOST_BYTES_MAX: usize = common::limits::BROKER_HOST_BYTES_MAX;

/// Maximum number of users with credentials.
pub const USERS_MAX: usize = 100_000;
/// Maximum length of a SCRAM salt, in bytes.
pub const SCRAM_SALT_BYTES_MAX: usize = 128;
/// Minimum number of PBKDF2 iterations, as in Kafka.
pub const SCRAM_ITERATIONS_MIN: u32 = 4_096;
/// Maximum number of PBKDF2 iterations, as in Kafka.
pub const SCRAM_ITERATIONS_MAX: u32 = 16_384;

/// Maximum number of API tokens per user.
pub const TOKENS_PER_USER_MAX: usize = 100;
/// Maximum length of a token name, in bytes.
pub const TOKEN_NAME_BYTES_MAX: usize = 255;

/// Maximum number of roles that are stored with a user.
pub const ROLES_PER_USER_MAX: usize = 100;

/// Maximum number of entities with quotas.
pub const QUOTA_ENTITIES_MAX: usize = 100_000;
/// Maximum length of a user, client id or address in a quota entity, in bytes.
pub const QUOTA_TARGET_BYTES_MAX: usize = 1_024;
