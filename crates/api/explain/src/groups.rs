//! Consumer groups that are behind, and the cause.

use http_api::groups::{GroupExplanation, GroupInfo, GroupListEntry, GroupMember, GroupOffset};

use crate::{
    ObservedGroups, Problem, ProblemKind,
    streams::not_ready,
    text::{are, count, duration, printable, shell_word},
    workers::Workload,
};

/// A group is behind if its first unread record is older than this.
pub const LAG_MS_MAX: i64 = 60_000;

/// The state of a group in which every member has received its assignment.
const STABLE: &str = "Stable";

/// The type of groups whose members share partitions. They commit no offsets.
const SHARE: &str = "share";

/// Whether a group in a list is behind. Groups with an unknown lag are not.
pub fn is_behind(group: &GroupListEntry) -> bool {
    group.lag_ms.is_some_and(|lag_ms| lag_ms > LAG_MS_MAX)
}

/// Explains whether a group is keeping up and, if not, why.
pub fn explain(group: &GroupInfo, now_ms: u64) -> GroupExplanation {
    if let Some(Problem { text, next, .. }) = problem(group, now_ms) {
        return GroupExplanation { healthy: false, text, next };
    }
    let name = printable(&group.summary.group_id);
    if let Some((missed, topic)) = missed_records(group) {
        let text = format!("{name} missed {missed}: its committed offset is below the start of {topic}");
        let show = format!("dmq topic config {topic}   # retention.ms and retention.bytes");
        return GroupExplanation { healthy: false, text, next: vec![show] };
    }
    let committed = || group.offsets.iter().filter(|offset| offset.offset.is_some());
    if committed().any(|offset| offset.lag.is_none()) {
        let text = format!("the lag of {name} is unknown, because a partition leader does not respond");
        return GroupExplanation { healthy: false, text, next: vec!["dmq cluster status".to_owned()] };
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
    GroupExplanation { healthy: true, text, next: Vec::new() }
}

/// Explains that the dead letters of a share group cannot be written.
pub fn explain_blocked(group_id: &str, reason: &str) -> GroupExplanation {
    let text = format!("the dead letters of {} are blocked: {reason}", printable(group_id));
    let show = format!("dmq group config {}   # errors.deadletterqueue.topic.name", shell_word(group_id));
    GroupExplanation { healthy: false, text, next: vec![show] }
}

/// Reports groups that are behind or not ready. These are only warnings, because a slow consumer
/// does not affect the cluster.
pub(crate) fn problems(groups: &ObservedGroups, now_ms: u64) -> Vec<Problem> {
    let now_ms = groups.read_at_ms.unwrap_or(now_ms);
    let mut problems: Vec<Problem> =
        groups.behind.iter().filter_map(|group| problem(group, now_ms)).collect();
    if groups.others > 0 {
        let others = count(groups.others, "more group");
        let are = are(groups.others);
        let limit = duration(LAG_MS_MAX.unsigned_abs());
        let text = format!("{others} {are} more than {limit} behind");
        problems.push(Problem::new(ProblemKind::GroupBehind, others, text).with_commands([list()]));
    }
    if let Some(error) = &groups.error {
        let text = format!("the lag of consumer groups is unknown: {error}");
        problems.push(Problem::new(ProblemKind::GroupsUnknown, "groups", text).with_commands([list()]));
    }
    problems.into_iter().map(Problem::into_warning).collect()
}

fn problem(group: &GroupInfo, now_ms: u64) -> Option<Problem> {
    not_ready(group).or_else(|| behind(group, now_ms))
}

fn is_shared(group: &GroupInfo) -> bool {
    group.summary.group_type == SHARE
}

fn list() -> String {
    "dmq group list".to_owned()
}

/// Explains why a group is behind. `None` if it has caught up since it was listed.
fn behind(group: &GroupInfo, now_ms: u64) -> Option<Problem> {
    let slowest = group.offsets.iter().max_by_key(|offset| offset.lag_ms)?;
    let lag_ms = slowest.lag_ms.filter(|lag_ms| *lag_ms > LAG_MS_MAX)?;
    let (cause, commands) = find_cause(group, slowest, now_ms);
    let name = printable(&group.summary.group_id);
    let lag = count(usize::try_from(group.lag).unwrap_or(0), "record");
    let mut text = format!("{name} is {} behind ({lag}){cause}", duration(lag_ms.unsigned_abs()));
    if let Some((missed, _)) = missed_records(group) {
        text += &format!("; it missed {missed}");
    }
    let problem = Problem::new(ProblemKind::GroupBehind, name, text)
        .with_value(lag_ms.unsigned_abs(), LAG_MS_MAX.unsigned_abs());
    Some(problem.with_commands(commands))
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

/// Returns a clause that explains why a group is not reading its slowest partition, and suggested
/// commands. Evidence follows after a semicolon.
fn find_cause(group: &GroupInfo, slowest: &GroupOffset, now_ms: u64) -> (String, Vec<String>) {
    let id = shell_word(&group.summary.group_id);
    let describe = format!("dmq group describe {id}");
    let GroupOffset { topic, partition, .. } = slowest;
    if is_shared(group) {
        return (share_group_cause(group), vec![format!("{describe} --watch")]);
    }
    if group.members.is_empty() {
        return (cause_without_members(group, now_ms), vec![describe]);
    }
    if group.summary.state != STABLE {
        return (format!(" because it has been {}", state_with_names(group)), vec![describe]);
    }
    if slowest.member_id.is_none() {
        return (format!(" because {topic}:{partition} is not assigned to any member"), vec![describe]);
    }
    if let Some((cause, place)) = stuck_member(group, slowest, now_ms) {
        let GroupOffset { topic, partition, .. } = place;
        // Retention may have deleted the record at the committed offset.
        let offset = place.offset.max(place.log_start_offset).unwrap_or(0);
        let show = format!("dmq consume {topic} -p {partition} --from {offset} -n 1   # the next record");
        return (cause, vec![show, describe]);
    }
    ("; it is committing offsets, but has not caught up yet".to_owned(), vec![format!("{describe} --watch")])
}

/// Consumers that assign partitions to themselves, as those of Flink and Spark do, commit offsets
/// without joining. The cluster cannot know whether stopped consumers will return.
fn cause_without_members(group: &GroupInfo, now_ms: u64) -> String {
    let last_commit =
        group.offsets.iter().filter_map(|offset| u64::try_from(offset.committed_at?).ok()).max();
    match last_commit.map(|commit| now_ms.saturating_sub(commit)) {
        Some(age_ms) if age_ms <= LAG_MS_MAX.unsigned_abs() => {
            format!("; its offsets were committed {} ago, but it has no members", duration(age_ms))
        }
        _ => " because it has no members".to_owned(),
    }
}

/// Share groups commit no offsets, and their REST workers are not members.
fn share_group_cause(group: &GroupInfo) -> String {
    if !group.members.is_empty() {
        return format!("; it has {}, but has not caught up yet", count(group.members.len(), "member"));
    }
    let Some(workers) = group.workers else {
        return "; its workers are unknown, because a partition leader has not reported them".to_owned();
    };
    match (workers.count, workers.finished) {
        (0, _) => " because no worker has polled it in the last minute".to_owned(),
        (_, 0) => {
            let period = duration(workers.period_ms);
            format!("; REST workers poll it, but have acknowledged no record in the last {period}")
        }
        (count, finished) => {
            let workload = Workload {
                worker: "REST worker",
                item: "record",
                workers: count,
                period_ms: workers.period_ms,
                finished,
                written: workers.written,
                backlog: group.lag.unsigned_abs(),
            };
            format!("; {}", workload.describe())
        }
    }
}

/// Names the member whose offset in the slowest partition has not changed for a long time. Also
/// returns the first of its stuck partitions, because the slowest of them varies between requests.
fn stuck_member<'a>(
    group: &'a GroupInfo,
    slowest: &GroupOffset,
    now_ms: u64,
) -> Option<(String, &'a GroupOffset)> {
    let stuck_ms = |offset: &GroupOffset| {
        let since = offset.unchanged_since.or(offset.committed_at)?;
        let age_ms = now_ms.saturating_sub(u64::try_from(since).ok()?);
        (offset.lag_ms? > LAG_MS_MAX && age_ms > LAG_MS_MAX.unsigned_abs()).then_some(age_ms)
    };
    stuck_ms(slowest)?;
    let own = group.offsets.iter().filter(|offset| offset.member_id == slowest.member_id);
    let stuck: Vec<(&GroupOffset, u64)> =
        own.filter_map(|offset| Some((offset, stuck_ms(offset)?))).collect();
    let (first, _) = *stuck.first()?;
    let age = duration(stuck.iter().map(|(_, age_ms)| *age_ms).min()?);
    let id = slowest.member_id.as_deref()?;
    let member = group.members.iter().find(|member| member.member_id == id);
    let name = printable(member.map_or(id, |member| member_name(group, member)));
    let mut partitions = format!("{}:{}", first.topic, first.partition);
    if stuck.len() > 1 {
        partitions += &format!(" and {}", count(stuck.len() - 1, "other partition"));
    }
    // Clients with auto-commit keep committing the same offset while the application hangs.
    let is_repeated = first.unchanged_since.is_some_and(|since| Some(since) < first.committed_at);
    let evidence = if is_repeated { "has not changed its offset in" } else { "has not committed" };
    Some((format!(" because member {name} is stuck; it {evidence} {partitions} for {age}"), first))
}

/// The shortest name that identifies a member. Member ids are a last resort, because they have a
/// long random part.
fn member_name<'a>(group: &GroupInfo, member: &'a GroupMember) -> &'a str {
    let namesakes = group.members.iter().filter(|other| other.client_id == member.client_id);
    match &member.instance_id {
        Some(instance_id) => instance_id,
        None if !member.client_id.is_empty() && namesakes.count() == 1 => &member.client_id,
        None => &member.member_id,
    }
}

/// The group's state text, with member ids replaced by names.
fn state_with_names(group: &GroupInfo) -> String {
    let words = group.state_text.split(' ').map(|word| {
        let id = word.trim_end_matches(',');
        match group.members.iter().find(|member| member.member_id == id) {
            Some(member) => word.replacen(id, member_name(group, member), 1),
            None => word.to_owned(),
        }
    });
    printable(&words.collect::<Vec<_>>().join(" "))
}
