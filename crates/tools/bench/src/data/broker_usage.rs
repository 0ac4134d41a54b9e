//! CPU time and memory of brokers on this machine. Their processes are found by the ports on which
//! they listen.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use common::endpoint::is_loopback;
use drill::peak_memory_bytes;
use kafka_client::Cluster;
use runtime::metrics::ProcessMetrics;
use serde::Serialize;
use tokio::time::Instant;

const BYTES_PER_MIB: f64 = 1024.0 * 1024.0;

/// The resource usage of the brokers at the start of a measurement.
pub struct UsageSampler {
    begun: Instant,
    /// Broker id, process id and usage.
    brokers: Vec<(i32, u32, ProcessMetrics)>,
}

/// The resources that a broker used during a measurement.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerUsage {
    pub broker: i32,
    /// The broker's process id.
    pub pid: u32,
    pub cpu_seconds: f64,
    /// CPU time as a percentage of one core.
    pub cpu_percent: f64,
    /// Resident memory at the end.
    pub memory_mib: f64,
    /// Maximum resident memory since the process started.
    pub peak_mib: f64,
}

impl UsageSampler {
    /// Samples the brokers that run on this machine.
    pub fn start(cluster: &Cluster) -> Self {
        let ports = listening_ports();
        let pids = find_pids(ports.values().copied().collect());
        let brokers =
            cluster.metadata().brokers.into_iter().filter(|(_, address)| is_loopback(&address.host));
        let brokers = brokers.filter_map(|(id, address)| {
            let pid = *pids.get(ports.get(&address.port)?)?;
            Some((id.0, pid, ProcessMetrics::read(Some(pid))?))
        });
        Self { begun: Instant::now(), brokers: brokers.collect() }
    }

    /// Returns the usage since the start.
    pub fn finish(&self) -> Vec<BrokerUsage> {
        let seconds = self.begun.elapsed().as_secs_f64().max(1e-9);
        let brokers = self.brokers.iter().filter_map(|(broker, pid, before)| {
            let now = ProcessMetrics::read(Some(*pid))?;
            let cpu_seconds = now.cpu_seconds - before.cpu_seconds;
            let memory_mib = now.resident_memory_bytes as f64 / BYTES_PER_MIB;
            Some(BrokerUsage {
                broker: *broker,
                pid: *pid,
                cpu_seconds,
                cpu_percent: 100.0 * cpu_seconds / seconds,
                memory_mib,
                peak_mib: peak_memory_bytes(*pid).map_or(memory_mib, |bytes| bytes as f64 / BYTES_PER_MIB),
            })
        });
        brokers.collect()
    }
}

/// The inodes of all listening TCP sockets, by port.
fn listening_ports() -> BTreeMap<u16, u64> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"];
    let texts = tables.iter().filter_map(|table| fs::read_to_string(table).ok());
    texts.flat_map(|text| text.lines().filter_map(parse_listening).collect::<Vec<_>>()).collect()
}

/// Parses a line of `/proc/net/tcp`. Returns port and inode if the socket is listening.
fn parse_listening(line: &str) -> Option<(u16, u64)> {
    const LISTEN: &str = "0A";
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, port) = fields.get(1)?.rsplit_once(':')?;
    (*fields.get(3)? == LISTEN).then_some(())?;
    Some((u16::from_str_radix(port, 16).ok()?, fields.get(9)?.parse().ok()?))
}

/// Finds the processes that own these sockets. Omits processes of other users, whose file
/// descriptors this process cannot read.
fn find_pids(sockets: BTreeSet<u64>) -> BTreeMap<u64, u32> {
    let mut found = BTreeMap::new();
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    for process in processes {
        let Some(pid) = process.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        for file in fs::read_dir(process.path().join("fd")).into_iter().flatten().flatten() {
            let target = fs::read_link(file.path()).unwrap_or_default();
            let socket = target.to_str().and_then(|target| target.strip_prefix("socket:["));
            let inode = socket.and_then(|inode| inode.strip_suffix(']')?.parse().ok());
            if let Some(inode) = inode.filter(|inode| sockets.contains(inode)) {
                found.insert(inode, pid);
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_found_by_its_port() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let ports = listening_ports();
        let pids = find_pids(ports.values().copied().collect());
        let pid = ports.get(&port).and_then(|socket| pids.get(socket));
        assert_eq!(pid, Some(&std::process::id()));
    }
}
