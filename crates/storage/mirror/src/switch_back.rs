//! Switch back: copies the new records of promoted topics to the source.
//!
//! Both clusters have the same records below the offsets of the promotion. The source gets each
//! later record in the same order, so the source offsets can be derived by counting. Two values are
//! stored:
//!
//! - the source's end offset at the start, because an overlooked producer may have written there
//! - the progress, because compaction and retention remove records that were counted before
//!
//! After an interruption, the source's records beyond the stored progress are compared with the
//! local ones. The offset in each produce response is checked against the expected one, to detect
//! other clients writing to the source.
//!
//! Conditions that make copying harmful are checked before the first write. The others are checked
//! when all records are copied, and decide whether clients can return.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use common::{Offset, PartitionId};
use kafka_client::{
    CommittedOffset, CommittedOffsets, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, OffsetSpec,
    StartAt, TopicPartition,
};
use record_batch::Batch;
use tokio::time::{Instant, timeout};

use crate::{
    Mirror, MirrorError,
    check::{Check, or_failure},
    checks::in_this_cluster,
    definition::{MirroredTopic, MissingRecords, Phase, matches_pattern},
    deleted_keys,
    feature::{Features, MirroredState},
    groups::GroupCopier,
    offset_map::OffsetMap,
    offsets::read,
    record_scan::{offset, unreadable},
    returned_records::last_equal_positions,
    selection::ReturnedTopics,
    source_writer::{OwnedRecord, SourceWriter},
    store::Side,
};

/// How often committed offsets are copied. Copying ends once no new records have arrived for this
/// long.
const GROUPS_INTERVAL: Duration = Duration::from_secs(2);

/// The number of deleted keys that are listed for a partition.
const LISTED_KEYS: usize = 100;

/// The result of a copy to the source.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReturnedRecords {
    /// The number of records that this process has written.
    pub records: u64,
    /// The number of groups whose offsets have been copied to the source.
    pub groups: usize,
    /// The groups that use the source, or have used it since the last copy, and therefore keep
    /// their offsets there.
    pub skipped_groups: BTreeSet<String>,
    /// The groups that the source does not support, with their types. They are not copied back.
    pub unsupported_groups: BTreeMap<String, &'static str>,
    /// The groups whose offsets the source has refused, with the reasons.
    pub refused_groups: BTreeMap<String, String>,
    /// Whether the copy has ended early because more topics were promoted. Start another one.
    pub has_new_topics: bool,
}

/// A partition that is copied back.
struct ReturnedPartition {
    /// The partition at the source.
    source: TopicPartition,
    /// The first offset that only this cluster has.
    start: Offset,
    /// The end of the records that the mirror has copied from the source.
    copied_end: Offset,
    /// The source offset that corresponds to `start`.
    source_start: Offset,
    /// The local log start offset.
    log_start: Offset,
    /// Corresponding positions here and at the source. All earlier records have been copied back.
    progress: (Offset, Offset),
    map: OffsetMap,
    /// The source's end offset when this process started. The source has all records below it.
    known_end: Offset,
    /// The source offsets that other clients have written since the previous run.
    foreign: Range<Offset>,
    /// The offsets in this cluster that were deleted before they were copied back.
    deleted: Vec<Range<Offset>>,
}

/// Copies promoted topics back to the source.
pub struct SwitchBack<'a> {
    mirror: &'a Mirror,
    /// The partitions, keyed by local name.
    partitions: BTreeMap<TopicPartition, ReturnedPartition>,
    topics: ReturnedTopics<'a>,
    /// Each feature, with the local names of the topics that it excludes from the copy.
    exclusions: Vec<(&'a dyn MirroredState, BTreeSet<String>)>,
    /// The copied topics, keyed by their names at the source.
    promoted: BTreeMap<String, MirroredTopic>,
    /// The operator's patterns; empty means all promoted topics.
    patterns: &'a [String],
    /// The subjects of the checks that may fail.
    accepted: &'a [String],
    consumer: Consumer,
    writer: SourceWriter,
    groups: GroupCopier<'a>,
    returned: ReturnedRecords,
    /// The most recently stored progress for each topic.
    stored: BTreeMap<String, Vec<(Offset, Offset)>>,
}

impl<'a> SwitchBack<'a> {
    /// Selects the topics. `patterns` are names at the source; empty means all promoted topics.
    /// `accepted` are the subjects of the checks that may fail.
    ///
    /// # Errors
    /// Returns an error if no topic matches, if the source lacks records from before the promotion,
    /// if a check fails, or if one of the clusters does not respond.
    pub async fn new(
        features: Features<'a>,
        mirror: &'a Mirror,
        patterns: &'a [String],
        accepted: &'a [String],
    ) -> Result<Self, MirrorError> {
        let mut promoted = select_topics(mirror, patterns).await?;
        let names = promoted.values().map(|state| state.name.clone()).collect();
        let topics = ReturnedTopics { mirror, names, is_all: patterns.is_empty() };
        let mut failures = Vec::new();
        let mut exclusions = Vec::new();
        for &feature in features {
            let (excluded, unknown) = feature.excluded_topics(&topics).await;
            promoted.retain(|_, state| !excluded.contains(&state.name));
            failures.extend(unknown);
            exclusions.push((feature, excluded));
        }
        failures.extend(check_ids(mirror, &promoted).await?);
        require("nothing was copied", failures, accepted)?;
        let mut partitions = BTreeMap::new();
        let mut failures = Vec::new();
        for (topic, state) in &promoted {
            let found = find_partitions(mirror, topic, state).await?;
            if state.is_recovered {
                failures.extend(found.iter().filter_map(|(here, partition)| partition.check_recovered(here)));
            }
            partitions.extend(found);
        }
        require("nothing was copied", failures, accepted)?;
        let isolation_level = IsolationLevel::ReadCommitted;
        let options = ConsumerOptions { isolation_level, ..ConsumerOptions::default() };
        let mut consumer = Consumer::new(mirror.target.cluster.clone(), options);
        let starts = partitions
            .iter()
            .map(|(partition, it)| (partition.clone(), StartAt::Offset(it.start.max(it.log_start))));
        let starts: Vec<_> = starts.collect();
        consumer.assign(starts).await?;
        let writer = SourceWriter::new(&mirror.source.cluster);
        let groups = GroupCopier::new(features, mirror, Side::Source);
        let returned = ReturnedRecords::default();
        let stored = BTreeMap::new();
        let mut back = Self {
            mirror,
            partitions,
            topics,
            exclusions,
            promoted,
            patterns,
            accepted,
            consumer,
            writer,
            groups,
            returned,
            stored,
        };
        // Store the progress now, so that the next run compares only what follows other clients'
        // records.
        back.store_progress().await?;
        Ok(back)
    }

    /// Returns the offsets that exist only at the source, either because producers wrote there
    /// after the promotion or because the records were never copied. Groups skip these offsets.
    pub fn source_only(&self) -> Vec<(TopicPartition, Range<Offset>)> {
        let ranges = self.partitions.values().flat_map(|it| {
            [it.copied_end..it.source_start, it.foreign.clone()].map(|range| (it.source.clone(), range))
        });
        ranges.filter(|(_, range)| !range.is_empty()).collect()
    }

    /// Returns the offsets that this cluster had deleted before they were copied back, including
    /// those that earlier processes have found.
    pub fn deleted(&self) -> Vec<(TopicPartition, Range<Offset>)> {
        let partitions = self.partitions.iter();
        let ranges = partitions
            .flat_map(|(here, it)| it.deleted.iter().map(move |range| (here.clone(), range.clone())));
        ranges.collect()
    }

    /// Returns warnings about the topics and keys that are not copied back.
    ///
    /// # Errors
    /// Returns an error if this cluster does not respond.
    pub async fn left_behind(&self) -> Result<Vec<String>, MirrorError> {
        Box::pin(in_this_cluster(self.mirror)).await
    }

    /// Copies new records and the committed offsets of the groups. `report` is called regularly.
    /// Returns when the source has all records, unless `follow` is set. Also returns as soon as
    /// there are [new topics](ReturnedRecords::has_new_topics).
    ///
    /// # Errors
    /// Returns an error if another client writes to the source, or if one of the clusters does not
    /// respond, or if a check fails. Create a new [`SwitchBack`] to continue.
    pub async fn run(
        mut self,
        follow: bool,
        mut report: impl FnMut(ReturnedRecords),
    ) -> Result<ReturnedRecords, MirrorError> {
        let mut next_groups = Instant::now() + GROUPS_INTERVAL;
        loop {
            let fetched = timeout(GROUPS_INTERVAL, self.consumer.next()).await;
            let is_idle = fetched.is_err();
            if let Ok(records) = fetched {
                self.write(&records?).await?;
            }
            if is_idle || Instant::now() >= next_groups {
                require("copying has stopped", check_ids(self.mirror, &self.promoted).await?, self.accepted)?;
                self.store_progress().await?;
                self.check_partitions().await?;
                self.copy_groups().await?;
                next_groups = Instant::now() + GROUPS_INTERVAL;
                report(self.returned.clone());
                if self.has_new_topics().await? {
                    return Ok(ReturnedRecords { has_new_topics: true, ..self.returned });
                }
            }
            if is_idle && !follow && self.is_complete().await {
                let failures = Box::pin(self.check()).await?;
                require("clients cannot return to the source yet", failures, self.accepted)?;
                // A transaction may have ended, or a broker may have written, before its check.
                if self.is_complete().await {
                    return Ok(self.returned);
                }
            }
        }
    }

    /// Whether a matching topic was promoted after this copy had begun.
    async fn has_new_topics(&self) -> Result<bool, MirrorError> {
        let states = self.mirror.store.topics(&self.mirror.name).await?;
        Ok(states.iter().any(|(topic, state)| {
            is_selected(self.patterns, topic, &state.value)
                && !self.promoted.contains_key(topic)
                && !self.exclusions.iter().any(|(_, excluded)| excluded.contains(&state.value.name))
        }))
    }

    /// Fails if a topic has new partitions, whose records this process does not read.
    async fn check_partitions(&self) -> Result<(), MirrorError> {
        for MirroredTopic { name, .. } in self.promoted.values() {
            let known = self.mirror.target.cluster.topic(name).await?;
            if known.partition_ids().any(|id| !self.partitions.contains_key(&TopicPartition::new(name, id))) {
                let advice = "add them at the source too, and run the command again";
                return Err(MirrorError::Request(format!("topic `{name}` has new partitions; {advice}")));
            }
        }
        Ok(())
    }

    /// Returns the reasons why the source differs, although all readable records are copied.
    async fn check(&self) -> Result<Vec<Check>, MirrorError> {
        let known = self.mirror.target.cluster.refresh_all().await?;
        let mut failures = Vec::new();
        for (feature, excluded) in &self.exclusions {
            failures.extend(feature.check_switch_back(&self.topics, &known, excluded).await?);
        }
        for (group, reason) in &self.returned.refused_groups {
            let advice = "allow Read on the group there, or delete it there if it has another type";
            let detail = format!("the source refuses its offsets: {reason}; {advice}");
            failures.push(Check::failure(&format!("group {group}"), detail));
        }
        let cluster = &self.mirror.target.cluster;
        let specs = || self.partitions.keys().map(|here| (here.clone(), OffsetSpec::Latest));
        let ends = cluster.offsets_as(IsolationLevel::ReadUncommitted, specs()).await?;
        let stable = cluster.offsets_as(IsolationLevel::ReadCommitted, specs()).await?;
        for (here, partition) in &self.partitions {
            if stable.get(here) < ends.get(here) {
                let detail = format!(
                    "the records after an open transaction in partition {} are not copied; end or abort it",
                    here.partition
                );
                failures.push(Check::failure(&format!("transactions {}", here.topic), detail));
            }
            let subject = format!("keys {}", here.topic);
            if partition.map.has_gaps && !self.accepted.contains(&subject) {
                failures
                    .extend(or_failure(&subject, partition.check_keys(self.mirror, here, &subject).await));
            }
        }
        Ok(failures)
    }

    /// Writes records to the source, except those that it already has.
    async fn write(&mut self, records: &FetchedRecords) -> Result<(), MirrorError> {
        let here = TopicPartition::new(&*records.topic, records.partition);
        let Some(partition) = self.partitions.get_mut(&here) else { return Ok(()) };
        partition.map.has_gaps |= match Batch::split_first(records.batches()) {
            // The batch that ends the import never had a record.
            Ok((first, rest)) if first.header().next_offset() <= partition.start + 1 => {
                Batch::has_gaps(partition.start + 1, rest)
            }
            _ => Batch::has_gaps(records.from, records.batches()),
        };
        let mut new = Vec::new();
        let visited = records.for_each_record(|record| {
            let offset = partition.map.push(record.offset);
            if offset >= partition.known_end {
                let headers = record.headers.iter();
                let headers = headers.map(|header| (header.key.to_vec(), header.value.map(<[u8]>::to_vec)));
                new.push(OwnedRecord {
                    offset,
                    timestamp_ms: record.timestamp_ms,
                    key: record.key.map(<[u8]>::to_vec),
                    value: record.value.map(<[u8]>::to_vec),
                    headers: headers.collect(),
                });
            }
            true
        });
        visited.map_err(|error| {
            MirrorError::Request(format!(
                "cannot decode the records of {}-{}: {error}",
                here.topic, here.partition
            ))
        })?;
        self.writer.write(&partition.source, &new).await?;
        partition.advance(records.next);
        self.returned.records += new.len() as u64;
        Ok(())
    }

    /// Stores the progress of the topics that have changed.
    async fn store_progress(&mut self) -> Result<(), MirrorError> {
        let mut topics: BTreeMap<String, Vec<(Offset, Offset)>> = BTreeMap::new();
        for partition in self.partitions.values() {
            topics.entry(partition.source.topic.clone()).or_default().push(partition.progress);
        }
        for (topic, progress) in topics {
            if self.stored.get(&topic) != Some(&progress) {
                let Mirror { name, store, .. } = self.mirror;
                let change = |state: &mut MirroredTopic| {
                    state.returned_to.clone_from(&progress);
                    let disturbed = self
                        .partitions
                        .values()
                        .filter(|it| !it.foreign.is_empty() && it.source.topic == topic);
                    state
                        .undisturbed_from
                        .extend(disturbed.map(|it| (it.source.partition, it.map.undisturbed_from)));
                    state.is_recovered = false;
                };
                store.update_topic(name, &topic, change).await?;
                self.stored.insert(topic, progress);
            }
        }
        Ok(())
    }

    /// Commits offsets at the source for all groups that have not resumed using it.
    async fn copy_groups(&mut self) -> Result<(), MirrorError> {
        let partitions = &self.partitions;
        let translate = |offsets: CommittedOffsets| {
            let positions = offsets.into_iter().filter_map(|(here, committed)| {
                let partition = partitions.get(&here)?;
                let offset = partition.map.translate(committed.offset);
                Some((partition.source.clone(), CommittedOffset { offset, metadata: committed.metadata }))
            });
            positions.collect::<CommittedOffsets>()
        };
        let copied = self.groups.copy(&translate).await?;
        self.returned.unsupported_groups = copied.unsupported;
        self.returned.refused_groups = copied.refused;
        (self.returned.groups, self.returned.skipped_groups) = (copied.copied, copied.skipped);
        Ok(())
    }

    /// Whether all committed records of this cluster have been read.
    async fn is_complete(&self) -> bool {
        let partitions = self.partitions.keys().cloned().collect();
        let isolation = IsolationLevel::ReadCommitted;
        let ends = read(&self.mirror.target.cluster, partitions, OffsetSpec::Latest, isolation).await;
        ends.iter().all(|(partition, end)| {
            let position = self.consumer.position(&partition.topic, partition.partition);
            end.is_some() && position >= *end
        })
    }
}

fn is_selected(patterns: &[String], topic: &str, state: &MirroredTopic) -> bool {
    state.phase == Phase::Promoted
        && (patterns.is_empty() || patterns.iter().any(|pattern| matches_pattern(pattern, topic)))
}

/// Returns the promoted topics that match `patterns`, keyed by their names at the source.
async fn select_topics(
    mirror: &Mirror,
    patterns: &[String],
) -> Result<BTreeMap<String, MirroredTopic>, MirrorError> {
    let mut promoted = BTreeMap::new();
    for (topic, state) in mirror.store.topics(&mirror.name).await? {
        if is_selected(patterns, &topic, &state.value) {
            promoted.insert(topic, state.value);
        }
    }
    if let Some(pattern) = patterns.iter().find(|it| !promoted.keys().any(|topic| matches_pattern(it, topic)))
    {
        let reason = format!("mirror `{}` has no matching promoted topic for `{pattern}`", mirror.name);
        return Err(MirrorError::Request(format!("{reason}; see `dmq mirror status`")));
    }
    if promoted.is_empty() {
        let reason = format!("mirror `{}` has no matching promoted topic", mirror.name);
        return Err(MirrorError::Request(reason));
    }
    let known = mirror.source.cluster.refresh_all().await?;
    // The offsets of the promotion have no meaning in a new topic with the same name.
    if let Some((topic, _)) = promoted.iter().find(|(topic, state)| state.is_replaced(topic, &known)) {
        let reason = format!("topic `{topic}` was deleted and created again at the source");
        return Err(MirrorError::Request(format!("{reason}; select the other topics with --topic")));
    }
    if let Some(MirroredTopic { name, .. }) = promoted.values().find(|state| state.has_unknown_origin) {
        return Err(MirrorError::Request(format!(
            "it is unknown which records of topic `{name}` the source lacks, because the topic was writable \
             before its promotion or the metadata was recovered; export them with `dmq consume {name} --from \
             TIME -o json`, and select the other topics with --topic"
        )));
    }
    Ok(promoted)
}

/// Returns an error that begins with `outcome`, unless all failures are accepted.
fn require(outcome: &str, mut failures: Vec<Check>, accepted: &[String]) -> Result<(), MirrorError> {
    failures.retain(|check| !accepted.contains(&check.subject));
    let Some(Check { subject, .. }) = failures.first() else { return Ok(()) };
    let lines: Vec<_> = failures.iter().map(|it| format!("FAIL  {}: {}", it.subject, it.detail)).collect();
    let advice =
        format!("resolve this and run the command again, or accept each, as in --accept '{subject}'");
    Err(MirrorError::Request(format!("{outcome}\n{}\n{advice}", lines.join("\n"))))
}

/// Returns a failure for each local topic in which the offsets of the promotion have no meaning.
async fn check_ids(
    mirror: &Mirror,
    promoted: &BTreeMap<String, MirroredTopic>,
) -> Result<Vec<Check>, MirrorError> {
    let known = mirror.target.cluster.refresh_all().await?;
    let failures = promoted.values().filter_map(|state| {
        let id = known.topics.get(state.name.as_str()).map(|topic| topic.id);
        let reason = match state.promoted_id {
            _ if id.is_none() => "it was deleted here",
            promoted if promoted == id => return None,
            Some(_) => "it was deleted and created again here",
            None => "its promotion stored no id, so it may have been created again here",
        };
        let advice = "select the other topics with --topic, unless it has the offsets of the promoted topic";
        let detail = format!("{reason}, and its first records would be skipped; {advice}");
        Some(Check::failure(&format!("topic {}", state.name), detail))
    });
    Ok(failures.collect())
}

/// Determines which of a topic's records the source already has. Returns the partitions, keyed by
/// local name.
async fn find_partitions(
    mirror: &Mirror,
    topic: &str,
    state: &MirroredTopic,
) -> Result<Vec<(TopicPartition, ReturnedPartition)>, MirrorError> {
    let known = mirror.target.cluster.topic(&state.name).await?;
    let sources: Vec<TopicPartition> =
        known.partition_ids().map(|id| TopicPartition::new(topic, id)).collect();
    let specs: Vec<_> = sources.iter().map(|source| (source.clone(), OffsetSpec::Latest)).collect();
    let found = mirror.source.cluster.offsets(specs).await?;
    let end = |source: &TopicPartition| {
        found
            .get(source)
            .copied()
            .flatten()
            .ok_or_else(|| unreadable(source, "its end at the source is unknown"))
    };
    let ends = sources.iter().map(end).collect::<Result<Vec<Offset>, _>>()?;
    for ((source, end), start) in sources.iter().zip(&ends).zip(&state.promoted_at) {
        if end < start {
            let reason = format!("partition {topic}-{} of the source ends at offset {end}", source.partition);
            return Err(MirrorError::Request(format!("{reason}, before the promotion at offset {start}")));
        }
    }
    let specs = known.partition_ids().map(|id| TopicPartition::new(state.name.clone(), id));
    let specs: Vec<_> = specs.map(|here| (here, OffsetSpec::Earliest)).collect();
    let log_starts = mirror.target.cluster.offsets(specs).await?;
    let change = |state: &mut MirroredTopic| {
        if state.returned_at.is_empty() {
            // After a recovery, the later records of the source may be ours, so they are compared.
            state.returned_at = if state.is_recovered { state.promoted_at.clone() } else { ends.clone() };
        }
        for (here, log_start) in &log_starts {
            if let Some(deleted) = log_start.and_then(|start| deleted_records(state, here.partition, start)) {
                state.add_not_returned(deleted);
            }
        }
    };
    let state = mirror.store.update_topic(&mirror.name, topic, change).await?;
    let partitions = sources.into_iter().zip(&ends).enumerate().map(|(index, (source, end))| {
        let offset = |offsets: &[Offset]| offsets.get(index).copied().unwrap_or_default();
        let start = offset(&state.promoted_at);
        let source_start = offset(&state.returned_at);
        let here = TopicPartition::new(state.name.clone(), source.partition);
        let progress = state.returned_to.get(index).copied().unwrap_or((start, source_start));
        let deleted = state.not_returned.iter().filter(|range| range.partition == here.partition);
        let undisturbed_from = state.undisturbed_from.get(&here.partition).copied().unwrap_or(start);
        let returned = ReturnedPartition {
            source,
            start,
            source_start,
            log_start: log_starts.get(&here).copied().flatten().unwrap_or_default(),
            progress,
            map: OffsetMap::new((start, source_start), progress, undisturbed_from),
            known_end: *end,
            copied_end: state.uncopied_from.get(&here.partition).copied().unwrap_or(start),
            foreign: *end..*end,
            deleted: deleted.map(|range| range.start..range.end).collect(),
        };
        (here, returned)
    });
    let mut partitions: Vec<_> = partitions.collect();
    for (here, partition) in &mut partitions {
        partition.find_progress(mirror, here).await?;
    }
    Ok(partitions)
}

/// Returns the offsets between the stored progress and the start of the log in this cluster.
fn deleted_records(
    state: &MirroredTopic,
    partition: PartitionId,
    log_start: Offset,
) -> Option<MissingRecords> {
    let index = usize::try_from(partition.0).ok()?;
    // The first local offset only marks the end of the import and holds no record.
    let first = state.promoted_at.get(index).map_or(Offset(0), |start| *start + 1);
    let start = state.returned_to.get(index).map_or(first, |(here, _)| first.max(*here));
    (start < log_start).then_some(MissingRecords { partition, start, end: log_start })
}

impl ReturnedPartition {
    /// Fails if the source has records that a forgotten switch back may have written.
    fn check_recovered(&self, here: &TopicPartition) -> Option<Check> {
        let detail = format!(
            "the metadata was recovered, and partition {} of the source has unknown records from offset {} on; \
             if `dmq mirror back` has written them, they would be repeated",
            here.partition, self.foreign.start
        );
        (!self.foreign.is_empty()).then(|| Check::failure(&format!("recovery {}", here.topic), detail))
    }

    /// Fails if the source has keys whose tombstones expired here before they were copied back.
    async fn check_keys(
        &self,
        mirror: &Mirror,
        here: &TopicPartition,
        subject: &str,
    ) -> Result<Vec<Check>, MirrorError> {
        // Retention may have removed the values before `first` here, not a tombstone.
        let log_start = offset(&mirror.target.cluster, here, OffsetSpec::Earliest).await?;
        let first =
            if log_start > self.start { self.source_start + (log_start - self.start - 1) } else { log_start };
        let is_compared = |offset: &Offset| {
            *offset >= first
                && !(self.copied_end..self.source_start).contains(offset)
                && !self.foreign.contains(offset)
        };
        let found =
            deleted_keys::find_at_source(mirror, here, &self.source, &is_compared, LISTED_KEYS).await?;
        if found.is_empty() {
            return Ok(Vec::new());
        }
        let offsets: Vec<_> = found.iter().map(Offset::to_string).collect();
        let detail = format!(
            "partition {} of the source has keys that no longer exist here, at offsets {}; their tombstones \
             may have expired before they were copied, so write them here again",
            here.partition,
            offsets.join(", ")
        );
        Ok(vec![Check::failure(subject, detail)])
    }

    /// Advances the progress to the source's end offset and to the first local record that the
    /// source lacks.
    async fn find_progress(&mut self, mirror: &Mirror, here: &TopicPartition) -> Result<(), MirrorError> {
        let start = self.progress.0.max(self.log_start);
        let unknown = self.progress.1..self.known_end;
        if !unknown.is_empty() {
            let (next, there) = last_equal_positions(mirror, (here, start), (&self.source, unknown)).await?;
            self.foreign.start = there;
            self.progress = (next, self.known_end);
            self.map.known = self.progress;
            if !self.foreign.is_empty() {
                self.map.undisturbed_from = next;
            }
        }
        Ok(())
    }

    /// Records that everything before a position in this cluster has been copied back.
    fn advance(&mut self, here: Offset) {
        // Below the known progress, the count may be too low because records may have been removed.
        if here >= self.progress.0 {
            self.map.reach(here);
            self.progress = (here, self.map.next);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_deleted_records_after_the_progress_are_missing() {
        let mut state = MirroredTopic { promoted_at: vec![Offset(10)], ..MirroredTopic::default() };
        let mut check = |progress: Option<i64>, log_start| {
            state.returned_to = progress.into_iter().map(|here| (Offset(here), Offset(here))).collect();
            if let Some(deleted) = deleted_records(&state, PartitionId(0), Offset(log_start)) {
                state.add_not_returned(deleted);
            }
            state.not_returned.iter().map(|range| (range.start.0, range.end.0)).collect::<Vec<_>>()
        };
        assert!(check(None, 11).is_empty(), "offset 10 has ended the import");
        assert_eq!(check(None, 13), [(11, 13)]);
        assert_eq!(check(Some(10), 15), [(11, 15)]);
        assert_eq!(check(Some(20), 20), [(11, 15)]);
        assert_eq!(check(Some(20), 25), [(11, 15), (20, 25)]);
    }
}
