//! Tracks the source's topics, settings and groups, and plans the copier's work.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use backup::{defaults::BrokerDefaults, is_internal_topic};
use common::{LeaderEpoch, Revision};
use http_api::TopicInfo;
use kafka_client::{
    TopicPartition,
    cluster::{Metadata, TopicMetadata},
};
use metadata_client::api;
use runtime::clock::unix_ms;
use settings::{TopicConfig, topic_config::is_read_only};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{
    Mirror, MirrorError,
    definition::{MirroredTopic, PartitionFailure, Phase, REPLACED_TOPIC, Report},
    feature::Features,
    groups::{GroupCopier, positions},
    offsets::{LogEnds, MirrorOffsets},
    origin,
    partition_copy::{PartitionPlan, raise_epochs},
    store::{Side, Stored},
    topic_settings::DesiredTopic,
};

/// How often to poll the mirror's state, which changes during a promotion.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The minimum interval between checks. It is short because clients are stopped while a promotion
/// waits for the next check.
const PAUSE_MIN: Duration = Duration::from_millis(50);

/// How often to poll the source's topics and groups.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// The timeout for polling the source. A promotion has to wait for a poll in progress.
const FOLLOW_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval between updates of [`MirroredTopic::caught_up_ms`].
const CAUGHT_UP_INTERVAL_MS: u64 = 60_000;

/// The partitions to copy, keyed by their names at the source.
pub(crate) type CopyPlan = BTreeMap<TopicPartition, PartitionPlan>;

type Topics = BTreeMap<String, Stored<MirroredTopic>>;

/// The data that the follower and the copier exchange.
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    /// The next plan for the copier.
    pub(crate) plan: Option<CopyPlan>,
    /// Topics that must not be copied, even if they are in the plan.
    pub(crate) excluded: BTreeSet<String>,
    /// The topics that the copier has not released yet.
    pub(crate) copied: BTreeSet<String>,
    /// Reports from the copier.
    pub(crate) reports: Vec<(String, Report)>,
}

/// Follows the source of a mirror.
pub(crate) struct Follower<'a> {
    mirror: &'a Mirror,
    exchange: &'a RefCell<Exchange>,
    groups: GroupCopier<'a>,
    next_read: Instant,
    /// The pause before the next check. It is longer if there are many topics.
    pause: Duration,
    /// Whether a promotion is waiting for the copier.
    is_releasing: bool,
    /// The store revision up to which topic changes have been seen.
    revision: Revision,
    /// The end offsets of the source partitions at the previous read.
    earlier_ends: LogEnds,
}

impl<'a> Follower<'a> {
    pub(crate) fn new(features: Features<'a>, mirror: &'a Mirror, exchange: &'a RefCell<Exchange>) -> Self {
        Self {
            mirror,
            exchange,
            groups: GroupCopier::new(features, mirror, Side::Target).skip_unavailable(),
            next_read: Instant::now(),
            pause: CHECK_INTERVAL,
            is_releasing: false,
            revision: Revision(0),
            earlier_ends: LogEnds::new(),
        }
    }

    /// Runs until the mirror is stopped, deleted or changed.
    pub(crate) async fn run(mut self) {
        loop {
            match self.check().await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => self.mirror.warn_not_followed(&error),
            }
            self.wait().await;
        }
    }

    /// Waits until the next check is due, or until the state of a topic changes.
    async fn wait(&mut self) {
        let Mirror { name, store, .. } = self.mirror;
        let deadline = Instant::now() + self.pause;
        sleep(PAUSE_MIN).await;
        if std::mem::take(&mut self.is_releasing) {
            return;
        }
        while Instant::now() < deadline {
            match store.wait_for_topics(name, &mut self.revision, CHECK_INTERVAL).await {
                Ok(true) => return,
                Ok(false) => {}
                Err(_) => sleep_until(deadline).await,
            }
        }
    }

    /// Applies state changes and polls the source if a poll is due. Returns whether the mirror
    /// should keep running.
    async fn check(&mut self) -> Result<bool, MirrorError> {
        let Mirror { name, store, definition, .. } = self.mirror;
        let started = Instant::now();
        if store.find(name).await?.is_none_or(|found| found.value != *definition) {
            return Ok(false);
        }
        let topics = store.topics(name).await?;
        self.pause = CHECK_INTERVAL.max(started.elapsed() * 10);
        self.store_reports(&topics).await?;
        self.release(&topics).await?;
        self.is_releasing = topics.values().any(|state| state.value.phase == Phase::Releasing);
        if Instant::now() >= self.next_read && !self.is_releasing {
            self.next_read = Instant::now() + FOLLOW_INTERVAL;
            let mut topics = store.topics(name).await?;
            let followed = timeout(FOLLOW_TIMEOUT, self.follow(&mut topics)).await;
            followed.map_err(|_| MirrorError::Request("the source did not respond in time".to_owned()))??;
        }
        Ok(true)
    }

    /// Records the copier's reports in the topic states.
    async fn store_reports(&self, topics: &Topics) -> Result<(), MirrorError> {
        let reports = std::mem::take(&mut self.exchange.borrow_mut().reports);
        for (topic, report) in reports {
            // Most reports repeat what is already stored, so skip those.
            if topics.get(&topic).is_some_and(|state| state.value.clone().apply(&report)) {
                let Mirror { name, store, .. } = self.mirror;
                let apply = |state: &mut MirroredTopic| {
                    state.apply(&report);
                };
                store.update_topic(name, &topic, apply).await?;
            }
        }
        Ok(())
    }

    /// Stops copying the topics that are being promoted, and confirms once copying has ended.
    async fn release(&self, topics: &Topics) -> Result<(), MirrorError> {
        let in_phase = |phase: fn(Phase) -> bool| -> BTreeSet<String> {
            let found = topics.iter().filter(|(_, state)| phase(state.value.phase));
            found.map(|(topic, _)| topic.clone()).collect()
        };
        let releasing = in_phase(|phase| phase == Phase::Releasing);
        let copied = {
            let mut exchange = self.exchange.borrow_mut();
            exchange.excluded = in_phase(|phase| phase != Phase::Copying);
            exchange.copied.clone()
        };
        for topic in releasing.difference(&copied) {
            let Mirror { name, store, .. } = self.mirror;
            let release = |state: &mut MirroredTopic| {
                if state.phase == Phase::Releasing {
                    state.phase = Phase::Released;
                }
            };
            store.update_topic(name, topic, release).await?;
        }
        Ok(())
    }

    async fn store(&self, topics: &mut Topics, topic: &str) -> Result<(), MirrorError> {
        let Mirror { name, store, .. } = self.mirror;
        let Some(state) = topics.get_mut(topic) else { return Ok(()) };
        state.revision = store.put_topic(name, topic, &state.value, state.revision).await?;
        Ok(())
    }

    /// Adds new topics, applies changes from the source, makes a new plan and copies the groups.
    async fn follow(&mut self, topics: &mut Topics) -> Result<(), MirrorError> {
        let Mirror { source, target, controllers, definition, .. } = self.mirror;
        let known = source.cluster.refresh_all().await?;
        self.add_topics(topics, &known).await?;
        let copying = topics.iter().filter(|(_, state)| state.value.phase == Phase::Copying);
        let mut names: BTreeMap<String, String> =
            copying.map(|(topic, state)| (topic.clone(), state.value.name.clone())).collect();
        let offsets = MirrorOffsets::read(&source.cluster, &target.cluster, &known, &names).await;
        let present = names.keys().map(String::as_str).filter(|topic| known.topics.contains_key(*topic));
        let mut configs = source.topic_configs(present).await?;
        let existing = controllers.metadata.call(&api::latest_topics()).await?;
        let brokers = controllers.metadata.call(&api::brokers()).await?.len();
        let here = target.cluster.refresh_all().await?;
        let defaults = BrokerDefaults::read(&target.cluster, &here).await?;
        let existing: BTreeMap<&str, &TopicInfo> =
            existing.iter().map(|existing| (existing.topic_name.as_str(), existing)).collect();
        let mut plan = CopyPlan::new();
        for (topic, name) in names.clone() {
            let existing = existing.get(name.as_str()).copied();
            let result = match known.topics.get(topic.as_str()) {
                None => Err("the topic does not exist at the source".to_owned()),
                Some(_) if is_internal_topic(&name) => {
                    Err(format!("`{name}` is an internal topic; use a mirror with another --prefix"))
                }
                Some(found) => {
                    let configs = configs.remove(&topic).unwrap_or_default();
                    let mut desired = DesiredTopic::new(definition, found, &configs, brokers);
                    // `configs` includes all defaults of the source, except the built-in ones.
                    defaults.protect(&mut desired.configs, &BTreeMap::new());
                    existing.into_iter().for_each(|existing| desired.keep_protection(existing));
                    self.update_state(topics, found, &desired, existing, &offsets).await?;
                    match self.check_origin(topics, &topic, existing).await {
                        Ok(()) => self.follow_topic(topics, found, &desired, existing, &offsets).await,
                        Err(reason) => Err(reason),
                    }
                }
            };
            match result {
                Ok(partitions) => {
                    plan.extend(partitions);
                    self.store_failure(topics, &topic, None).await?;
                }
                Err(reason) => {
                    names.remove(&topic);
                    self.store_failure(topics, &topic, Some(reason)).await?;
                }
            }
        }
        self.exchange.borrow_mut().plan = Some(plan);
        // Update this first, so that a group error does not make the topics appear to lag.
        self.earlier_ends = offsets.source_ends;
        self.groups.copy(&|group| positions(group, &names, &offsets.target_ends)).await?;
        Ok(())
    }

    /// Compares a read-only topic with the source, unless this mirror has created it and it has
    /// never been writable.
    async fn check_origin(
        &self,
        topics: &mut Topics,
        topic: &str,
        existing: Option<&TopicInfo>,
    ) -> Result<(), String> {
        let Some((state, existing)) = topics.get_mut(topic).zip(existing) else { return Ok(()) };
        let copy_id = is_read_only(&existing.configs).then_some(existing.topic_id.0);
        if state.value.copy_id == copy_id {
            return Ok(());
        }
        if copy_id.is_some() {
            Box::pin(origin::check(self.mirror, topic, existing)).await?;
        }
        state.value.copy_id = copy_id;
        self.store(topics, topic).await.map_err(|error| error.to_string())
    }

    /// Adds the topics that were created at the source.
    async fn add_topics(&self, topics: &mut Topics, known: &Metadata) -> Result<(), MirrorError> {
        let included = known.topics.values().filter(|topic| self.mirror.definition.includes(&topic.name));
        for found in included {
            if !topics.contains_key(&*found.name) {
                let value = self.mirror.new_topic(found);
                topics.insert(found.name.to_string(), Stored { value, revision: Revision(0) });
                self.store(topics, &found.name).await?;
            }
        }
        Ok(())
    }

    /// Restarts the copy of a topic that does not exist in this cluster, and records when a topic
    /// was last caught up.
    async fn update_state(
        &self,
        topics: &mut Topics,
        found: &TopicMetadata,
        desired: &DesiredTopic,
        existing: Option<&TopicInfo>,
        offsets: &MirrorOffsets,
    ) -> Result<(), MirrorError> {
        let topic: &str = &found.name;
        let Some(state) = topics.get_mut(topic) else { return Ok(()) };
        let now_ms = unix_ms();
        // While producers are writing, the mirror is never fully caught up.
        let is_caught_up = |state: &MirroredTopic| {
            let name = state.name.as_str();
            if is_late(state, desired) {
                // Records that were copied since the last poll may already have lacked tombstones.
                return state.failures.iter().all(|failure| failure.partition.is_some())
                    && is_idle(topic, &self.earlier_ends, &offsets.source_ends)
                    && offsets.has_records(topic, name, &offsets.source_ends);
            }
            offsets.has_records(topic, name, &self.earlier_ends)
                || offsets.has_records(topic, name, &offsets.source_ends)
        };
        if existing.is_none() {
            state.value = self.mirror.new_topic(found);
        } else if now_ms > state.value.caught_up_ms.saturating_add(CAUGHT_UP_INTERVAL_MS)
            && is_caught_up(&state.value)
        {
            state.value.caught_up_ms = now_ms;
        } else if state.value.keeps_records == desired.keeps_records {
            return Ok(());
        }
        state.value.keeps_records.clone_from(&desired.keeps_records);
        self.store(topics, topic).await
    }

    /// Creates or changes a topic in this cluster. Returns its partitions for the plan, or the
    /// reason why it is not copied.
    async fn follow_topic(
        &self,
        topics: &mut Topics,
        found: &TopicMetadata,
        desired: &DesiredTopic,
        existing: Option<&TopicInfo>,
        offsets: &MirrorOffsets,
    ) -> Result<CopyPlan, String> {
        let metadata = &self.mirror.controllers.metadata;
        let Some(Stored { value: state, .. }) = topics.get_mut(&*found.name) else {
            return Ok(CopyPlan::new());
        };
        let name = &state.name.clone();
        let source_id = state.source_id;
        let mut leader_epoch = LeaderEpoch(0);
        if let Some(existing) = existing {
            // A recreated topic's settings and groups must not be applied to the old records.
            if found.id != state.source_id {
                return Err(REPLACED_TOPIC.to_owned());
            }
            check_topic(state, desired, existing)?;
            if let Some(change) = desired.change(existing) {
                let changed = metadata.call(&api::alter_topic(name, &change)).await;
                changed.map_err(|error| format!("cannot alter topic `{name}`: {error}"))?;
            }
        } else {
            let created = metadata.call(&api::create_topic(&desired.creation(name))).await;
            let created = created.map_err(|error| format!("topic `{name}` cannot be created: {error}"))?;
            state.copy_id = Some(created.topic_id.0);
            self.store(topics, &found.name).await.map_err(|error| error.to_string())?;
            let epochs = found.partitions.iter().filter_map(|partition| partition.leader);
            let epoch = epochs.map(|leader| leader.epoch).max().unwrap_or_default();
            let raised = raise_epochs(metadata, name, epoch).await;
            leader_epoch = raised.map_err(|error| format!("cannot alter topic `{name}`: {error}"))?;
        }
        let here = existing.map(|existing| existing.partitions.as_slice()).unwrap_or_default();
        let partitions = found.partition_ids().map(|id| {
            let partition = TopicPartition::new(&*found.name, id);
            let known = here.iter().find(|partition| partition.id == id);
            let plan = PartitionPlan {
                topic: name.clone(),
                source_id,
                log_start: offsets
                    .starts
                    .get(&partition)
                    .copied()
                    .flatten()
                    .filter(|_| desired.keeps_records.is_none()),
                leader_epoch: known.map_or(leader_epoch, |partition| partition.leader_epoch),
            };
            (partition, plan)
        });
        Ok(partitions.collect())
    }

    /// Stores the reason why a topic is not being copied, or clears the previous reason.
    async fn store_failure(
        &self,
        topics: &mut Topics,
        topic: &str,
        reason: Option<String>,
    ) -> Result<(), MirrorError> {
        let Some(state) = topics.get_mut(topic) else { return Ok(()) };
        let failure = reason.map(|reason| PartitionFailure { partition: None, reason });
        if state.value.failures.iter().find(|known| known.partition.is_none()) == failure.as_ref() {
            return Ok(());
        }
        state.value.failures.retain(|known| known.partition.is_some());
        state.value.failures.extend(failure);
        self.store(topics, topic).await
    }
}

/// Checks whether an existing topic can receive the records of the source.
fn check_topic(state: &MirroredTopic, desired: &DesiredTopic, existing: &TopicInfo) -> Result<(), String> {
    let name = &state.name;
    if !is_read_only(&existing.configs) {
        let advice = "delete it, or set `read.only=true` if it contains only records from the source";
        return Err(format!("topic `{name}` exists in this cluster and is writable; {advice}"));
    }
    if existing.num_partitions > desired.partitions {
        return Err(format!("topic `{name}` has more partitions in this cluster than at the source"));
    }
    if desired.keeps_old_keys() && !state.missing.is_empty() {
        let reason = "the source has deleted uncopied records, which may include tombstones of older keys";
        return Err(format!("{reason}; delete the topic here to copy it again"));
    }
    if is_late(state, desired) {
        let reason = "the mirror of the compacted topic was behind for longer than `delete.retention.ms`";
        let advice = "deleted keys could reappear; delete the topic here to copy it again";
        return Err(format!("{reason}: {advice}"));
    }
    Ok(())
}

/// Whether the source may have removed tombstones since the topic was last caught up.
fn is_late(state: &MirroredTopic, desired: &DesiredTopic) -> bool {
    let config = TopicConfig::new(&desired.configs);
    let age_ms = i64::try_from(unix_ms().saturating_sub(state.caught_up_ms)).unwrap_or(i64::MAX);
    // Allow a margin, because the timestamp is stored only periodically.
    let is_late = age_ms > config.delete_retention_ms.saturating_add(2 * CAUGHT_UP_INTERVAL_MS as i64);
    config.cleanup_policy.compact && is_late
}

/// Whether no partition of a topic has grown since the previous poll. This is true at the first
/// poll, before which the copier does not run.
fn is_idle(topic: &str, earlier: &LogEnds, now: &LogEnds) -> bool {
    let mut ends = now.iter().filter(|(partition, _)| partition.topic == topic);
    earlier.is_empty() || ends.all(|(partition, end)| earlier.get(partition) == Some(end))
}

#[cfg(test)]
mod tests {
    use common::{Offset, PartitionId};

    use super::*;

    #[test]
    fn a_topic_that_grew_between_polls_is_not_idle() {
        let ends = |written: Option<i64>| -> LogEnds {
            let end =
                |topic: &str, end: Option<i64>| (TopicPartition::new(topic, PartitionId(0)), end.map(Offset));
            [end("written", written), end("quiet", Some(3))].into()
        };
        assert!(!is_idle("written", &ends(Some(5)), &ends(Some(9))));
        assert!(!is_idle("written", &ends(None), &ends(Some(9))), "the earlier end is unknown");
        assert!(is_idle("quiet", &ends(Some(5)), &ends(Some(9))));
        assert!(is_idle("written", &LogEnds::new(), &ends(Some(9))), "nothing was copied yet");
    }
}
