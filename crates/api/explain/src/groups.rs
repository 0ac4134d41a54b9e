//! Consumer groups that are behind or have skipped records.

use std::collections::BTreeSet;

use access::ResourceType;
use http_api::{
    connections::ClientUsage,
    diagnosis::Resource,
    groups::{GroupExplanation, GroupInfo, GroupListEntry, GroupMember, GroupOffset},
};

use crate::{
    ClusterObservation, Problem, ProblemKind,
    finding::Finding,
    lag_causes::{self, LagCause},
    streams::not_ready,
    text::{are, count, duration, names, printable, shell_word},
};

/// A group is behind if its first unread record is older than this.
pub const LAG_MS_MAX: i64 = 60_000;

/// Skipped records are a problem for this long. Afterwards, only the group's description has them.
pub const SKIP_SHOWN_MS: u64 = 3_600_000;

/// The maximum number of problems of groups in the list of a cluster.
const LISTED_MAX: usize = 10;

/// The facts about a group that its description lacks.
#[derive(Debug, Clone, Default)]
pub struct GroupEvidence {
    /// Whether the group has read all records as recently as it usually does.
    pub has_caught_up: bool,
    /// The positions at a time since which the group has not caught up, sorted.
    pub earlier: Vec<EarlierPosition>,
    /// The number of partitions of each topic of the group.
    pub partition_counts: Vec<(String, usize)>,
    /// The age of `earlier`.
    pub period_ms: u64,
    /// The transaction whose first record is the next one of the [`slowest`] partition.
    pub transaction: Option<OpenTransaction>,
    /// The clients that are refused or throttled, unless several users have their client id.
    pub clients: Vec<ClientUsage>,
}

/// The committed offset and the end of a partition.
#[derive(Debug, Clone)]
pub struct EarlierPosition {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub end: i64,
}

/// A transaction that holds back consumers with `read_committed`.
#[derive(Debug, Clone)]
pub struct OpenTransaction {
    /// `None` if no coordinator knows it, or if the user may not describe it.
    pub transactional_id: Option<String>,
    pub open_ms: Option<u64>,
}

/// Whether a group in a list is behind. Groups with an unknown lag are not.
pub fn is_behind(group: &GroupListEntry) -> bool {
    group.lag_ms.is_some_and(|lag_ms| lag_ms > LAG_MS_MAX)
}

/// Whether a tool of Kafka has created the group for a single run, and has ended.
pub fn is_left_over(group_id: &str, members: usize) -> bool {
    members == 0 && ["console-consumer-", "perf-consumer-"].iter().any(|it| group_id.starts_with(it))
}

/// Returns the partition in which a group is furthest behind, if it is behind.
pub fn slowest(group: &GroupInfo) -> Option<&GroupOffset> {
    current_offsets(group)
        .max_by_key(|offset| offset.lag_ms)
        .filter(|offset| offset.lag_ms > Some(LAG_MS_MAX))
}

/// Omits the topics that the members no longer read. Their offsets stay until they expire.
pub(crate) fn current_offsets(group: &GroupInfo) -> impl Iterator<Item = &GroupOffset> {
    let assigned = group.offsets.iter().filter(|it| it.member_id.is_some()).map(|it| &it.topic);
    let mut topics: BTreeSet<&String> = assigned.collect();
    let is_known = !topics.is_empty() && group.summary.state == lag_causes::STABLE;
    topics.extend(group.members.iter().flat_map(|member| &member.subscription));
    group.offsets.iter().filter(move |it| !is_known || topics.contains(&it.topic))
}

/// Explains whether a group is keeping up and, if not, why.
pub fn explain(group: &GroupInfo, evidence: &GroupEvidence, now_ms: u64) -> GroupExplanation {
    let explanation =
        GroupExplanation { notes: notes(group, evidence, now_ms), ..GroupExplanation::default() };
    if let Some(Problem { text, next, .. }) = not_ready(group) {
        return GroupExplanation { text, next, ..explanation };
    }
    if let Some((Problem { text, next, .. }, cause)) = behind(group, evidence, now_ms) {
        let LagCause { record, transactional_id, .. } = cause;
        return GroupExplanation { text, next, record, transactional_id, ..explanation };
    }
    if let Some(Problem { text, next, .. }) = below_start(group).or_else(|| skipped_recently(group, now_ms)) {
        let notes = explanation.notes.iter().filter(|note| **note != text).cloned().collect();
        return GroupExplanation { text, next, notes, ..explanation };
    }
    let name = printable(&group.summary.group_id);
    let committed = || current_offsets(group).filter(|offset| offset.offset.is_some());
    if committed().any(|offset| offset.lag.is_none()) {
        let text = format!("the lag of {name} is unknown, because a partition leader does not respond");
        return GroupExplanation { text, next: vec!["dmq cluster status".to_owned()], ..explanation };
    }
    let oldest_ms = committed().filter_map(|offset| offset.lag_ms).max();
    let text = match oldest_ms {
        _ if committed().next().is_none() && is_shared(group) => format!("{name} has not read a record yet"),
        _ if committed().next().is_none() => format!("{name} has not committed an offset yet"),
        _ if group.lag == 0 => format!("{name} has read all records"),
        Some(oldest_ms) => {
            format!(
                "{name} is keeping up: its first unread record is {} old",
                duration(oldest_ms.unsigned_abs())
            )
        }
        None => {
            let lag = usize::try_from(group.lag).unwrap_or(0);
            format!("{name} has not read {}", count(lag, "record"))
        }
    };
    GroupExplanation { healthy: true, text, ..explanation }
}

/// Explains that the dead letters of a share group cannot be written.
pub fn explain_blocked(group_id: &str, reason: &str) -> GroupExplanation {
    let text = format!("the dead letters of {} are blocked: {reason}", printable(group_id));
    let show = format!("dmq group config {}   # errors.deadletterqueue.topic.name", shell_word(group_id));
    GroupExplanation { text, next: vec![show], ..GroupExplanation::default() }
}

/// Returns the problems of one group. They are only warnings, because they do not affect the
/// cluster.
pub fn problems_of(group: &GroupInfo, evidence: &GroupEvidence, now_ms: u64) -> Vec<Problem> {
    let lasting = || behind(group, evidence, now_ms).filter(|(_, cause)| !cause.is_passing);
    let lag = not_ready(group).or_else(|| Some(lasting()?.0));
    let mut topics: BTreeSet<&str> = group.offsets.iter().map(|offset| offset.topic.as_str()).collect();
    topics.extend(group.statuses.iter().flat_map(|status| &status.topics).map(String::as_str));
    let name_resources = |mut problem: Problem| {
        let named = topics
            .iter()
            .filter(|topic| problem.kind == ProblemKind::GroupNotReady || problem.text.contains(**topic));
        let named: Vec<_> = named.map(|topic| Resource::topic(*topic)).collect();
        problem.related.extend(named);
        problem.resource = Some(Resource::new(ResourceType::Group, &group.summary.group_id));
        problem.into_warning()
    };
    lag.into_iter().chain(skipped_recently(group, now_ms)).map(name_resources).collect()
}

/// Combines the problems that the coordinators have found.
pub(crate) fn problems(cluster: &ClusterObservation<'_>) -> Vec<Finding> {
    let reports = || cluster.reporting().map(|(broker, report)| (broker.broker_id, &report.groups));
    let ranked = reports().flat_map(|(_, report)| report.problems.iter().enumerate());
    let mut ranked: Vec<_> = ranked.filter(|(_, problem)| problem.resources().all(cluster.sees)).collect();
    ranked.sort_by_key(|(rank, problem)| (*rank, std::cmp::Reverse(problem.value)));
    let unlisted = ranked.len().saturating_sub(LISTED_MAX);
    let others = unlisted + reports().flat_map(|(_, it)| &it.others).filter(|it| (cluster.sees)(it)).count();
    let mut findings: Vec<Finding> =
        ranked.into_iter().take(LISTED_MAX).map(|(_, it)| it.clone().into()).collect();
    let warning = |kind, subject: &str, text| {
        Problem::new(kind, subject, text).into_warning().with_commands(["dmq group list".to_owned()])
    };
    if others > 0 {
        let groups = count(others, "more group");
        let text = format!("{groups} {} behind or not ready, or skipped records", are(others));
        findings.push(warning(ProblemKind::GroupBehind, &groups, text).into());
    }
    if let Some((id, error)) = reports().find_map(|(id, report)| Some((id, report.error.as_ref()?))) {
        let text = format!("the lag of some consumer groups of broker {id} is unknown: {error}");
        findings.push(Finding::effect(warning(ProblemKind::GroupsUnknown, "groups", text), []));
    }
    findings
}

/// Whether the members share partitions. They commit no offsets.
pub(crate) fn is_shared(group: &GroupInfo) -> bool {
    group.summary.group_type == "share"
}

fn behind(group: &GroupInfo, evidence: &GroupEvidence, now_ms: u64) -> Option<(Problem, LagCause)> {
    // Records can have old timestamps, for example in a replay.
    let slowest = slowest(group).filter(|_| !evidence.has_caught_up)?;
    let lag_ms = slowest.lag_ms?.unsigned_abs();
    let cause = lag_causes::find(group, slowest, evidence, now_ms);
    let name = printable(&group.summary.group_id);
    let lag = count(usize::try_from(group.lag).unwrap_or(0), "record");
    let mut text = format!("{name} is {} behind ({lag}){}", duration(lag_ms), cause.clause);
    if let Some((missed, _)) = missed_records(group) {
        text += &format!("; it missed {missed}");
    }
    let problem = Problem::new(cause.kind, name, text).with_value(lag_ms, LAG_MS_MAX.unsigned_abs());
    let problem = Problem { related: cause.resource.iter().cloned().collect(), ..problem };
    Some((problem.with_commands(cause.commands.clone()), cause))
}

fn below_start(group: &GroupInfo) -> Option<Problem> {
    let (missed, topic) = missed_records(group)?;
    let name = printable(&group.summary.group_id);
    let text = format!("{name} missed {missed}: its committed offset is below the start of {topic}");
    Some(Problem::new(ProblemKind::RecordsSkipped, name, text).with_commands([show_retention(topic)]))
}

fn show_retention(topic: &str) -> String {
    format!("dmq topic config {topic}   # retention.ms and retention.bytes")
}

fn skipped_recently(group: &GroupInfo, now_ms: u64) -> Option<Problem> {
    skipped(group, now_ms).filter(|(_, ago_ms)| *ago_ms < SKIP_SHOWN_MS).map(|(problem, _)| problem)
}

/// Also returns the time since the group last skipped records.
fn skipped(group: &GroupInfo, now_ms: u64) -> Option<(Problem, u64)> {
    let last = group.offsets.iter().filter(|it| it.skipped > Some(0)).max_by_key(|it| it.skipped_at)?;
    let ago_ms = now_ms.saturating_add_signed(last.skipped_at?.saturating_neg());
    let total = group.offsets.iter().filter_map(|it| it.skipped).fold(0, i64::saturating_add).unsigned_abs();
    let name = printable(&group.summary.group_id);
    let text = format!(
        "{name} missed {}, which it had not read before their deletion; it last skipped some in {}:{}, {} ago",
        count(total, "record"),
        last.topic,
        last.partition,
        duration(ago_ms)
    );
    let problem = Problem::new(ProblemKind::RecordsSkipped, name, text).with_value(total, 0);
    Some((problem.with_commands([show_retention(&last.topic)]), ago_ms))
}

/// Counts the records that were deleted before the group read them, for example by retention.
/// Returns a sentence fragment and the name of a topic that contained them, or `None` if there are
/// none.
fn missed_records(group: &GroupInfo) -> Option<(String, &str)> {
    // A share group can have finished records after its offset.
    if is_shared(group) {
        return None;
    }
    let missed = |offset: &GroupOffset| offset.log_start_offset?.checked_sub(offset.offset?);
    let missed = group.offsets.iter().filter_map(|offset| Some((missed(offset)?, offset.topic.as_str())));
    let missed: Vec<(i64, &str)> = missed.filter(|(number, _)| *number > 0).collect();
    let total = missed.iter().fold(0_i64, |total, (number, _)| total.saturating_add(*number));
    missed.first().map(|(_, topic)| (count(total, "deleted record"), *topic))
}

/// Consumers that assign partitions to themselves do not notice new ones.
fn unread_partitions(group: &GroupInfo, evidence: &GroupEvidence) -> Option<String> {
    let known: BTreeSet<(&str, i32)> =
        group.offsets.iter().map(|it| (it.topic.as_str(), it.partition)).collect();
    let all = evidence
        .partition_counts
        .iter()
        .flat_map(|(topic, count)| (0..).take(*count).map(move |id| (topic.as_str(), id)));
    let unread: Vec<String> =
        all.filter(|it| !known.contains(it)).map(|(topic, id)| format!("{topic}:{id}")).collect();
    (!unread.is_empty() && group.members.is_empty() && !is_shared(group)).then(|| {
        format!(
            "{} has no offset in {}, so its lag omits them. If its consumers assign partitions to \
             themselves, they do not read partitions that were added later",
            printable(&group.summary.group_id),
            names(&unread)
        )
    })
}

/// Returns the findings that can be intended.
fn notes(group: &GroupInfo, evidence: &GroupEvidence, now_ms: u64) -> Vec<String> {
    let name = printable(&group.summary.group_id);
    let mut notes: Vec<String> =
        skipped(group, now_ms).into_iter().map(|(problem, _)| problem.text).collect();
    notes.extend(unread_partitions(group, evidence));
    let subscribed = || group.members.iter().filter(|member| !member.subscription.is_empty());
    if let Some(first) = subscribed().next()
        && let Some(other) = subscribed().find(|member| member.subscription != first.subscription)
    {
        let first = subscribed()
            .find(|it| it.subscription == first.subscription && it.client_id != other.client_id)
            .unwrap_or(first);
        let describe = |it: &GroupMember| format!("{} reads {}", it.client_id, names(&it.subscription));
        notes.push(printable(&format!(
            "the members of {name} subscribe to different topics: {}, and {}. If two applications use this \
             group id, each gets only part of the records",
            describe(first),
            describe(other)
        )));
    }
    let idle =
        subscribed().filter(|member| member.assignment.iter().all(|it| it.partitions.is_empty())).count();
    if idle > 0 && group.summary.state == lag_causes::STABLE {
        notes.push(format!(
            "{idle} of {} {} without a partition",
            count(group.members.len(), "member"),
            are(idle)
        ));
    }
    notes
}
