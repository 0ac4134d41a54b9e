//! Brokers that are offline, cannot be reached, or report a failed readiness check.

use common::{BrokerId, BrokerStatus, Demotion, DemotionCause};
use http_api::{
    BrokerInfo, Check,
    evidence::{BrokerReport, ReachedLimit},
};
use metadata_core::health::BrokerCondition;

use crate::{
    ClusterObservation, Problem, ProblemKind, Severity, disk,
    finding::{Component, Finding, shorten},
    quorum::controller,
    text::{are, count, duration, printable, show_readiness, start_broker},
};

/// A symptom that has lasted this long is a problem, even if the broker is not demoted for it.
const SYMPTOM_MS: u64 = 5_000;

/// Name of the clock readiness check.
const CLOCK_CHECK: &str = "clock";

/// Its name during the pause after a jump of all clocks, which may only have been an outage.
const CLOCK_JUMP_CHECK: &str = "clock-jump";

/// Name of the check that exists while `log.cleanup.paused` is set.
const CLEANUP_CHECK: &str = "cleanup";

/// Name of the check that exists while tiered storage has a problem.
const TIER_CHECK: &str = "tier";

/// The check that reports leaders that wait for another replica after a crash.
pub(crate) const UNSURE_CHECK: &str = "unsure";

/// Name of the check that fails while a broker has no controller.
const CONTROLLER_CHECK: &str = "controller";

/// Names of the checks that fail if the controller refuses a new or a running broker.
const SESSION_CHECKS: [&str; 2] = ["registration", "heartbeat"];

/// Name of the check that fails while a broker cannot pull the metadata.
const METADATA_CHECK: &str = "metadata";

/// Name of the check that repeats the demotion in the metadata.
const DEMOTION_CHECK: &str = "demotion";

/// Name of the certificate readiness check.
const CERTIFICATES_CHECK: &str = "certificates";

pub(crate) fn problems(cluster: &ClusterObservation<'_>) -> Vec<Finding> {
    let brokers = &cluster.image.brokers;
    if brokers.is_empty() {
        // Running brokers cannot register without a controller.
        if !cluster.has_metadata() || controller(cluster.nodes).is_none() {
            return Vec::new();
        }
        let text = "no broker is registered, so the cluster cannot store records";
        let start = "dmq broker --id ID   # for each broker in services.json".to_owned();
        return vec![Problem::new(ProblemKind::BrokerOffline, "brokers", text).with_commands([start]).into()];
    }
    let with_status = |status: BrokerStatus| brokers.iter().filter(move |broker| broker.status == status);
    let report_of = |broker: &BrokerInfo| cluster.reports.get(&broker.broker_id);
    let offline = with_status(BrokerStatus::Offline).map(|broker| match report_of(broker) {
        Some(Ok(report)) => cause(broker, without_session(broker, report)),
        _ => cause(broker, offline(broker, cluster.now_ms)),
    });
    let mut findings = shorten(offline.collect(), |others| {
        let brokers = count(others.len(), "more broker");
        let text = format!("{brokers} {} OFFLINE", are(others.len()));
        Problem::new(ProblemKind::BrokerOffline, brokers, text).with_commands(["dmq broker list".to_owned()])
    });
    findings.extend(with_status(BrokerStatus::Draining).map(|broker| cause(broker, draining(broker))));
    // Without a controller, these checks would only repeat the problems of the quorum. With one,
    // a broker is OFFLINE as soon as its heartbeats have failed for longer than an election.
    let has_controller = controller(cluster.nodes).is_some();
    // A controller does not know when a broker was caught up before its election.
    let elections = cluster.starts.iter().filter(|it| it.component == Component::Quorum);
    let elected = elections.map(|it| cluster.now_ms.saturating_sub(it.ago_ms)).max();
    for broker in with_status(BrokerStatus::Online) {
        let caught_up = broker.last_caught_up.or(elected).unwrap_or(0);
        let is_behind = broker.last_heartbeat > Some(caught_up.saturating_add(SYMPTOM_MS));
        let is_relevant = |check: &&Check| {
            !Check::LINK.contains(&check.name.as_str())
                || (has_controller && is_behind && check.name == METADATA_CHECK)
        };
        let report = report_of(broker).and_then(|it| it.as_ref().ok());
        findings.extend(demoted(broker).or_else(|| slow(broker, report)).map(|it| cause(broker, it)));
        if let Some(Err(error)) = report_of(broker) {
            findings.push(cause(broker, unreachable(broker, error, &cluster.observer_name())));
        }
        let Some(report) = report else { continue };
        findings.extend(report.checks.iter().filter(is_relevant).filter_map(|check| impaired(broker, check)));
        findings.extend(report.limits.iter().map(|limit| at_limit(broker, limit).into()));
    }
    findings.extend(broken_links(cluster, &findings));
    findings
}

fn cause(broker: &BrokerInfo, problem: Problem) -> Finding {
    Finding::cause(problem, [Component::Broker(broker.broker_id)])
}

/// Reports the silent links between brokers that have no problem of their own.
fn broken_links(cluster: &ClusterObservation<'_>, known: &[Finding]) -> Vec<Finding> {
    let works = |id: BrokerId| !known.iter().any(|it| it.blames(Component::Broker(id)));
    let links = cluster
        .reporting()
        .flat_map(|(broker, report)| report.health.links.iter().map(|link| (broker.broker_id, link)));
    let findings = links.filter(|(id, link)| works(*id) && works(link.peer)).filter_map(|(id, link)| {
        let silence = duration(link.silent_ms.filter(|ms| *ms >= SYMPTOM_MS)?);
        let peer = link.peer;
        let error = link.error.as_deref().map(|error| format!(": {}", printable(error))).unwrap_or_default();
        let text = format!("broker {id} has been unable to fetch from broker {peer} for {silence}{error}");
        let problem = Problem::new(ProblemKind::LinkBroken, format!("broker {id} and broker {peer}"), text);
        Some(Finding::cause(
            problem.with_commands([SHOW_LINKS.to_owned()]),
            [id, peer].map(Component::Broker),
        ))
    });
    shorten(findings.collect(), |others| {
        let links = count(others.len(), "more link");
        Problem::new(
            ProblemKind::LinkBroken,
            &links,
            format!("{links} between brokers {} silent", are(others.len())),
        )
    })
}

pub(crate) const SHOW_LINKS: &str = "ss -tni   # on both machines; also check firewalls, MTU and bandwidth";
pub(crate) const SHOW_DISKS: &str = "iostat -x 1   # on its machine";

/// Reports a symptom for which the controller has not demoted the broker.
fn slow(broker: &BrokerInfo, report: Option<&BrokerReport>) -> Option<Problem> {
    let name = name(broker);
    let problem = |text| Problem::new(ProblemKind::BrokerSlow, &name, format!("{name}: {text}"));
    if let Some(stall) = report.and_then(stalled_disk) {
        return Some(problem(stall).with_commands([SHOW_DISKS.to_owned()]));
    }
    let BrokerCondition { symptom, for_ms } =
        broker.condition.as_ref().filter(|it| it.for_ms >= SYMPTOM_MS)?;
    let text = format!("{}; this has lasted for {}", symptom.as_ref()?, duration(*for_ms));
    Some(problem(text).with_commands([show_readiness(&broker.url())]))
}

fn stalled_disk(report: &BrokerReport) -> Option<String> {
    let disk = report.health.disks.iter().find(|disk| disk.waiting_ms >= SYMPTOM_MS)?;
    Some(format!(
        "the disk of {} has blocked requests for {}",
        printable(&disk.path),
        duration(disk.waiting_ms)
    ))
}

fn at_limit(broker: &BrokerInfo, limit: &ReachedLimit) -> Problem {
    let ReachedLimit { pool, refusals, for_ms, largest_client } = limit;
    let name = name(broker);
    let period = duration(*for_ms);
    let (text, command) = match largest_client {
        Some((client, connections)) => (
            format!(
                "{name} is at its limit of connections, and has closed {refusals} in {period}; {} belong to client {}",
                count(*connections, "open connection"),
                printable(client),
            ),
            "dmq cluster clients",
        ),
        None => (
            format!(
                "{name}: the pool {pool} is full, and has refused {} in {period}",
                count(*refusals, "request")
            ),
            "dmq cluster clients   # the heaviest come first",
        ),
    };
    Problem::new(ProblemKind::LimitReached, name, text).into_warning().with_commands([command.to_owned()])
}

/// Reports the check `certificates` of a process. `holder` is the name in its certificate.
pub(crate) fn certificate(process: String, check: &Check, holder: &str, host: &str) -> Problem {
    let text = format!("{process}: {}", check.detail);
    let renew = format!("dmq cert node {holder} --host {host}   # on the machine of the CA");
    let problem = Problem::new(ProblemKind::CertificateExpires, process, text).with_commands([renew]);
    if check.detail.ends_with(Check::HAS_EXPIRED) { problem } else { problem.into_warning() }
}

fn name(broker: &BrokerInfo) -> String {
    format!("broker {}", broker.broker_id)
}

fn offline(broker: &BrokerInfo, now_ms: u64) -> Problem {
    let name = name(broker);
    let text = match broker.last_heartbeat {
        Some(time) => {
            let age = duration(now_ms.saturating_sub(time));
            format!("{name} is OFFLINE; its last heartbeat was {age} ago")
        }
        None => format!("{name} is OFFLINE"),
    };
    let id = broker.broker_id;
    let replace = if broker.replica_partitions == 0 {
        format!("dmq broker remove {id}   # if it will not return")
    } else {
        format!("dmq broker drain {id}   # if it will not return; this needs a broker without its partitions")
    };
    Problem::new(ProblemKind::BrokerOffline, name, text).with_commands([start_broker(id), replace])
}

/// Explains an OFFLINE broker that is running, for example with the data of another quorum.
fn without_session(broker: &BrokerInfo, report: &BrokerReport) -> Problem {
    let failed = |name: &str| report.checks.iter().find(|check| check.name == name && check.has_problem());
    let mut session: Vec<&str> =
        SESSION_CHECKS.into_iter().filter_map(failed).map(|it| &*it.detail).collect();
    session.dedup();
    let reason = match (stalled_disk(report), failed(CONTROLLER_CHECK)) {
        (Some(stall), _) => format!(": {stall}"),
        (None, Some(check)) => format!(" and {}", check.detail),
        (None, None) if session.is_empty() => String::new(),
        (None, None) => format!(": {}", session.join("; ")),
    };
    let name = name(broker);
    let text = format!("{name} is OFFLINE, but its process is running{reason}");
    Problem::new(ProblemKind::BrokerOffline, name, text).with_commands([show_readiness(&broker.url())])
}

fn draining(broker: &BrokerInfo) -> Problem {
    let name = name(broker);
    let text = format!("{name} is DRAINING: it leads no partitions and is about to stop");
    Problem::new(ProblemKind::BrokerDraining, name, text).with_commands(["dmq broker list".to_owned()])
}

fn demoted(broker: &BrokerInfo) -> Option<Problem> {
    let Demotion { cause, evidence, probation_ms, report_only } = broker.demotion.as_deref()?;
    let name = name(broker);
    let state =
        if *report_only { "would be demoted, but `broker.demotion` is `report`" } else { "is demoted" };
    let probation = duration(*probation_ms);
    let text = match &broker.condition {
        Some(BrokerCondition { symptom: Some(symptom), .. }) => format!("{name} {state}: {symptom}"),
        Some(BrokerCondition { symptom: None, for_ms }) => format!(
            "{name} {state}. It has had no symptom for {}, and returns after {probation}; the evidence was: {evidence}",
            duration(*for_ms)
        ),
        None => format!(
            "{name} {state} until it has had no symptom for {probation}; the evidence was: {evidence}"
        ),
    };
    let command = match cause {
        DemotionCause::StalledDisk | DemotionCause::SlowDisk => SHOW_DISKS,
        DemotionCause::Starved => "cat /proc/pressure/cpu   # on its machine; also check its CPU limit",
        DemotionCause::BrokenLink | DemotionCause::CannotFetch | DemotionCause::SlowLink => SHOW_LINKS,
        DemotionCause::UnreachableListener => "dmq doctor   # tries each listener from this machine",
    };
    Some(Problem::new(ProblemKind::BrokerDemoted, name, text).with_commands([command.to_owned()]))
}

fn unreachable(broker: &BrokerInfo, error: &str, observer: &str) -> Problem {
    let name = name(broker);
    let text = format!("{name} is ONLINE, but does not respond to {observer}: {error}");
    Problem::new(ProblemKind::BrokerUnreachable, name, text)
        .into_warning()
        .with_commands([show_readiness(&broker.url())])
}

fn impaired(broker: &BrokerInfo, check: &Check) -> Option<Finding> {
    // Replicas outside the ISR are reported as problems of their partitions.
    if !check.has_problem() || [Check::IN_SYNC, DEMOTION_CHECK].contains(&check.name.as_str()) {
        return None;
    }
    let (kind, command) = match check.name.as_str() {
        CERTIFICATES_CHECK => {
            let problem =
                certificate(name(broker), check, &format!("broker-{}", broker.broker_id), &broker.host);
            return Some(if problem.severity == Severity::Error {
                cause(broker, problem)
            } else {
                problem.into()
            });
        }
        disk::FORECAST_CHECK => (ProblemKind::DiskFilling, "dmq broker disks".to_owned()),
        CLOCK_CHECK | CLOCK_JUMP_CHECK => {
            (ProblemKind::ClockWrong, "timedatectl   # on its machine".to_owned())
        }
        // The pause protects records from outdated settings, and only the operator knows the right
        // ones.
        CLEANUP_CHECK => (
            ProblemKind::BrokerImpaired,
            "dmq topic list   # check the retention of all topics before you end the pause".to_owned(),
        ),
        // Ending the wait can lose records, and the other broker may still return.
        UNSURE_CHECK => {
            (ProblemKind::BrokerImpaired, "dmq broker list   # start the brokers that are OFFLINE".to_owned())
        }
        TIER_CHECK => (
            ProblemKind::BrokerImpaired,
            "dmq backup check-store URL   # on its machine, with its `remote.storage.url`".to_owned(),
        ),
        disk::CHECK => (
            ProblemKind::DiskFull,
            format!(
                "dmq broker disks {}   # enlarge its disk, or move replicas to other brokers",
                broker.broker_id
            ),
        ),
        disk::FAILED_CHECK => (
            ProblemKind::DiskFailed,
            format!(
                "dmq broker describe {}   # lists replicas that wait for the disk; replace it, then restart \
                 the broker",
                broker.broker_id
            ),
        ),
        _ => (ProblemKind::BrokerImpaired, format!("dmq broker describe {}", broker.broker_id)),
    };
    let name = name(broker);
    let text = format!("{name}: {}", check.detail);
    let problem = Problem::new(kind, name, text).with_commands([command]);
    Some(match check.name.as_str() {
        // The broker keeps working in these cases.
        disk::FORECAST_CHECK | CLEANUP_CHECK | CLOCK_JUMP_CHECK => problem.into_warning().into(),
        disk::CHECK | disk::FAILED_CHECK => cause(broker, problem),
        name if !check.ok || Check::LINK.contains(&name) => cause(broker, problem),
        _ => problem.into(),
    })
}
