//! Requests the recent log lines that each process keeps in memory.

use cli_support::{connector::Connector, exit::Failure};
use futures_util::future::join_all;
use http_api::logs::{LOGS_LIMIT_MAX, LogLine, LogsQuery};
use local_cluster::process::{broker_name, node_name};
use metadata_client::{CallError, MetadataClient, api};

use super::selection::{ProcessLine, Selection};
use crate::Notify;

/// The selected processes of a cluster.
pub struct LogServers {
    client: MetadataClient,
    servers: Vec<LogServer>,
    has_responded: bool,
    notify: Notify,
}

struct LogServer {
    name: String,
    url: String,
    cursor: Cursor,
    /// Whether the last request failed, which has been reported.
    is_failing: bool,
}

/// The end of the lines that were returned. Several lines can have the same time.
#[derive(Default)]
struct Cursor {
    time: u64,
    lines_at_time: usize,
}

impl Cursor {
    /// Returns the new lines in a response that begins at the time of the cursor.
    fn advance(&mut self, mut lines: Vec<LogLine>) -> Vec<LogLine> {
        let known = lines.iter().take(self.lines_at_time).take_while(|line| line.time == self.time).count();
        if let Some(time) = lines.iter().map(|line| line.time).max() {
            *self = Self { time, lines_at_time: lines.iter().filter(|line| line.time == time).count() };
        }
        lines.split_off(known)
    }
}

/// Returns the name and the base URL of each metadata node and broker.
async fn list_processes(client: &MetadataClient) -> Result<Vec<(String, String)>, Failure> {
    let members = client.call(&api::members()).await?;
    let brokers = client.call(&api::brokers()).await?;
    members.iter().for_each(|member| client.http().routes().add_node(&member.url));
    client.http().routes().add_brokers(&brokers);
    let members = members.into_iter().map(|member| (node_name(member.node_id), member.url));
    Ok(members.chain(brokers.iter().map(|broker| (broker_name(broker.broker_id), broker.url()))).collect())
}

/// Returns the name and the base URL of the process with this name or id. If a broker and a
/// metadata node share the id, it refers to the broker.
pub async fn find_process(client: &MetadataClient, word: &str) -> Result<(String, String), Failure> {
    let processes = list_processes(client).await?;
    let is_meant = |name: &str| name == word || name.split_once('-').is_some_and(|(_, id)| id == word);
    processes.iter().rfind(|(name, _)| is_meant(name)).cloned().ok_or_else(|| {
        let known: Vec<&str> = processes.iter().map(|(name, _)| name.as_str()).collect();
        Failure::failed(format!("the cluster has no process `{word}`; it has {}", known.join(", ")))
    })
}

impl LogServers {
    pub async fn find(
        connection: &dyn Connector,
        selection: &Selection,
        notify: Notify,
    ) -> Result<Self, Failure> {
        let client = connection.client()?;
        let (names, urls): (Vec<String>, Vec<String>) = list_processes(&client).await?.into_iter().unzip();
        selection.check(&names)?;
        let selected = names.into_iter().zip(urls).filter(|(name, _)| selection.includes(name));
        let servers =
            selected.map(|(name, url)| LogServer { name, url, cursor: Cursor::default(), is_failing: false });
        Ok(Self { client, servers: servers.collect(), has_responded: false, notify })
    }

    /// Returns the new lines of each process that responds.
    ///
    /// # Errors
    /// Returns an error if no process responds to the first call.
    pub async fn read(&mut self, selection: &Selection) -> Result<Vec<Vec<ProcessLine>>, Failure> {
        let requests = self.servers.iter_mut().map(|server| server.read(&self.client, &selection.query));
        let mut results = join_all(requests).await;
        self.has_responded |= results.iter().any(Result::is_ok);
        if !self.has_responded
            && let Some(Err(error)) = results.pop()
        {
            return Err(error.into());
        }
        for (server, result) in self.servers.iter_mut().zip(&results) {
            if let (Err(error), false) = (result, server.is_failing) {
                (self.notify)(&format!("warning: the lines of {} are missing: {error}", server.name));
            }
            server.is_failing = result.is_err();
        }
        Ok(results.into_iter().flatten().collect())
    }
}

impl LogServer {
    async fn read(
        &mut self,
        client: &MetadataClient,
        query: &LogsQuery,
    ) -> Result<Vec<ProcessLine>, CallError> {
        let from = query.from.max(Some(self.cursor.time));
        let query = LogsQuery { from, limit: Some(LOGS_LIMIT_MAX), ..query.clone() };
        let lines = self.cursor.advance(api::logs(&query).send(client.http(), &self.url).await?);
        Ok(lines.into_iter().map(|line| ProcessLine { process: self.name.clone(), line }).collect())
    }
}

#[cfg(test)]
mod tests {
    use http_api::logs::LogLevel;

    use super::*;

    #[test]
    fn lines_with_the_same_time_are_returned_once() {
        let mut cursor = Cursor::default();
        let mut advance = |times: &[u64]| {
            let line = |time: &u64| {
                let target = String::new();
                let message = String::new();
                LogLine {
                    time: *time,
                    level: LogLevel::Info,
                    target,
                    event: None,
                    message,
                    fields: [].into(),
                }
            };
            cursor.advance(times.iter().map(line).collect()).iter().map(|line| line.time).collect::<Vec<_>>()
        };
        assert_eq!(advance(&[1, 2, 2]), [1, 2, 2]);
        assert_eq!(advance(&[2, 2, 2, 3]), [2, 3]);
        assert!(advance(&[3]).is_empty() && advance(&[]).is_empty());
        assert_eq!(advance(&[4]), [4], "the process was restarted");
    }
}
