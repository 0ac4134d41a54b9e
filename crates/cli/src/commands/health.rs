//! `dmq health`: the health check of containers and scripts.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Args;
use common::Endpoint;
use futures_util::future::join_all;
use http_api::{Readiness, paths};
use metadata_client::{ForwardClient, ForwardRequest, HttpResponse};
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
    #[arg(required = true, value_name = "HOST:PORT", value_parser = parse_address)]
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
        let (path, healthy) =
            if self.live { (paths::LIVEZ, HealthStatus::Live) } else { (paths::READYZ, HealthStatus::Ready) };
        let check = async |address: &Endpoint| {
            let request = ForwardRequest::get(format!("{}{path}", address.url()));
            let (status, detail) = match client.read(request, timeout, RESPONSE_BYTES_MAX).await {
                Ok(response) if response.status.is_success() => (healthy, checks(&response)),
                Ok(response) => (HealthStatus::Unready, refusal(&response, advice)),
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

/// Describes the checks that a process reports without a login.
fn checks(response: &HttpResponse) -> String {
    let checks = response.json::<Readiness>().map(|readiness| readiness.checks).unwrap_or_default();
    checks.iter().map(|check| format!("{}: {}", check.name, check.detail)).collect::<Vec<_>>().join("; ")
}

fn refusal(response: &HttpResponse, tls_advice: Option<&str>) -> String {
    match (response.status.as_u16(), tls_advice) {
        (503, _) => checks(response),
        (400, Some(advice)) => advice.to_owned(),
        (status, _) => match response.json::<http_api::Problem>() {
            Ok(problem) => problem.detail,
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
