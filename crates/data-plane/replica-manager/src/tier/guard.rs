//! Keeps local records until this broker has itself found their objects.
//!
//! Each replica reads the store just before it deletes copied records, and before it starts a new
//! log after them.

use std::{sync::Arc, time::Duration};

use common::{Offset, TierPointer};
use tiered_storage::TierError;
use tokio::time::Instant;

use crate::partition::{Partition, PartitionQueue, partition_map::PartitionMap};

/// How long a confirmation allows deletions.
const CONFIRMATION_LIFETIME: Duration = Duration::from_secs(10);

/// The pause after a failed confirmation.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The maximum number of pointers that one confirmation tries while the leader replaces them.
const POINTERS_MAX: usize = 3;

/// The confirmations of one replica.
#[derive(Debug, Default)]
struct Confirmations {
    /// The log start that waits for a confirmation.
    requested: Option<Offset>,
    confirmed: Option<(Offset, Instant)>,
    /// The last pointer whose manifest this broker has read.
    pointer: Option<TierPointer>,
    failure: Option<(TierError, Instant)>,
}

/// The objects that this broker has found, and the replicas that wait for a search.
#[derive(Debug, Default)]
pub(crate) struct DeletionGuard {
    replicas: PartitionMap<Confirmations>,
    pub(super) requests: PartitionQueue,
}

impl DeletionGuard {
    /// Returns the end of the records whose objects were found recently.
    pub(crate) fn confirmed_end(&self, partition: &Partition) -> Option<Offset> {
        let (end, at) = self.replicas.read(partition, |it| it.confirmed)?;
        (at.elapsed() < CONFIRMATION_LIFETIME).then_some(end)
    }

    /// Requests a confirmation of the records below `end`.
    pub(crate) fn request(&self, partition: &Arc<Partition>, end: Offset) {
        let is_due = self.replicas.update(partition, |it| {
            it.requested = Some(end);
            it.failure.as_ref().is_none_or(|(_, at)| at.elapsed() >= RETRY_PAUSE)
        });
        if is_due && partition.services.tier.reader().is_some() {
            self.requests.add(partition);
        }
    }

    /// Requests a confirmation if the last one has failed, or this replica has not read the current
    /// manifest. The latter reveals a wrong store long before local records expire.
    pub(super) fn request_if_outdated(&self, partition: &Arc<Partition>) {
        let copied = partition.peek().desired.tier().copied();
        let is_unread = copied.is_some() && self.replicas.read(partition, |it| it.pointer) != copied;
        if is_unread || self.error(partition).is_some() {
            self.requests.add(partition);
        }
    }

    /// Returns the reason why the last confirmation failed.
    pub(super) fn error(&self, partition: &Partition) -> Option<TierError> {
        self.replicas.read(partition, |it| it.failure.as_ref().map(|(error, _)| error.clone()))
    }

    pub(super) fn prune(&self) {
        self.replicas.prune();
    }

    /// Looks for the objects with the records that this replica is about to delete. Returns whether
    /// it can delete them now.
    ///
    /// `identity` is the result of reading the store's identity. `latest_pointer` returns the
    /// pointer that the controllers have, or `None` if they do not respond. A follower can receive
    /// its leader's log start before the pointer.
    pub(super) async fn confirm<F: Future<Output = Option<TierPointer>>>(
        &self,
        partition: &Arc<Partition>,
        identity: &Result<(), TierError>,
        latest_pointer: impl Fn() -> F,
    ) -> bool {
        let Some(reader) = partition.services.tier.reader() else { return false };
        let (known, requested, offsets) = {
            let mut state = partition.lock();
            let known = state.desired.tier().pointer;
            let Ok(running) = state.running() else { return false };
            let requested = self.replicas.read(partition, |it| it.requested);
            let end = requested.unwrap_or(Offset(0)).min(running.log.log_end());
            (known, requested, running.log.log_start()..end)
        };
        let mut next = known.filter(|pointer| Some(pointer.end) >= requested);
        if next.is_none() {
            next = latest_pointer().await;
        }
        for _ in 0..POINTERS_MAX {
            let Some(pointer) = next else { break };
            let result = match identity {
                _ if !pointer.has_objects() => Ok(()),
                Ok(()) => reader.confirm_objects(partition.name().in_tier(), &pointer, offsets.clone()).await,
                Err(error) => Err(error.clone()),
            };
            // The leader deletes a manifest as soon as it has published the next one.
            if result.as_ref().is_err_and(TierError::is_loss) {
                next = latest_pointer().await;
            }
            if next == Some(pointer) {
                return self.record(partition, pointer, requested, result);
            }
        }
        false
    }

    /// Returns whether records can be deleted now.
    pub(crate) fn record(
        &self,
        partition: &Arc<Partition>,
        pointer: TierPointer,
        requested: Option<Offset>,
        result: Result<(), TierError>,
    ) -> bool {
        self.replicas.update(partition, |guard| {
            if let Err(error) = result {
                if guard.failure.is_none() {
                    tracing::error!(
                        event = "tier.not_confirmed", partition = %partition.name(),
                        "cannot find the copied records; deleting none from the local disk: {error}",
                    );
                }
                guard.confirmed = None;
                guard.failure = Some((error, Instant::now()));
                return false;
            }
            guard.failure = None;
            guard.pointer = Some(pointer);
            let Some(requested) = requested else { return false };
            guard.requested.take_if(|newest| *newest == requested);
            guard.confirmed = Some((requested, Instant::now()));
            true
        })
    }
}
