//! Requests the files of a bundle. No request needs a controller, and none returns records or the
//! key-value store.

use std::{path::PathBuf, time::Duration};

use futures_util::future::join_all;
use http_api::{
    logs::{LOGS_LIMIT_MAX, LogsQuery},
    routes,
};
use local_cluster::process::{broker_name, node_name};
use metadata_client::{Call, HttpClient, api, survey};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::Bundle;
use crate::logs::{files::LogFiles, selection::Selection};

/// The time for all requests after the processes have been found.
const COLLECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A file, and the path and the query of the request for it.
type Part = (&'static str, &'static str, &'static str);

const LOGS: Part = ("logs.jsonl", routes::GET_LOGS.path, "?limit=10000");

const NODE_PARTS: &[Part] = &[
    LOGS,
    ("metrics.txt", routes::METRICS.path, ""),
    ("raft-status.json", routes::GET_RAFT_STATUS.path, ""),
    ("raft-events.json", routes::GET_RAFT_EVENTS.path, ""),
];

const BROKER_PARTS: &[Part] = &[
    LOGS,
    ("metrics.txt", routes::BROKER_METRICS.path, "?local"),
    ("settings.json", routes::STARTUP_SETTINGS.path, ""),
    ("replicas.json", routes::STORAGE_STATUS.path, ""),
    ("disks.json", routes::LIST_DISKS.path, ""),
    ("groups.json", routes::LIST_GROUPS.path, "?local=true"),
];

/// The files in `cluster/` that any metadata node provides.
const METADATA_PARTS: &[Part] = &[
    ("metadata.json", routes::GET_CLUSTER.path, ""),
    ("problems.json", routes::LIST_PROBLEMS.path, ""),
    ("history.json", routes::GET_HISTORY.path, "?limit=1000"),
];

/// The files in `cluster/` that any broker provides.
const CLIENT_PARTS: &[Part] = &[
    ("connections.json", routes::LIST_CONNECTIONS.path, ""),
    ("groups.json", routes::LIST_GROUPS.path, "?lag=true"),
];

/// The local information about the cluster.
pub struct BundleSources {
    /// The release of `dmq`.
    pub version: &'static str,
    /// Base URLs of metadata nodes.
    pub nodes: Vec<String>,
    /// Base URLs of brokers, for the case that no metadata node lists them.
    pub brokers: Vec<String>,
    pub services: Option<Value>,
    /// The directory with the log files of `dmq up`.
    pub log_files: Option<PathBuf>,
}

struct Process {
    name: String,
    url: String,
    parts: &'static [Part],
}

impl Process {
    fn new(name: Option<String>, url: String, parts: &'static [Part]) -> Self {
        let address = || url.trim_start_matches("http://").replace(|it: char| !it.is_alphanumeric(), "-");
        Self { name: name.unwrap_or_else(address), url, parts }
    }
}

impl Bundle {
    /// Collects all files that are available within a bounded time.
    pub async fn collect(http: &HttpClient, sources: BundleSources) -> Self {
        let mut bundle = Self::new(sources.version);
        let services = sources.services.ok_or_else(|| "this command uses no services file".to_owned());
        bundle.add("services.json".to_owned(), services);
        let processes = bundle.find_processes(http, sources.nodes, sources.brokers).await;
        let reader = Reader { http, deadline: Instant::now() + COLLECT_TIMEOUT };
        let probes = join_all(processes.iter().map(|it| reader.get(&it.url, routes::LIVEZ.path, ""))).await;
        let mut running = Vec::new();
        for (process, probe) in processes.iter().zip(probes) {
            match probe {
                Ok(_) => running.push(process),
                Err(reason) => bundle.add(format!("{}/", process.name), Err(reason)),
            }
        }
        let (nodes, brokers): (Vec<_>, Vec<_>) = running.iter().partition(|it| it.parts == NODE_PARTS);
        let (of_processes, metadata, clients) = tokio::join!(
            join_all(running.iter().map(|process| reader.read_process(process))),
            reader.read_from_any(&nodes, METADATA_PARTS),
            reader.read_from_any(&brokers, CLIENT_PARTS),
        );
        let (versions, files): (Vec<_>, Vec<_>) = of_processes.into_iter().unzip();
        bundle.versions.extend(running.iter().map(|process| process.name.clone()).zip(versions));
        for (path, content) in files.into_iter().flatten().chain(metadata).chain(clients) {
            bundle.add(path, content);
        }
        if let Some(directory) = sources.log_files {
            bundle.add_log_files(directory);
        }
        bundle
    }

    /// Whether a process of the cluster has responded.
    pub fn has_responses(&self) -> bool {
        self.versions.len() > 1
    }

    /// Returns the metadata nodes, the one with the newest metadata first, and then the brokers.
    async fn find_processes(
        &mut self,
        http: &HttpClient,
        nodes: Vec<String>,
        brokers: Vec<String>,
    ) -> Vec<Process> {
        let mut nodes = survey::quorum(http, nodes.into_iter().map(|url| (None, url)).collect()).await;
        let newest = survey::newest(&nodes).map(|(_, url)| url.to_owned());
        nodes.sort_by_key(|node| Some(&node.url) != newest.as_ref());
        let registered = match &newest {
            Some(url) => api::brokers().send(http, url).await.map_err(|error| error.to_string()),
            None => Err("no metadata node has reported its status".to_owned()),
        };
        let brokers: Vec<(Option<String>, String)> = match registered {
            Ok(brokers) => {
                http.routes().add_brokers(&brokers);
                brokers.iter().map(|it| (Some(broker_name(it.broker_id)), it.url())).collect()
            }
            Err(reason) => {
                self.add("brokers that services.json does not list".to_owned(), Err(reason));
                brokers.into_iter().map(|url| (None, url)).collect()
            }
        };
        let nodes = nodes.into_iter().map(|node| Process::new(node.id.map(node_name), node.url, NODE_PARTS));
        nodes.chain(brokers.into_iter().map(|(name, url)| Process::new(name, url, BROKER_PARTS))).collect()
    }

    /// Adds the logs of the processes that have not returned them. They may show why one has ended.
    fn add_log_files(&mut self, directory: PathBuf) {
        let all = Selection { processes: Vec::new(), query: LogsQuery::default() };
        match LogFiles::open(directory, &all).and_then(|mut files| files.read(&all, LOGS_LIMIT_MAX as usize))
        {
            Ok(logs) => {
                for lines in logs {
                    let Some(first) = lines.first() else { continue };
                    self.files.entry(format!("{}/{}", first.process, LOGS.0)).or_insert_with(|| json!(lines));
                }
            }
            Err(failure) => self.add("log files".to_owned(), Err(failure.message)),
        }
    }
}

/// Paths in the archive, each with its content or the reason why it is missing.
type Files = Vec<(String, Result<Value, String>)>;

struct Reader<'a> {
    http: &'a HttpClient,
    deadline: Instant,
}

impl Reader<'_> {
    /// Returns JSON, or another text as a string.
    async fn get(&self, url: &str, path: &str, query: &str) -> Result<Value, String> {
        let call = Call::read_bytes(format!("{path}{query}"));
        let body = timeout_at(self.deadline, call.send(self.http, url)).await;
        let body =
            body.map_err(|_| format!("the {} s for the bundle have passed", COLLECT_TIMEOUT.as_secs()))?;
        let body = body.map_err(|error| error.to_string())?;
        Ok(serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into()))
    }

    /// Returns the release and the files of a process. It gets one request at a time, because it
    /// limits the concurrent listings of a user.
    async fn read_process(&self, Process { name, url, parts }: &Process) -> (String, Files) {
        let readiness = survey::readiness(self.http, url, self.http.options().request_timeout).await;
        let mut files = vec![(format!("{name}/readiness.json"), readiness.map(|it| json!(it)))];
        let document = self.get(url, routes::OPENAPI.path, "").await.unwrap_or_default();
        let version = document.pointer("/info/version").and_then(Value::as_str).unwrap_or("unknown");
        for (file, path, query) in *parts {
            files.push((format!("{name}/{file}"), self.get(url, path, query).await));
        }
        (version.to_owned(), files)
    }

    /// Reads each part from the first process that returns it.
    async fn read_from_any(&self, processes: &[&Process], parts: &[Part]) -> Files {
        let read = async |(file, path, query): &Part| {
            let mut content = Err("no process that provides it responds".to_owned());
            for Process { name, url, .. } in processes.iter().take(3) {
                content = self.get(url, path, query).await.map_err(|reason| format!("{name}: {reason}"));
                if content.is_ok() {
                    break;
                }
            }
            (format!("cluster/{file}"), content)
        };
        join_all(parts.iter().map(read)).await
    }
}
