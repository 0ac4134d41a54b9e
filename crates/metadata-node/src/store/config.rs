//! The configuration of the store.

use std::{path::PathBuf, time::Duration};

use common::{ClusterId, NodeId, endpoint::is_loopback};
use settings::services_json::{SecurityMode, redact_url};
use sqlx::postgres::{PgConnectOptions, PgSslMode};

use super::{OpenError, postgres::PostgresUrl};

/// The supported kinds of databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// A file that only this process opens.
    Sqlite,
    /// A database on a Postgres server, or a schema in one, that only this node uses.
    Postgres,
    Memory,
}

impl Backend {
    /// The name in the REST API and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite",
            Self::Postgres => "postgres",
            Self::Memory => "memory",
        }
    }
}

impl std::fmt::Display for Backend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Sqlite => "SQLite",
            Self::Postgres => "Postgres",
            Self::Memory => "simulated",
        })
    }
}

/// The configuration of the store.
#[derive(Debug, Clone)]
pub struct StoreConfig {
    /// `sqlite:PATH[?synchronous=full|extra&max_page_count=N]` or
    /// `postgres://USER:PASSWORD@HOST:PORT/DATABASE[?...]`.
    pub database: String,
    /// The cluster that the database must belong to.
    pub cluster_id: ClusterId,
    /// The node that the database must belong to.
    pub node_id: NodeId,
    /// Whether the database must already exist.
    pub must_exist: bool,
    /// A random number by which this process recognizes its own sessions on a server.
    pub process_token: u32,
    /// The pause between two checks of the database.
    pub probe_interval: Duration,
    /// The number of events that remain in the history after a snapshot.
    pub history_events: u32,
    /// The maximum delay before applied changes are written to the projection.
    pub projection_delay: Duration,
    /// The maximum number of applied entries that can wait to be written to the projection.
    pub projection_entries: usize,
}

impl StoreConfig {
    /// Creates a configuration with the default timeouts.
    pub fn new(database: impl Into<String>, cluster_id: ClusterId, node_id: NodeId) -> Self {
        Self {
            database: database.into(),
            cluster_id,
            node_id,
            must_exist: false,
            process_token: uuid::Uuid::new_v4().as_fields().0,
            probe_interval: Duration::from_secs(1),
            history_events: 100_000,
            projection_delay: Duration::from_millis(100),
            projection_entries: 1000,
        }
    }
}

/// A parsed database URL.
pub(super) enum DatabaseUrl {
    Sqlite(SqliteUrl),
    Postgres(PostgresUrl),
}

/// `sqlite:PATH[?synchronous=full|extra&max_page_count=N]`.
pub(super) struct SqliteUrl {
    pub(super) path: PathBuf,
    pub(super) synchronous: String,
    /// The maximum size of the file in pages of 4 KiB. Beyond it, SQLite reports a full disk.
    pub(super) max_page_count: Option<u32>,
}

impl DatabaseUrl {
    /// Parses a URL. Error messages never contain the password.
    pub(super) fn parse(url: &str) -> Result<Self, OpenError> {
        let bad = |reason: String| OpenError::BadUrl { url: redact_url(url), reason };
        if let Some(rest) = url.strip_prefix("sqlite:") {
            return SqliteUrl::parse(rest).map(Self::Sqlite).map_err(bad);
        }
        if url.starts_with("postgres://") || url.starts_with("postgresql://") {
            let url = PostgresUrl::parse(url).map_err(bad)?;
            if url.hosts().iter().flatten().any(|host| host.get_database().is_none_or(str::is_empty)) {
                return Err(bad("it does not specify a database".to_owned()));
            }
            return Ok(Self::Postgres(url));
        }
        Err(bad("it begins with neither `sqlite:` nor `postgres://`".to_owned()))
    }
}

impl SqliteUrl {
    fn parse(rest: &str) -> Result<Self, String> {
        let rest = rest.strip_prefix("//").unwrap_or(rest);
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        if path.is_empty() || path == ":memory:" {
            return Err(format!(
                "`{path}` is not a file: a Raft log in memory would lose acknowledged writes"
            ));
        }
        let mut synchronous = "full".to_owned();
        let mut max_page_count = None;
        for setting in query.split('&').filter(|setting| !setting.is_empty()) {
            match setting.split_once('=') {
                Some(("synchronous", value)) => synchronous = value.to_owned(),
                Some(("max_page_count", value)) => {
                    let count = value
                        .parse()
                        .map_err(|_| format!("`{setting}` does not specify a valid number of pages"))?;
                    max_page_count = Some(count);
                }
                _ => {
                    return Err(format!(
                        "unknown setting `{setting}`; use `synchronous` or `max_page_count`"
                    ));
                }
            }
        }
        Ok(Self { path: PathBuf::from(path), synchronous, max_page_count })
    }
}

/// Checks that the connection to a database on another machine is encrypted and verifies the
/// server, if `mode` requires this.
///
/// # Errors
/// Returns [`OpenError::Unverified`], or [`OpenError::BadUrl`] if the URL is invalid.
pub fn check_encryption(url: &str, mode: SecurityMode) -> Result<(), OpenError> {
    if mode != SecurityMode::Required {
        return Ok(());
    }
    let DatabaseUrl::Postgres(parsed) = DatabaseUrl::parse(url)? else { return Ok(()) };
    let is_safe =
        |host: &PgConnectOptions| is_local(host) || matches!(host.get_ssl_mode(), PgSslMode::VerifyFull);
    if parsed.hosts().is_ok_and(|hosts| hosts.iter().all(is_safe)) {
        return Ok(());
    }
    Err(OpenError::Unverified { url: redact_url(url) })
}

/// Whether the connection stays on this machine.
fn is_local(options: &PgConnectOptions) -> bool {
    let host = options.get_host();
    options.get_socket().is_some() || host.starts_with('/') || is_loopback(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_databases_need_a_verified_connection() {
        for (url, is_valid) in [
            ("sqlite:data/raft.db", true),
            ("postgres://u:secret@localhost/d", true),
            ("postgres://u:secret@127.0.0.1:5432/d", true),
            ("postgres://u:secret@[::1]/d", true),
            ("postgres://u:secret@db/d?host=/run/postgresql", true),
            ("postgres://u:secret@db/d?sslmode=verify-full", true),
            ("postgres://u:secret@db/d?sslmode=verify-ca", false),
            ("postgres://u:secret@db/d?sslmode=require", false),
            ("postgres://u:secret@10.0.0.7/d", false),
            ("postgres://u:secret@localhost,10.0.0.7/d", false),
        ] {
            let checked = check_encryption(url, SecurityMode::Required);
            assert_eq!(checked.is_ok(), is_valid, "{url}");
            assert!(check_encryption(url, SecurityMode::Optional).is_ok());
            if let Err(error) = checked {
                let error = error.to_string();
                assert!(error.contains("sslmode=verify-full") && !error.contains("secret"), "{error}");
            }
        }
    }

    #[test]
    fn invalid_urls_are_refused_with_the_valid_forms() {
        for url in [
            "",
            "mysql://x/y",
            "sqlite:",
            "sqlite::memory:",
            "sqlite:x?mode=ro",
            "postgres://u:secret@h",
            "postgres://u:a@secret@h",
        ] {
            let error = match DatabaseUrl::parse(url) {
                Ok(_) => panic!("`{url}` was accepted"),
                Err(error) => error.to_string(),
            };
            assert!(error.contains("sqlite:PATH") && !error.contains("secret"), "{error}");
        }
        for url in
            ["sqlite:data/raft.db", "sqlite:///var/raft.db?synchronous=extra", "postgres://u:p@h:5432/d"]
        {
            assert!(DatabaseUrl::parse(url).is_ok(), "{url}");
        }
    }
}
