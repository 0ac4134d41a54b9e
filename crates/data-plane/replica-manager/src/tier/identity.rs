//! The tasks that check whether this broker's object store is the cluster's, and the problems that
//! they report.

use std::{sync::Arc, time::Duration};

use common::{Offset, TierPointer};
use futures_util::{StreamExt as _, stream};
use metadata_client::api;
use metadata_core::State;
use replica::Replica;
use runtime::{blocking, lock::abort_if_poisoned};
use tiered_storage::{StoreIdentity, TierError, TierPartition};
use tokio::time::{sleep, timeout};

use super::{copy::TieredStorage, range::TierRange};
use crate::{Partitions, partition::Partition};

/// The maximum interval between two reads of the store's identity.
const INTERVAL_MAX: Duration = Duration::from_secs(30);

/// The maximum number of manifests to look for in a store without an identity.
const MANIFESTS_MAX: usize = 16;

/// The number of partitions whose objects are confirmed at the same time.
const CONFIRMATIONS_MAX: usize = 16;

/// How long to wait for the latest metadata.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

impl TieredStorage {
    /// Returns the identity that the store must have. Waits for the first metadata.
    pub(super) async fn store_identity(&self) -> StoreIdentity {
        let identity = |state: &State| {
            let published = state.topics().flat_map(|topic| {
                topic.partitions.iter().filter_map(|partition| {
                    let pointer = partition.tier.as_deref().filter(|pointer| pointer.has_objects())?;
                    Some((TierPartition { topic_id: topic.topic_id, partition: partition.id }, *pointer))
                })
            });
            let quorum_id = state.quorum_id()?;
            Some(StoreIdentity { quorum_id, published: published.take(MANIFESTS_MAX).collect() })
        };
        self.image.wait_for(identity).await
    }

    /// Reads the identity of the store if the cluster has objects, and remembers the result.
    pub(super) async fn check_store(&self) -> Result<(), TierError> {
        let services = self.partitions.services();
        let identity = self.store_identity().await;
        let result = match services.tier_reader() {
            Some(reader) if !identity.published.is_empty() => identity.confirm(reader).await,
            _ => Ok(()),
        };
        let error = result.as_ref().err().map(ToString::to_string);
        *abort_if_poisoned(services.tier_store_error.lock()) = error;
        result
    }

    pub(super) async fn check_store_regularly(self) {
        loop {
            if let Err(error) = self.check_store().await {
                tracing::error!(event = "tier.not_identified", "{error}");
            }
            for partition in self.partitions.compacted_or_tiered().iter().filter(|it| it.needs_confirmation())
            {
                self.partitions.services().tier_confirmations.add(partition);
            }
            sleep(self.interval.min(INTERVAL_MAX)).await;
        }
    }

    pub(super) async fn serve_confirmations(self) {
        loop {
            let requested = self.partitions.services().tier_confirmations.take().await;
            let identity = self.check_store().await;
            let confirm = |partition| self.confirm_and_delete(partition, &identity);
            stream::iter(requested).for_each_concurrent(CONFIRMATIONS_MAX, confirm).await;
        }
    }

    async fn confirm_and_delete(&self, partition: Arc<Partition>, identity: &Result<(), TierError>) {
        let name = partition.tier_partition();
        if partition.confirm_copies(identity, || self.latest_pointer(name)).await {
            blocking::run(move || partition.run_retention_passes()).await;
        }
    }

    /// Returns the pointer with all changes that were committed before the call.
    async fn latest_pointer(&self, name: TierPartition) -> Option<TierPointer> {
        let latest = self.metadata.call(&api::latest_feature_level()).await.ok()?.metadata_version;
        if self.image.version() < latest {
            self.link.refresh_metadata();
        }
        let received = self.image.wait_for(|state| (state.version() >= latest).then_some(()));
        timeout(METADATA_TIMEOUT, received).await.ok()?;
        self.image.read(|state| {
            let position = usize::try_from(name.partition.0).ok()?;
            let pointer = state.topic_by_id(name.topic_id)?.partitions.get(position)?.tier.as_deref();
            Some(pointer.copied().unwrap_or_else(|| TierPointer::empty(Offset(0))))
        })
    }
}

impl Partitions {
    /// Describes why this broker cannot copy records to object storage or find them there, with the
    /// next step. `None` if no problem is known.
    pub fn tier_problem(&self) -> Option<String> {
        if let Some(error) = &*abort_if_poisoned(self.services().tier_store_error.lock()) {
            return Some(format!("tiered storage has stopped, and records stay on the local disk: {error}"));
        }
        let problems: Vec<String> =
            self.compacted_or_tiered().iter().filter_map(|it| it.tier_problem()).collect();
        let first = problems.iter().min()?;
        Some(format!("tiered storage has stopped for {} of its replicas; {first}", problems.len()))
    }
}

impl Partition {
    pub(super) fn tier_problem(&self) -> Option<String> {
        let mut state = self.peek();
        let tier = Some(TierRange::of(&state.desired)).filter(TierRange::is_used)?;
        let name = self.name();
        if tier.copied().is_some() && self.services.tier_reader().is_none() {
            return Some(format!("{name} has records in object storage; restart with `remote.storage.url`"));
        }
        let running = state.running().ok()?;
        let is_leader = matches!(running.replica, Replica::Leader(_));
        let copy_error = running.copy_error.as_deref().filter(|_| is_leader);
        let error =
            copy_error.or_else(|| running.deletion_guard.error().filter(|_| tier.copied().is_some()))?;
        let lost_end = match error {
            TierError::LostObject { end, .. } => Some(*end),
            _ => tier.copied().filter(|_| error.is_loss()).map(|pointer| pointer.end),
        };
        Some(match lost_end {
            Some(end) => format!(
                "{name}: {error}; give all brokers the same store, or restore this object. If it is lost, \
                 `dmq topic trim {} --partition {} --before-offset {end}` deletes its records and all earlier ones",
                name.topic, name.partition
            ),
            None => format!("{name}: {error}"),
        })
    }

    /// Records the result of the leader's check. A change of the leader is not a problem.
    pub(super) fn set_copy_error(&self, error: Option<&TierError>) {
        let error = error.filter(|error| !matches!(error, TierError::Refused(_) | TierError::NotLeader));
        if let Ok(running) = self.lock().running() {
            running.copy_error = error.cloned().map(Box::new);
        }
    }
}
