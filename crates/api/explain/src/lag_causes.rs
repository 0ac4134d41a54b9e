//! The reason why a consumer group is behind.
//!
//! A cause needs evidence that has lasted about as long as the effect. Without one, the sentence
//! has only facts.

use std::collections::{BTreeMap, BTreeSet};

use access::ResourceType;
use common::DepartureReason;
use http_api::{
    connections::{ClientUsage, Refusal},
    diagnosis::Resource,
    groups::{BlockingRecord, Departure, GroupInfo, GroupMember, GroupOffset},
};

use crate::{
    ProblemKind, clients,
    groups::{EarlierPosition, GroupEvidence, LAG_MS_MAX, OpenTransaction, current_offsets, is_shared},
    text::{count, duration, printable, shell_word},
    workers::Workload,
};

/// The state of a group in which every member has received its assignment.
pub(crate) const STABLE: &str = "Stable";

/// An offset has stopped if it has not changed for this long.
const STOPPED_MS: u64 = 45_000;

/// Rates, and the availability of a record, need an observation of this length.
const OBSERVED_MS_MIN: u64 = 20_000;

/// Offsets that stop within this time have stopped together. Clients commit every 5 s by default.
const SAME_TIME_MS: u64 = 15_000;

/// A member that stays this long has joined, and has had one automatic commit.
const COMMIT_TIME_MS: u64 = 8_000;

/// The default of `session.timeout.ms`.
const SESSION_DEFAULT_MS: u64 = 45_000;

/// A group that will catch up within this time has no problem.
const CATCH_UP_MS: u64 = 300_000;

/// The requests without a resource whose failure stops a consumer.
const GROUP_REQUESTS: [&str; 5] = ["Group", "Heartbeat", "Offset", "Fetch", "FindCoordinator"];

/// The end of the sentence about a group that is behind.
#[derive(Debug, Clone)]
pub(crate) struct LagCause {
    pub(crate) kind: ProblemKind,
    /// Starts with ` because` for a cause, and with `;` for facts.
    pub(crate) clause: String,
    pub(crate) commands: Vec<String>,
    pub(crate) record: Option<BlockingRecord>,
    pub(crate) transactional_id: Option<String>,
    /// A resource that the clause names, other than a topic of the group.
    pub(crate) resource: Option<Resource>,
    /// Whether the group has only just started, or will soon catch up.
    pub(crate) is_passing: bool,
}

struct Case<'a> {
    group: &'a GroupInfo,
    slowest: &'a GroupOffset,
    evidence: &'a GroupEvidence,
    now_ms: u64,
    /// The duration of the effect: the time without progress, or else the lag.
    effect_ms: u64,
}

/// Explains why a group is behind in its slowest partition.
pub(crate) fn find(
    group: &GroupInfo,
    slowest: &GroupOffset,
    evidence: &GroupEvidence,
    now_ms: u64,
) -> LagCause {
    let mut case =
        Case { group, slowest, evidence, now_ms, effect_ms: slowest.lag_ms.unwrap_or(0).unsigned_abs() };
    if is_shared(group) {
        return case.facts(share_group_cause(group));
    }
    case.effect_ms = case.effect_ms.min(case.stopped_ms(slowest).unwrap_or(u64::MAX));
    let cause =
        case.silence().or_else(|| case.refusal()).or_else(|| case.transaction()).or_else(|| case.restarts());
    let cause = cause
        .or_else(|| case.crashes())
        .or_else(|| case.membership())
        .or_else(|| case.throttling())
        .or_else(|| case.stop());
    cause.or_else(|| case.hot_partition()).unwrap_or_else(|| case.rates())
}

impl Case<'_> {
    fn facts(&self, clause: String) -> LagCause {
        let commands = vec![format!("dmq group describe {}", shell_word(&self.group.summary.group_id))];
        LagCause {
            kind: ProblemKind::GroupBehind,
            clause,
            commands,
            record: None,
            transactional_id: None,
            resource: None,
            is_passing: false,
        }
    }

    fn because(&self, cause: &str, commands: impl IntoIterator<Item = String>) -> LagCause {
        let facts = self.facts(format!(" because {cause}"));
        LagCause { commands: commands.into_iter().chain(facts.commands).collect(), ..facts }
    }

    /// Whether something that began `ms` ago can explain the effect. Evidence is kept only in
    /// memory, so five minutes explain any longer effect.
    fn has_lasted(&self, ms: u64) -> bool {
        ms >= self.effect_ms.min(600_000) / 2
    }

    fn age_ms(&self, time_ms: Option<i64>) -> Option<u64> {
        Some(self.now_ms.saturating_sub(u64::try_from(time_ms?).ok()?))
    }

    /// Returns the time for which an offset has not changed, if that is long and records wait.
    fn stopped_ms(&self, offset: &GroupOffset) -> Option<u64> {
        let unchanged_ms = self.age_ms(offset.unchanged_since.or(offset.committed_at))?;
        let waited_ms = unchanged_ms.min(u64::try_from(offset.lag_ms?).ok()?);
        (waited_ms >= STOPPED_MS).then_some(waited_ms)
    }

    fn stopped(&self) -> Vec<(&GroupOffset, u64)> {
        current_offsets(self.group).filter_map(|offset| Some((offset, self.stopped_ms(offset)?))).collect()
    }

    fn earlier(&self, offset: &GroupOffset) -> Option<&EarlierPosition> {
        let GroupEvidence { earlier, period_ms, .. } = self.evidence;
        let place = (offset.topic.as_str(), offset.partition);
        let index = earlier.binary_search_by_key(&place, |it| (it.topic.as_str(), it.partition)).ok()?;
        earlier.get(index).filter(|_| *period_ms >= OBSERVED_MS_MIN)
    }

    fn clients(&self) -> impl Iterator<Item = &ClientUsage> {
        let members = self.group.members.iter().map(|member| member.client_id.as_str());
        let departed = self.group.departures.iter().filter(|it| it.ago_ms <= LAG_MS_MAX.unsigned_abs());
        let ids: BTreeSet<&str> = members.chain(departed.map(|it| it.client_id.as_str())).collect();
        self.evidence.clients.iter().filter(move |client| ids.contains(client.client_id.as_str()))
    }

    fn silence(&self) -> Option<LagCause> {
        let GroupOffset { topic, partition, member_id, .. } = self.slowest;
        let member = self.group.members.iter().find(|it| Some(&it.member_id) == member_id.as_ref())?;
        let silence =
            member.silence.filter(|it| self.group.summary.state == STABLE && self.has_lasted(it.for_ms))?;
        let text = format!(
            "member {} has sent no heartbeat for {}; it keeps {topic}:{partition} until it returns, or its \
             session.timeout.ms ({}) ends",
            printable(member_name(self.group, member)),
            duration(silence.for_ms),
            duration(silence.session_timeout_ms)
        );
        Some(self.because(&text, []))
    }

    fn refusal(&self) -> Option<LagCause> {
        self.stopped_ms(self.slowest)?;
        // Other applications can have the same client id.
        let is_own = |refusal: &Refusal| match &refusal.resource {
            Some(Resource { resource_type: ResourceType::Group, name }) => {
                *name == self.group.summary.group_id
            }
            Some(Resource { name, .. }) => *name == self.slowest.topic && refusal.request != "Produce",
            None => GROUP_REQUESTS.iter().any(|word| refusal.request.contains(word)),
        };
        let mut refusals =
            self.clients().flat_map(|client| clients::lasting_refusals(client).map(move |it| (client, it)));
        let (client, refusal) = refusals.find(|(_, it)| is_own(it) && self.has_lasted(it.for_ms))?;
        let (text, commands) = clients::describe_refusal(client, refusal);
        Some(LagCause { resource: refusal.resource.clone(), ..self.because(&text, commands) })
    }

    fn transaction(&self) -> Option<LagCause> {
        let OpenTransaction { transactional_id, open_ms } = self.evidence.transaction.as_ref()?;
        if self.group.members.is_empty() || open_ms.is_some_and(|ms| !self.has_lasted(ms)) {
            return None;
        }
        let place = format!("{}:{}", self.slowest.topic, self.slowest.partition);
        let age = open_ms.map(|ms| format!(" for {}", duration(ms))).unwrap_or_default();
        let cause = match transactional_id {
            Some(id) => self.because(
                &format!(
                    "it waits for the transaction {}, which has been open in {place}{age}",
                    printable(id)
                ),
                [
                    format!("dmq transaction describe {}", shell_word(id)),
                    format!("dmq transaction abort {}   # discards its records", shell_word(id)),
                ],
            ),
            None => self.because(
                &format!("it waits for a transaction that has been open in {place}{age}"),
                ["dmq transaction find-hanging".to_owned()],
            ),
        };
        Some(LagCause {
            kind: ProblemKind::TransactionOpen,
            resource: transactional_id.as_ref().map(|id| Resource::new(ResourceType::TransactionalId, id)),
            transactional_id: transactional_id.clone(),
            ..cause
        })
    }

    /// Members that keep joining and leaving.
    fn restarts(&self) -> Option<LagCause> {
        let recent = self
            .group
            .departures
            .iter()
            .filter(|it| it.ago_ms <= self.effect_ms.saturating_add(SAME_TIME_MS));
        let recent: Vec<&Departure> = recent.collect();
        let rejoined: Vec<&Departure> = recent.iter().copied().filter(|it| it.stayed_ms.is_some()).collect();
        let (first, last) = (recent.first()?, rejoined.last()?);
        let interval_ms = first.ago_ms.saturating_sub(last.ago_ms) / rejoined.len() as u64;
        // The history of a fast loop is short.
        let has_lasted = self.has_lasted(first.ago_ms) || rejoined.len() >= 30;
        if rejoined.len() < 2 || !has_lasted || last.ago_ms > interval_ms.saturating_mul(3).max(30_000) {
            return None;
        }
        let times = format!("{} in {}", count(recent.len(), "time"), duration(first.ago_ms));
        let mostly =
            |is: fn(&Departure) -> bool| 2 * rejoined.iter().filter(|it| is(it)).count() > rejoined.len();
        if mostly(|it| {
            it.reason != DepartureReason::SessionTimeout && it.stayed_ms >= Some(it.poll_interval_ms)
        }) {
            let interval = duration(last.poll_interval_ms);
            let text = format!(
                "its members have left {times}; they probably exceed max.poll.interval.ms ({interval})"
            );
            return Some(self.because(&text, []));
        }
        let how =
            if mostly(|it| it.reason == DepartureReason::SessionTimeout) { "timed out" } else { "restarted" };
        let text = format!("its members have {how} {times}");
        let stopped = self.stopped();
        // Such members had time for a commit, so the restarts can be routine.
        if !stopped.is_empty() && mostly(|it| it.stayed_ms >= Some(COMMIT_TIME_MS)) {
            if let Some(cause) = self.crashes() {
                return Some(cause);
            }
            let (GroupOffset { topic, partition, .. }, ms) = stopped.iter().max_by_key(|(_, ms)| ms)?;
            let mut facts = self.facts(format!(
                "; it has committed no progress in {topic}:{partition} for {}, and {text}. The cause is not known: \
                 they may never commit, fail before they do, or not reach the leader",
                duration(*ms)
            ));
            facts.commands.push("dmq doctor   # on the machine of a consumer".to_owned());
            return Some(facts);
        }
        match stopped.as_slice() {
            // A group that advances loses only a few seconds with each restart.
            [] if interval_ms > SAME_TIME_MS => None,
            [(place, _)] => Some(self.at_record(&format!("{text}, and never pass"), place)),
            _ => Some(self.because(&text, [])),
        }
    }

    /// A client that returns before the session of its previous member has ended.
    fn crashes(&self) -> Option<LagCause> {
        let GroupInfo { members, departures, state_text, .. } = self.group;
        // Members that wait in JoinGroup send no heartbeats either.
        let awaited = || members.iter().filter(|it| state_text.contains(&it.member_id));
        let silent = || awaited().filter_map(|it| Some((&it.client_id, it.silence?)));
        let session_ms = silent().map(|(_, it)| it.session_timeout_ms).min().unwrap_or(SESSION_DEFAULT_MS);
        let expired = departures.iter().filter(|it| it.reason == DepartureReason::SessionTimeout);
        let expired = expired.filter(|it| it.ago_ms <= self.effect_ms);
        let mut ages: BTreeMap<&String, Vec<u64>> = BTreeMap::new();
        let all = expired.map(|it| (&it.client_id, it.ago_ms.saturating_add(session_ms)));
        for (client, ms) in all.chain(silent().map(|(client, it)| (client, it.for_ms))) {
            ages.entry(client).or_default().push(ms);
        }
        let (client, ages) = ages.into_iter().max_by_key(|(_, ages)| ages.len())?;
        let (first_ms, last_ms) = (*ages.iter().max()?, *ages.iter().min()?);
        // Members that end together have lost a host.
        let is_loop = first_ms - last_ms > 5_000 && last_ms <= session_ms.saturating_add(SAME_TIME_MS);
        let is_blocking = self.group.summary.state != STABLE || self.group.state_ms < OBSERVED_MS_MIN;
        let text = format!(
            "{} members of client {} have stopped without leaving in {}, and rebalances wait until their sessions \
             end; it probably keeps crashing",
            ages.len(),
            printable(client),
            duration(first_ms)
        );
        let has_returned = members.iter().any(|it| it.client_id == *client);
        (is_loop && is_blocking && has_returned && self.has_lasted(first_ms)).then(|| self.because(&text, []))
    }

    fn at_record(&self, text: &str, place: &GroupOffset) -> LagCause {
        let GroupOffset { topic, partition, .. } = place;
        let (offset, show) = (next_offset(place), show_next_record(place));
        let record = Some(BlockingRecord { topic: topic.clone(), partition: *partition, offset });
        LagCause { record, ..self.because(&format!("{text} {topic}:{partition} at offset {offset}"), [show]) }
    }

    fn membership(&self) -> Option<LagCause> {
        let group = self.group;
        let is_lasting = self.has_lasted(group.state_ms);
        if group.members.is_empty() {
            // Consumers that assign partitions to themselves, as those of Flink do, never join.
            let commit_ms = self.age_ms(group.offsets.iter().filter_map(|offset| offset.committed_at).max());
            return Some(match commit_ms.filter(|ms| *ms <= LAG_MS_MAX.unsigned_abs()) {
                Some(ms) => self.facts(format!(
                    "; its offsets were committed {} ago, but it has no members",
                    duration(ms)
                )),
                None => self.because(&format!("it has no members{}", last_departure(group)), []),
            });
        }
        if group.summary.state != STABLE {
            let state = state_with_names(group);
            let facts =
                || self.facts(format!("; it has been {state}, but the cause of the lag is not known"));
            return Some(if is_lasting {
                self.because(&format!("it has been {state}"), [])
            } else {
                facts()
            });
        }
        let GroupOffset { topic, partition, member_id, .. } = self.slowest;
        member_id
            .is_none()
            .then(|| self.because(&format!("{topic}:{partition} is not assigned to any member"), []))
    }

    fn throttling(&self) -> Option<LagCause> {
        let client = self
            .clients()
            .find(|it| clients::is_throttled(it) && it.bytes_out_per_second > it.bytes_in_per_second)?;
        Some(self.because(&clients::describe_throttling(client), ["dmq quota list".to_owned()]))
    }

    /// Offsets that no longer change, although their members send heartbeats.
    fn stop(&self) -> Option<LagCause> {
        let stopped_ms = self.stopped_ms(self.slowest)?;
        let GroupOffset { topic, partition, member_id, .. } = self.slowest;
        // The member or the record can be new.
        let has_waited = self.earlier(self.slowest).is_some_and(|it| Some(it.end) > self.slowest.offset);
        if !has_waited || self.group.state_ms < OBSERVED_MS_MIN {
            let age = duration(stopped_ms);
            return Some(self.facts(format!(
                "; its offset in {topic}:{partition} has not changed for {age}, and the cause is not known"
            )));
        }
        let stopped = self.stopped();
        let together = stopped.iter().filter(|(_, ms)| ms.abs_diff(stopped_ms) <= SAME_TIME_MS);
        let members: BTreeSet<_> = together.filter_map(|(offset, _)| offset.member_id.as_ref()).collect();
        if members.len() > 1 {
            return Some(self.facts(format!(
                "; {} of its {} stopped at the same time, {} ago, and the cause is not known",
                members.len(),
                count(self.group.members.len(), "member"),
                duration(stopped_ms)
            )));
        }
        let own: Vec<_> = stopped.iter().filter(|(offset, _)| offset.member_id == *member_id).collect();
        let (first, _) = own.first()?;
        let id = member_id.as_deref()?;
        let member = self.group.members.iter().find(|member| member.member_id == id);
        let name = printable(member.map_or(id, |member| member_name(self.group, member)));
        let age = duration(own.iter().map(|(_, ms)| *ms).min()?);
        let (GroupOffset { topic, partition, .. }, offset) = (first, next_offset(first));
        let others = match own.len() - 1 {
            0 => String::new(),
            others => format!(", or in {}", count(others, "other partition")),
        };
        // Clients fetch ahead, so the brokers cannot tell these reasons apart.
        let text = format!(
            "for {age}, member {name} has not committed beyond offset {offset} of {topic}:{partition}{others}; \
             it may be stuck, commit rarely, or not reach the leader"
        );
        Some(self.because(&text, [show_next_record(first)]))
    }

    /// Returns the records that were written to a partition and read from it in the period.
    fn progress(&self, offset: &GroupOffset) -> Option<(u64, u64)> {
        let earlier = self.earlier(offset)?;
        let since = |now: Option<i64>, then| u64::try_from(now?.checked_sub(then)?).ok();
        Some((since(offset.log_end_offset, earlier.end)?, since(offset.offset, earlier.offset)?))
    }

    fn hot_partition(&self) -> Option<LagCause> {
        let GroupOffset { topic, partition, .. } = self.slowest;
        let partitions = || self.group.offsets.iter().filter(|offset| offset.topic == *topic);
        let total = partitions()
            .filter_map(|it| self.progress(it))
            .fold(0, |sum: u64, (written, _)| sum.saturating_add(written));
        let (written, read) = self.progress(self.slowest)?;
        let percent = written.saturating_mul(100).checked_div(total)?;
        let behind = partitions().filter(|offset| offset.lag_ms > Some(LAG_MS_MAX / 2)).count();
        let fair_percent = 100 / partitions().count() as u64;
        let is_hot =
            written > read && percent >= (3 * fair_percent).min(75) && 2 * behind <= partitions().count();
        let text = format!(
            "{topic}:{partition} gets {percent} % of the topic's records; only one member can read a partition"
        );
        is_hot.then(|| self.because(&text, [format!("dmq topic producers {topic}")]))
    }

    fn rates(&self) -> LagCause {
        let assigned = self.group.offsets.iter().filter(|offset| offset.member_id.is_some());
        let progress: Vec<(u64, u64)> = assigned.filter_map(|offset| self.progress(offset)).collect();
        let sum = |of: fn(&(u64, u64)) -> u64| progress.iter().map(of).fold(0, u64::saturating_add);
        if sum(|(_, read)| *read) == 0 {
            let is_passing = self.group.state_ms < STOPPED_MS && self.group.departures.is_empty();
            return LagCause { is_passing, ..self.facts("; the cause is not known yet".to_owned()) };
        }
        let workload = Workload {
            worker: "member",
            item: "record",
            workers: self.group.members.len(),
            period_ms: self.evidence.period_ms,
            finished: sum(|(_, read)| *read),
            written: Some(sum(|(written, _)| *written)),
            backlog: self.group.lag.unsigned_abs(),
        };
        let has_spare_partitions = progress.len() > self.group.members.len();
        let remedy =
            if has_spare_partitions { "Add members" } else { "Each partition already has its own member" };
        let gained = workload.finished.saturating_sub(workload.written.unwrap_or(0));
        let is_passing =
            workload.backlog.saturating_mul(workload.period_ms) <= gained.saturating_mul(CATCH_UP_MS);
        let mut cause = self.facts(format!("; {}", workload.describe_with(remedy)));
        cause
            .commands
            .push(format!("dmq topic producers {}   # the rate of each client", self.slowest.topic));
        LagCause { is_passing, ..cause }
    }
}

/// Retention may have deleted the record at the committed offset.
fn next_offset(place: &GroupOffset) -> i64 {
    place.offset.max(place.log_start_offset).unwrap_or(0)
}

fn show_next_record(place: &GroupOffset) -> String {
    let GroupOffset { topic, partition, .. } = place;
    format!("dmq consume {topic} -p {partition} --from {} -n 1   # the next record", next_offset(place))
}

fn last_departure(group: &GroupInfo) -> String {
    let Some(Departure { reason, ago_ms, .. }) = group.departures.last() else { return String::new() };
    let how = match reason {
        DepartureReason::Left => "the last one left",
        DepartureReason::SessionTimeout => "the last one sent no more heartbeats, and its session ended",
        DepartureReason::RebalanceTimeout => "the last one missed a rebalance",
    };
    format!("; {how} {} ago", duration(*ago_ms))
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
