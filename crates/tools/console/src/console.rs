//! [`start`] serves the console. [`Console`] is the state that all requests share.

use std::{path::PathBuf, sync::Arc};

use axum::http::{Method, StatusCode};
use http_api::{ErrorCode, Problem};
use http_server::{HttpLimits, HttpServer, KnownHosts};
use runtime::{
    Shutdown, Tasks,
    budget::{Budget, PoolCollector, memory_limit},
    metrics::Metrics,
    open_files,
};
use serde::de::DeserializeOwned;
use transport::{Listener, Tls};

use crate::{
    assets::Assets,
    drills::{DrillProgram, Drills},
    forward,
    login::Login,
    login_attempts::LoginAttempts,
    moves::MoveRuns,
    observer::Observers,
    server,
    sessions::Sessions,
    upstream::{Upstream, UpstreamError},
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
    /// [anonymous](Tls::load_anonymous), because each request has only the permissions of the user
    /// who sent it.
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

/// The state that all requests share.
#[derive(Debug)]
pub(crate) struct Console {
    pub(crate) upstream: Upstream,
    pub(crate) observers: Observers,
    pub(crate) sessions: Sessions,
    pub(crate) login_attempts: Arc<LoginAttempts>,
    pub(crate) kafka_clients: KafkaClients,
    pub(crate) moves: MoveRuns,
    pub(crate) drills: Drills,
    pub(crate) logs: Option<PathBuf>,
    pub(crate) assets: Assets,
    pub(crate) is_read_only: bool,
    pub(crate) accepts_remote_logins: bool,
    /// The memory of large request bodies.
    pub(crate) large_bodies: Budget,
    pub(crate) shutdown: Shutdown,
}

/// Serves the console in tasks spawned on `tasks`.
pub fn start(options: ConsoleOptions, tasks: &Tasks) {
    let upstream = Upstream::new(options.nodes, options.tls.clone());
    let login_attempts = Arc::<LoginAttempts>::default();
    let console = Console {
        observers: Observers::new(upstream.clone(), Arc::clone(&login_attempts), tasks.clone()),
        upstream,
        sessions: Sessions::default(),
        login_attempts,
        kafka_clients: KafkaClients::new(options.tls),
        moves: MoveRuns::new(tasks.clone()),
        drills: Drills::new(options.drills, tasks.clone()),
        logs: options.logs,
        assets: Assets::new(options.assets),
        is_read_only: options.is_read_only,
        accepts_remote_logins: options.accepts_remote_logins,
        large_bodies: Budget::new("console_bodies", forward::BODIES_BYTES_MAX.min(memory_limit() / 4)),
        shutdown: tasks.shutdown().clone(),
    };
    if !options.checks_permissions {
        // Start recording history before a browser connects. This is the first observer, so the
        // limit cannot be exceeded.
        let _ = console.observers.of(&Login::default());
    }
    if let Ok(address) = options.listener.local_addr() {
        tracing::info!(event = "console.started", %address, "the console is accepting connections");
    }
    // Each connection may need a second one to the cluster.
    let limits = HttpLimits::within(open_files::connections_max(open_files::limit()) / 2, memory_limit() / 4);
    let upstream = console.upstream.clone();
    let http = HttpServer::new(limits).with_kafka_addresses(move || upstream.kafka_addresses());
    let console = Arc::new(console);
    let metrics = pool_metrics(&console, &http);
    http.serve(tasks, options.listener, server::router(console, metrics), options.hosts.with_links());
}

fn pool_metrics(console: &Arc<Console>, http: &HttpServer) -> Metrics {
    let mut pools = PoolCollector::default();
    http.report_pools(&mut pools);
    pools.add_budget(&console.large_bodies);
    let [for_logins, for_sessions] = [console; 2].map(Arc::clone);
    pools.add("console_logins", move || for_logins.observers.usage());
    pools.add("console_sessions", move || for_sessions.sessions.usage());
    Metrics::new(|registry| registry.register_collector(Box::new(pools)))
}

impl Console {
    /// Reads from the metadata nodes as a user. A wrong password counts as a login attempt.
    pub(crate) async fn read_metadata<T: DeserializeOwned>(
        &self,
        login: &Login,
        path: &str,
    ) -> Result<T, Problem> {
        self.login_attempts.begin(login).await;
        let result = self.upstream.get_metadata(login, path).await;
        match &result {
            Ok(_) => self.login_attempts.end(login, true),
            Err(UpstreamError::Refused(problem)) => {
                self.login_attempts.end(login, problem.status != StatusCode::UNAUTHORIZED.as_u16());
            }
            Err(UpstreamError::NoResponse(_) | UpstreamError::Invalid { .. }) => {}
        }
        Ok(result?)
    }

    /// Refuses changes in read-only mode.
    pub(crate) fn check_change(&self, method: &Method) -> Result<(), Problem> {
        if self.is_read_only && !method.is_safe() {
            let detail = "this console is read-only; use `dmq` or another console to change the cluster";
            return Err(Problem::new(ErrorCode::ReadOnly, detail));
        }
        Ok(())
    }
}
