//! `dmq health`: the health check of containers and scripts.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Args;
use common::Endpoint;
use futures_util::future::join_all;
use http_api::{Check, Readiness, routes};
use itertools::Itertools as _;
use metadata_client::{ForwardClient, ForwardRequest};
use serde::Serialize;

use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure, tls_advice},
    output::{Render, Table},
    security::anonymous_tls,
};

/// The longest wait for a response. Callers of health checks retry on their own.
const TIMEOUT_MAX: Duration = Duration::from_secs(5);

const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// The processes to check.
#[derive(Debug, Args)]
pub(crate) struct HealthCommand {
    /// REST address of a broker or a metadata node, for example localhost:8081
    #[arg(required = true, value_name = "HOST:PORT", value_delimiter = ',', value_parser = parse_address)]
    addresses: Vec<Endpoint>,
    /// Only check that the processes are running
    #[arg(long)]
    live: bool,
}

fn parse_address(text: &str) -> Result<Endpoint, String> {
    let authority = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")).unwrap_or(text);
    let address = Endpoint::parse(authority.trim_end_matches('/'));
    address.ok_or_else(|| "expected HOST:PORT, as in localhost:8081".to_owned())
}

#[derive(Serialize)]
struct HealthReport(Vec<ProcessHealth>);

#[derive(Serialize)]
struct ProcessHealth {
    address: String,
    status: HealthStatus,
    /// The failed and the degraded checks, or the error.
    detail: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum HealthStatus {
    Live,
    Ready,
    Unready,
    Unreachable,
}

impl HealthCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let timeout = connection.timeout.min(TIMEOUT_MAX);
        // The probes need no login, and an expired one would fail them.
        let tls = anonymous_tls(connection)?;
        let advice = tls_advice().filter(|_| tls.is_none());
        let client = ForwardClient::new(timeout, tls);
        let (path, healthy) = if self.live {
            (routes::LIVEZ.path, HealthStatus::Live)
        } else {
            (routes::READYZ.path, HealthStatus::Ready)
        };
        let check = async |address: &Endpoint| {
            let request = ForwardRequest::get(format!("{}{path}", address.url()));
            let (status, detail) = match client.read(request, timeout, RESPONSE_BYTES_MAX).await {
                Ok(response) if response.status.is_success() => (healthy, describe_checks(&response.body)),
                Ok(response) => (
                    HealthStatus::Unready,
                    describe_refusal(response.status.as_u16(), &response.body, advice),
                ),
                Err(error) => (HealthStatus::Unreachable, error.to_string()),
            };
            ProcessHealth { address: address.to_string(), status, detail }
        };
        let report = HealthReport(join_all(self.addresses.iter().map(check)).await);
        connection.output.emit(&report)?;
        let has = |status| report.0.iter().any(|process| process.status == status);
        match (has(HealthStatus::Unreachable), has(HealthStatus::Unready)) {
            (true, _) => Err(Failure::new(Exit::Unavailable, "")),
            (false, true) => Err(Failure::new(Exit::Failed, "")),
            (false, false) => Ok(()),
        }
    }
}

/// Describes the failed and the degraded checks. Those whose reasons are hidden share one sentence.
fn describe_checks(body: &[u8]) -> String {
    let mut checks = serde_json::from_slice::<Readiness>(body).map(|it| it.checks).unwrap_or_default();
    checks.retain(Check::has_problem);
    let describe = |same: &[Check]| {
        let names = same.iter().map(|check| &check.name).join(", ");
        Some(format!("{names}: {}", same.first()?.detail))
    };
    checks.chunk_by(|one, other| one.detail == other.detail).filter_map(describe).join("; ")
}

fn describe_refusal(status: u16, body: &[u8], tls_advice: Option<&str>) -> String {
    let text = String::from_utf8_lossy(body);
    match (status, tls_advice) {
        (503, _) => describe_checks(body),
        (400, Some(advice)) if text.contains("TLS") => advice.to_owned(),
        _ => match serde_json::from_slice::<http_api::Problem>(body) {
            Ok(problem) => problem.detail,
            // A Kafka listener explains the mistake in one line of text.
            Err(_) if status == 400 && text.lines().count() == 1 => text.trim().to_owned(),
            Err(_) => format!("HTTP status {status}"),
        },
    }
}

impl Render for HealthReport {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["ADDRESS", "STATUS", "DETAIL"]);
        for ProcessHealth { address, status, detail } in &self.0 {
            table.row([address.clone(), super::name_of(status), detail.clone()]);
        }
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_checks_with_problems_are_listed_and_no_reason_is_repeated() {
        let body = br#"{"ready": false, "checks": [
            {"name": "leader", "ok": false, "detail": "hidden"},
            {"name": "applied", "ok": true, "detail": "hidden"},
            {"name": "storage", "ok": false, "detail": "hidden"},
            {"name": "disk", "ok": true, "degraded": true, "detail": "almost full"}]}"#;
        assert_eq!(describe_refusal(503, body, None), "leader, storage: hidden; disk: almost full");
    }

    #[test]
    fn a_kafka_port_is_not_mistaken_for_a_port_with_tls() {
        let describe = |body: &str| describe_refusal(400, body.as_bytes(), Some("use TLS"));
        assert_eq!(
            describe("This port accepts only Kafka clients.\n"),
            "This port accepts only Kafka clients."
        );
        assert_eq!(describe("This port accepts only TLS."), "use TLS");
    }
}
