//! `dmq doctor`: diagnoses cluster problems and checks whether Kafka clients on this machine can
//! connect.

use std::{
    io::{self, Write},
    time::Duration,
};

use common::{BrokerId, BrokerStatus, Endpoint};
use explain::{Problem, Severity};
use futures_util::future::join_all;
use http_api::BrokerInfo;
use kafka_client::{Connection, ConnectionOptions};
use metadata_client::api;
use runtime::clock;
use serde::Serialize;

use super::cluster::status::CollectedCluster;
use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, comma_separated, count, highlighted},
};

/// How long a Kafka listener may take to respond.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(3);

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
    let cluster = CollectedCluster::collect(connection, true).await?;
    let mut findings: Vec<Finding> = cluster.problems(connection).into_iter().map(of_problem).collect();
    if findings.is_empty() {
        findings.push(Finding::fine("the cluster is healthy".to_owned()));
    }
    if let Ok(controller) = connection.client()?.call(&api::controller()).await {
        findings.push(of_clocks(clock::unix_ms(), controller.timestamp));
    }
    let online = cluster.brokers().iter().filter(|broker| broker.status == BrokerStatus::Online);
    findings.extend(join_all(online.map(check_listeners)).await.into_iter().flatten());
    let has_error = findings.iter().any(|finding| finding.severity == Some(Severity::Error));
    connection.output.emit(&Diagnosis(findings))?;
    if has_error { Err(Failure::new(Exit::Failed, String::new())) } else { Ok(()) }
}

impl Finding {
    fn fine(text: String) -> Self {
        Self { severity: None, text, next: Vec::new() }
    }
}

fn of_problem(Problem { severity, text, next, .. }: Problem) -> Finding {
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

/// Connects to all Kafka listeners of a broker. `None` if it has none.
async fn check_listeners(broker: &BrokerInfo) -> Option<Finding> {
    let checks = broker.kafka_addresses().into_iter().map(|address| async {
        let options =
            ConnectionOptions { connection_setup_timeout: LISTENER_TIMEOUT, ..ConnectionOptions::default() };
        let opened = Connection::open(&address.clone().into(), &options).await;
        (address, opened.map(drop).map_err(|error| error.to_string()))
    });
    of_listeners(broker.broker_id, join_all(checks).await)
}

/// One reachable listener is enough, since the others may serve other networks.
fn of_listeners(broker: BrokerId, results: Vec<(Endpoint, Result<(), String>)>) -> Option<Finding> {
    let reached = results.iter().filter(|(_, result)| result.is_ok());
    let reached: Vec<String> = reached.map(|(address, _)| address.to_string()).collect();
    if !reached.is_empty() {
        let text =
            format!("Kafka clients on this machine can use broker {broker} at {}", comma_separated(reached));
        return Some(Finding::fine(text));
    }
    let (_, error) = results.into_iter().next()?;
    let reason = error.err().unwrap_or_default();
    let text = format!(
        "Kafka clients on this machine cannot use broker {broker}: {reason}; they must be able to reach \
         the `advertisedHost` in services.json"
    );
    Some(Finding {
        severity: Some(Severity::Error),
        text,
        next: vec![format!("dmq broker describe {broker}")],
    })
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
    fn one_reachable_listener_is_enough() {
        let address = |host: &str| Endpoint::new(host, 9092);
        let refused = || Err("connection refused".to_owned());
        let check = |results| of_listeners(BrokerId(101), results).unwrap();
        let found = check(vec![(address("internal"), refused()), (address("localhost"), Ok(()))]);
        assert_eq!((found.severity, found.text.contains("at localhost:9092")), (None, true), "{found:?}");
        let found = check(vec![(address("internal"), refused())]);
        assert_eq!(found.severity, Some(Severity::Error));
        assert!(found.text.contains("connection refused; they must"), "{found:?}");
        assert_eq!(of_listeners(BrokerId(101), Vec::new()), None);
    }

    #[test]
    fn different_clocks_are_a_warning() {
        assert_eq!(of_clocks(10_000, 11_999).severity, None);
        let behind = of_clocks(10_000, 15_000);
        assert_eq!(behind.severity, Some(Severity::Warning));
        assert!(behind.text.contains("is 5 seconds behind the controller's"), "{behind:?}");
    }
}
