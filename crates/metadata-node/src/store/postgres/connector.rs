//! [`Connector`]: finds the server that accepts writes, and opens sessions with fixed settings.

use std::{
    collections::BTreeMap,
    sync::{
        OnceLock,
        atomic::{AtomicBool, AtomicI32, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use sqlx::{Connection as _, Executor as _, PgConnection, Row as _, postgres::PgConnectOptions};
use tokio::time::timeout;

use super::{PostgresUrl, classify, sql};
use crate::store::{StoreConfig, common_sql::check_identity, database::DatabaseError};

/// The next attempt to connect starts after this time, while the earlier ones continue (as in
/// RFC 8305). So neither a silent host nor TCP's back-off delays a server that has returned.
const ATTEMPT_DELAY: Duration = Duration::from_secs(1);
/// The number of attempts before the servers count as unreachable.
const ATTEMPTS_MAX: usize = 10;

/// The settings of all sessions. A reload of the server's configuration does not override them.
const COMMON_SETTINGS: &[(&str, &str)] = &[
    ("default_transaction_isolation", "read committed"),
    ("standard_conforming_strings", "on"),
    ("lock_timeout", "0"),
    ("transaction_timeout", "0"),
    ("tcp_keepalives_idle", "5"),
    ("tcp_keepalives_interval", "2"),
    ("tcp_keepalives_count", "3"),
    ("tcp_user_timeout", "10000"),
];

const WRITER_SETTINGS: &[(&str, &str)] = &[
    ("synchronous_commit", "on"),
    // See `warnings`.
    ("client_min_messages", "warning"),
    ("statement_timeout", "0"),
    // The writer probes each second. These release the lock of a lost host, even behind a proxy.
    ("idle_session_timeout", "10s"),
    ("idle_in_transaction_session_timeout", "10s"),
];

const READER_SETTINGS: &[(&str, &str)] = &[("statement_timeout", "10s")];

/// Skips settings that an older server lacks. Poolers refuse settings in the startup message.
const CONFIGURE: &str = "
SELECT set_config(name, value, false) FROM UNNEST($1::text[], $2::text[]) AS wanted (name, value)
WHERE current_setting(name, true) IS NOT NULL";

/// Returns the first schema of the `search_path`, and the first one with the tables of any node.
const SCHEMAS: &str = "
SELECT quote_ident(current_schema()),
       (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('raft_node'))";

/// The purpose of a session.
#[derive(Debug, Clone, Copy)]
pub(super) enum SessionRole {
    Writer,
    Reader,
}

/// Opens the sessions of one node.
pub(in crate::store) struct Connector {
    url: PostgresUrl,
    config: StoreConfig,
    /// The host that has accepted the last connection.
    preferred_host: AtomicUsize,
    /// The quoted schema of the first session.
    schema: OnceLock<String>,
    /// The `application_name` of the writer. No other process has the same one.
    pub(super) writer_name: String,
    reader_name: String,
    /// The backend of the writer, or 0 while it connects.
    pub(super) writer_pid: AtomicI32,
    /// Whether that backend has committed a probe, so that its server has all earlier commits.
    pub(super) is_verified: AtomicBool,
}

impl Connector {
    pub(super) fn new(url: PostgresUrl, config: &StoreConfig) -> Self {
        let name = |role: &str| {
            let StoreConfig { node_id, process_token, .. } = config;
            format!("dmq metadata-node {node_id} {role} (pid {}, {process_token:08x})", std::process::id())
        };
        Self {
            url,
            config: config.clone(),
            preferred_host: AtomicUsize::new(0),
            schema: OnceLock::new(),
            writer_name: name("writer"),
            reader_name: name("reader"),
            writer_pid: AtomicI32::new(0),
            is_verified: AtomicBool::new(false),
        }
    }

    fn name(&self, role: SessionRole) -> &str {
        match role {
            SessionRole::Writer => &self.writer_name,
            SessionRole::Reader => &self.reader_name,
        }
    }

    /// Returns a connection that still has the server's settings, and the id of its backend.
    pub(super) async fn connect(&self, role: SessionRole) -> Result<(PgConnection, i32), DatabaseError> {
        let named = |options: PgConnectOptions| options.application_name(self.name(role));
        let first = self.preferred_host.load(Ordering::Relaxed);
        let primary = find_primary(&self.url, first, &named).await.map_err(classify)?;
        if matches!(role, SessionRole::Writer) {
            self.check_only_primary(&primary).await?;
        }
        self.preferred_host.store(primary.host, Ordering::Relaxed);
        Ok((primary.connection, primary.pid))
    }

    /// An old primary that has returned lacks commits, and writing to it would fork the log.
    async fn check_only_primary(&self, primary: &Primary) -> Result<(), DatabaseError> {
        let hosts = self.url.hosts().map_err(classify)?;
        // After a reconnect, the probe would also detect the missing commits.
        let time_limit = if self.schema.get().is_some() { ATTEMPT_DELAY } else { 5 * ATTEMPT_DELAY };
        let mut attempts = Vec::new();
        for (host, options) in hosts.iter().enumerate().filter(|(host, _)| *host != primary.host) {
            attempts.push(timeout(time_limit, connect_to(host, options)));
        }
        let others = join_all(attempts).await;
        if others.iter().flatten().flatten().any(|other| other.started_at != primary.started_at) {
            let reason = "several servers of its URL accept writes; stop the old primary";
            return Err(DatabaseError::Lost(reason.to_owned()));
        }
        Ok(())
    }

    /// Prefers the schema that has this node's tables. One that was created later can precede it,
    /// because the default `search_path` begins with the name of the user.
    async fn find_schema(&self, connection: &mut PgConnection) -> Result<String, DatabaseError> {
        let (first, with_tables): (Option<String>, Option<String>) =
            sqlx::query_as(SCHEMAS).fetch_one(&mut *connection).await.map_err(classify)?;
        if with_tables != first
            && let Some(schema) = with_tables
            && let Some(node) = sql::node(connection).await.map_err(classify)?
            && check_identity(&node, i64::MAX, &self.config, "").is_ok()
        {
            return Ok(schema);
        }
        let missing = "no schema in the search_path exists, or the user lacks USAGE on it";
        first.ok_or_else(|| DatabaseError::Rejected(missing.to_owned()))
    }

    /// Fixes each setting that a session depends on.
    pub(super) async fn configure(
        &self,
        connection: &mut PgConnection,
        role: SessionRole,
    ) -> Result<(), DatabaseError> {
        let schema = match self.schema.get() {
            Some(schema) => schema,
            None => {
                let found = self.find_schema(connection).await?;
                self.schema.get_or_init(|| found)
            }
        };
        let of_role = match role {
            SessionRole::Writer => WRITER_SETTINGS,
            SessionRole::Reader => READER_SETTINGS,
        };
        let own = [("search_path", schema.as_str()), ("application_name", self.name(role))];
        let (names, values): (Vec<&str>, Vec<&str>) =
            [COMMON_SETTINGS, of_role, &own].concat().into_iter().unzip();
        sqlx::query(CONFIGURE).bind(names).bind(values).execute(connection).await.map_err(classify)?;
        Ok(())
    }
}

/// A connection to a server that accepts writes.
pub(super) struct Primary {
    pub(super) connection: PgConnection,
    /// The position of the server in the URL.
    host: usize,
    pid: i32,
    /// Identifies the server, because several hosts can be proxies for the same one.
    started_at: String,
}

/// Tries the hosts of `url` in turn, beginning with number `first`, like libpq with
/// `target_session_attrs=read-write`.
pub(super) async fn find_primary(
    url: &PostgresUrl,
    first: usize,
    adjust: &(dyn Fn(PgConnectOptions) -> PgConnectOptions + Sync),
) -> Result<Primary, sqlx::Error> {
    let hosts: Vec<PgConnectOptions> = url.hosts()?.into_iter().map(adjust).collect();
    let mut attempts = FuturesUnordered::new();
    let mut errors = BTreeMap::new();
    for (host, options) in hosts.iter().enumerate().cycle().skip(first).take(ATTEMPTS_MAX.max(hosts.len())) {
        attempts.push(async move { connect_to(host, options).await.map_err(|error| (host, error)) });
        match timeout(ATTEMPT_DELAY, attempts.next()).await {
            Ok(Some(Ok(primary))) => return Ok(primary),
            Ok(Some(Err((_, error)))) if hosts.len() == 1 => return Err(error),
            Ok(Some(Err((host, error)))) => drop(errors.insert(host, super::describe(&error))),
            Ok(None) | Err(_) => {}
        }
        if errors.len() == hosts.len() {
            break;
        }
    }
    let describe = |(host, options): (usize, &PgConnectOptions)| {
        let error = errors.get(&host).map_or("no response", String::as_str);
        format!("{}:{}: {error}", options.get_host(), options.get_port())
    };
    Err(std::io::Error::other(hosts.iter().enumerate().map(describe).collect::<Vec<_>>().join("; ")).into())
}

async fn connect_to(host: usize, options: &PgConnectOptions) -> Result<Primary, sqlx::Error> {
    let mut connection = PgConnection::connect_with(options).await?;
    // A prepared statement would fail behind a transaction pooler, before that is diagnosed.
    let query = sqlx::raw_sql(
        "SELECT pg_backend_pid(), current_setting('transaction_read_only') = 'on', \
         extract(epoch FROM pg_postmaster_start_time())::text",
    );
    let row = connection.fetch_one(query).await?;
    if row.try_get(1)? {
        connection.close().await?;
        return Err(std::io::Error::other("the server is read-only").into());
    }
    Ok(Primary { connection, host, pid: row.try_get(0)?, started_at: row.try_get(2)? })
}
