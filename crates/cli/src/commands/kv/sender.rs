//! `--through` and `--times`: selects the process that receives each request.

use std::time::Duration;

use clap::Args;
use common::BrokerStatus;
use http_api::{ErrorCode, Retry};
use metadata_client::{Call, CallError, HttpClient, MetadataClient, api};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::report::RequestReport;
use crate::{connection::ConnectionArgs, exit::Failure, output::say};

/// Pause before a request is sent to another process.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The arguments that send requests to selected processes. Only the help of `kv add` shows them.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct SenderArgs {
    /// Process that receives the request: the id of a metadata node or broker, or `random` for any
    /// of them [default: a metadata node]
    #[arg(long, value_name = "ID", value_parser = parse_through, hide = true)]
    through: Option<Through>,
    /// Number of times to send the request; the rate, the latency and the processes that served it
    /// are reported on standard error
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    #[arg(hide = true)]
    times: u32,
}

/// The processes that receive requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Through {
    Random,
    Process(u64),
}

fn parse_through(text: &str) -> Result<Through, String> {
    if text == "random" {
        return Ok(Through::Random);
    }
    let id = text.parse().map(Through::Process);
    id.map_err(|_| "expected `random` or the id of a metadata node or broker".to_owned())
}

/// A process that can serve requests.
struct Process {
    id: Option<u64>,
    name: String,
    url: String,
}

/// Sends requests about the key-value store.
pub(super) struct KvSender {
    client: MetadataClient,
    http: HttpClient,
    /// The processes that receive requests. If empty, the client chooses.
    urls: Vec<String>,
    /// The names for the report.
    processes: Vec<Process>,
    retry_time: Duration,
}

impl KvSender {
    /// Finds the processes.
    pub(super) async fn new(connection: &ConnectionArgs, args: SenderArgs) -> Result<Self, Failure> {
        let client = connection.client()?;
        let http = connection.http();
        let (urls, processes) = match args.through {
            Some(through) => {
                let processes = find(&client).await?;
                (select(&processes, through)?, processes)
            }
            // Without the permission to list the nodes, the report has their URLs.
            None if args.times > 1 => (Vec::new(), find(&client).await.unwrap_or_default()),
            None => (Vec::new(), Vec::new()),
        };
        Ok(Self { client, http, urls, processes, retry_time: connection.retry_time() })
    }

    /// Sends a request and retries it if a process does not respond. This is safe because every
    /// request has an idempotency key. Also returns the URL that has responded.
    async fn call<T: DeserializeOwned>(&self, call: &Call<T>) -> Result<(T, String), Failure> {
        let mut deadline = Instant::now() + self.retry_time;
        loop {
            let Some(url) = fastrand::choice(&self.urls) else {
                return Ok(self.client.call_with_url(call).await?);
            };
            match call.send(&self.http, url).await {
                Ok(response) => return Ok((response, url.clone())),
                Err(CallError::Problem(problem)) if problem.code == ErrorCode::QuotaExceeded => {
                    sleep(Duration::from_secs(problem.retry_after_seconds().unwrap_or(1))).await;
                    deadline = Instant::now() + self.retry_time;
                }
                Err(error) if may_retry(&error) && Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Creates and sends a request `--times` times. Returns the last response. The report calls
    /// each request a `noun`, and also covers the requests before an error.
    pub(super) async fn repeat<T: DeserializeOwned>(
        &self,
        args: SenderArgs,
        noun: &'static str,
        call: impl Fn() -> Call<T>,
    ) -> Result<T, Failure> {
        let mut report = RequestReport::new(noun)?;
        let mut left = args.times;
        loop {
            let started = Instant::now();
            let result = self.call(&call()).await.map(|(response, url)| {
                report.add(self.name_of(&url), started.elapsed());
                response
            });
            left = left.saturating_sub(1);
            if left == 0 || result.is_err() {
                if args.times > 1 && !report.is_empty() {
                    say!("{report}");
                }
                return result;
            }
        }
    }

    fn name_of(&self, url: &str) -> String {
        let base = url.split_once("/api/").map_or(url, |(base, _)| base);
        let process = self.processes.iter().find(|process| process.url.trim_end_matches('/') == base);
        process.map_or(base, |process| &process.name).to_owned()
    }
}

fn may_retry(error: &CallError) -> bool {
    match error {
        CallError::Problem(problem) => problem.code.retry() != Retry::Never,
        CallError::InvalidResponse { .. } => false,
        CallError::NoResponse(_)
        | CallError::NoLeader(_)
        | CallError::NotController { .. }
        | CallError::OutcomeUnknown { .. } => true,
    }
}

/// Returns the metadata nodes and the ONLINE brokers.
async fn find(client: &MetadataClient) -> Result<Vec<Process>, Failure> {
    let nodes = client.call(&api::members()).await?;
    let brokers = client.call(&api::brokers()).await?;
    nodes.iter().for_each(|node| client.http().routes().add_node(&node.url));
    client.http().routes().add_brokers(&brokers);
    let nodes = nodes.into_iter().map(|node| Process {
        id: Some(node.node_id.0),
        name: format!("metadata node {}", node.node_id),
        url: node.url,
    });
    let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let brokers = online.map(|broker| Process {
        id: u64::try_from(broker.broker_id.0).ok(),
        name: format!("broker {}", broker.broker_id),
        url: broker.url(),
    });
    Ok(nodes.chain(brokers).collect())
}

/// Returns the URLs of the selected processes.
fn select(processes: &[Process], through: Through) -> Result<Vec<String>, Failure> {
    let is_selected = |process: &&Process| match through {
        Through::Random => true,
        Through::Process(id) => process.id == Some(id),
    };
    let urls: Vec<String> = processes.iter().filter(is_selected).map(|process| process.url.clone()).collect();
    if urls.is_empty() {
        return Err(Failure::failed(
            "no metadata node or ONLINE broker has this id; see `dmq cluster status`",
        ));
    }
    Ok(urls)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_go_to_one_process_or_any() {
        assert_eq!(parse_through("random"), Ok(Through::Random));
        assert_eq!(parse_through("101"), Ok(Through::Process(101)));
        assert!(parse_through("any").is_err() && parse_through("-1").is_err());
    }
}
