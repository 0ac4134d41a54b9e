//! Share groups (KIP-932) on the partitions that this broker leads.
//!
//! - `sessions`: the partitions that a member fetches.
//! - `group_partitions`: finds or loads the state of a partition for a group.
//! - `group_partition`: one partition of a group. A task stores its decisions.
//! - `read`: reads batches and acquires their records for a consumer.
//! - `acknowledgements`: applies the acknowledgements of a request.
//! - `waiting_fetches`: long polls, which new records wake one after the other.
//! - `leases`: the same for the REST API, whose readers have no sessions.
//! - `leader_data`: the key that signs leases, and the reader who owns the dead letters.
//! - `memory`: the pools for sessions, waiting polls and partitions.
//! - `dead_letters`: records that are copied before they are archived.
//! - `states`: the stored states on `__share_group_state`, and a client that finds their owners.
//! - `stored_states`: changes of stored states, for administrators.
//! - [`share_offsets`], [`finished`]: the progress of a group in all of its partitions.
//! - `orphaned_states`: deletes states without a group when memory is scarce.
//! - `unused_groups`: deletes groups without members and polls.
//! - `settings`: the settings of a group.

mod acknowledgements;
mod dead_letters;
pub mod finished;
mod group_partition;
mod group_partitions;
mod leader_data;
mod leases;
mod manager;
mod memory;
mod metrics;
mod orphaned_states;
mod permissions;
mod read;
mod record_waiter;
pub mod sessions;
mod settings;
pub mod share_offsets;
mod states;
mod stored_states;
mod unused_groups;
mod waiting_fetches;

pub use self::{
    acknowledgements::{PendingAcknowledgement, RequestedBatch},
    dead_letters::{
        DeadLetterOrigin, DeadLetterReader, DeadLetterTopics, MarkStore, OwnerRules, Redrive, RedriveOutcome,
        reserved_topic_configs,
    },
    group_partition::{GroupPartition, OWNER_TIMEOUT, ShareServices},
    group_partitions::{GroupPartitions, MissingStart},
    leases::{LeasedRecords, SharedPartition},
    manager::{ShareConnection, ShareManager},
    memory::{NO_MEMORY, SHARE_MEMORY_EXHAUSTED, ShareReader},
    permissions::require_group,
    read::AcquireOptions,
    record_waiter::RecordWaiter,
    settings::ShareGroupSettings,
    states::{PendingStateWrite, ShareGroupStates, ShareStateClient},
    stored_states::retry_until_owned,
};
