//! `dmq doctor`: lists the problems of the cluster, and adds what only this machine can see: its
//! clock, and its connections to the metadata nodes and to each listener.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    time::Duration,
};

use common::{BrokerId, BrokerStatus, Endpoint, ListenerName};
use explain::{Problem, ProblemKind, Severity};
use futures_util::future::join_all;
use http_api::BrokerInfo;
use kafka_client::{Connection, ConnectionOptions};
use metadata_client::api;
use runtime::clock;
use serde::Serialize;
use tokio::time::timeout;

use super::cluster::status::diagnose;
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, comma_separated, count, highlighted},
};

/// How long a Kafka listener may take to respond.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(3);

/// More than a jumbo frame, and less than the limits for a string and for a request before a login.
const PROBE_BYTES: usize = 30_000;

/// Maximum acceptable clock skew, in ms.
const CLOCK_DIFFERENCE_MAX: u64 = 2_000;

/// The result of one check.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
struct Finding {
    /// `None` if the check found no problem.
    severity: Option<Severity>,
    text: String,
    /// Commands that solve the problem or show its details.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    next: Vec<String>,
}

#[derive(Serialize)]
#[serde(transparent)]
struct Diagnosis(Vec<Finding>);

/// Runs all checks. Fails if one of them finds an error.
pub(crate) async fn run(connection: &ConnectionArgs) -> Result<(), Failure> {
    let (nodes, diagnosis) = diagnose(connection).await?;
    let mut findings: Vec<Finding> = diagnosis.problems.iter().cloned().map(of_problem).collect();
    if findings.is_empty() {
        let answer = &diagnosis.answer;
        let text = if answer.healthy { "the cluster reports no problem" } else { &answer.text };
        findings.push(Finding { severity: answer.severity, text: text.to_owned(), next: Vec::new() });
    }
    for node in nodes.observed() {
        let name = node.name();
        if let Some(error) =
            node.response.err().filter(|_| diagnosis.problems.iter().all(|it| it.subject != name))
        {
            let text = format!("{name} does not respond to this machine: {error}");
            findings.push(Finding { severity: Some(Severity::Warning), text, next: Vec::new() });
        }
    }
    if diagnosis.controller_id.is_some()
        && let Ok(controller) = connection.client()?.call(&api::controller()).await
    {
        findings.push(of_clocks(clock::unix_ms(), controller.timestamp));
    }
    let brokers = diagnosis.cluster.iter().flat_map(|cluster| &cluster.brokers);
    let online = brokers.filter(|broker| broker.status == BrokerStatus::Online);
    findings.extend(of_listeners(join_all(online.flat_map(try_listeners)).await, &diagnosis.problems));
    let has_error =
        !diagnosis.answer.healthy || findings.iter().any(|it| it.severity == Some(Severity::Error));
    connection.output.emit(&Diagnosis(findings))?;
    if has_error { Err(Failure::new(Exit::Failed, String::new())) } else { Ok(()) }
}

impl Finding {
    fn fine(text: String) -> Self {
        Self { severity: None, text, next: Vec::new() }
    }
}

fn of_problem(Problem { severity, text, next, caused_by, .. }: Problem) -> Finding {
    let text = if caused_by.is_some() { format!("  as a result, {text}") } else { text };
    Finding { severity: Some(severity), text, next }
}

/// Compares this machine's clock with the controller's.
fn of_clocks(here: u64, there: u64) -> Finding {
    let difference = here.abs_diff(there);
    if difference <= CLOCK_DIFFERENCE_MAX {
        return Finding::fine("the clocks of this machine and of the controller agree".to_owned());
    }
    let direction = if here > there { "ahead of" } else { "behind" };
    let text = format!(
        "this machine's clock is {} {direction} the controller's: synchronize both with NTP",
        count(difference / 1_000, "second"),
    );
    Finding { severity: Some(Severity::Warning), text, next: Vec::new() }
}

/// An attempt to connect to a Kafka listener.
struct Attempt {
    listener: ListenerName,
    broker: BrokerId,
    address: Endpoint,
    error: Option<String>,
}

fn try_listeners(broker: &BrokerInfo) -> impl Iterator<Item = impl Future<Output = Attempt>> {
    // A registration without a list has one listener.
    let names = broker.listeners.iter().map(|it| it.name.clone()).chain([ListenerName::PLAINTEXT]);
    names.zip(broker.kafka_addresses()).map(|(listener, address)| async {
        let error = probe(address.clone()).await.err();
        Attempt { listener, broker: broker.broker_id, address, error }
    })
}

async fn probe(address: Endpoint) -> Result<(), String> {
    let options =
        ConnectionOptions { connection_setup_timeout: LISTENER_TIMEOUT, ..ConnectionOptions::default() };
    let connection = Connection::open(&address.into(), &options).await.map_err(|error| error.to_string())?;
    match timeout(LISTENER_TIMEOUT, connection.probe(PROBE_BYTES)).await {
        Ok(response) => response.map_err(|error| error.to_string()),
        Err(_) => Err(format!(
            "a small request works, but one of {} kB gets no response; check the MTU of the network",
            PROBE_BYTES / 1_000
        )),
    }
}

/// A client needs one listener on all brokers. A listener that works on none of them may serve
/// another network, but one that works on only some is broken.
fn of_listeners(attempts: Vec<Attempt>, problems: &[Problem]) -> Vec<Finding> {
    let advice = |broker: BrokerId| {
        // The addresses are not the cause if the cluster cannot reach the broker either.
        let is_down = problems.iter().any(|it| {
            matches!(it.kind, ProblemKind::BrokerOffline | ProblemKind::BrokerUnreachable)
                && it.subject == format!("broker {broker}")
        });
        (!is_down).then(|| format!("dmq broker describe {broker}   # check its advertised addresses"))
    };
    let has_reached_any = attempts.iter().any(|it| it.error.is_none());
    let mut listeners: BTreeMap<&ListenerName, Vec<&Attempt>> = BTreeMap::new();
    attempts.iter().for_each(|it| listeners.entry(&it.listener).or_default().push(it));
    let mut findings = Vec::new();
    for (name, attempts) in listeners {
        let (working, failed): (Vec<&Attempt>, Vec<_>) =
            attempts.into_iter().partition(|it| it.error.is_none());
        if failed.is_empty() {
            let addresses = comma_separated(working.iter().map(|it| &it.address));
            findings.push(Finding::fine(format!(
                "Kafka clients on this machine can use listener {name} at {addresses}"
            )));
        } else if working.is_empty() && has_reached_any {
            let text =
                format!("this machine reaches listener {name} on no broker; it may serve another network");
            findings.push(Finding::fine(text));
        } else {
            let others = working.first().map(|it| format!(", although it works on broker {}", it.broker));
            let others = others.unwrap_or_default();
            findings.extend(failed.into_iter().map(|Attempt { broker, address, error, .. }| Finding {
                severity: Some(Severity::Error),
                text: format!(
                    "Kafka clients on this machine cannot use listener {name} of broker {broker} at {address}{others}: {}",
                    error.as_deref().unwrap_or_default()
                ),
                next: advice(*broker).into_iter().collect(),
            }));
        }
    }
    findings
}

impl Render for Diagnosis {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        for Finding { severity, text, next } in &self.0 {
            let label = match severity {
                None => "ok       ".to_owned(),
                Some(Severity::Warning) => "warning  ".to_owned(),
                Some(Severity::Error) => highlighted("error    ".to_owned()),
            };
            writeln!(out, "{label}{text}")?;
            for command in next {
                writeln!(out, "             {command}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_must_work_on_all_brokers_or_on_none() {
        let errors = |results: [(&str, i32, bool); 4]| {
            let attempts = results.map(|(name, broker, works)| Attempt {
                listener: common::ListenerName::new(name).unwrap(),
                broker: BrokerId(broker),
                address: Endpoint::new("host", 9092),
                error: (!works).then(|| "connection refused".to_owned()),
            });
            let findings = of_listeners(attempts.into(), &[]).into_iter();
            findings.filter(|it| it.severity.is_some()).map(|it| it.text).collect::<Vec<_>>()
        };
        let with = |internal, [first, second]: [bool; 2]| {
            errors([
                ("INTERNAL", 1, internal),
                ("INTERNAL", 2, internal),
                ("APPS", 1, first),
                ("APPS", 2, second),
            ])
        };
        assert_eq!(with(false, [true, true]), [""; 0]);
        assert_eq!(
            with(true, [true, false]),
            [
                "Kafka clients on this machine cannot use listener APPS of broker 2 at host:9092, although it works \
              on broker 1: connection refused"
            ]
        );
        assert_eq!(with(false, [false, false]).len(), 4);
    }

    #[test]
    fn different_clocks_are_a_warning() {
        assert_eq!(of_clocks(10_000, 11_999).severity, None);
        let behind = of_clocks(10_000, 15_000);
        assert_eq!(behind.severity, Some(Severity::Warning));
        assert!(behind.text.contains("is 5 seconds behind the controller's"), "{behind:?}");
    }
}
