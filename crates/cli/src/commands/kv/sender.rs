//! `--through` and `--times`: selects the process that receives each request.

use std::time::Duration;

use clap::Args;
use common::BrokerStatus;
use http_api::{BrokerInfo, ErrorCode, Retry};
use metadata_client::{Call, CallError, HttpClient, MetadataClient, api};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::{connection::ConnectionArgs, exit::Failure};

/// Pause before a request is sent to another process.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The arguments of commands that send requests to selected processes.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct SenderArgs {
    /// Process that receives the request: the id of a metadata node or broker, or `random` for any
    /// of them [default: a metadata node]
    #[arg(long, value_name = "ID", value_parser = parse_through)]
    through: Option<Through>,
    /// Number of times to send the request
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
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

/// Sends requests about the key-value store.
pub(super) struct KvSender {
    client: MetadataClient,
    http: HttpClient,
    /// The processes that receive requests. If empty, the client chooses.
    urls: Vec<String>,
    retry_time: Duration,
}

impl KvSender {
    /// Finds the processes.
    pub(super) async fn new(connection: &ConnectionArgs, args: SenderArgs) -> Result<Self, Failure> {
        let (client, http) = (connection.client()?, connection.http());
        let urls = match args.through {
            None => Vec::new(),
            Some(through) => find(&client, through).await?,
        };
        Ok(Self { client, http, urls, retry_time: connection.retry_time() })
    }

    /// Sends a request and retries it if a process does not respond. This is safe because every
    /// request has an idempotency key.
    pub(super) async fn call<T: DeserializeOwned>(&self, call: &Call<T>) -> Result<T, Failure> {
        let mut deadline = Instant::now() + self.retry_time;
        loop {
            let Some(url) = fastrand::choice(&self.urls) else {
                return Ok(self.client.call(call).await?);
            };
            match call.send(&self.http, url).await {
                Ok(response) => return Ok(response),
                Err(CallError::Problem(problem)) if problem.code == ErrorCode::QuotaExceeded => {
                    sleep(Duration::from_secs(problem.retry_after_seconds().unwrap_or(1))).await;
                    deadline = Instant::now() + self.retry_time;
                }
                Err(error) if may_retry(&error) && Instant::now() < deadline => sleep(RETRY_PAUSE).await,
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Creates and sends a request `--times` times. Returns the last response.
    pub(super) async fn repeat<T: DeserializeOwned>(
        &self,
        args: SenderArgs,
        call: impl Fn() -> Call<T>,
    ) -> Result<T, Failure> {
        for _ in 1..args.times {
            self.call(&call()).await?;
        }
        self.call(&call()).await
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

/// Returns the URLs of the selected processes.
async fn find(client: &MetadataClient, through: Through) -> Result<Vec<String>, Failure> {
    let nodes = client.call(&api::members()).await?;
    let brokers = client.call(&api::brokers()).await?;
    nodes.iter().for_each(|node| client.http().routes().add_node(&node.url));
    client.http().routes().add_brokers(&brokers);
    let online = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let selected = |id: u64| match through {
        Through::Random => true,
        Through::Process(selected) => selected == id,
    };
    let nodes = nodes.into_iter().filter(|node| selected(node.node_id.0)).map(|node| node.url);
    let brokers = online.filter(|broker| u64::try_from(broker.broker_id.0).is_ok_and(selected));
    let urls: Vec<String> = nodes.chain(brokers.map(BrokerInfo::url)).collect();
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
