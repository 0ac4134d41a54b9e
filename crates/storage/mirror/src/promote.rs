//! Promotes mirrored topics, making them writable in this cluster.
//!
//! 1. Check that the source is idle and that all records are copied.
//! 2. Wait until no process copies the topics, and check again.
//! 3. Make a final copy of the offsets of groups, and of the state of features.
//! 4. Store each partition's end offset, for a later switch back to the source.
//! 5. End the import: abort open transactions and forget the producers of the source.
//! 6. Make the topics writable, and wait until their leaders know this.
//!
//! Each step is idempotent, so rerunning the command resumes an interrupted promotion. Before step
//! 4, a topic can go back to being copied instead. After that, subsequent offsets belong to this
//! cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use backup::import::{ImportTarget, wait_until_writable};
use bytes::Bytes;
use common::{Offset, PartitionId};
use explain::text::count;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{
    AlterTopicRequest,
    backups::ImportQuery,
    query::{Consistency, ReadQuery},
};
use kafka_client::{IsolationLevel, OffsetSpec, TopicPartition, cluster::Metadata};
use metadata_client::api;
use settings::{
    TopicConfig,
    topic_config::{READ_ONLY, is_read_only},
};
use tokio::time::{Instant, sleep};

use crate::{
    Mirror, MirrorError,
    check::Check,
    checks,
    definition::{MirroredTopic, Phase, matches_pattern},
    feature::Features,
    groups::{GroupCopier, positions, store_source_offsets},
    offsets::{MirrorOffsets, read},
    origin::has_own_records,
    partition_copy::raise_epochs,
    selection::Selection,
    store::Side,
};

/// How long to wait until the copying process has released the topics.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(90);

const FORCED_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause between two reads of the state.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The number of partitions that are handled concurrently.
const CONCURRENT_REQUESTS: usize = 16;

/// The number of topics that are promoted concurrently.
const CONCURRENT_TOPICS: usize = 8;

/// The result of a promotion.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PromotedTopics {
    /// The local names of the promoted topics.
    pub topics: Vec<String>,
    /// The last offsets of partitions whose source did not respond, if they are known.
    pub unconfirmed_ends: BTreeMap<TopicPartition, Option<Offset>>,
    /// The groups that use this cluster, or have used it, and therefore keep their offsets.
    pub skipped_groups: BTreeSet<String>,
    /// The reason why a forced promotion failed to make the final copy of committed offsets.
    pub groups_error: Option<String>,
}

/// A promotion that has not begun.
#[derive(Debug)]
pub struct Promotion<'a> {
    features: Features<'a>,
    mirror: &'a Mirror,
    /// The topic states, keyed by source topic name.
    topics: BTreeMap<String, MirroredTopic>,
    /// Maps source topic names to local names.
    names: BTreeMap<String, String>,
    patterns: Vec<String>,
}

impl<'a> Promotion<'a> {
    /// Selects the topics. `patterns` are names at the source; empty means all topics.
    ///
    /// # Errors
    /// Returns an error if no topic matches, or if the controllers do not respond.
    pub async fn new(
        features: Features<'a>,
        mirror: &'a Mirror,
        patterns: &[String],
    ) -> Result<Self, MirrorError> {
        let topics = mirror.store.topics(&mirror.name).await?.into_iter();
        let mut topics: BTreeMap<String, MirroredTopic> =
            topics.map(|(topic, state)| (topic, state.value)).collect();
        let is_unknown = |pattern: &&String| !topics.keys().any(|topic| matches_pattern(pattern, topic));
        if let Some(pattern) = patterns.iter().find(is_unknown) {
            let reason = format!("mirror `{}` has no topic that matches `{pattern}`", mirror.name);
            return Err(MirrorError::Request(format!("{reason}; see `dmq mirror status`")));
        }
        topics.retain(|topic, state| {
            let is_selected = patterns.iter().any(|pattern| matches_pattern(pattern, topic));
            state.phase != Phase::Promoted && (patterns.is_empty() || is_selected)
        });
        if topics.is_empty() {
            let name = &mirror.name;
            return Err(MirrorError::Request(format!(
                "mirror `{name}` has no such topic to promote, or has already promoted it"
            )));
        }
        let names = topics.iter().map(|(topic, state)| (topic.clone(), state.name.clone())).collect();
        Ok(Self { features, mirror, topics, names, patterns: patterns.to_vec() })
    }

    /// Checks all preconditions. Takes at least `quiet`, during which the source must not receive
    /// records. Unless this is a dry run, features then copy the state that the last records need.
    pub async fn check(&self, quiet: Duration, is_dry_run: bool) -> Vec<Check> {
        let mut checks = Box::pin(self.check_source(quiet)).await;
        for feature in self.features {
            checks.extend(feature.catch_up(self.mirror, is_dry_run).await);
        }
        checks
    }

    async fn check_source(&self, quiet: Duration) -> Vec<Check> {
        let mut checks = Vec::new();
        let source = &self.mirror.source.cluster;
        let known = match source.refresh_all().await {
            Ok(known) => known,
            Err(error) => {
                checks.extend(self.topics.iter().flat_map(|(topic, state)| checks::of_state(topic, state)));
                let advice = "if the source is lost, add --force";
                checks.push(Check::new("source", false, format!("it does not respond: {error}; {advice}")));
                return checks;
            }
        };
        let before = self.offsets(&known).await;
        let ((), permissions) = tokio::join!(sleep(quiet), Box::pin(checks::of_permissions(self.mirror)));
        let offsets = self.offsets(&known).await;
        let is_quiet = before.source_ends == offsets.source_ends;
        let seconds = quiet.as_secs();
        checks.push(match (is_quiet, self.has_open_transactions(&offsets).await) {
            (true, false) => {
                Check::new("source", true, format!("no new records for {seconds} s, no open transactions"))
            }
            (true, true) => {
                Check::new("source", false, "transactions are open; end or abort them".to_owned())
            }
            (false, _) => {
                let advice = "stop its producers, or deny them the Write permission";
                Check::new(
                    "source",
                    false,
                    format!("it has received records in the last {seconds} s; {advice}"),
                )
            }
        });
        checks.push(self.check_lag(&offsets));
        // These checks come last, so that they see the changes during the wait.
        let selection = Selection {
            mirror: self.mirror,
            names: &self.names,
            patterns: &self.patterns,
            offsets: &offsets,
        };
        checks.extend(Box::pin(checks::of_selection(self.features, &selection)).await);
        checks.extend(permissions);
        checks
    }

    fn check_lag(&self, offsets: &MirrorOffsets) -> Check {
        // Not all sources report topic ids, and an unclean election does not change the id.
        if let Some(TopicPartition { topic, partition }) = offsets.shorter_source(&self.names) {
            let advice = "add --force to keep the copy, or delete the topic here to copy it again";
            let detail =
                format!("partition {topic}-{partition} of the source ends before its copy; {advice}");
            return Check::new("lag", false, detail);
        }
        let mut lags = self.names.iter().map(|(topic, name)| offsets.topic_lag(topic, name));
        let partitions = count(offsets.source_ends.len(), "partition");
        match lags.try_fold(0_i64, |sum, lag| Some(sum.saturating_add(lag?))) {
            Some(0) => Check::new("lag", true, format!("0 records in {partitions}")),
            Some(lag) => {
                let is_final = self.topics.iter().any(|(topic, state)| {
                    !state.promoted_at.is_empty() && offsets.topic_lag(topic, &state.name) != Some(0)
                });
                let advice = if is_final {
                    "an interrupted promotion has ended the copy; add --force to continue without them"
                } else {
                    "wait until `dmq mirror status` shows 0"
                };
                Check::new("lag", false, format!("{} in {partitions}; {advice}", count(lag, "offset")))
            }
            None => {
                let detail = "a partition has no leader, or does not exist in both clusters";
                Check::new("lag", false, detail.to_owned())
            }
        }
    }

    /// Reads the offsets. The local ones are where the copy will end after promotion.
    async fn offsets(&self, known: &Metadata) -> MirrorOffsets {
        let Mirror { source, target, .. } = self.mirror;
        // Skip recreated topics: their log start offset would delete copied records, and their
        // committed offsets would move the groups.
        let same = self.topics.iter().filter(|(topic, state)| !state.is_replaced(topic, known));
        let names: BTreeMap<String, String> =
            same.map(|(topic, state)| (topic.clone(), state.name.clone())).collect();
        let mut offsets = MirrorOffsets::read(&source.cluster, &target.cluster, known, &names).await;
        offsets.skip_deleted_records(&self.names);
        // Batches appended by an interrupted promotion did not come from the source.
        for state in self.topics.values() {
            for (id, promoted_at) in (0..).map(PartitionId).zip(&state.promoted_at) {
                let here = TopicPartition::new(state.name.clone(), id);
                if let Some(Some(end)) = offsets.target_ends.get_mut(&here) {
                    *end = Offset::min(*end, *promoted_at);
                }
            }
        }
        offsets
    }

    /// Whether the last stable offset of a partition is below its high watermark.
    async fn has_open_transactions(&self, offsets: &MirrorOffsets) -> bool {
        let partitions = offsets.source_ends.keys().cloned().collect();
        let isolation = IsolationLevel::ReadCommitted;
        let stable = read(&self.mirror.source.cluster, partitions, OffsetSpec::Latest, isolation).await;
        stable != offsets.source_ends
    }

    /// Promotes the topics. With `force`, proceeds even if the source is lost or not idle.
    ///
    /// # Errors
    /// Returns an error if the source has received records since the checks, or if the groups
    /// cannot be copied. The promotion is then [canceled](Self::cancel). After other errors, run
    /// this again.
    pub async fn run(mut self, force: bool) -> Result<PromotedTopics, MirrorError> {
        self.release(if force { FORCED_RELEASE_TIMEOUT } else { RELEASE_TIMEOUT }).await?;
        let Mirror { source, target, .. } = self.mirror;
        let known = match source.cluster.refresh_all().await {
            Ok(known) => Some(known),
            Err(_) if force => None,
            Err(error) => {
                self.cancel().await?;
                return Err(error.into());
            }
        };
        // Without the source, the offsets come from this cluster.
        let offsets = match &known {
            Some(known) => self.offsets(known).await,
            None => MirrorOffsets::read_target(&target.cluster, &self.names).await?,
        };
        let lag = self.check_lag(&offsets);
        if !force && !lag.is_met {
            self.cancel().await?;
            let reason = "the source has changed since the checks; stop its producers";
            return Err(MirrorError::Request(format!("{reason}. Lag: {}", lag.detail)));
        }
        let mut promoted = PromotedTopics::default();
        if known.is_some() {
            match self.copy_groups(&offsets).await {
                Ok(skipped) => promoted.skipped_groups = skipped,
                Err(error) if force => promoted.groups_error = Some(error.to_string()),
                Err(error) => {
                    self.cancel().await?;
                    return Err(error);
                }
            }
        } else {
            promoted.groups_error = Some("the source does not respond".to_owned());
            promoted.unconfirmed_ends.clone_from(&offsets.target_ends);
        }
        let topics = stream::iter(&self.names).map(async |(topic, name)| {
            self.promote_topic(topic, name, known.as_ref(), &offsets).await.map(|()| name.clone())
        });
        promoted.topics = topics.buffered(CONCURRENT_TOPICS).try_collect().await?;
        Ok(promoted)
    }

    /// Makes the final copy of committed offsets. Returns the groups that were skipped.
    async fn copy_groups(&self, offsets: &MirrorOffsets) -> Result<BTreeSet<String>, MirrorError> {
        let translate = |group| positions(group, &self.names, &offsets.target_ends);
        let copied = GroupCopier::new(self.features, self.mirror, Side::Target).copy(&translate).await?;
        match copied.unsupported.first_key_value() {
            Some((group, kind)) => Err(MirrorError::Request(format!(
                "this cluster does not support {kind} group `{group}`; run `dmq cluster upgrade finalize`"
            ))),
            None => {
                for feature in self.features {
                    feature.promote(self.mirror, &self.names, &offsets.target_ends).await?;
                }
                Box::pin(store_source_offsets(self.features, self.mirror, &self.names, &offsets.target_ends))
                    .await?;
                Ok(copied.skipped)
            }
        }
    }

    /// Waits until no process copies the topics.
    async fn release(&mut self, limit: Duration) -> Result<(), MirrorError> {
        let Mirror { name, store, .. } = self.mirror;
        for (topic, state) in &mut self.topics {
            let release = |state: &mut MirroredTopic| {
                if state.phase == Phase::Copying {
                    state.phase = Phase::Releasing;
                }
            };
            *state = store.update_topic(name, topic, release).await?;
        }
        let deadline = Instant::now() + limit;
        loop {
            let current = store.topics(name).await?;
            let mut current = current.iter().filter(|(topic, _)| self.topics.contains_key(*topic));
            if current.all(|(_, state)| state.value.phase != Phase::Releasing) {
                return Ok(());
            }
            // A straggling copier is harmless, because each import specifies the expected log end
            // offset.
            if store.runner(name).await?.is_none() || Instant::now() >= deadline {
                return self.set_released().await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Resumes copying the topics that a failed or interrupted promotion released, unless their end
    /// offsets have already been stored. Returns whether any topic was resumed.
    ///
    /// # Errors
    /// Returns an error if the controller does not respond.
    pub async fn cancel(&self) -> Result<bool, MirrorError> {
        let Mirror { name, store, .. } = self.mirror;
        let mut is_canceled = false;
        for (topic, state) in &self.topics {
            if state.phase == Phase::Copying {
                continue;
            }
            let cancel = |state: &mut MirroredTopic| {
                if state.phase != Phase::Promoted && state.promoted_at.is_empty() {
                    state.phase = Phase::Copying;
                }
            };
            is_canceled |= store.update_topic(name, topic, cancel).await?.phase == Phase::Copying;
        }
        Ok(is_canceled)
    }

    /// Marks the topics as released without confirmation from the copying process.
    async fn set_released(&mut self) -> Result<(), MirrorError> {
        let Mirror { name, store, .. } = self.mirror;
        for (topic, state) in &mut self.topics {
            let change = |state: &mut MirroredTopic| {
                // Another process may have finished or canceled the promotion in the meantime.
                if state.phase == Phase::Releasing {
                    state.phase = Phase::Released;
                }
            };
            *state = store.update_topic(name, topic, change).await?;
        }
        Ok(())
    }

    /// Ends the import of a topic and makes it writable.
    async fn promote_topic(
        &self,
        topic: &str,
        name: &str,
        known: Option<&Metadata>,
        offsets: &MirrorOffsets,
    ) -> Result<(), MirrorError> {
        let Mirror { name: mirror, store, controllers, .. } = self.mirror;
        let metadata = &controllers.metadata;
        // A stale description could lack partitions, whose imports would never end.
        let latest = api::topic(name).query(&ReadQuery { consistency: Consistency::Linearizable });
        let here = metadata.call(&latest).await?;
        let is_importing = is_read_only(&here.configs);
        let found = known.and_then(|known| known.topics.get(topic));
        let partitions = stream::iter(&here.partitions).map(async |partition| {
            let target = ImportTarget::new(controllers, name, partition.id);
            let [here, there] = [name, topic].map(|topic| TopicPartition::new(topic, partition.id));
            let mut end = ImportEnd::new(target, &here, &there, offsets);
            if is_importing {
                // If the source has lost the topic, `offsets` does not contain it.
                let log = end.target.log_end().await?;
                end.copied = end.copied.max(log.log_end);
                end.end = end.end.max(log.log_end);
                end.has_own_records =
                    found.is_some_and(|it| has_own_records(it, partition.id, log.leader_epoch));
            }
            Ok::<_, MirrorError>(end)
        });
        let mut partitions: Vec<ImportEnd> = partitions.buffered(CONCURRENT_REQUESTS).try_collect().await?;
        let store_ends = |state: &mut MirroredTopic| {
            // Keep the ends that an interrupted promotion stored before it wrote to the topic.
            if state.promoted_at.is_empty() && state.phase != Phase::Copying {
                state.promoted_at = partitions.iter().map(|it| it.end).collect();
                let lagging = (0..).map(PartitionId).zip(&partitions).filter(|(_, it)| it.copied < it.end);
                state.uncopied_from = lagging.map(|(id, it)| (id, it.copied)).collect();
                state.promoted_id = Some(here.topic_id.0);
                state.has_unknown_origin =
                    state.copy_id != state.promoted_id || partitions.iter().any(|it| it.has_own_records);
            }
        };
        let state = store.update_topic(mirror, topic, store_ends).await?;
        if state.phase == Phase::Copying {
            let reason = format!("another process has canceled the promotion of topic `{topic}`");
            return Err(MirrorError::Request(format!("{reason}; run the command again")));
        }
        let keeps_records = TopicConfig::new(&here.configs).deletion_protection
            || state.keeps_records.is_some()
            || state.has_unknown_origin;
        for (index, partition) in partitions.iter_mut().enumerate() {
            // The source's retention applies only to records that came from the source.
            let copied_end = state.promoted_at.get(index).copied().filter(|_| !keeps_records);
            partition.start = partition.start.min(copied_end);
        }
        if is_importing {
            let leaders = found.into_iter().flat_map(|found| &found.partitions).filter_map(|it| it.leader);
            if let Some(epoch) = leaders.map(|leader| leader.epoch).max() {
                raise_epochs(metadata, name, epoch).await?;
            }
            let imports = stream::iter(partitions).map(end_import);
            imports.buffer_unordered(CONCURRENT_REQUESTS).try_collect::<Vec<()>>().await?;
            let configs = [(READ_ONLY.to_owned(), None)].into();
            let change =
                AlterTopicRequest { topic_id: Some(here.topic_id), configs, ..AlterTopicRequest::default() };
            metadata.call(&api::alter_topic(name, &change)).await?;
        }
        wait_until_writable(controllers, name, here.partitions.len()).await?;
        store.update_topic(mirror, topic, |state| state.phase = Phase::Promoted).await?;
        Ok(())
    }
}

/// The final offsets of a copied partition.
struct ImportEnd {
    target: ImportTarget,
    /// The offset below which records are deleted.
    start: Option<Offset>,
    /// The end of the copy. With a forced promotion, the source can have later records.
    copied: Offset,
    end: Offset,
    /// Whether clients may have written to the partition in this cluster.
    has_own_records: bool,
}

impl ImportEnd {
    fn new(
        target: ImportTarget,
        here: &TopicPartition,
        there: &TopicPartition,
        offsets: &MirrorOffsets,
    ) -> Self {
        let copied = offsets.target_ends.get(here).copied().flatten().unwrap_or_default();
        let end = offsets.source_ends.get(there).copied().flatten().unwrap_or_default().max(copied);
        Self {
            target,
            start: offsets.starts.get(there).copied().flatten(),
            copied,
            end,
            has_own_records: true,
        }
    }
}

/// Ends the import of a partition. The next record gets a higher offset than `end`.
async fn end_import(ImportEnd { mut target, start, end, .. }: ImportEnd) -> Result<(), MirrorError> {
    let mut log_end = target.log_end().await?.log_end;
    loop {
        let query = ImportQuery { end: log_end, finish_at: Some(end), start, ..ImportQuery::default() };
        log_end = target.send(&query, &Bytes::new()).await?.log_end;
        if log_end >= query.end {
            return Ok(());
        }
        // A new leader has a shorter log and has not ended the import, so try again.
    }
}
