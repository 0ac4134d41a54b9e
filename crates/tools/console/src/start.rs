//! [`start`] serves the console.

use std::{path::PathBuf, sync::Arc};

use http_server::{HttpLimits, HttpServer, KnownHosts};
use runtime::{
    Tasks,
    budget::{Budget, PoolCollector},
    memory::MemoryShare,
    open_files,
};
use transport::{Listener, Tls};

use crate::{
    Console,
    assets::Assets,
    drills::{DrillProgram, Drills},
    login::Login,
    login_attempts::LoginAttempts,
    move_runs::MoveRuns,
    observer::Observers,
    server,
    sessions::Sessions,
    upstream::Upstream,
    user_clients::KafkaClients,
};

/// Options for starting a console.
#[derive(Debug)]
pub struct ConsoleOptions {
    /// The port for browsers.
    pub listener: Listener,
    /// The host names that browsers may use.
    pub hosts: KnownHosts,
    /// The base URLs of the metadata nodes, at least one.
    pub nodes: Vec<String>,
    /// Verifies the certificates of a TLS cluster's processes. It must be
    /// [anonymous](Tls::load_anonymous), so that each request has only its sender's permissions.
    pub tls: Option<Arc<Tls>>,
    /// Whether the cluster is known to check permissions. The console then sends no requests before
    /// a browser connects, because the audit log would record them as refusals.
    pub checks_permissions: bool,
    /// Refuse all changes.
    pub is_read_only: bool,
    /// Accept passwords from remote addresses, although the connection is not encrypted.
    pub accepts_remote_logins: bool,
    /// How to start drills. Set only for a local cluster without authentication, because a drill
    /// runs with this process's permissions.
    pub drills: Option<DrillProgram>,
    /// The directory with the logs of all processes. Set only for a local cluster without
    /// authentication. Otherwise, the console requests recent lines from each process.
    pub logs: Option<PathBuf>,
    /// A directory that replaces the embedded scripts and styles, for development.
    pub assets: Option<PathBuf>,
}

/// Serves the console in tasks spawned on `tasks`.
pub fn start(options: ConsoleOptions, tasks: &Tasks) {
    let upstream = Upstream::new(options.nodes, options.tls.clone());
    // Drills and log files do not pass through the cluster, so no permission could protect them.
    let is_open = !options.checks_permissions;
    let console = Console {
        observers: Observers::new(upstream.clone(), tasks.clone()),
        upstream,
        sessions: Sessions::default(),
        login_attempts: LoginAttempts::default(),
        is_secured: options.checks_permissions || options.tls.is_some(),
        kafka_clients: KafkaClients::new(options.tls),
        moves: MoveRuns::new(tasks.clone()),
        drills: Arc::new(Drills::new(options.drills.filter(|_| is_open), tasks.clone())),
        logs: options.logs.filter(|_| is_open),
        assets: Arc::new(Assets::new(options.assets)),
        is_read_only: options.is_read_only,
        accepts_remote_logins: options.accepts_remote_logins,
        large_bodies: Budget::new("console_bodies", MemoryShare::ConsoleBodies.bytes()),
        work: Budget::new("console_work", MemoryShare::ConsoleWork.bytes()),
        shutdown: tasks.shutdown().clone(),
    };
    if is_open {
        // Start recording history before a browser connects. This is the first observer, so the
        // limit cannot be exceeded.
        let _ = console.observers.of(&Login::default());
    }
    if let Ok(address) = options.listener.local_addr() {
        tracing::info!(event = "console.started", %address, "the console is accepting connections");
    }
    // Each connection may need a second one to the cluster.
    let limits = HttpLimits::within(
        open_files::connections_max(open_files::limit()) / 2,
        MemoryShare::ConsoleConnections,
        MemoryShare::ConsoleResponses,
    );
    let upstream = console.upstream.clone();
    let http = HttpServer::new(limits).with_kafka_addresses(move || upstream.kafka_addresses());
    let console = Arc::new(console);
    let metrics = pool_metrics(&console, &http);
    http.serve(tasks, options.listener, server::router(console, metrics), options.hosts.with_links());
}

fn pool_metrics(console: &Arc<Console>, http: &HttpServer) -> Arc<PoolCollector> {
    let mut pools = PoolCollector::default();
    http.report_pools(&mut pools);
    pools.add_budget(&console.large_bodies);
    pools.add_budget(&console.work);
    let reads = console.upstream.memory().clone();
    pools.add("console_reads", move || reads.usage());
    let [for_logins, for_sessions] = [console; 2].map(Arc::clone);
    pools.add("console_logins", move || for_logins.observers.usage());
    pools.add("console_sessions", move || for_sessions.sessions.usage());
    Arc::new(pools)
}
