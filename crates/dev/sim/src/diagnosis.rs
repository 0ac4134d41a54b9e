//! Judges the diagnosis of the cluster, with the knowledge of the faults.

use std::time::Duration;

use drill::RecordWorkload;
use http_api::diagnosis::{Diagnosis, Problem, ProblemKind};
use metadata_client::{HttpClient, HttpOptions, api, survey};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    cluster::url,
    faults::{Fault, PlannedFault},
    features::Feature,
    gray_failures::SICK_FROM_MS,
    plan::Plan,
    records::PARTITIONS,
    workload::History,
};

const PAUSE: Duration = Duration::from_millis(1_500);

/// Until then, processes without a fault are still starting.
const START: Duration = Duration::from_secs(4);

/// A cluster is not healthy if a partition has acknowledged no write for this long.
const BLOCKED: Duration = Duration::from_secs(15);

/// The first problem must name the only sick broker this long after the start of its fault.
const NAMED_AFTER_MS: u64 = 10_000;

/// Requests the diagnosis repeatedly, from the node that `dmq cluster status` would ask. `start` is
/// the start of the run. Never returns.
pub(crate) async fn judge(plan: &Plan, history: &History, start: Instant, records: Option<&RecordWorkload>) {
    let http =
        HttpClient::new(HttpOptions { request_timeout: Duration::from_secs(1), ..HttpOptions::default() });
    sleep_until(start + START).await;
    loop {
        let seeds = (1..=plan.nodes).chain(plan.spare_node()).map(|id| (None, url(id))).collect();
        let nodes = survey::quorum(&http, seeds).await;
        let asked = Instant::now();
        if let Some((_, url)) = survey::newest(&nodes)
            && let Ok(diagnosis) = api::problems().send(&http, url).await
        {
            let faults = history.faults();
            let period = [asked, Instant::now()].map(|time| runtime::clock::as_ms(time - start));
            let result = check_blame(plan, &faults, &diagnosis)
                .and_then(|()| check_first_problem(plan, period, &diagnosis))
                .and_then(|()| records.map_or(Ok(()), |it| check_health(&faults, it, start, &diagnosis)));
            if let Err(violation) = result {
                history.report_violation(format!(
                    "wrong diagnosis of node {:?}: {violation}",
                    diagnosis.node_id
                ));
            }
        }
        sleep(PAUSE).await;
    }
}

/// Returns the ids of the processes in the subject of a problem.
fn accused(problem: &Problem) -> Vec<u16> {
    let words: Vec<&str> = problem.subject.split([' ', ',']).collect();
    let ids = words.windows(2).filter_map(|pair| match pair {
        ["broker" | "node", id] => id.parse().ok(),
        _ => None,
    });
    ids.collect()
}

/// No problem may accuse only processes without a fault.
fn check_blame(plan: &Plan, faults: &[PlannedFault], diagnosis: &Diagnosis) -> Result<(), String> {
    let has_fault = |id: u16| {
        let is_other_end = |fault| matches!(fault, Fault::Separate { other, .. } | Fault::Firewall { from: Some(other), .. } if other == id);
        faults.iter().any(|it| it.server == id || is_other_end(it.fault))
            || [plan.replaced_node, plan.spare_node()].contains(&Some(id))
    };
    let of_nodes = || faults.iter().filter(|it| it.server < 100).map(|it| it.fault);
    let observer = diagnosis.node_id.and_then(|id| u16::try_from(id.0).ok());
    let is_justified = |problem: &Problem| match problem.kind {
        _ if problem.caused_by.is_some() => true,
        // These report that the node gets no response, or that a broker has lost its session.
        ProblemKind::BrokerUnreachable | ProblemKind::MetadataNodeMissing
            if observer.is_some_and(has_fault) =>
        {
            true
        }
        ProblemKind::BrokerOffline if !of_nodes().all(Fault::keeps_sessions) || plan.operator => true,
        // A broker can only compare its clock with those of the nodes.
        ProblemKind::ClockWrong if of_nodes().any(|it| matches!(it, Fault::MoveClock { .. })) => true,
        ProblemKind::BrokerDemoted if faults.iter().any(|it| is_single_complaint(it, problem)) => true,
        // The subject is the leader, which has only measured the writes.
        ProblemKind::WritesSlow => !faults.is_empty(),
        _ => accused(problem).is_empty() || accused(problem).into_iter().any(has_fault),
    };
    match diagnosis.problems.iter().find(|problem| !is_justified(problem)) {
        Some(problem) => Err(format!("a process without a fault is blamed: {}", problem.text)),
        None => Ok(()),
    }
}

/// Whether the evidence is one link of a broker that loses large packets. Its other links work
/// while they carry only small ones, so nothing shows which end has failed.
fn is_single_complaint(planned: &PlannedFault, problem: &Problem) -> bool {
    matches!(planned.fault, Fault::LoseLargePackets { .. })
        && problem.text.matches("cannot fetch").count() == 1
        && problem.text.contains(&format!("broker {} cannot fetch", planned.server))
}

/// `period` has the times of the request and of the response.
fn check_first_problem(
    plan: &Plan,
    [asked_ms, answered_ms]: [u64; 2],
    diagnosis: &Diagnosis,
) -> Result<(), String> {
    let is_due = asked_ms >= SICK_FROM_MS + NAMED_AFTER_MS && answered_ms < plan.duration_ms;
    let Some(sick) = plan.faults.first().filter(|_| is_due && plan.has(Feature::OneSickBroker)) else {
        return Ok(());
    };
    let first = diagnosis.problems.first().map_or("there is none", |problem| &problem.text);
    if first.contains(&format!("broker {}", sick.server)) {
        return Ok(());
    }
    Err(format!("the first problem does not name broker {}: {first}", sick.server))
}

fn check_health(
    faults: &[PlannedFault],
    records: &RecordWorkload,
    start: Instant,
    diagnosis: &Diagnosis,
) -> Result<(), String> {
    // Clients also wait for responses that are lost, until their own timeouts.
    let loses_responses = |it: &&PlannedFault| {
        it.server > 100
            && matches!(
                it.fault,
                Fault::HoldResponses { .. }
                    | Fault::Isolate { .. }
                    | Fault::Mute { .. }
                    | Fault::Deafen { .. }
                    | Fault::PowerCut { .. }
            )
    };
    let lost_until_ms =
        faults.iter().filter(loses_responses).map(|it| it.at_ms + it.fault.duration_ms()).max();
    let since = start + Duration::from_millis(lost_until_ms.unwrap_or(0));
    if !diagnosis.answer.healthy || since.elapsed() < BLOCKED {
        return Ok(());
    }
    let acknowledged = records.acknowledgements();
    let is_blocked = |id: &u16| {
        !acknowledged.iter().any(|(partition, _, at)| partition.0 == i32::from(*id) && at.elapsed() < BLOCKED)
    };
    match (0..PARTITIONS).find(is_blocked) {
        Some(id) => Err(format!(
            "\"{}\", but writes to partition {id} have been blocked for 15 s",
            diagnosis.answer.text
        )),
        None => Ok(()),
    }
}
