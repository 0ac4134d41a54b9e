//! Groups of all protocols, and the conversion between classic and consumer groups.

mod any_group;
mod classic;
mod consumer;
mod conversion;
mod members;
mod share;
pub(crate) mod streams;

pub(crate) use any_group::{Committer, Group};
pub(crate) use classic::ClassicGroup;
pub(crate) use consumer::{ConsumerGroup, check_heartbeat, complete_join, memory_of_consumer};
pub(crate) use conversion::{can_downgrade, can_upgrade, dissolve, downgrade, streams_to_classic, upgrade};
pub(crate) use share::{ShareGroup, check_share_heartbeat, memory_of_share_member};
pub(crate) use streams::{StreamsGroup, check_streams_heartbeat, memory_of_streams_group};
