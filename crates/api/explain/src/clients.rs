//! Clients that are refused or throttled, or that keep creating producers.

use std::collections::BTreeSet;

use access::ResourceType;
use http_api::{
    connections::{ClientUsage, Refusal},
    diagnosis::Resource,
    evidence::TransactionTimeouts,
};

use crate::{
    ClusterObservation, Problem, ProblemKind,
    finding::{Finding, shorten},
    text::{broker_names, count, duration, printable, shell_word, with_commas},
};

/// Errors are a problem once this many have occurred over this time.
const REFUSALS_MIN: u64 = 3;
const REFUSED_FOR_MS: u64 = 20_000;

const THROTTLED_PERCENT_MIN: u64 = 50;
const PRODUCERS_PER_MINUTE_MIN: u64 = 60;

/// Tools probe with these requests, and continue if they fail.
const ADMINISTRATION: [&str; 9] =
    ["Describe", "List", "Create", "Delete", "Alter", "Incremental", "Telemetry", "ApiVersions", "GET"];

/// The errors of writes that another problem of the cluster normally explains.
const CLUSTER_ERRORS: [&str; 4] =
    ["NOT_ENOUGH_REPLICAS", "NOT_ENOUGH_REPLICAS_AFTER_APPEND", "REQUEST_TIMED_OUT", "KAFKA_STORAGE_ERROR"];

pub(crate) fn problems(cluster: &ClusterObservation<'_>) -> Vec<Finding> {
    let clients = ClientUsage::merge(cluster.reporting().flat_map(|(_, report)| report.clients.clone()));
    let refusals = clients.iter().flat_map(|client| lasting_refusals(client).map(move |it| (client, it)));
    let refusals = refusals.filter(|(_, refusal)| refusal.resource.as_ref().is_none_or(cluster.sees));
    let mut refusals: Vec<_> = refusals.collect();
    // One missing permission or topic makes several kinds of request fail.
    let mut seen = BTreeSet::new();
    refusals.retain(|&(client, it)| seen.insert((&client.user, &client.client_id, &it.error, &it.resource)));
    refusals.sort_by_key(|(_, refusal)| CLUSTER_ERRORS.contains(&refusal.error.as_str()));
    let limited = |kind, findings: Vec<Finding>, text: &str| {
        shorten(findings, |others| {
            let subject = count(others.len(), "more client");
            let problem = Problem::new(kind, &subject, format!("{text}: {subject}"));
            problem.into_warning().with_commands([list()])
        })
    };
    let timeouts = cluster.reporting().flat_map(|(_, report)| &report.transaction_timeouts);
    let timeouts = timeouts.filter_map(timed_out).filter(|it| it.resources().all(cluster.sees));
    let timeouts = timeouts.map(Finding::from).collect();
    let mut findings = limited(ProblemKind::TransactionsTimeOut, timeouts, "also timing out");
    let refusals = refusals.into_iter().map(refused).collect();
    findings.extend(limited(ProblemKind::ClientRefused, refusals, "also refused"));
    let throttled = clients.iter().filter_map(throttled).collect();
    findings.extend(limited(ProblemKind::ClientThrottled, throttled, "also throttled"));
    let churning = clients.iter().filter_map(many_producers).collect();
    findings.extend(limited(ProblemKind::TooManyProducers, churning, "also creating many producers"));
    findings
}

/// Returns the runs of errors that have lasted, still continue, and keep an application from its
/// work.
pub(crate) fn lasting_refusals(client: &ClientUsage) -> impl Iterator<Item = &Refusal> {
    client.refusals.iter().filter(|it| {
        let span_ms = it.for_ms.saturating_sub(it.ago_ms);
        let is_probe =
            it.request != "ListOffsets" && ADMINISTRATION.iter().any(|word| it.request.contains(word));
        it.count >= REFUSALS_MIN
            && it.error != Refusal::TLS_ABANDONED
            && span_ms >= REFUSED_FOR_MS
            && it.ago_ms <= it.longest_pause_ms.saturating_mul(2).max(5_000)
            && !is_probe
    })
}

pub(crate) fn is_throttled(client: &ClientUsage) -> bool {
    client.throttled_percent >= THROTTLED_PERCENT_MIN
}

/// Returns a name such as `client shipping of User:alice`.
pub(crate) fn name(client: &ClientUsage) -> String {
    let name = match client.client_id.as_str() {
        "" => "a client without an id".to_owned(),
        id => format!("client {}", printable(id)),
    };
    if client.user.is_anonymous() { name } else { format!("{name} of {}", printable(client.user.as_str())) }
}

/// Returns a sentence about a run of errors, and the commands that show its reason.
pub(crate) fn describe_refusal(client: &ClientUsage, refusal: &Refusal) -> (String, Vec<String>) {
    let Refusal { request, error, resource, detail, for_ms, .. } = refusal;
    let times = format!("{} in {}", count(refusal.count, "time"), duration(*for_ms));
    let brokers = broker_names(&refusal.brokers);
    if error == Refusal::TLS_REJECTED {
        let text = format!("clients have rejected the TLS handshake of {brokers} {times}: {detail}");
        return (printable(&text), vec!["dmq doctor   # checks the certificate of each listener".to_owned()]);
    }
    if error == Refusal::REQUEST_INCOMPLETE {
        let text = format!(
            "{brokers} received only a part of a request from {} {times}; the network may lose large packets \
             (MTU), or the client stops while it sends",
            name(client)
        );
        return (text, vec!["dmq doctor   # on the client's machine; sends a large request".to_owned()]);
    }
    let place = resource
        .as_ref()
        .map(|it| format!(" on {} {}", it.resource_type.to_string().to_lowercase(), it.name));
    let detail = if detail.is_empty() { String::new() } else { format!(" ({detail})") };
    let is_denied = error.contains("AUTHORIZATION") || error == "PERMISSION_DENIED";
    let is_anonymous = is_denied && client.user.is_anonymous();
    let login = if is_anonymous {
        "; it is User:ANONYMOUS, because it sent no password and no certificate"
    } else {
        ""
    };
    let text = printable(&format!(
        "{} has been refused {times}: {request}{} fails with {error}{detail}{login}",
        name(client),
        place.unwrap_or_default(),
    ));
    let command = match resource {
        _ if is_anonymous => {
            "openssl x509 -noout -subject -in users-ca.crt   # clients send only certificates of this CA"
                .to_owned()
        }
        _ if is_denied => "dmq metadata history --since 1h   # have its permissions changed?".to_owned(),
        Some(it) if it.resource_type == ResourceType::Topic && CLUSTER_ERRORS.contains(&error.as_str()) => {
            format!("dmq topic describe {}   # its leaders and replicas", shell_word(&it.name))
        }
        _ if error.contains("AUTHENTICAT") => "dmq audit --since 5m   # look for LOGIN_REFUSED".to_owned(),
        _ if error.contains("FENCED_INSTANCE") => {
            "dmq group list   # do two consumers have one group.instance.id?".to_owned()
        }
        _ if error.contains("PRODUCER_FENCED") || error.contains("PRODUCER_EPOCH") => {
            "dmq transaction list -o wide   # after a timeout, or if two producers have one id".to_owned()
        }
        _ if error.starts_with("UNKNOWN_TOPIC") => "dmq topic list".to_owned(),
        Some(it) if it.resource_type == ResourceType::Topic => {
            format!("dmq topic config {}", shell_word(&it.name))
        }
        _ => return (text, vec![list()]),
    };
    (text, vec![command, list()])
}

/// A producer that has crashed causes one timeout.
fn timed_out(timeouts: &TransactionTimeouts) -> Option<Problem> {
    let TransactionTimeouts { transactional_id, count: times, for_ms, timeout_ms } = timeouts;
    let id = printable(transactional_id);
    let text = format!(
        "{} of {id} exceeded transaction.timeout.ms ({}) in {}; each was aborted, which fences its producer",
        count(*times, "transaction"),
        duration(*timeout_ms),
        duration(*for_ms)
    );
    let mut problem = Problem::new(ProblemKind::TransactionsTimeOut, id, text).into_warning();
    problem.resource = Some(Resource::new(ResourceType::TransactionalId, transactional_id));
    let show = format!("dmq transaction describe {}", shell_word(transactional_id));
    (*times > 1).then(|| problem.with_value(*times, 1).with_commands([show]))
}

fn list() -> String {
    "dmq cluster clients".to_owned()
}

fn refused((client, refusal): (&ClientUsage, &Refusal)) -> Finding {
    let (text, commands) = describe_refusal(client, refusal);
    let (kind, subject) = match refusal.error.as_str() {
        Refusal::TLS_REJECTED | Refusal::REQUEST_INCOMPLETE => {
            (ProblemKind::ConnectionsFail, broker_names(&refusal.brokers))
        }
        _ => (ProblemKind::ClientRefused, name(client)),
    };
    let problem = Problem::new(kind, subject, text).into_warning();
    let problem = Problem { resource: refusal.resource.clone(), value: Some(refusal.count), ..problem };
    let problem = problem.with_commands(commands);
    if CLUSTER_ERRORS.contains(&refusal.error.as_str()) {
        Finding::effect(problem, [])
    } else {
        problem.into()
    }
}

pub(crate) fn describe_throttling(client: &ClientUsage) -> String {
    format!("{} is throttled by a quota for {} % of the time", name(client), client.throttled_percent)
}

fn throttled(client: &ClientUsage) -> Option<Finding> {
    let problem = Problem::new(ProblemKind::ClientThrottled, name(client), describe_throttling(client));
    let problem = problem.with_value(client.throttled_percent, THROTTLED_PERCENT_MIN).into_warning();
    is_throttled(client).then(|| problem.with_commands([list(), "dmq quota list".to_owned()]).into())
}

fn many_producers(client: &ClientUsage) -> Option<Finding> {
    let rate = Some(client.producer_ids_per_minute).filter(|rate| *rate >= PRODUCERS_PER_MINUTE_MIN)?;
    let text = format!(
        "{} requests {} new producer ids per minute; an application should keep one producer",
        name(client),
        with_commas(&rate.to_string())
    );
    let problem = Problem::new(ProblemKind::TooManyProducers, name(client), text).into_warning();
    Some(problem.with_value(rate, PRODUCERS_PER_MINUTE_MIN).with_commands([list()]).into())
}
