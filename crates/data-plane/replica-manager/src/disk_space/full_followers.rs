//! Applies retention continuously to partitions with a follower on a full disk. A follower deletes
//! only the records that its leader has deleted.

use std::{collections::BTreeSet, sync::Mutex};

use runtime::lock::abort_if_poisoned;

use crate::{Partitions, partition::name::ReplicaId};

/// The leaders to which a follower has reported a full disk.
#[derive(Debug, Default)]
pub(crate) struct FullFollowers(Mutex<BTreeSet<ReplicaId>>);

impl FullFollowers {
    pub(crate) fn add(&self, id: ReplicaId) {
        abort_if_poisoned(self.0.lock()).insert(id);
    }

    /// Queues a retention pass for each leader, and forgets those that no longer need one.
    pub(super) fn request_retention(&self, partitions: &Partitions) {
        let services = partitions.services();
        let ids = std::mem::take(&mut *abort_if_poisoned(self.0.lock()));
        for partition in ids.into_iter().filter_map(|(topic, index)| partitions.get_by_id(topic, index)) {
            let state = partition.peek();
            let metadata = &state.desired.metadata;
            if metadata.partition.leader == Some(services.settings.broker_id)
                && state.full_followers.iter().any(|id| metadata.online.contains_key(id))
            {
                drop(state);
                self.add(partition.name().id());
                services.deletions.add(&partition);
            }
        }
    }
}
