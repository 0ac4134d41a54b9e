//! Folds changes into rows: one for each incident, drill or benchmark.
//!
//! A drill absorbs only the changes of its own topics and groups, and the cluster's reactions to
//! its faults. All other changes during a drill keep their rows. Any user can imitate the names of
//! these topics, so a row never contains the changes of two users.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, Partition};
use http_api::HistoryEntry;
use metadata_core::Event;

use super::{
    DrillRecord, Health, HistoryRow, Sentence, Workload,
    effects::{Effect, Effects},
    sentences::{describe_parsed, parse_event, previous, setting_changes},
};

/// Similar changes of partitions are one incident if they are at most this far apart.
const INCIDENT_GAP_MS: u64 = 5_000;

/// The same for the runs of a drill or a benchmark without a record.
const RUN_GAP_MS: u64 = 60_000;

/// How long after a drill its brokers can still catch up and get their leaderships back.
const RECOVERY_MS: u64 = 10 * 60_000;

const DETAILS_MAX: usize = 20;

/// One entry of the history, with the facts that determine its row.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) row: HistoryRow,
    /// Set for a change of partitions.
    effects: Option<Effects>,
    /// Set for the start of a broker or a change of its status.
    broker: Option<BrokerId>,
    /// The tool that owns the topic or group, and the tag of its run.
    pub(super) run: Option<(Workload, String)>,
    /// Whether the command had more events than were read.
    pub(super) is_incomplete: bool,
}

impl Change {
    pub(super) fn new(entry: HistoryEntry, keeps_entry: bool) -> Self {
        let event = parse_event(&entry);
        let (effects, broker) = match &event {
            Some(Event::PartitionsChanged { topic_name, partitions, .. }) => {
                let before = previous::<Vec<Partition>>(&entry).unwrap_or_default();
                (Some(Effects::of(topic_name, &before, partitions)), None)
            }
            Some(Event::BrokerRegistered { broker }) => (None, Some(broker.broker_id)),
            Some(
                Event::BrokerStatusChanged { broker_id, .. } | Event::BrokerDemotionChanged { broker_id, .. },
            ) => (None, Some(*broker_id)),
            _ => (None, None),
        };
        let name = entry.subject.strip_prefix("topic:").or_else(|| entry.subject.strip_prefix("group:"));
        // The dead letters of a group belong to its owner.
        let name = name.map(|name| name.strip_prefix("dlq.").unwrap_or(name));
        let run = name.and_then(Workload::of).map(|(workload, tag)| (workload, tag.to_owned()));
        let settings = event.as_ref().map(|event| setting_changes(&entry, event)).unwrap_or_default();
        let row = HistoryRow {
            time: entry.time,
            first_version: entry.version,
            version: entry.version,
            author: entry.author.clone(),
            sentence: describe_parsed(&entry, event.as_ref()),
            entry: (keeps_entry || !settings.is_empty()).then_some(entry),
            settings,
            workload: None,
            drill: None,
            details: Vec::new(),
        };
        Self { row, effects, broker, run, is_incomplete: false }
    }

    fn is_automatic(&self) -> bool {
        ["broker:", "controller:"].iter().any(|prefix| self.row.author.starts_with(prefix))
    }

    /// The author without its address. `None` for an automatic change.
    fn user(&self) -> Option<&str> {
        let author = self.row.author.as_str();
        (!self.is_automatic()).then(|| author.rsplit_once(" at ").map_or(author, |(user, _)| user))
    }

    /// Whether this is housekeeping, or an automatic change of partitions that keep a leader.
    pub(super) fn is_minor(&self) -> bool {
        let Sentence { is_routine, state, .. } = self.row.sentence;
        is_routine || (self.is_automatic() && self.effects.is_some() && state != Health::Bad)
    }

    /// The brokers whose failure or return this change reports.
    fn causes(&self) -> impl Iterator<Item = BrokerId> {
        self.effects.iter().flat_map(|effects| effects.causes.iter().copied()).chain(self.broker)
    }
}

/// The changes of one row, oldest first.
#[derive(Debug, Default)]
pub(super) struct Group<'a> {
    changes: Vec<&'a Change>,
    workload: Option<Workload>,
    drill: Option<&'a DrillRecord>,
}

/// Groups changes. The oldest group comes first. If `drills` is `None`, the changes of drills and
/// benchmarks are treated like all others.
pub(super) fn fold<'a>(mut changes: Vec<&'a Change>, drills: Option<&'a [DrillRecord]>) -> Vec<Group<'a>> {
    changes.sort_by_key(|change| (change.row.version, change.effects.is_some()));
    let mut folder = Folder {
        drills: drills.unwrap_or_default().iter().map(|drill| (drill, drill.brokers.clone())).collect(),
        folds_workloads: drills.is_some(),
        ..Folder::default()
    };
    for change in changes {
        folder.add(change);
    }
    folder.groups
}

/// The state of [`fold`]. Numbers are positions in `groups`.
#[derive(Debug, Default)]
struct Folder<'a> {
    groups: Vec<Group<'a>>,
    folds_workloads: bool,
    /// Each drill, with those of its brokers that have had no real failure since.
    drills: Vec<(&'a DrillRecord, BTreeSet<BrokerId>)>,
    /// By the start of the drill.
    drill_groups: BTreeMap<u64, usize>,
    run_groups: BTreeMap<&'a str, usize>,
    last_run: Option<usize>,
    last_incident: Option<usize>,
    /// The latest change of a broker, whose command also changes partitions.
    last_cause: Option<(&'a Change, usize)>,
}

impl<'a> Folder<'a> {
    fn add(&mut self, change: &'a Change) {
        let run = change.run.as_ref().filter(|_| self.folds_workloads);
        let cause = self.last_cause.filter(|(cause, _)| cause.row.version == change.row.version);
        let position = if let Some((_, position)) = cause {
            position
        } else if let Some(drill) = self.drill_of(change) {
            let next = self.groups.len();
            let position = *self.drill_groups.entry(drill.started_at).or_insert(next);
            if position == next {
                let workload = Some(Workload::Drill);
                self.groups.push(Group { changes: Vec::new(), workload, drill: Some(drill) });
            }
            position
        } else if let Some((workload, tag)) = run {
            self.run_group(change, *workload, tag)
        } else {
            self.incident_group(change)
        };
        let is_foreign = self.groups.get(position).is_some_and(|group| !group.admits(change));
        let position = if is_foreign && cause.is_none() { self.incident_group(change) } else { position };
        if change.broker.is_some() {
            self.last_cause = Some((change, position));
        }
        if let Some(group) = self.groups.get_mut(position) {
            group.changes.push(change);
        }
    }

    fn drill_of(&mut self, change: &Change) -> Option<&'a DrillRecord> {
        let time = change.row.time;
        let sentence = &change.row.sentence;
        let is_own = matches!(change.run, Some((Workload::Drill, _)));
        for (drill, brokers) in &mut self.drills {
            if !(drill.started_at..=drill.ended_at.saturating_add(RECOVERY_MS)).contains(&time) {
                continue;
            }
            let is_reaction = change.is_automatic()
                && change.causes().next().is_some()
                && change.causes().all(|id| brokers.contains(&id));
            if drill.contains(time) {
                if is_own || is_reaction || (change.is_automatic() && sentence.is_routine) {
                    return Some(drill);
                }
            } else if sentence.state != Health::Ok {
                brokers.retain(|id| change.causes().all(|failed| failed != *id));
            } else if is_reaction {
                return Some(drill);
            }
        }
        None
    }

    fn run_group(&mut self, change: &Change, workload: Workload, tag: &'a str) -> usize {
        let continues = |position: &usize| {
            let group = self.groups.get(*position).filter(|group| group.workload == Some(workload));
            group.is_some_and(|group| group.gap_ms(change) <= RUN_GAP_MS && group.admits(change))
        };
        let known = self.run_groups.get(tag).copied().or_else(|| self.last_run.filter(continues));
        let position = known.unwrap_or_else(|| self.open(Some(workload)));
        self.run_groups.insert(tag, position);
        self.last_run = Some(position);
        position
    }

    fn incident_group(&mut self, change: &Change) -> usize {
        let continues = |position: &usize| {
            let (Some(group), Some(effects)) = (self.groups.get(*position), &change.effects) else {
                return false;
            };
            let Some(first) = group.changes.first() else { return false };
            let is_similar = first.effects.as_ref().is_some_and(|first| first.worst() == effects.worst())
                && (first.row.author == change.row.author || (first.is_automatic() && change.is_automatic()));
            let is_same_command = group.changes.last().is_some_and(|it| it.row.version == change.row.version);
            is_same_command || (is_similar && group.gap_ms(change) <= INCIDENT_GAP_MS)
        };
        let position = self.last_incident.filter(continues).unwrap_or_else(|| self.open(None));
        self.last_incident = Some(position);
        position
    }

    fn open(&mut self, workload: Option<Workload>) -> usize {
        self.groups.push(Group { workload, ..Group::default() });
        self.groups.len() - 1
    }
}

impl<'a> Group<'a> {
    pub(super) fn of(change: &'a Change) -> Self {
        Self { changes: vec![change], ..Self::default() }
    }

    /// Returns false if this is the drill or the benchmark of another user.
    fn admits(&self, change: &Change) -> bool {
        let (Some(_), Some(user)) = (self.workload, change.user()) else { return true };
        self.changes.iter().find_map(|it| it.user()).is_none_or(|owner| owner == user)
    }

    fn gap_ms(&self, next: &Change) -> u64 {
        self.changes.last().map_or(0, |last| next.row.time.abs_diff(last.row.time))
    }

    pub(super) fn is_minor(&self) -> bool {
        self.drill.is_none() && self.changes.iter().all(|change| change.is_minor())
    }

    /// Returns `None` only for a group without changes.
    pub(super) fn row(&self) -> Option<HistoryRow> {
        let first = self.changes.first()?;
        let last = self.changes.last()?;
        let row = HistoryRow { version: last.row.version, ..first.row.clone() };
        if self.changes.len() == 1 && self.drill.is_none() {
            return Some(row);
        }
        let Some(workload) = self.workload else {
            return Some(HistoryRow { sentence: self.incident_sentence(first), ..row });
        };
        let (own, others): (Vec<&Change>, Vec<&Change>) =
            self.changes.iter().partition(|it| it.run.is_some());
        let sentence = match (self.drill, workload) {
            (Some(drill), _) => {
                let impact = sum_effects(&others).clause(Effect::NoLeader);
                drill.sentence(impact.map(|impact| format!("{impact} meanwhile")))
            }
            (None, Workload::Drill) => Sentence::new("A drill used temporary topics".to_owned()),
            (None, Workload::Benchmark) => Sentence::new("A benchmark used temporary topics".to_owned()),
        };
        // The faults of a drill say more than its hundreds of writes.
        let faults: Vec<&Change> = others.into_iter().filter(|it| !it.row.sentence.is_routine).collect();
        let parts = fold(if self.drill.is_some() { faults } else { own }, None);
        Some(HistoryRow {
            time: self.drill.map_or(row.time, |drill| drill.started_at),
            author: self.changes.iter().find(|it| !it.is_automatic()).unwrap_or(first).row.author.clone(),
            sentence,
            settings: Vec::new(),
            workload: Some(workload),
            drill: self.drill.cloned(),
            details: parts.iter().rev().take(DETAILS_MAX).filter_map(Group::row).collect(),
            entry: None,
            ..row
        })
    }

    fn incident_sentence(&self, first: &Change) -> Sentence {
        let effects = sum_effects(&self.changes);
        let (sentence, mut notes) = match first.effects {
            Some(_) => (effects.sentence(), Vec::new()),
            None => (first.row.sentence.clone(), effects.consequences()),
        };
        notes.insert(0, sentence.note.clone());
        if self.changes.iter().any(|change| change.is_incomplete) {
            notes.push("further partitions were not counted".to_owned());
        }
        notes.retain(|note| !note.is_empty());
        sentence.with_note(notes.join("; "))
    }
}

fn sum_effects(changes: &[&Change]) -> Effects {
    let mut sum = Effects::default();
    changes.iter().filter_map(|change| change.effects.as_ref()).for_each(|effects| sum.add(effects));
    sum
}
