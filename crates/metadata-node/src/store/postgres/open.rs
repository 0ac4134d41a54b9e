//! Opening the writer's session: checks of the server, and the lock against other processes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use sqlx::{Connection as _, Executor as _, PgConnection, Row as _};
use tokio::time::{Instant, sleep, timeout};

use super::{
    PostgresUrl, classify,
    connector::{Connector, SessionRole},
    database::{OWNER_EPOCH, PostgresDatabase},
    readers::ReadPool,
    shared_session, sql,
    warnings::CommitWarnings,
};
use crate::store::{
    OpenError, STALL, StoreConfig,
    common_sql::{ExistingTables, Migration},
    database::{DatabaseError, WriterActivity, open_error},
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
    Migration { number: 8, sql: include_str!("../../../../../migrations/postgres/0008_lost_commits.sql") },
];

/// How long to wait for the server to notice that the previous process has ended.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between attempts to get the lock.
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A session-level lock: each schema has one writer.
const TRY_LOCK: &str =
    "SELECT pg_try_advisory_lock(hashtextextended('distributedmq:' || current_schema(), 0)) IS TRUE";

/// Describes the session that holds the lock, and ends it if it is an earlier one of this process.
/// Such a session may still be committing, and the outcome is known only after it has ended.
const LOCK_HOLDER: &str = "
SELECT CASE WHEN a.application_name = $1
            THEN CASE WHEN pg_terminate_backend(a.pid) IS NOT NULL
                      THEN format('an earlier session of this node (backend %s)', a.pid) END
            ELSE format('`%s` (backend %s, client %s, since %s)', a.application_name, a.pid,
                        coalesce(host(a.client_addr), 'local'), date_trunc('second', a.backend_start)) END
FROM pg_locks AS l JOIN pg_stat_activity AS a USING (pid)
WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1
  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (l.classid::bigint << 32) | l.objid::bigint
      = hashtextextended('distributedmq:' || current_schema(), 0)";

/// Returns the backend, and the first unsafe setting of those that a session cannot change.
const CHECK_SERVER: &str = "
SELECT pg_backend_pid(), coalesce(
    (SELECT format('%s is `%s`, which %s; it must be %s', name, current_setting(name), risk, required)
     FROM (VALUES ('fsync', 'on', 'can lose acknowledged commits'),
                  ('full_page_writes', 'on', 'can damage pages in a crash'),
                  ('server_encoding', 'UTF8', 'cannot store all names and values')) AS s (name, required, risk)
     WHERE current_setting(name) <> required LIMIT 1),
    (SELECT format('table %s is unlogged, so a crash empties it; run ALTER TABLE %1$s SET LOGGED', relname)
     FROM pg_class
     WHERE relname IN ('raft_node', 'raft_state', 'raft_log', 'raft_snapshot', 'raft_snapshot_chunk',
                       'metadata_applied')
       AND relpersistence <> 'p' AND pg_table_is_visible(oid) LIMIT 1))";

impl Connector {
    /// Opens a session for the writer, which does not have the lock yet.
    pub(super) async fn connect_writer(&self) -> Result<PgConnection, DatabaseError> {
        self.is_verified.store(false, Ordering::SeqCst);
        self.writer_pid.store(0, Ordering::SeqCst);
        let (mut connection, pid) = self.connect(SessionRole::Writer).await?;
        self.writer_pid.store(pid, Ordering::SeqCst);
        self.check_exclusive(&mut connection, pid).await?;
        self.configure(&mut connection, SessionRole::Writer).await?;
        self.check_server(&mut connection).await?;
        Ok(connection)
    }

    /// Detects a transaction pooler before its backends receive settings or the lock. It either
    /// moves a connection to another backend, or gives the idle backend to the next connection.
    async fn check_exclusive(&self, connection: &mut PgConnection, pid: i32) -> Result<(), DatabaseError> {
        let row = connection.fetch_one(sqlx::raw_sql("SELECT pg_backend_pid()")).await.map_err(classify)?;
        let mut is_shared = row.try_get::<i32, _>(0).map_err(classify)? != pid;
        // A server at its limit of connections must still be usable.
        if let Ok(Ok((second, second_pid))) = timeout(STALL, self.connect(SessionRole::Reader)).await {
            is_shared |= second_pid == pid;
            second.close().await.ok();
        }
        if is_shared { Err(shared_session()) } else { Ok(()) }
    }

    /// Checks what an administrator can change under an open session.
    pub(super) async fn check_server(&self, connection: &mut PgConnection) -> Result<(), DatabaseError> {
        let (pid, problem): (i32, Option<String>) =
            sqlx::query_as(CHECK_SERVER).fetch_one(connection).await.map_err(classify)?;
        if pid != self.writer_pid.load(Ordering::SeqCst) {
            return Err(shared_session());
        }
        problem.map_or(Ok(()), |problem| Err(DatabaseError::Unsuitable(problem)))
    }

    /// Takes the lock. If another session keeps it, returns a description of that session.
    pub(super) async fn lock(&self, connection: &mut PgConnection) -> Result<Option<String>, sqlx::Error> {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        while !sqlx::query_scalar::<_, bool>(TRY_LOCK).fetch_one(&mut *connection).await? {
            let query = sqlx::query_scalar(LOCK_HOLDER).bind(self.writer_name.as_str());
            let holder: Option<String> = query.fetch_optional(&mut *connection).await?;
            if Instant::now() > deadline {
                return Ok(Some(holder.unwrap_or_else(|| "another process".to_owned())));
            }
            sleep(LOCK_PAUSE).await;
        }
        Ok(None)
    }
}

/// Connects to the database, checks and migrates it, and takes ownership. `shown` is the URL
/// without its secrets.
pub(in crate::store) async fn open(
    config: &StoreConfig,
    url: PostgresUrl,
    shown: &str,
) -> Result<DatabaseParts<PostgresDatabase>, OpenError> {
    let connector = Arc::new(Connector::new(url, config));
    let inspector = ReadPool::new(&connector);
    let stalled = async {
        loop {
            sleep(2 * STALL).await;
            match inspector.inspect_writer(STALL).await {
                WriterActivity::Busy => {}
                WriterActivity::Blocked(reason) => return DatabaseError::Lost(reason),
                WriterActivity::Disconnected => return DatabaseError::disconnected(),
            }
        }
    };
    tokio::select! {
        biased;
        opened = claim(config, connector, shown) => opened,
        error = stalled => Err(open_error(shown, error)),
    }
}

async fn claim(
    config: &StoreConfig,
    connector: Arc<Connector>,
    url: &str,
) -> Result<DatabaseParts<PostgresDatabase>, OpenError> {
    let failed = |error: sqlx::Error| open_error(url, classify(error));
    let mut connection = connector.connect_writer().await.map_err(|error| open_error(url, error))?;
    if let Some(holder) = connector.lock(&mut connection).await.map_err(failed)? {
        return Err(OpenError::InUse { url: url.to_owned(), holder });
    }
    let tables = ExistingTables {
        node: table_exists(&mut connection, "raft_node").await.map_err(failed)?,
        migration: table_exists(&mut connection, "schema_migration").await.map_err(failed)?,
    };
    if tables.node {
        // While commits are blocked, an attempt must not count as a start.
        connection.execute(sqlx::raw_sql(OWNER_EPOCH)).await.map_err(failed)?;
    }
    connection.execute(sqlx::raw_sql("BEGIN")).await.map_err(failed)?;
    let (node, is_new) =
        sql::claim(&mut connection, tables, MIGRATIONS, config, url, &connector.writer_name).await?;
    let (durable, first_index, snapshot_id_max) = sql::load(&mut connection, url).await?;
    // This commit also proves those of the previous process.
    let warnings = CommitWarnings::new();
    let commit = async { connection.execute(sqlx::raw_sql("COMMIT")).await.map_err(classify) };
    warnings.clone().check(commit).await.map_err(|error| open_error(url, error))?;
    connector.is_verified.store(true, Ordering::SeqCst);

    // Some hosted servers do not allow this query.
    let server_id: Option<i64> = sqlx::query_scalar("SELECT system_identifier FROM pg_control_system()")
        .fetch_one(&mut connection)
        .await
        .ok();
    Ok(DatabaseParts {
        reader: Arc::new(sql::PoolReader {
            raft: ReadPool::new(&connector),
            history: ReadPool::new(&connector),
        }),
        database: PostgresDatabase { connector, warnings, node: node.clone(), connection: Some(connection) },
        node,
        is_new,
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
