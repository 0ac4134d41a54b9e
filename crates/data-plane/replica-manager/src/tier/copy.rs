//! The task that copies records to object storage and deletes them there.

use std::{sync::Arc, time::Duration};

use common::{BackOff, BrokerId, LeaderEpoch, TierPointer};
use futures_util::{StreamExt as _, stream};
use http_api::tiers::PublishTierRequest;
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage};
use metadata_client::{CallError, MetadataClient, api};
use metadata_core::command::TierChange;
use object_storage::{ObjectStorage, StorageError};
use runtime::{TaskKind, Tasks, blocking, memory::MemoryShare};
use tiered_storage::{PointerStore, PublishError, TierError, TierReader, TierWriter};
use tokio::time::{Instant, MissedTickBehavior};

use super::{
    source::{LocalSource, TierPlan},
    tiers::{TierProgress, Tiers},
};
use crate::{Partitions, partition::Partition};

/// The memory that one copy uses: a part of its object, and the records that are read for it.
const COPY_BYTES: usize = 24 << 20;

/// The maximum number of objects that are written for one partition before others get their turn.
const ROUNDS_MAX: usize = 16;

/// The back-off after a request to the controllers gets no response.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(100), Duration::from_secs(5));

/// How long to wait for a published pointer to reach this broker, and how often to check.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(2);
const RECEIVE_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Everything that tiered storage needs from the broker.
#[derive(Debug, Clone)]
pub struct TieredStorage {
    pub broker_id: BrokerId,
    /// The replicas of this broker.
    pub partitions: Partitions,
    pub tiers: Arc<Tiers>,
    /// The metadata image, which lists the deleted topics.
    pub image: SharedImage,
    /// The link to the controller, which provides the broker epoch.
    pub link: ControllerHandle,
    /// The client that publishes copied records.
    pub metadata: MetadataClient,
    /// The interval between checks of all partitions.
    pub interval: Duration,
    /// The object store that a simulation substitutes for the real one.
    pub simulated_store: Option<object_storage::SimulatedStorage>,
}

impl TieredStorage {
    /// Starts copying, reading and deleting records in the storage at `url`. `cache_bytes` is the
    /// memory for reads. Credentials come from the storage provider's environment variables.
    ///
    /// # Errors
    /// Returns [`StorageError::InvalidUrl`].
    pub fn start(self, tasks: &Tasks, url: &str, cache_bytes: usize) -> Result<(), StorageError> {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        let storage = match self.simulated_store.clone() {
            Some(simulated) => simulated.into(),
            None => ObjectStorage::open(url, variables)?.next_to(&self.partitions.log_dirs().available()),
        };
        let reader = TierReader::new(storage, tasks, cache_bytes);
        if self.partitions.services().tier.reader.set(reader).is_err() {
            return Ok(());
        }
        let store = self.clone();
        tasks.spawn(TaskKind::Background, "partition.tier-store", move |_| store.check_store_regularly());
        let guard = self.clone();
        tasks.spawn(TaskKind::Background, "partition.tier-guard", move |_| guard.serve_confirmations());
        let requests = self.clone();
        let purges = self.clone();
        tasks.spawn(TaskKind::Background, "partition.tier", move |_| self.check_regularly());
        tasks.spawn(TaskKind::Background, "partition.tier-requests", move |_| requests.serve_requests());
        tasks.spawn(TaskKind::Background, "partition.tier-purges", move |_| purges.purge_regularly());
        Ok(())
    }

    async fn check_regularly(self) {
        let mut ticks = tokio::time::interval(self.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if let Some(reader) = self.partitions.services().tier.reader()
                && let Err(error) = reader.delete_leftovers().await
            {
                tracing::warn!(event = "tier.not_deleted", "cannot delete an object: {error}");
            }
            self.check(self.partitions.compacted_or_tiered(), ROUNDS_MAX).await;
        }
    }

    /// Deletes records at the request of clients. Clients retry until the records are deleted, so
    /// one step per request is enough, and no request waits for a copy.
    async fn serve_requests(self) {
        let services = Arc::clone(self.partitions.services());
        loop {
            let requested = services.tier.requests.take().await;
            self.check(requested, 1).await;
        }
    }

    async fn check(&self, partitions: Vec<Arc<Partition>>, rounds_max: usize) {
        let checks = stream::iter(partitions);
        let check = |partition| self.check_partition(partition, rounds_max);
        checks.for_each_concurrent(MemoryShare::TierUploads.count(COPY_BYTES), check).await;
    }

    async fn check_partition(&self, partition: Arc<Partition>, rounds_max: usize) {
        // Most partitions never need the memory for their progress.
        if self.tiers.progress.read(&partition, |_| Some(())).is_none()
            && self.tiers.plan(&partition, &TierProgress::default()).is_none()
        {
            return;
        }
        let progress = self.tiers.progress.update(&partition, |progress| Arc::clone(progress));
        // If the lock is taken, the other task is already working on this partition.
        let Ok(mut progress) = progress.try_lock() else { return };
        for _ in 0..rounds_max {
            if partition.plan_write_times().is_some() {
                let partition = Arc::clone(&partition);
                blocking::run(move || partition.load_write_times()).await;
            }
            let Some(plan) = self.tiers.plan(&partition, &progress) else { return };
            let epoch = plan.leader_epoch;
            let result = self.run_round(&partition, plan, &mut progress).await;
            self.tiers.record(&partition, epoch, |check| check.set_error(result.as_ref().err()));
            match result {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => {
                    tracing::warn!(
                        event = "tier.not_copied", partition = %partition.name(),
                        "cannot copy records to object storage; keeping them on the local disk: {error}",
                    );
                    progress.is_clean = false;
                    if matches!(error, TierError::Refused(_) | TierError::NotLeader) {
                        // The metadata image will show the outcome.
                        progress.pointer = None;
                    }
                    return;
                }
            }
        }
    }

    /// Takes the next step for a partition. Returns whether there may be more work.
    async fn run_round(
        &self,
        partition: &Arc<Partition>,
        plan: TierPlan,
        progress: &mut TierProgress,
    ) -> Result<bool, TierError> {
        let Some(reader) = partition.services.tier.reader().cloned() else { return Ok(false) };
        if progress.leader_epoch != Some(plan.leader_epoch) {
            *progress = TierProgress { leader_epoch: Some(plan.leader_epoch), ..TierProgress::default() };
        }
        let epoch = plan.leader_epoch;
        let set_copied_bytes =
            |bytes| self.tiers.record(partition, epoch, |check| check.copied_bytes = Some(bytes));
        let mut writer = TierWriter {
            topic: partition.name().topic.clone(),
            partition: partition.name().in_tier(),
            leader_epoch: plan.leader_epoch,
            pointer: plan.tier.pointer,
            reader,
            log: LocalSource(Arc::clone(partition)),
            pointers: ControllerPointers {
                partition: Arc::clone(partition),
                leader_epoch: plan.leader_epoch,
                storage: self.clone(),
            },
        };
        if !plan.tier.is_disabled {
            check_pointer(&mut writer, &plan, progress.is_clean).await?;
            if writer.pointer != plan.tier.pointer {
                progress.is_clean = false;
                progress.pointer = writer.pointer;
                return Ok(true);
            }
        }
        if !plan.tier.is_used() && !plan.tier.is_disabled {
            set_copied_bytes(0);
            return Ok(false);
        }
        if !plan.is_continued && !plan.tier.is_disabled {
            tracing::error!(
                event = "tier.suspended", partition = %partition.name(), log_start = %plan.log.start,
                log_end = %plan.log.end,
                "the local log is not contiguous with the records in object storage; nothing is \
                 copied or deleted (see docs/operate/tiered-storage.md)",
            );
            set_copied_bytes(writer.copied_bytes().await?);
            return Ok(false);
        }
        if !progress.is_clean && !plan.tier.is_disabled {
            writer.remove_orphans().await?;
            progress.is_clean = true;
        }
        let has_more = step(&mut writer, plan).await?;
        progress.pointer = writer.pointer;
        set_copied_bytes(writer.copied_bytes().await?);
        Ok(has_more)
    }
}

/// Deletes the expired records that are not held. Returns whether there were any.
async fn expire(
    writer: &mut TierWriter<LocalSource, ControllerPointers>,
    plan: &TierPlan,
) -> Result<bool, TierError> {
    if plan.tier.copied().is_none() {
        return Ok(false);
    }
    let expired = writer.expired_end(&plan.retention, plan.now_ms).await?.unwrap_or_default();
    let partition = &writer.pointers.partition;
    let end = writer.pointers.storage.tiers.release_expired(partition, plan, expired);
    if end == expired {
        return writer.expire(&plan.retention, plan.now_ms).await;
    }
    // The hold of an idle reader follows the expired records, and may never catch up.
    let has_records = end > plan.tier.log_start(plan.log.start);
    if has_records {
        writer.delete_before(end).await?;
    }
    Ok(has_records)
}

/// Checks that the store has the manifest. If it is lost, only a deletion that a client has
/// requested changes the pointer.
async fn check_pointer(
    writer: &mut TierWriter<LocalSource, ControllerPointers>,
    plan: &TierPlan,
    is_clean: bool,
) -> Result<(), TierError> {
    let checked = async {
        if !is_clean {
            writer.recover_pointer(&plan.log, plan.recovery).await?;
        }
        writer.check_manifest().await
    };
    let deletion = plan.delete_before.filter(|offset| *offset > plan.tier.log_start(plan.log.start));
    match (checked.await, deletion) {
        (Err(error), Some(offset)) if error.is_loss() => writer.delete_without_manifest(offset).await,
        (checked, _) => checked,
    }
}

/// Performs any pending deletion, or else copies the next records.
async fn step(
    writer: &mut TierWriter<LocalSource, ControllerPointers>,
    plan: TierPlan,
) -> Result<bool, TierError> {
    let start = plan.tier.log_start(plan.log.start);
    if let Some(offset) = plan.delete_before.filter(|offset| *offset > start) {
        match writer.delete_before(offset).await {
            Err(error) if error.is_loss() && plan.tier.is_disabled => {
                writer.delete_without_manifest(offset).await?;
            }
            result => result?,
        }
        return Ok(true);
    }
    if plan.tier.is_disabled {
        writer.clear(plan.log).await?;
        return Ok(false);
    }
    if expire(writer, &plan).await? {
        return Ok(true);
    }
    if !plan.tier.copies {
        return Ok(false);
    }
    let log_start = plan.log.start;
    let limit = plan.limit;
    let now_ms = plan.now_ms;
    if !blocking::run(move || plan.needs_copy()).await? {
        return Ok(false);
    }
    writer.pointers.storage.store_identity().await.confirm(&writer.reader).await?;
    writer.copy(log_start, limit, now_ms).await
}

/// Publishes the pointer of a partition through the controllers.
#[derive(Debug)]
struct ControllerPointers {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    storage: TieredStorage,
}

impl ControllerPointers {
    /// Waits until this broker serves reads with the new pointer. Otherwise, its clients could
    /// request objects that are about to be deleted.
    async fn await_received(&self, pointer: &TierPointer) {
        let deadline = Instant::now() + RECEIVE_TIMEOUT;
        while self.partition.peek().desired.tier().pointer != Some(*pointer) && Instant::now() < deadline {
            tokio::time::sleep(RECEIVE_CHECK_INTERVAL).await;
        }
    }
}

impl PointerStore for ControllerPointers {
    async fn publish(&self, previous: Option<TierPointer>, next: TierPointer) -> Result<(), PublishError> {
        let TieredStorage { broker_id, link, metadata, .. } = &self.storage;
        let Some(broker_epoch) = link.status().broker_epoch else { return Err(PublishError::NotLeader) };
        let name = self.partition.name();
        let change = TierChange {
            topic_name: name.topic.clone(),
            topic_id: name.topic_id,
            partition: name.partition,
            leader_epoch: self.leader_epoch,
            previous,
            next,
        };
        let request = PublishTierRequest { broker_id: *broker_id, broker_epoch, change };
        // All attempts have the same idempotency key.
        let call = api::publish_tier(&request).sent_by(link.controller_proof());
        let mut failures = 0_u32;
        loop {
            match metadata.call(&call).await {
                Ok(()) => {
                    self.await_received(&next).await;
                    return Ok(());
                }
                Err(CallError::Problem(problem)) => return Err(PublishError::Refused(problem.to_string())),
                Err(error) => tracing::debug!(event = "tier.unanswered", %error, "cannot publish; retrying"),
            }
            if self.partition.leader_epoch() != Some((self.leader_epoch, true)) {
                return Err(PublishError::NotLeader);
            }
            failures = failures.saturating_add(1);
            tokio::time::sleep(BACK_OFF.jittered_pause(failures, fastrand::f64())).await;
        }
    }
}
