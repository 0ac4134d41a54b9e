//! A running cluster: its processes, its network faults and its clocks.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    process::ExitStatus,
    time::Duration,
};

use ::certificates::CertificateError;
use common::{BrokerId, Endpoint, NodeId};
use futures_util::future::join_all;
use runtime::{
    atomic_file::{self, WriteError},
    telemetry::{LogFormat, LogOptions},
};
use settings::services_json::{BrokerEntry, ClusterConfig, ConfigErrors, SecurityMode};
use thiserror::Error;

use crate::{
    Fault, FaultProxy, LaunchOptions, Observer, SkewedClock,
    certificates::{create_certificates, create_node_certificates},
    fault_proxy::{Direction, Peer},
    ports::ReservedPort,
    process::{Member, Process, ProcessError, Role, broker_name, describe_exit},
    ready::{NotReadyError, wait_until_ready},
    spec::ClusterSpec,
};

/// How long a process may take to exit after SIGTERM.
const STOP_PATIENCE: Duration = Duration::from_secs(10);

/// An error that occurred while starting or using a cluster.
#[derive(Debug, Error)]
pub enum ClusterError {
    /// A file or a port cannot be used.
    #[error("{what}: {source}")]
    Io {
        /// The failed operation.
        what: String,
        source: io::Error,
    },
    /// The services file cannot be written.
    #[error(transparent)]
    ServicesFile(#[from] WriteError),
    #[error("the configuration of the cluster is invalid:\n{0}")]
    Config(#[from] ConfigErrors),
    /// A process cannot be started or stopped.
    #[error(transparent)]
    Process(#[from] ProcessError),
    /// The certificates of an encrypted cluster cannot be created.
    #[error(transparent)]
    Certificates(#[from] CertificateError),
    /// The processes did not become ready in time.
    #[error(transparent)]
    NotReady(#[from] NotReadyError),
    /// A process exited unexpectedly.
    #[error("{name} exited with {status}; the end of its log:\n{log}")]
    Ended {
        name: String,
        /// Its exit status, in words.
        status: String,
        /// Its exit code; `None` if a signal ended it.
        code: Option<i32>,
        /// The last lines of its log.
        log: String,
    },
    #[error("the cluster has no process `{name}`; it has {known}")]
    Unknown {
        /// The requested name.
        name: String,
        /// The names of all processes.
        known: String,
    },
}

/// A cluster whose processes are children of the current process. Dropping it kills them.
#[derive(Debug)]
pub struct LocalCluster {
    launch: LaunchOptions,
    processes: Vec<Process>,
    /// The proxies in front of the metadata nodes' REST ports.
    proxies: BTreeMap<NodeId, FaultProxy>,
    /// The proxies in front of the brokers' Kafka ports.
    kafka_proxies: BTreeMap<BrokerId, FaultProxy>,
    /// The adjustable wall clocks, by process name.
    clocks: BTreeMap<String, SkewedClock>,
    _ports: Vec<ReservedPort>,
}

impl LocalCluster {
    /// Writes the cluster's `services.json` and starts its processes. Does not wait until they are
    /// ready.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be written to, no ports are free, or the program
    /// cannot be started.
    pub async fn start(spec: ClusterSpec) -> Result<Self, ClusterError> {
        let absent: Vec<u64> = spec.absent_brokers.iter().filter_map(|id| u64::try_from(id.0).ok()).collect();
        let mut cluster = Self::prepare(spec).await?;
        let is_absent = |process: &Process| {
            let member = process.member();
            member.role == Role::Broker && absent.contains(&member.id)
        };
        for process in cluster.processes.iter_mut().filter(|process| !is_absent(process)) {
            process.start().await?;
        }
        Ok(cluster)
    }

    /// Does the same as [`LocalCluster::start`], but starts no process.
    ///
    /// # Errors
    /// Returns an error if the directory cannot be written to, or no ports are free.
    pub async fn prepare(spec: ClusterSpec) -> Result<Self, ClusterError> {
        let mut ports = Vec::new();
        let mut reserve = || -> Result<u16, ClusterError> {
            let port = ReservedPort::find().map_err(|source| io_error("cannot reserve a port", source))?;
            let number = port.number();
            ports.push(port);
            Ok(number)
        };
        let mut proxies = BTreeMap::new();
        let mut nodes = Vec::new();
        for id in 1..=spec.nodes {
            let port = reserve()?;
            let mut url_port = port;
            if spec.fault_proxies {
                let proxy = FaultProxy::start(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).await;
                let proxy = proxy.map_err(|source| io_error("cannot start a fault proxy", source))?;
                url_port = proxy.address().port();
                proxies.insert(NodeId(id), proxy);
            }
            nodes.push((id, port, Endpoint::new(&spec.host, url_port).url()));
        }
        let mut brokers = Vec::new();
        for id in (101..).take(usize::try_from(spec.brokers).unwrap_or_default()) {
            brokers.push((id, reserve()?, reserve()?));
        }
        let mut kafka_proxies = BTreeMap::new();
        for (id, _, kafka_port) in brokers.iter().filter(|_| spec.fault_proxies) {
            let proxy = FaultProxy::start_kafka(SocketAddr::from((Ipv4Addr::LOCALHOST, *kafka_port))).await;
            let proxy = proxy.map_err(|source| io_error("cannot start a fault proxy", source))?;
            kafka_proxies.insert(BrokerId(*id), proxy);
        }
        let config = spec.config(&nodes, &brokers);
        if spec.security != SecurityMode::Off {
            create_certificates(&config)?;
        }
        let settings = spec.settings;
        let variables = spec.variables;
        let skewed_clocks = spec.skewed_clocks;
        let format = if spec.json_logs { LogFormat::Json } else { LogFormat::Text };
        let launch = LaunchOptions {
            program: spec.program,
            services_file: spec.directory.join("services.json"),
            directory: spec.directory,
            config,
            secrets: Vec::new(),
            log: LogOptions { format, ..LogOptions::default() },
            echo: None,
        };
        let mut cluster = Self { proxies, kafka_proxies, _ports: ports, ..Self::launch(launch)? };
        cluster.add_broker_args(&settings);
        for process in &mut cluster.processes {
            for (name, value) in &variables {
                process.set_variable(name, value);
            }
        }
        let brokers =
            cluster.processes.iter_mut().filter(|it| spec.slow_disks && it.member().role == Role::Broker);
        for process in brokers {
            let file = sync_delay_file(&cluster.launch.directory, process.name());
            process.set_variable("DMQ_DRILL_SYNC_DELAY_FILE", file);
        }
        if skewed_clocks {
            cluster.add_clocks()?;
        }
        Ok(cluster)
    }

    /// Gives each process its own wall clock.
    fn add_clocks(&mut self) -> Result<(), ClusterError> {
        let directory = self.launch.directory.join("clocks");
        for process in &mut self.processes {
            let clock = SkewedClock::new(directory.join(process.name()))
                .map_err(|source| io_error("cannot change the clocks of processes", source))?;
            for (name, value) in clock.variables() {
                process.set_variable(name, value);
            }
            self.clocks.insert(process.name().to_owned(), clock);
        }
        Ok(())
    }

    /// Offsets the wall clock of a process from the correct time by `difference`, such as `+10d` or
    /// `+0`.
    ///
    /// # Errors
    /// Returns an error if the cluster was started without [`ClusterSpec::skewed_clocks`], or the
    /// clock's file cannot be written.
    pub fn set_clock(&self, name: &str, difference: &str) -> Result<(), ClusterError> {
        let clock = self.clocks.get(name).ok_or_else(|| ClusterError::Unknown {
            name: name.to_owned(),
            known: self.clocks.keys().cloned().collect::<Vec<_>>().join(", "),
        })?;
        clock.set(difference).map_err(|source| io_error(&format!("cannot set the clock of {name}"), source))
    }

    /// Adds settings and advertised ports to the arguments of all brokers.
    fn add_broker_args(&mut self, settings: &[String]) {
        for process in self.processes.iter_mut().filter(|process| process.member().role == Role::Broker) {
            for setting in settings {
                process.add_arg("--set");
                process.add_arg(setting);
            }
            let id = i32::try_from(process.member().id).map(BrokerId);
            if let Some(proxy) = id.ok().and_then(|id| self.kafka_proxies.get(&id)) {
                process.add_arg("--advertised-kafka-port");
                process.add_arg(proxy.address().port().to_string());
            }
        }
    }

    /// Creates a configured cluster without starting it, and writes its services file.
    ///
    /// # Errors
    /// Returns an error if the configuration is invalid, or the directory cannot be written to.
    pub fn launch(launch: LaunchOptions) -> Result<Self, ClusterError> {
        launch.config.check()?;
        let create = |directory: &Path| {
            runtime::private_directory::create(directory)
                .map_err(|source| io_error(&format!("cannot create {}", directory.display()), source))
        };
        create(&launch.directory)?;
        write_services_file(&launch)?;
        let processes = launch.processes();
        let proxies = BTreeMap::new();
        let kafka_proxies = BTreeMap::new();
        let clocks = BTreeMap::new();
        Ok(Self { launch, processes, proxies, kafka_proxies, clocks, _ports: Vec::new() })
    }

    /// Adds a broker to the configuration and to the services file. Does not start it. Creates its
    /// certificate if the cluster is encrypted.
    ///
    /// # Errors
    /// Returns an error if the resulting configuration is invalid, or a file cannot be written.
    pub fn add_broker(&mut self, broker: BrokerEntry) -> Result<(), ClusterError> {
        let mut launch = self.launch.clone();
        launch.config.brokers.push(broker.clone());
        launch.config.check()?;
        if launch.config.security.mode != SecurityMode::Off {
            let metadata_nodes = Vec::new();
            let brokers = vec![broker];
            create_node_certificates(&ClusterConfig { metadata_nodes, brokers, ..launch.config.clone() })?;
        }
        write_services_file(&launch)?;
        if let Some(added) = launch.processes().pop() {
            // Drop any stale entry left by an earlier removal of this broker.
            self.processes.retain(|process| process.name() != added.name());
            self.processes.push(added);
        }
        self.launch = launch;
        Ok(())
    }

    /// Removes a broker from the configuration and from the services file. Does not stop it.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn forget_broker(&mut self, name: &str) -> Result<(), ClusterError> {
        let mut launch = self.launch.clone();
        launch.config.brokers.retain(|broker| broker_name(broker.id) != name);
        write_services_file(&launch)?;
        self.launch = launch;
        Ok(())
    }

    /// Starts all processes that are not running. Does not wait until they are ready.
    ///
    /// # Errors
    /// Returns an error if the program cannot be started.
    pub async fn start_all(&mut self) -> Result<(), ClusterError> {
        for process in self.processes.iter_mut().filter(|process| process.pid().is_none()) {
            process.start().await?;
        }
        Ok(())
    }

    /// Starts all processes with this role that are not running. Does not wait until they are
    /// ready.
    ///
    /// # Errors
    /// Returns an error if the program cannot be started.
    pub async fn start_role(&mut self, role: Role) -> Result<(), ClusterError> {
        let idle = |process: &&mut Process| process.member().role == role && process.pid().is_none();
        for process in self.processes.iter_mut().filter(idle) {
            process.start().await?;
        }
        Ok(())
    }

    /// Waits until every running process is ready. Returns how long that took.
    ///
    /// # Errors
    /// Returns an error if a process exits, or is not ready within `deadline`.
    pub async fn wait_until_ready(&mut self, deadline: Duration) -> Result<Duration, ClusterError> {
        let running = self.processes.iter().filter(|process| process.pid().is_some());
        let urls: Vec<String> = running.map(|process| process.member().url).collect();
        tokio::select! {
            waited = wait_until_ready(&urls, deadline) => Ok(waited?),
            (name, status) = self.next_exit() => {
                let process = self.process_mut(&name)?;
                process.flush_log().await;
                let log = process.log_tail(20);
                Err(ClusterError::Ended { name, status: describe_exit(status), code: status.code(), log })
            }
        }
    }

    /// Waits until a process exits. Never resolves if none is running.
    pub async fn next_exit(&mut self) -> (String, ExitStatus) {
        let running = self.processes.iter_mut().filter(|process| process.pid().is_some());
        let exits: Vec<_> = running
            .map(|process| {
                Box::pin(async move {
                    let name = process.name().to_owned();
                    (name, process.wait_for_exit().await)
                })
            })
            .collect();
        if !exits.is_empty()
            && let ((name, Ok(status)), _, _) = futures_util::future::select_all(exits).await
        {
            return (name, status);
        }
        std::future::pending().await
    }

    /// Returns the processes that have exited and that [`LocalCluster::next_exit`] has not reported
    /// yet. Does not wait.
    pub fn take_exited(&mut self) -> Vec<(String, ExitStatus)> {
        let ended = self.processes.iter_mut().filter_map(|process| {
            let status = process.try_exit_status()?;
            Some((process.name().to_owned(), status))
        });
        ended.collect()
    }

    pub fn config(&self) -> &ClusterConfig {
        &self.launch.config
    }

    /// The program that the processes were created with.
    pub fn program(&self) -> &Path {
        &self.launch.program
    }

    /// The directory that holds the cluster's data and logs.
    pub fn directory(&self) -> &Path {
        &self.launch.directory
    }

    /// The path of the cluster's `services.json`.
    pub fn services_file(&self) -> PathBuf {
        self.launch.services_file.clone()
    }

    /// All members, the metadata nodes first.
    pub fn members(&self) -> Vec<Member> {
        self.processes.iter().map(Process::member).collect()
    }

    /// Base URLs of the metadata nodes, by id.
    pub fn node_urls(&self) -> Vec<String> {
        let members = self.members().into_iter();
        members.filter(|member| member.role == Role::Metadata).map(|member| member.url).collect()
    }

    /// An external observer of the metadata nodes.
    pub fn observer(&self) -> Observer {
        let nodes = self.members().into_iter().filter(|member| member.role == Role::Metadata);
        Observer::new(nodes.map(|member| (NodeId(member.id), member.url)).collect())
    }

    /// Finds a process by its name.
    ///
    /// # Errors
    /// Returns an error if the name is unknown.
    pub fn process(&self, name: &str) -> Result<&Process, ClusterError> {
        self.processes.iter().find(|process| process.name() == name).ok_or_else(|| self.unknown(name))
    }

    /// Finds a process by its name, to start or stop it.
    ///
    /// # Errors
    /// Returns an error if the name is unknown.
    pub fn process_mut(&mut self, name: &str) -> Result<&mut Process, ClusterError> {
        let unknown = self.unknown(name);
        self.processes.iter_mut().find(|process| process.name() == name).ok_or(unknown)
    }

    fn unknown(&self, name: &str) -> ClusterError {
        let known: Vec<&str> = self.processes.iter().map(Process::name).collect();
        ClusterError::Unknown { name: name.to_owned(), known: known.join(", ") }
    }

    /// Whether network faults can be injected into this cluster.
    pub fn has_fault_proxies(&self) -> bool {
        !self.proxies.is_empty()
    }

    /// Breaks the network between `node` and all other metadata nodes, in both directions. Clients
    /// still reach it.
    pub fn isolate(&self, node: NodeId, fault: Fault) {
        for (to, proxy) in &self.proxies {
            for from in self.proxies.keys() {
                if from != to && (*from == node || *to == node) {
                    proxy.set(*from, fault);
                }
            }
        }
    }

    /// Breaks the network between a broker and all metadata nodes. Clients and other brokers still
    /// reach it.
    pub fn isolate_broker(&self, broker: BrokerId, fault: Fault) {
        for proxy in self.proxies.values() {
            proxy.set_broker(broker, fault);
        }
    }

    /// Breaks the network between two brokers in one direction. Neither requests nor responses from
    /// `from` reach `to`. Clients still reach both.
    pub fn block_traffic(&self, from: BrokerId, to: BrokerId, fault: Fault) {
        if let Some(proxy) = self.kafka_proxies.get(&to) {
            proxy.set_direction(Peer::Broker(from), Direction::Requests, fault);
        }
        if let Some(proxy) = self.kafka_proxies.get(&from) {
            proxy.set_direction(Peer::Broker(to), Direction::Responses, fault);
        }
    }

    /// Ends all network faults.
    pub fn heal(&self) {
        for proxy in self.proxies.values().chain(self.kafka_proxies.values()) {
            proxy.heal();
        }
    }

    /// Stops all processes, the brokers first so that they can unregister. Kills those that do not
    /// exit in time.
    ///
    /// # Errors
    /// Returns an error if a process had to be killed.
    pub async fn stop(mut self) -> Result<(), ClusterError> {
        let ends = self.stop_all().await;
        // Return only the first error. Dropping `self` kills the remaining processes.
        ends.into_iter()
            .filter_map(|(_, end)| end.err())
            .next_back()
            .map_or(Ok(()), |error| Err(error.into()))
    }

    /// Stops all processes like [`LocalCluster::stop`]. Returns the exit status of each process
    /// that was running.
    pub async fn stop_all(&mut self) -> Vec<(String, Result<ExitStatus, ProcessError>)> {
        let mut ends = Vec::new();
        for role in [Role::Broker, Role::Metadata] {
            let running = |process: &&mut Process| process.member().role == role && process.pid().is_some();
            let stopping = self.processes.iter_mut().filter(running).map(async |process| {
                let end = process.terminate(STOP_PATIENCE).await;
                process.flush_log().await;
                (process.name().to_owned(), end)
            });
            ends.extend(join_all(stopping).await);
        }
        ends
    }
}

/// Writes the configuration to the file that the processes read.
fn write_services_file(launch: &LaunchOptions) -> Result<(), WriteError> {
    let nodes = &launch.config.metadata_nodes;
    let has_secret = nodes.iter().any(|node| node.database.to_string() != node.database.expose());
    let mode = if has_secret { 0o600 } else { 0o644 };
    atomic_file::replace(&launch.services_file, launch.config.to_json().as_bytes(), mode)
}

/// Returns the file whose content delays each sync of a broker, in milliseconds. See
/// [`ClusterSpec::slow_disks`].
pub fn sync_delay_file(directory: &Path, process: &str) -> PathBuf {
    directory.join(format!("{process}.sync-delay"))
}

fn io_error(what: &str, source: io::Error) -> ClusterError {
    ClusterError::Io { what: what.to_owned(), source }
}
