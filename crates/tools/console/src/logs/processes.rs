//! The recent log lines of all processes, which each process keeps in memory. For consoles that
//! cannot read the log files.

use common::BrokerStatus;
use futures_util::future::join_all;
use http_api::{
    Problem,
    logs::{LogLine, LogsQuery},
    routes,
};
use itertools::Itertools as _;

use super::{LINES_MAX, LogQuery, Logs, ProcessLine};
use crate::{
    Console,
    login::Login,
    observer::Observed,
    upstream::{READ_TIMEOUT, Upstream, UpstreamError},
};

/// Number of processes that are queried concurrently. Each can return up to 4 MiB.
const CONCURRENT_PROCESSES: usize = 8;

/// A process with a log.
struct Process {
    name: String,
    url: String,
}

/// Reads the matching lines from all processes, using the user's login.
///
/// # Errors
/// Returns one process's [`Problem`] if none of them returns its lines.
pub(super) async fn read(
    console: &Console,
    login: &Login,
    query: &LogQuery,
    recent: &LogsQuery,
) -> Result<Logs, Problem> {
    let path = path_of(recent);
    let observed = console.observers.of(login)?.recent().await?;
    let all = processes(&observed);
    let is_selected = |name: &String| query.process.as_ref().is_none_or(|wanted| wanted == name);
    let selected: Vec<&Process> = all.iter().filter(|process| is_selected(&process.name)).collect();
    let names = all.iter().map(|process| process.name.clone()).sorted().collect();
    let mut logs = Logs { processes: names, ..Logs::default() };
    let mut last_error = None;
    for some in selected.chunks(CONCURRENT_PROCESSES) {
        let requests =
            some.iter().map(|process| read_process(&console.upstream, login, process, &path, query));
        for (process, lines) in some.iter().zip(join_all(requests).await) {
            match lines {
                Ok(lines) => logs.add(lines),
                Err(error) => {
                    logs.missing.push(process.name.clone());
                    last_error = Some(error);
                }
            }
        }
    }
    match last_error {
        Some(error) if logs.missing.len() == selected.len() => Err(error.into()),
        _ => Ok(logs),
    }
}

/// Returns the metadata nodes and the ONLINE brokers, with the names that `dmq up` gives them.
fn processes(observed: &Observed) -> Vec<Process> {
    let nodes = observed.nodes.iter().map(|(id, url)| {
        let name = id.map_or_else(|| url.clone(), |id| format!("metadata-{id}"));
        Process { name, url: url.clone() }
    });
    let brokers = observed.image.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let brokers =
        brokers.map(|broker| Process { name: format!("broker-{}", broker.broker_id), url: broker.url() });
    nodes.chain(brokers).collect()
}

/// Returns the request path, which is the same for all processes.
fn path_of(recent: &LogsQuery) -> String {
    let level = serde_json::to_value(recent.level).unwrap_or_default();
    let level = level.as_str().unwrap_or("TRACE");
    let limit = recent.limit.map(|limit| format!("&limit={limit}")).unwrap_or_default();
    let to = recent.to.map(|to| format!("&to={to}")).unwrap_or_default();
    format!("{}?level={level}{limit}{to}", routes::GET_LOGS.path)
}

async fn read_process(
    upstream: &Upstream,
    login: &Login,
    process: &Process,
    path: &str,
    query: &LogQuery,
) -> Result<Vec<ProcessLine>, UpstreamError> {
    let lines: Vec<LogLine> = upstream.get(login, &process.url, path, READ_TIMEOUT).await?;
    let lines = lines.into_iter().rev().filter(|line| query.has_text(line)).take(LINES_MAX as usize);
    Ok(lines.map(|line| ProcessLine { process: process.name.clone(), line }).collect())
}
