//! Brokers that are offline, cannot be reached, or report a failed readiness check.

use std::collections::BTreeMap;

use common::{BrokerId, BrokerStatus, Demotion, DemotionCause};
use http_api::{BrokerInfo, Check, Readiness};

use crate::{
    Problem, ProblemKind, disk,
    problem::shorten,
    text::{are, count, duration, show_readiness, start_broker},
};

/// Name of the clock readiness check.
const CLOCK_CHECK: &str = "clock";

/// Its name during the pause after a jump of all clocks, which may only have been an outage.
const CLOCK_JUMP_CHECK: &str = "clock-jump";

/// Name of the check that exists while `log.cleanup.paused` is set.
const CLEANUP_CHECK: &str = "cleanup";

/// Name of the check that exists while tiered storage has a problem.
const TIER_CHECK: &str = "tier";

/// The check that reports leaders that wait for another replica after a crash.
const UNSURE_CHECK: &str = "unsure";

/// Name of the check that fails while a broker has no controller.
const CONTROLLER_CHECK: &str = "controller";

/// Names of the checks that fail if the controller refuses a new or a running broker.
const SESSION_CHECKS: [&str; 2] = ["registration", "heartbeat"];

/// Name of the check that repeats the demotion in the metadata.
const DEMOTION_CHECK: &str = "demotion";

/// Name of the certificate readiness check.
const CERTIFICATES_CHECK: &str = "certificates";

pub(crate) fn problems(
    brokers: &[BrokerInfo],
    readiness: &BTreeMap<BrokerId, Result<Readiness, String>>,
    reports_link: bool,
    now_ms: u64,
) -> Vec<Problem> {
    if brokers.is_empty() {
        let text = "no broker is registered, so the cluster cannot store records".to_owned();
        let start = "dmq broker --id ID   # for each broker in services.json".to_owned();
        return vec![
            Problem::new(ProblemKind::BrokerOffline, "brokers".to_owned(), text).with_commands([start]),
        ];
    }
    let with_status = |status: BrokerStatus| brokers.iter().filter(move |broker| broker.status == status);
    let offline = with_status(BrokerStatus::Offline)
        .map(|broker| {
            let readiness = readiness.get(&broker.broker_id).and_then(|it| it.as_ref().ok());
            readiness.and_then(|it| without_controller(broker, it)).unwrap_or_else(|| offline(broker, now_ms))
        })
        .collect();
    let mut problems = shorten(offline, |others| {
        let brokers = count(others.len(), "more broker");
        let text = format!("{brokers} {} OFFLINE", are(others.len()));
        Problem::new(ProblemKind::BrokerOffline, brokers, text).with_commands(["dmq broker list".to_owned()])
    });
    problems.extend(with_status(BrokerStatus::Draining).map(draining));
    for broker in with_status(BrokerStatus::Online) {
        problems.extend(demoted(broker));
        match readiness.get(&broker.broker_id) {
            Some(Ok(readiness)) => {
                // Without a controller, these checks would only repeat the problems of the quorum.
                let is_of_link = |name| name == CONTROLLER_CHECK || SESSION_CHECKS.contains(&name);
                let checks =
                    readiness.checks.iter().filter(|check| reports_link || !is_of_link(check.name.as_str()));
                problems.extend(checks.filter_map(|check| impaired(broker, check)));
            }
            Some(Err(error)) => problems.push(unreachable(broker, error)),
            None => {}
        }
    }
    problems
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
        format!("dmq broker drain {id}   # if it will not return")
    };
    Problem::new(ProblemKind::BrokerOffline, name, text).with_commands([start_broker(id), replace])
}

/// Explains an OFFLINE broker that is running, for example with the data of another quorum.
fn without_controller(broker: &BrokerInfo, readiness: &Readiness) -> Option<Problem> {
    let failed = |name: &str| readiness.checks.iter().find(|check| check.name == name && check.has_problem());
    let session: Vec<&str> = SESSION_CHECKS.into_iter().filter_map(failed).map(|it| &*it.detail).collect();
    let reason = match failed(CONTROLLER_CHECK) {
        Some(check) => format!(" and {}", check.detail),
        None if session.is_empty() => return None,
        None => format!(": {}", session.join("; ")),
    };
    let name = name(broker);
    let text = format!("{name} is OFFLINE, but its process is running{reason}");
    Some(Problem::new(ProblemKind::BrokerOffline, name, text).with_commands([show_readiness(&broker.url())]))
}

fn draining(broker: &BrokerInfo) -> Problem {
    let name = name(broker);
    let text = format!("{name} is DRAINING: it leads no partitions and is about to stop");
    Problem::new(ProblemKind::BrokerDraining, name, text).with_commands(["dmq broker list".to_owned()])
}

fn demoted(broker: &BrokerInfo) -> Option<Problem> {
    let Demotion { cause, evidence, probation_ms, report_only } = broker.demotion.as_deref()?;
    let name = name(broker);
    let text = if *report_only {
        format!("{name} would be demoted, but `broker.demotion` is `report`: {evidence}")
    } else {
        format!(
            "{name} is demoted until it has had no symptom for {}; the evidence was: {evidence}",
            duration(*probation_ms)
        )
    };
    let command = match cause {
        DemotionCause::StalledDisk | DemotionCause::SlowDisk => "iostat -x 1   # on its machine",
        DemotionCause::Starved => "cat /proc/pressure/cpu   # on its machine; also check its CPU limit",
        DemotionCause::BrokenLink | DemotionCause::CannotFetch | DemotionCause::SlowLink => {
            "ss -tni   # on both machines; also check the firewalls"
        }
        DemotionCause::UnreachableListener => {
            "nc -vz HOST PORT   # on the controller's machine; also check the firewalls"
        }
    };
    Some(Problem::new(ProblemKind::BrokerDemoted, name, text).with_commands([command.to_owned()]))
}

fn unreachable(broker: &BrokerInfo, error: &str) -> Problem {
    let name = name(broker);
    let text = format!("{name} is ONLINE, but does not respond to this machine: {error}");
    Problem::new(ProblemKind::BrokerUnreachable, name, text)
        .into_warning()
        .with_commands([show_readiness(&broker.url())])
}

fn impaired(broker: &BrokerInfo, check: &Check) -> Option<Problem> {
    // Replicas outside the ISR are reported as problems of their partitions.
    if !check.has_problem() || [Check::IN_SYNC, DEMOTION_CHECK].contains(&check.name.as_str()) {
        return None;
    }
    let (kind, command) = match check.name.as_str() {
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
                "dmq broker describe {}   # enlarge its disk, or move replicas to other brokers",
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
        CERTIFICATES_CHECK => (
            ProblemKind::CertificateExpires,
            format!(
                "dmq cert node broker-{} --host {}   # on the machine of the CA",
                broker.broker_id, broker.host
            ),
        ),
        _ => (ProblemKind::BrokerImpaired, format!("dmq broker describe {}", broker.broker_id)),
    };
    let name = name(broker);
    let text = format!("{name}: {}", check.detail);
    let problem = Problem::new(kind, name, text).with_commands([command]);
    // The broker keeps working in these cases.
    let is_warning = matches!(check.name.as_str(), CERTIFICATES_CHECK | CLEANUP_CHECK | CLOCK_JUMP_CHECK);
    Some(if is_warning { problem.into_warning() } else { problem })
}
