//! Keeps local records until this broker has itself found their objects.
//!
//! A pointer proves only that the leader could once read the objects. The same address can lead to
//! another store on this machine, or at a later time. Each replica therefore reads the store just
//! before it deletes copied records, and before it starts a new log after them.

use std::{sync::Arc, time::Duration};

use common::{Offset, TierPointer};
use tiered_storage::TierError;
use tokio::time::Instant;

use super::range::TierRange;
use crate::partition::Partition;

/// How long a confirmation allows deletions.
const CONFIRMATION_LIFETIME: Duration = Duration::from_secs(10);

/// The pause after a failed confirmation.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The maximum number of pointers that one confirmation tries while the leader replaces them.
const POINTERS_MAX: usize = 3;

/// The confirmations of one replica.
#[derive(Debug, Default)]
pub(crate) struct DeletionGuard {
    /// The log start that waits for a confirmation.
    requested: Option<Offset>,
    confirmed: Option<(Offset, Instant)>,
    /// The last pointer whose manifest this broker has read.
    pointer: Option<TierPointer>,
    failure: Option<Box<(TierError, Instant)>>,
}

impl DeletionGuard {
    /// Returns the offset up to which the start of the local log can move now, at most `desired`.
    /// Requests a confirmation for the rest.
    pub(crate) fn limit(&mut self, partition: &Arc<Partition>, tier: TierRange, desired: Offset) -> Offset {
        let has_storage = partition.services.tier_reader().is_some();
        let confirmed = self.confirmed.filter(|(_, at)| at.elapsed() < CONFIRMATION_LIFETIME);
        // Records that clients can no longer read need no copy.
        let deleted = tier.pointer().map(|pointer| pointer.start);
        let allowed = confirmed.map(|(end, _)| end).max(deleted).unwrap_or(Offset(0));
        if desired <= allowed || !tier.with_storage(has_storage).is_used() {
            return desired;
        }
        self.requested = Some(desired);
        if has_storage && self.failure.as_deref().is_none_or(|(_, at)| at.elapsed() >= RETRY_PAUSE) {
            partition.services.tier_confirmations.add(partition);
        }
        allowed
    }

    /// Returns the reason why the last confirmation failed.
    pub(super) fn error(&self) -> Option<&TierError> {
        self.failure.as_deref().map(|(error, _)| error)
    }
}

impl Partition {
    /// Whether a confirmation has failed, or this replica has not read the current manifest. The
    /// latter reveals a wrong store long before local records expire.
    pub(super) fn needs_confirmation(&self) -> bool {
        let mut state = self.peek();
        let copied = TierRange::of(&state.desired).copied();
        let Ok(running) = state.running() else { return false };
        let guard = &running.deletion_guard;
        guard.failure.is_some() || copied.is_some() && guard.pointer != copied
    }

    /// Looks for the objects with the records that this replica is about to delete. Returns whether
    /// it can delete them now.
    ///
    /// `identity` is the result of reading the store's identity. `latest_pointer` returns the
    /// pointer that the controllers have, or `None` if they do not respond. A follower can receive
    /// its leader's log start before the pointer.
    pub(super) async fn confirm_copies<F: Future<Output = Option<TierPointer>>>(
        &self,
        identity: &Result<(), TierError>,
        latest_pointer: impl Fn() -> F,
    ) -> bool {
        let Some(reader) = self.services.tier_reader() else { return false };
        let (known, requested, offsets) = {
            let mut state = self.lock();
            let known = TierRange::of(&state.desired).pointer();
            let Ok(running) = state.running() else { return false };
            let requested = running.deletion_guard.requested;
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
                Ok(()) => reader.confirm_objects(self.tier_partition(), &pointer, offsets.clone()).await,
                Err(error) => Err(error.clone()),
            };
            // The leader deletes a manifest as soon as it has published the next one.
            if result.as_ref().is_err_and(TierError::is_loss) {
                next = latest_pointer().await;
            }
            if next == Some(pointer) {
                return self.record_confirmation(pointer, requested, result);
            }
        }
        false
    }

    /// Returns whether records can be deleted now.
    pub(crate) fn record_confirmation(
        &self,
        pointer: TierPointer,
        requested: Option<Offset>,
        result: Result<(), TierError>,
    ) -> bool {
        let mut state = self.lock();
        let Ok(running) = state.running() else { return false };
        let guard = &mut running.deletion_guard;
        if let Err(error) = result {
            if guard.failure.is_none() {
                tracing::error!(
                    event = "tier.not_confirmed", partition = %self.name(),
                    "cannot find the copied records; deleting none from the local disk: {error}",
                );
            }
            guard.confirmed = None;
            guard.failure = Some(Box::new((error, Instant::now())));
            return false;
        }
        guard.failure = None;
        guard.pointer = Some(pointer);
        let Some(requested) = requested else { return false };
        guard.requested.take_if(|newest| *newest == requested);
        guard.confirmed = Some((requested, Instant::now()));
        true
    }
}
