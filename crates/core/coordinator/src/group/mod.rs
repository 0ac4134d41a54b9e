//! Groups of all protocols, and the conversion between classic and consumer groups.

mod any_group;
mod classic;
mod consumer;
mod conversion;
mod share;

pub(crate) use any_group::{Committer, Group};
pub(crate) use classic::ClassicGroup;
pub(crate) use consumer::{ConsumerGroup, check_heartbeat, memory_of_consumer};
pub(crate) use conversion::{can_downgrade, can_upgrade, downgrade, upgrade};
pub(crate) use share::{ShareGroup, check_share_heartbeat, memory_of_share_member};
