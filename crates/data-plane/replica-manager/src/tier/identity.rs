//! The tasks that check whether this broker's object store is the cluster's, and has the objects
//! of its replicas.

use std::{sync::Arc, time::Duration};

use common::{Offset, TierPointer};
use futures_util::{StreamExt as _, stream};
use metadata_client::api;
use metadata_core::State;
use runtime::lock::abort_if_poisoned;
use tiered_storage::{StoreIdentity, TierError, TierPartition};
use tokio::time::{sleep, timeout};

use super::copy::TieredStorage;
use crate::partition::Partition;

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
        let result = match services.tier.reader() {
            Some(reader) if !identity.published.is_empty() => identity.confirm(reader).await,
            _ => Ok(()),
        };
        let error = result.as_ref().err().map(ToString::to_string);
        *abort_if_poisoned(self.tiers.store_error.lock()) = error;
        result
    }

    pub(super) async fn check_store_regularly(self) {
        loop {
            if let Err(error) = self.check_store().await {
                tracing::error!(event = "tier.not_identified", "{error}");
            }
            for partition in self.partitions.compacted_or_tiered() {
                self.tiers.guard.request_if_outdated(&partition);
            }
            sleep(self.interval.min(INTERVAL_MAX)).await;
        }
    }

    pub(super) async fn serve_confirmations(self) {
        loop {
            let requested = self.tiers.guard.requests.take().await;
            let identity = self.check_store().await;
            let confirm = |partition| self.confirm_and_delete(partition, &identity);
            stream::iter(requested).for_each_concurrent(CONFIRMATIONS_MAX, confirm).await;
        }
    }

    async fn confirm_and_delete(&self, partition: Arc<Partition>, identity: &Result<(), TierError>) {
        let name = partition.name().in_tier();
        if self.tiers.guard.confirm(&partition, identity, || self.latest_pointer(name)).await {
            partition.services.deletions.add(&partition);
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
