//! The cluster under test, and the faults that can be injected into it.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use common::{BrokerId, NodeId};
use explain::history::{DrillRecord, DrillResult};
use http_api::kv::PutKeyRequest;
use local_cluster::{
    ClusterSpec, ControlClient, ControlError, Fault, LocalCluster, Member, Observer, Role,
    process::describe_exit, wait_for, wait_until_ready,
};
use metadata_client::api;
use nix::sys::signal::Signal;
use runtime::services_json::{self, UP_SERVICES_FILE};
use settings::services_json::{SecurityMode, TimingProfile};
use tempfile::TempDir;
use transport::Tls;

use crate::{client::patient_client, error::DrillError, timeouts::Timeouts, topics};

pub use local_cluster::process::{broker_name, node_name};
/// How long a process may take to exit.
const EXIT_DEADLINE: Duration = Duration::from_secs(15);

/// How long the processes may take to become ready.
const READY_DEADLINE: Duration = Duration::from_secs(60);

/// The direction of traffic to block between a broker and its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlockedTraffic {
    /// Both directions.
    Both,
    /// Everything that the broker sends.
    Outgoing,
    /// Everything that the peers send to the broker.
    Incoming,
}

/// A cluster for drills.
pub enum DrillCluster {
    /// Started for this drill. Dropping it removes its files.
    Temporary {
        /// Its processes.
        cluster: Box<LocalCluster>,
        /// Its files; `None` if they are kept.
        directory: Option<TempDir>,
    },
    /// Run by `dmq up`.
    Running {
        /// Controls its processes.
        control: ControlClient,
        /// The names of the processes that the drill has stopped or paused.
        victims: BTreeSet<String>,
    },
}

impl DrillCluster {
    /// Starts a cluster from the current executable in a temporary directory and waits until it is
    /// ready. `configure` may change its specification. If the cluster has certificates, this
    /// process uses those of its administrator from now on.
    ///
    /// # Errors
    /// Returns an error if the cluster does not become ready. Its files are then kept.
    pub async fn temporary(configure: impl FnOnce(&mut ClusterSpec)) -> Result<Self, DrillError> {
        let directory = tempfile::Builder::new().prefix("dmq-drill-").tempdir()?;
        let mut spec = ClusterSpec::new(std::env::current_exe()?, directory.path());
        configure(&mut spec);
        let mut cluster = LocalCluster::start(spec).await.map_err(DrillError::failed)?;
        let security = &cluster.config().security;
        if security.mode != SecurityMode::Off {
            let tls =
                Tls::load(security.mode, Path::new(&security.directory), None).map_err(DrillError::failed)?;
            if !transport::install(Arc::new(tls)) {
                return Err(DrillError::usage(
                    "this process already uses the certificates of another cluster",
                ));
            }
        }
        let ready = cluster.wait_until_ready(READY_DEADLINE).await;
        let mut cluster = Self::Temporary { cluster: Box::new(cluster), directory: Some(directory) };
        match ready {
            Ok(_) => Ok(cluster),
            Err(error) => {
                let kept = cluster.keep_files();
                Err(DrillError::failed(format!("{error}\nits files are kept in {}", kept.display())))
            }
        }
    }

    /// The cluster that `dmq up` runs with this data directory.
    ///
    /// # Errors
    /// Returns an error if none is running, or one of its processes is down.
    pub fn running(directory: &Path) -> Result<Self, DrillError> {
        let control = ControlClient::open(directory).map_err(DrillError::usage)?;
        let members = control.state().map_err(DrillError::failed)?.members;
        if let Some(down) = members.iter().find(|member| member.pid.is_none()) {
            return Err(DrillError::failed(format!(
                "cannot run the drill because {} is down; see its log {}",
                down.name,
                down.log.display()
            )));
        }
        Ok(Self::Running { control, victims: BTreeSet::new() })
    }

    /// All members, with their current process ids.
    pub fn members(&self) -> Result<Vec<Member>, DrillError> {
        match self {
            Self::Temporary { cluster, .. } => Ok(cluster.members()),
            Self::Running { control, .. } => Ok(control.state().map_err(DrillError::failed)?.members),
        }
    }

    /// An external observer of the metadata nodes.
    ///
    /// # Errors
    /// Returns an error if the cluster no longer runs.
    pub fn observer(&self) -> Result<Observer, DrillError> {
        let nodes = self.members()?.into_iter().filter(|member| member.role == Role::Metadata);
        Ok(Observer::new(nodes.map(|member| (NodeId(member.id), member.url)).collect()))
    }

    /// The timing profile of the metadata nodes, or the default one if it cannot be read.
    pub fn profile(&self) -> TimingProfile {
        match self {
            Self::Temporary { cluster, .. } => cluster.config().profile,
            Self::Running { control, .. } => services_json::load(&control.directory().join(UP_SERVICES_FILE))
                .map_or(TimingProfile::Local, |config| config.profile),
        }
    }

    /// The timeouts that suit the cluster's profile.
    pub(crate) fn timeouts(&self) -> Timeouts {
        Timeouts::of(self.profile())
    }

    pub fn brokers(&self) -> Result<Vec<BrokerId>, DrillError> {
        let brokers = self.members()?.into_iter().filter(|member| member.role == Role::Broker);
        Ok(brokers.filter_map(|member| i32::try_from(member.id).ok().map(BrokerId)).collect())
    }

    pub fn broker_urls(&self) -> Result<Vec<String>, DrillError> {
        let brokers = self.members()?.into_iter().filter(|member| member.role == Role::Broker);
        Ok(brokers.map(|member| member.url).collect())
    }

    /// Sends SIGKILL and waits until the process has ended.
    pub async fn kill(&mut self, name: &str) -> Result<(), DrillError> {
        self.end(name, Signal::SIGKILL).await.map(drop)
    }

    /// Sends SIGTERM and waits until the process has ended. Returns its exit status if it is known.
    pub async fn terminate(&mut self, name: &str) -> Result<Option<String>, DrillError> {
        self.end(name, Signal::SIGTERM).await
    }

    async fn end(&mut self, name: &str, signal: Signal) -> Result<Option<String>, DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                let process = cluster.process_mut(name).map_err(DrillError::failed)?;
                let status = match signal {
                    Signal::SIGKILL => process.kill().await,
                    _ => process.terminate(EXIT_DEADLINE).await,
                };
                Ok(Some(describe_exit(status.map_err(DrillError::failed)?)))
            }
            Self::Running { control, victims } => {
                victims.insert(name.to_owned());
                let stopped = match signal {
                    Signal::SIGKILL => control.kill(name).await,
                    _ => control.terminate(name).await,
                };
                stopped.map(|()| None).map_err(DrillError::failed)
            }
        }
    }

    /// Sends SIGSTOP.
    pub fn pause(&mut self, name: &str) -> Result<(), DrillError> {
        self.signal(name, Signal::SIGSTOP)
    }

    /// Sends SIGCONT.
    pub fn resume(&mut self, name: &str) -> Result<(), DrillError> {
        self.signal(name, Signal::SIGCONT)
    }

    fn signal(&mut self, name: &str, signal: Signal) -> Result<(), DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                let process = cluster.process(name).map_err(DrillError::failed)?;
                process.signal(signal).map_err(DrillError::failed)
            }
            Self::Running { control, victims } => {
                victims.insert(name.to_owned());
                control.signal(name, signal).map_err(DrillError::failed)
            }
        }
    }

    /// Starts a process that has exited. Does not wait until it is ready.
    pub async fn start(&mut self, name: &str) -> Result<(), DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                let process = cluster.process_mut(name).map_err(DrillError::failed)?;
                process.start().await.map(drop).map_err(DrillError::failed)
            }
            Self::Running { control, .. } => control.start(name).await.map(drop).map_err(DrillError::failed),
        }
    }

    /// The program with which a temporary cluster was created.
    pub fn program(&self) -> Result<&Path, DrillError> {
        match self {
            Self::Temporary { cluster, .. } => Ok(cluster.program()),
            Self::Running { .. } => {
                Err(DrillError::usage("this drill replaces programs: run it with --ephemeral"))
            }
        }
    }

    /// Sets the program that a process of a temporary cluster runs at its next start.
    pub fn set_program(&mut self, name: &str, program: &Path) -> Result<(), DrillError> {
        self.program()?;
        if let Self::Temporary { cluster, .. } = self {
            cluster.process_mut(name).map_err(DrillError::failed)?.set_program(program.to_owned());
        }
        Ok(())
    }

    /// The directory with the certificates of a temporary cluster.
    pub fn security_directory(&self) -> Result<PathBuf, DrillError> {
        match self {
            Self::Temporary { cluster, .. } => Ok(PathBuf::from(&cluster.config().security.directory)),
            Self::Running { .. } => {
                Err(DrillError::usage("this drill attacks a cluster: run it with --ephemeral"))
            }
        }
    }

    /// The data directories of a broker in a temporary cluster.
    pub fn data_directories(&self, broker: BrokerId) -> Result<Vec<PathBuf>, DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                let brokers = cluster.config().brokers.iter().filter(|entry| entry.id == broker);
                Ok(brokers.flat_map(|entry| entry.data_dirs()).map(PathBuf::from).collect())
            }
            Self::Running { .. } => {
                Err(DrillError::usage("this drill deletes data: run it with --ephemeral"))
            }
        }
    }

    /// The directory for files that help to diagnose a failed run.
    pub(crate) fn evidence_directory(&self) -> PathBuf {
        match self {
            Self::Temporary { cluster, .. } => cluster.directory().to_owned(),
            Self::Running { .. } => std::env::temp_dir(),
        }
    }

    /// Resumes or starts every process of a running cluster. A temporary cluster needs no repair.
    ///
    /// # Errors
    /// Returns an error if a process cannot be started.
    pub async fn repair(&mut self) -> Result<(), DrillError> {
        let Self::Running { control, .. } = self else { return Ok(()) };
        let repaired = wait_for("every process runs again", EXIT_DEADLINE, async || {
            for member in control.state()?.members {
                match member.pid {
                    Some(_) => control.signal(&member.name, Signal::SIGCONT)?,
                    None => drop(control.start(&member.name).await?),
                }
            }
            Ok::<(), ControlError>(())
        });
        repaired.await.map_err(DrillError::failed)
    }

    /// The names of the topics that drills have created.
    ///
    /// # Errors
    /// Returns an error if the controller does not respond.
    pub async fn drill_topics(&self) -> Result<Vec<String>, DrillError> {
        let all = patient_client(&self.observer()?).call(&api::topics()).await?;
        let names = all.into_iter().map(|topic| topic.topic_name.to_string());
        Ok(names.filter(|name| topics::is_of_drill(name)).collect())
    }

    /// Deletes the topics of an interrupted drill. `earlier` are those that existed before it.
    ///
    /// # Errors
    /// Returns an error if the controller does not respond.
    pub async fn delete_drill_topics(&self, earlier: &[String]) -> Result<(), DrillError> {
        let client = patient_client(&self.observer()?);
        // Requests from the workloads that are still in flight can create and delete topics.
        let gone = wait_for("the topics of the drill are deleted", EXIT_DEADLINE, async || {
            let mut own = self.drill_topics().await.map_err(|error| error.to_string())?;
            own.retain(|name| !earlier.contains(name));
            for name in &own {
                // Ignore errors: if the topic still exists, the next attempt finds it again.
                let _ = topics::delete(&client, name).await;
            }
            if own.is_empty() { Ok(()) } else { Err(format!("topics {own:?} still existed")) }
        });
        gone.await.map_err(DrillError::failed)
    }

    /// Stores the result of a drill that began at `started_at`, in Unix milliseconds. The history
    /// of the metadata then shows the drill as one row. A temporary cluster needs no record.
    ///
    /// # Errors
    /// Returns an error if the controller does not store the record.
    pub async fn record(&self, name: String, result: DrillResult, started_at: u64) -> Result<(), DrillError> {
        let Self::Running { victims, .. } = self else { return Ok(()) };
        let observer = self.observer()?;
        let record = DrillRecord {
            name,
            result,
            started_at,
            ended_at: runtime::clock::unix_ms(),
            brokers: self.brokers()?.into_iter().filter(|id| victims.contains(&broker_name(*id))).collect(),
            nodes: observer.nodes().filter(|id| victims.contains(&node_name(*id))).collect(),
        };
        let request = PutKeyRequest {
            value: serde_json::value::to_raw_value(&record).map_err(DrillError::failed)?,
            if_revision: None,
            session: None,
            ttl_ms: Some(DrillRecord::TTL_MS),
            max_wait_ms: None,
        };
        patient_client(&observer).call(&api::kv::put(&record.key(), &request)).await?;
        Ok(())
    }

    /// Waits until every member is ready.
    pub async fn wait_until_ready(&mut self) -> Result<(), DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                cluster.wait_until_ready(READY_DEADLINE).await.map(drop).map_err(DrillError::failed)
            }
            Self::Running { control, .. } => {
                let members = control.state().map_err(DrillError::failed)?.members;
                let urls: Vec<String> = members.into_iter().map(|member| member.url).collect();
                wait_until_ready(&urls, READY_DEADLINE).await.map(drop).map_err(DrillError::failed)
            }
        }
    }

    /// Returns the local cluster, provided that it has fault proxies for injecting network faults.
    fn with_fault_proxies(&self) -> Result<&LocalCluster, DrillError> {
        match self {
            Self::Temporary { cluster, .. } if cluster.has_fault_proxies() => Ok(cluster),
            _ => Err(DrillError::usage("this drill breaks the network: run it with --ephemeral")),
        }
    }

    /// Disconnects a metadata node from the other nodes. Clients and brokers still reach it.
    pub fn disconnect_node(&self, node: NodeId) -> Result<(), DrillError> {
        self.with_fault_proxies()?.isolate(node, Fault::Silence);
        Ok(())
    }

    /// Disconnects a broker from the metadata nodes.
    pub fn disconnect_from_controllers(&self, broker: BrokerId) -> Result<(), DrillError> {
        self.with_fault_proxies()?.isolate_broker(broker, Fault::Silence);
        Ok(())
    }

    /// Blocks traffic between a broker and all other brokers.
    pub fn block_peers(&self, broker: BrokerId, blocked: BlockedTraffic) -> Result<(), DrillError> {
        let cluster = self.with_fault_proxies()?;
        for peer in self.brokers()?.into_iter().filter(|peer| *peer != broker) {
            if blocked != BlockedTraffic::Incoming {
                cluster.block_traffic(broker, peer, Fault::Silence);
            }
            if blocked != BlockedTraffic::Outgoing {
                cluster.block_traffic(peer, broker, Fault::Silence);
            }
        }
        Ok(())
    }

    /// Ends all network faults.
    pub fn heal(&self) {
        if let Self::Temporary { cluster, .. } = self {
            cluster.heal();
        }
    }

    /// Returns the file that delays each sync of a broker by its content, in milliseconds.
    pub(crate) fn sync_delay_file(&self, broker: BrokerId) -> Result<PathBuf, DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                Ok(local_cluster::sync_delay_file(cluster.directory(), &broker_name(broker)))
            }
            Self::Running { .. } => {
                Err(DrillError::usage("this drill slows down a disk: run it with --ephemeral"))
            }
        }
    }

    /// Skews the wall clock of a process; see [`LocalCluster::set_clock`].
    pub fn set_clock(&self, name: &str, difference: &str) -> Result<(), DrillError> {
        match self {
            Self::Temporary { cluster, .. } => {
                cluster.set_clock(name, difference).map_err(DrillError::failed)
            }
            Self::Running { .. } => {
                Err(DrillError::usage("this drill changes clocks: run it with --ephemeral"))
            }
        }
    }

    /// Processes of a temporary cluster that exited unexpectedly, with their exit status.
    pub fn take_exited(&mut self) -> Vec<(String, String)> {
        match self {
            Self::Temporary { cluster, .. } => {
                let exited = cluster.take_exited().into_iter();
                exited.map(|(name, status)| (name, describe_exit(status))).collect()
            }
            Self::Running { .. } => Vec::new(),
        }
    }

    /// Keeps the files of a temporary cluster. Returns their directory.
    pub fn keep_files(&mut self) -> PathBuf {
        match self {
            Self::Temporary { cluster, directory } => {
                if let Some(directory) = directory.take() {
                    let _ = directory.keep();
                }
                cluster.directory().to_owned()
            }
            Self::Running { .. } => PathBuf::new(),
        }
    }

    pub fn describe(&self) -> Result<String, DrillError> {
        let members = self.members()?;
        let count = |role| members.iter().filter(|member| member.role == role).count();
        let kind = match self {
            Self::Temporary { .. } => "a temporary cluster",
            Self::Running { .. } => "the running cluster",
        };
        Ok(format!("{kind} of {} metadata nodes and {} brokers", count(Role::Metadata), count(Role::Broker)))
    }
}

/// Returns the most resident memory that a process has had, in bytes. `None` without `/proc`.
pub fn peak_memory_bytes(pid: u32) -> Option<usize> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.split_whitespace().next()?.parse::<usize>().ok().map(|kib| kib << 10)
}
