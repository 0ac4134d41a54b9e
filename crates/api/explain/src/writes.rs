//! Writes that are blocked or slow, as the leaders have measured them.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, Partition};
use http_api::{BrokerInfo, evidence::BrokerReport};

use crate::{
    ClusterObservation, Problem, ProblemKind,
    finding::{Finding, find_cause, shorten},
    quorum::controller,
    text::{are, broker_names, count, duration, short_time},
};

/// A failover takes less time than this.
const BLOCKED_MS: u64 = 5_000;

/// Writes that have been slow for this long are a problem.
const SLOW_FOR_MS: u64 = 8_000;

/// `known` has the problems of the processes.
pub(crate) fn problems(cluster: &ClusterObservation<'_>, known: &[Finding]) -> Vec<Finding> {
    let mut findings = irreplaceable(cluster).map_or_else(|| waiting(cluster, known), |it| vec![it]);
    findings.extend(slow(cluster));
    findings
}

/// Describes the writes of a cluster in which none are blocked or slow.
pub(crate) fn describe(cluster: &ClusterObservation<'_>) -> String {
    match cluster.reporting().filter_map(|(_, report)| report.writes.mean_us).max() {
        Some(us) => format!("Writes take {}.", short_time(us)),
        None => "No write is waiting.".to_owned(),
    }
}

/// Partitions that wait for a silent broker, which only a controller can remove from the ISR.
fn irreplaceable(cluster: &ClusterObservation<'_>) -> Option<Finding> {
    if controller(cluster.nodes).is_some() {
        return None;
    }
    let is_silent = |id: &&BrokerId| cluster.reports.get(*id).is_some_and(Result::is_err);
    let partitions = cluster.image.topics.iter().flat_map(|topic| &topic.partitions);
    let blocked: Vec<&Partition> =
        partitions.filter(|it| it.leader.is_some() && it.isr.iter().any(|id| is_silent(&id))).collect();
    // A node that reaches no broker cannot tell their fault from its own.
    if blocked.is_empty() || cluster.reporting().next().is_none() {
        return None;
    }
    let silent: BTreeSet<BrokerId> =
        blocked.iter().flat_map(|it| &it.isr).filter(is_silent).copied().collect();
    let brokers = broker_names(&silent);
    let text = format!(
        "writes with acks=all are blocked in {}: {brokers} {} not responding, and cannot be replaced \
         without a controller",
        count(blocked.len(), "partition"),
        are(silent.len()),
    );
    let problem = Problem::new(ProblemKind::WritesBlocked, brokers, text).with_value(blocked.len() as u64, 0);
    Some(Finding::effect_of_brokers(problem.with_commands(["dmq raft status".to_owned()]), silent))
}

fn waiting(cluster: &ClusterObservation<'_>, known: &[Finding]) -> Vec<Finding> {
    let mut sets: BTreeMap<&[BrokerId], (BTreeSet<BrokerId>, usize, u64)> = BTreeMap::new();
    for (broker, report) in cluster.reporting() {
        for writes in report.writes.waiting.iter().filter(|it| it.oldest_ms >= BLOCKED_MS) {
            let (leaders, partitions, oldest_ms) = sets.entry(&writes.waits_for).or_default();
            leaders.insert(broker.broker_id);
            *partitions = partitions.saturating_add(writes.partitions);
            *oldest_ms = writes.oldest_ms.max(*oldest_ms);
        }
    }
    let findings = sets.into_iter().map(|(awaited, (leaders, partitions, oldest_ms))| {
        let subject =
            if awaited.is_empty() { "enough in-sync replicas".to_owned() } else { broker_names(awaited) };
        let text = format!(
            "writes to {} led by {} have waited up to {} for {subject}",
            count(partitions, "partition"),
            broker_names(&leaders),
            duration(oldest_ms),
        );
        let show = awaited.first().map(|id| format!("dmq logs {id}"));
        let problem =
            Problem::new(ProblemKind::WritesBlocked, subject, text).with_value(partitions as u64, 0);
        let mut finding = Finding::effect_of_brokers(problem.with_commands(show), awaited.iter().copied());
        if find_cause(known, &finding).is_none() {
            finding.problem.text += "; the cause is not known";
        }
        finding
    });
    shorten(findings.collect(), |others| {
        let partitions: u64 = others.iter().filter_map(|it| it.problem.value).sum();
        let subject = count(partitions, "more partition");
        Problem::new(ProblemKind::WritesBlocked, &subject, format!("writes wait in {subject}"))
            .with_value(partitions, 0)
    })
}

fn slow(cluster: &ClusterObservation<'_>) -> Option<Finding> {
    let slow: Vec<_> = cluster.reporting().filter(|(_, it)| it.writes.slow_for_ms >= SLOW_FOR_MS).collect();
    let mean_us = slow.iter().filter_map(|(_, it)| it.writes.mean_us).max()?;
    let for_ms = slow.iter().map(|(_, it)| it.writes.slow_for_ms).max()?;
    let leaders: Vec<BrokerId> = slow.iter().map(|(broker, _)| broker.broker_id).collect();
    // Writes wait for a demoted broker only where it cannot leave the ISR.
    let partitions = || cluster.image.topics.iter().flat_map(|topic| &topic.partitions);
    let takes_part = |broker: &BrokerInfo| {
        broker.demotion.is_none()
            || partitions().any(|it| it.isr.len() > 1 && it.isr.contains(&broker.broker_id))
            || leaders.contains(&broker.broker_id)
    };
    let suspects =
        || cluster.reporting().filter(|(broker, it)| takes_part(broker) && it.health.suspicious_for_ms > 0);
    // A delay explains the writes only if it is a large part of their time.
    let delay = |what: &str, share: u64, measure: fn(&BrokerReport) -> Option<u64>| {
        let delays = suspects().filter_map(|(broker, report)| Some((broker.broker_id, measure(report)?)));
        let (brokers, delays): (Vec<_>, Vec<_>) = delays.filter(|(_, us)| *us >= mean_us / share).unzip();
        let text = format!("{what} {} on {}", short_time(delays.into_iter().max()?), broker_names(&brokers));
        Some((text, brokers))
    };
    let cause = delay("for lack of CPU time, timers are late by", 10, |it| it.health.process.timer_delay_us)
        .or_else(|| {
            delay("a sync of the disk takes", 8, |it| {
                it.health.disks.iter().filter_map(|it| it.sync_us).max()
            })
        })
        .or_else(|| {
            delay("a round trip over the network takes", 8, |it| {
                it.health.links.iter().filter_map(|it| it.round_trip_us).max()
            })
        });
    let subject = broker_names(&leaders);
    let text = format!(
        "writes to {subject} take {}, and have been slow for {}; {}",
        short_time(mean_us),
        duration(for_ms),
        cause.as_ref().map_or("the cause is not known", |(text, _)| text),
    );
    let problem = Problem::new(ProblemKind::WritesSlow, subject, text).with_value(mean_us / 1_000, 200);
    let problem =
        problem.into_warning().with_commands(["dmq cluster clients   # the heaviest come first".to_owned()]);
    Some(match cause {
        Some((_, brokers)) => Finding::effect_of_brokers(problem, brokers),
        None => problem.into(),
    })
}
