//! Connecting to Postgres: checks of the server's settings, the lock against other processes, and
//! reconnecting.

use std::time::Duration;

use sqlx::{
    ConnectOptions as _, PgConnection,
    postgres::{PgConnectOptions, PgPoolOptions},
};
use tokio::time::{Instant, sleep};

use super::{classify, database::PostgresDatabase, sql};
use crate::store::{
    OpenError, StoreConfig,
    common_sql::{ExistingTables, Migration},
    database::{DatabaseError, open_error},
    handle::DatabaseParts,
};

pub(in crate::store) const MIGRATIONS: &[Migration] = &[
    Migration {
        number: 1,
        sql: include_str!("../../../../../migrations/postgres/0001_raft_and_metadata.sql"),
    },
    Migration {
        number: 2,
        sql: include_str!("../../../../../migrations/postgres/0002_disks_and_reassignments.sql"),
    },
    Migration { number: 3, sql: include_str!("../../../../../migrations/postgres/0003_hide_secrets.sql") },
    Migration { number: 4, sql: include_str!("../../../../../migrations/postgres/0004_hide_keys.sql") },
    Migration { number: 5, sql: include_str!("../../../../../migrations/postgres/0005_rollback.sql") },
    Migration {
        number: 6,
        sql: include_str!("../../../../../migrations/postgres/0006_hide_users_of_keys.sql"),
    },
    Migration {
        number: 7,
        sql: include_str!("../../../../../migrations/postgres/0007_current_controller.sql"),
    },
];

/// How long to wait for the server to notice that the previous process has ended.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between attempts to connect or to get the lock.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Settings that can lose acknowledged commits or damage pages, with their safe values.
const SAFE_SETTINGS: [(&str, &str, &[&str], &str); 3] = [
    ("fsync", "SHOW fsync", &["on"], "on"),
    ("full_page_writes", "SHOW full_page_writes", &["on"], "on"),
    (
        "synchronous_commit",
        "SHOW synchronous_commit",
        &["on", "local", "remote_write", "remote_apply"],
        "on (or local, remote_write, remote_apply)",
    ),
];

/// A session-level lock: each schema has one writer.
const TRY_LOCK: &str =
    "SELECT pg_try_advisory_lock(hashtextextended('distributedmq:' || current_schema(), 0))";

/// Describes the session that holds the lock.
const LOCK_HOLDER: &str = "
SELECT format('`%s` (backend %s, client %s, since %s)', a.application_name, a.pid,
              coalesce(host(a.client_addr), 'local'), date_trunc('second', a.backend_start))
FROM pg_locks AS l JOIN pg_stat_activity AS a USING (pid)
WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1
  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (l.classid::bigint << 32) | l.objid::bigint
      = hashtextextended('distributedmq:' || current_schema(), 0)";

/// Identifies the current session. The start time distinguishes sessions with the same process id.
const SELF: &str =
    "SELECT pid::bigint, backend_start::text FROM pg_stat_activity WHERE pid = pg_backend_pid()";

/// Ends an earlier session of this process that the server still considers alive.
const TERMINATE: &str = "
SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE pid = $1 AND backend_start::text = $2";

/// The connection settings and the ownership of this process.
pub(super) struct Session {
    connect_options: PgConnectOptions,
    pub(super) owner_epoch: i64,
    /// The process id and the start time of the writing session.
    backend: (i64, String),
}

impl Session {
    /// Replaces a broken connection. On return, the old session has ended, the new one holds the
    /// lock, and no other process has taken ownership in the meantime.
    pub(super) async fn reconnect(&mut self) -> Result<PgConnection, DatabaseError> {
        let mut connection = self.connect_options.clone().connect().await.map_err(classify)?;
        while !try_lock(&mut connection).await? {
            // The lock is probably held by the previous session of this process, which may still be
            // committing. The outcome of that commit is known only after the session has ended.
            let (pid, start) = &self.backend;
            let query = sqlx::query_scalar(TERMINATE).bind(pid).bind(start.as_str());
            let ended: i64 = query.fetch_one(&mut connection).await.map_err(classify)?;
            if ended == 0
                && let Some(holder) = lock_holder(&mut connection).await?
            {
                return Err(DatabaseError::Fenced(holder));
            }
            sleep(RETRY_PAUSE).await;
        }
        let epoch: i64 = sqlx::query_scalar("SELECT owner_epoch FROM raft_node")
            .fetch_one(&mut connection)
            .await
            .map_err(classify)?;
        if epoch != self.owner_epoch {
            return Err(DatabaseError::Fenced(format!(
                "owner {epoch}; this process is owner {}",
                self.owner_epoch
            )));
        }
        if let Some((setting, found, expected)) = unsafe_setting(&mut connection).await.map_err(classify)? {
            return Err(DatabaseError::Other(format!("{setting} is now `{found}`; it must be {expected}")));
        }
        self.backend = sqlx::query_as(SELF).fetch_one(&mut connection).await.map_err(classify)?;
        Ok(connection)
    }
}

/// Connects to the database, checks and migrates it, and takes ownership.
pub(in crate::store) async fn open(
    config: &StoreConfig,
    connect: PgConnectOptions,
    url: &str,
) -> Result<DatabaseParts<PostgresDatabase>, OpenError> {
    let name =
        |role: &str| format!("dmq metadata-node {} {role} (pid {})", config.node_id, std::process::id());
    let connect = connect
        .statement_cache_capacity(64)
        // With these settings, the server notices within seconds that this host has failed, and
        // releases the lock.
        .options([
            ("tcp_keepalives_idle", "5"),
            ("tcp_keepalives_interval", "2"),
            ("tcp_keepalives_count", "3"),
        ])
        .disable_statement_logging();
    let writer = connect.clone().application_name(&name("writer"));
    let mut connection = first_connection(&writer, url, config.connect_timeout).await?;
    let failed = |error: sqlx::Error| open_error(url, classify(error));
    if let Some((setting, found, expected)) = unsafe_setting(&mut connection).await.map_err(failed)? {
        return Err(OpenError::UnsafeSetting { url: url.to_owned(), setting, found, expected });
    }
    lock(&mut connection, url).await?;

    let tables = ExistingTables {
        node: table_exists(&mut connection, "raft_node").await.map_err(failed)?,
        migration: table_exists(&mut connection, "schema_migration").await.map_err(failed)?,
    };
    sqlx::raw_sql("BEGIN").execute(&mut connection).await.map_err(failed)?;
    if tables.node {
        // Every transaction of a previous owner reads this table, so any such transaction has ended
        // by the time this lock is granted. Later transactions read the new epoch.
        let lock =
            sqlx::raw_sql("SET LOCAL lock_timeout = '5s'; LOCK TABLE raft_node IN ACCESS EXCLUSIVE MODE");
        lock.execute(&mut connection).await.map_err(failed)?;
    }
    let (node, is_new) =
        sql::claim(&mut connection, tables, MIGRATIONS, config, url, &name("writer")).await?;
    sqlx::raw_sql("COMMIT").execute(&mut connection).await.map_err(failed)?;

    let (durable, first_index, snapshot_id_max) = sql::load(&mut connection, url).await?;
    let backend = sqlx::query_as(SELF).fetch_one(&mut connection).await.map_err(failed)?;
    // Some hosted servers do not allow this query.
    let server_id: Option<i64> = sqlx::query_scalar("SELECT system_identifier FROM pg_control_system()")
        .fetch_one(&mut connection)
        .await
        .ok();
    let reader = connect.application_name(&name("reader")).options([("statement_timeout", "10000")]);
    let readers = || {
        PgPoolOptions::new()
            .max_connections(2)
            .acquire_timeout(Duration::from_secs(3))
            .idle_timeout(Duration::from_secs(60))
            .connect_lazy_with(reader.clone())
    };
    let session = Session { connect_options: writer, owner_epoch: node.owner_epoch, backend };
    Ok(DatabaseParts {
        database: PostgresDatabase { session, connection: Some(connection) },
        reader: Box::new(sql::PoolReader { raft: readers(), history: readers() }),
        raft_id: node.raft_id(),
        storage_id: node.storage_id,
        is_new,
        starts: node.owner_epoch,
        durable,
        first_index,
        snapshot_id_max,
        server_id: server_id.map(i64::cast_unsigned),
    })
}

async fn table_exists(connection: &mut PgConnection, name: &str) -> Result<bool, sqlx::Error> {
    let query = "SELECT to_regclass(quote_ident(current_schema()) || '.' || $1) IS NOT NULL";
    sqlx::query_scalar(query).bind(name).fetch_one(connection).await
}

/// Waits for a server that is starting or unreachable. All other errors are fatal.
async fn first_connection(
    connect_options: &PgConnectOptions,
    url: &str,
    time_limit: Duration,
) -> Result<PgConnection, OpenError> {
    let began = Instant::now();
    let mut reason = String::from("no response");
    while began.elapsed() < time_limit {
        let left = time_limit.saturating_sub(began.elapsed());
        match tokio::time::timeout(left, connect_options.clone().connect()).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => match classify(error) {
                DatabaseError::Lost(again) => reason = again,
                other => return Err(open_error(url, other)),
            },
            Err(_) => break,
        }
        sleep(RETRY_PAUSE).await;
    }
    Err(OpenError::Unreachable { url: url.to_owned(), waited_ms: began.elapsed().as_millis(), reason })
}

async fn lock(connection: &mut PgConnection, url: &str) -> Result<(), OpenError> {
    let failed = |error: DatabaseError| open_error(url, error);
    let deadline = Instant::now() + LOCK_TIMEOUT;
    while !try_lock(connection).await.map_err(failed)? {
        if Instant::now() > deadline {
            let holder = lock_holder(connection).await.map_err(failed)?;
            let holder = holder.unwrap_or_else(|| "another process".to_owned());
            return Err(OpenError::InUse { url: url.to_owned(), holder });
        }
        sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

async fn try_lock(connection: &mut PgConnection) -> Result<bool, DatabaseError> {
    let got: Option<bool> = sqlx::query_scalar(TRY_LOCK).fetch_one(connection).await.map_err(classify)?;
    got.ok_or_else(|| DatabaseError::Other("no schema in the search_path exists".to_owned()))
}

async fn lock_holder(connection: &mut PgConnection) -> Result<Option<String>, DatabaseError> {
    sqlx::query_scalar(LOCK_HOLDER).fetch_optional(connection).await.map_err(classify)
}

/// A setting's name, current value and safe values.
type UnsafeSetting = (&'static str, String, &'static str);

async fn unsafe_setting(connection: &mut PgConnection) -> Result<Option<UnsafeSetting>, sqlx::Error> {
    for (setting, show, safe, expected) in SAFE_SETTINGS {
        let found: String = sqlx::query_scalar(show).fetch_one(&mut *connection).await?;
        if !safe.contains(&found.as_str()) {
            return Ok(Some((setting, found, expected)));
        }
    }
    Ok(None)
}
