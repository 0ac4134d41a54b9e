//! Share groups (KIP-932) on the partitions that this broker leads.
//!
//! - [`sessions`]: the partitions that a member fetches.
//! - [`group_partitions`]: finds or loads the state of a partition for a group.
//! - [`group_partition`]: one partition of a group. A task stores its decisions.
//! - [`read`]: reads batches and acquires their records for a consumer.
//! - [`acknowledgements`]: applies the acknowledgements of a request.
//! - [`waiting_fetches`]: long polls, which new records wake one after the other.
//! - [`leases`]: the same for the REST API, whose readers have no sessions.
//! - [`leader_data`]: the key that signs leases, and the reader who owns the dead letters.
//! - [`memory`]: the pools for sessions, waiting polls and partitions.
//! - [`dead_letters`]: records that are copied before they are archived.
//! - [`stored_states`]: changes of stored states, for administrators.
//! - [`orphaned_states`]: deletes states without a group when memory is scarce.
//! - [`settings`]: the settings of a group.

mod acknowledgements;
mod collector;
mod dead_letters;
mod group_partition;
mod group_partitions;
mod leader_data;
mod leases;
mod memory;
mod orphaned_states;
mod read;
pub(crate) mod sessions;
mod settings;
#[expect(clippy::module_inception, reason = "the file defines the type that the module is named after")]
mod share_groups;
mod stored_states;
mod waiting_fetches;

pub(crate) use self::{
    acknowledgements::{PendingAcknowledgement, RequestedBatch},
    collector::ShareGroupCollector,
    dead_letters::{DeadLetterTopics, OwnerRules, dead_letter_configs},
    group_partition::{GroupPartition, OWNER_TIMEOUT, ShareServices},
    group_partitions::GroupPartitions,
    memory::NO_MEMORY,
    read::AcquireOptions,
    settings::ShareGroupSettings,
    share_groups::{ShareConnection, ShareGroups},
    stored_states::retry_until_owned,
};
pub use self::{
    dead_letters::{DeadLetterOrigin, start_dead_letter_recovery},
    group_partitions::MissingStart,
    leases::{LeasedRecords, SharedPartition},
    memory::{SHARE_MEMORY_EXHAUSTED, ShareReader},
    waiting_fetches::RecordWaiter,
};
