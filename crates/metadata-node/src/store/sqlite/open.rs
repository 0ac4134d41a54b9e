//! Opening the SQLite file: checks of its settings and pages, and the lock against other processes.

use std::{
    fs::{File, OpenOptions, TryLockError},
    io::{ErrorKind, Read as _, Seek as _, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use sqlx::{
    ConnectOptions as _, SqliteConnection,
    sqlite::{SqliteConnectOptions, SqliteJournalMode, SqlitePoolOptions, SqliteSynchronous},
};

use super::{
    ReadPool,
    bulk::Bulk,
    classify,
    database::{CheckpointSchedule, SqliteDatabase},
    sql,
    wal_space::WalSpace,
};
use crate::store::{
    OpenError, StoreConfig,
    common_sql::{ExistingTables, Migration},
    config::SqliteUrl,
    database::{DatabaseError, open_error},
    handle::DatabaseParts,
};

pub(in crate::store) const MIGRATIONS: &[Migration] = &[
    Migration { number: 1, sql: include_str!("../../../../../migrations/sqlite/0001_raft_and_metadata.sql") },
    Migration {
        number: 2,
        sql: include_str!("../../../../../migrations/sqlite/0002_disks_and_reassignments.sql"),
    },
    Migration { number: 3, sql: include_str!("../../../../../migrations/sqlite/0003_hide_secrets.sql") },
    Migration { number: 4, sql: include_str!("../../../../../migrations/sqlite/0004_hide_keys.sql") },
    Migration { number: 5, sql: include_str!("../../../../../migrations/sqlite/0005_rollback.sql") },
    Migration {
        number: 6,
        sql: include_str!("../../../../../migrations/sqlite/0006_hide_users_of_keys.sql"),
    },
    Migration {
        number: 7,
        sql: include_str!("../../../../../migrations/sqlite/0007_current_controller.sql"),
    },
    Migration { number: 8, sql: include_str!("../../../../../migrations/sqlite/0008_lost_commits.sql") },
];

/// The first version without the WAL-reset bug (<https://sqlite.org/wal.html>), which can lose
/// committed pages.
const SQLITE_VERSION_MIN: (u32, u32, u32) = (3, 51, 3);
/// Files up to this size get a full integrity check at startup. The check reads several hundred
/// MB/s.
const CHECKED_BYTES_MAX: u64 = 256 << 20;

/// Opens and locks the file. Creates it if it does not exist.
pub(in crate::store) async fn open(
    config: &StoreConfig,
    url: &SqliteUrl,
) -> Result<DatabaseParts<SqliteDatabase>, OpenError> {
    let text = config.database.as_str();
    let io_error = |what: &str, error: std::io::Error| io_error(text, what, &error);
    if config.must_exist && !url.path.exists() {
        return Err(OpenError::Missing { url: text.to_owned() });
    }
    let path = prepare_path(&url.path).map_err(|error| io_error("its directory cannot be used", error))?;
    let lock = lock_file(&path, text, config).await?;
    let synchronous = synchronous(&url.synchronous, text)?;
    let existed = path.metadata().map_or(0, |metadata| metadata.len());
    let mut connect = connect_options(&path).synchronous(synchronous);
    if let Some(count) = url.max_page_count {
        connect = connect.pragma("max_page_count", count.to_string());
    }
    let mut connection = connect.connect().await.map_err(|error| open_error(text, classify(error)))?;
    check_settings(&mut connection, text).await?;
    if existed > 0 && existed <= CHECKED_BYTES_MAX {
        check_pages(&mut connection, text).await?;
    }
    let failed = |error: sqlx::Error| open_error(text, classify(error));
    sqlx::raw_sql("BEGIN IMMEDIATE").execute(&mut connection).await.map_err(failed)?;
    let tables = ExistingTables {
        node: table_exists(&mut connection, "raft_node").await.map_err(failed)?,
        migration: table_exists(&mut connection, "schema_migration").await.map_err(failed)?,
    };
    let owner = format!("process {}", std::process::id());
    let (node, is_new) = sql::claim(&mut connection, tables, MIGRATIONS, config, text, &owner).await?;
    sqlx::raw_sql("COMMIT").execute(&mut connection).await.map_err(failed)?;
    if let Some(directory) = path.parent() {
        // The file's directory entry must also survive a power failure.
        File::open(directory)
            .and_then(|directory| directory.sync_all())
            .map_err(|error| io_error("fsync", error))?;
    }
    let (durable, first_index, snapshot_id_max) = sql::load(&mut connection, text).await?;
    let readers = || {
        SqlitePoolOptions::new()
            .max_connections(2)
            .acquire_timeout(Duration::from_secs(3))
            .connect_lazy_with(connect_options(&path).read_only(true).create_if_missing(false))
    };
    Ok(DatabaseParts {
        database: SqliteDatabase {
            connection,
            bulk: Bulk::default(),
            owner_epoch: node.owner_epoch,
            wal_bytes: 0,
            wal_space: WalSpace::of(&path),
            schedule: CheckpointSchedule::new(config.node_id),
            probe: path.with_added_extension("space"),
            _lock: lock,
        },
        reader: Arc::new(sql::PoolReader { raft: ReadPool(readers()), history: ReadPool(readers()) }),
        node,
        is_new,
        durable,
        first_index,
        snapshot_id_max,
        server_id: None,
    })
}

async fn table_exists(connection: &mut SqliteConnection, name: &str) -> Result<bool, sqlx::Error> {
    let query = sqlx::query_scalar("SELECT count(*) > 0 FROM sqlite_master WHERE name = $1").bind(name);
    query.fetch_one(connection).await
}

fn io_error(url: &str, what: &str, error: &std::io::Error) -> OpenError {
    let reason = format!("{what}: {error}");
    let error = match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded => DatabaseError::Full(reason),
        _ => DatabaseError::Other(reason),
    };
    open_error(url, error)
}

fn unsafe_setting(url: &str, setting: &str, found: &str, expected: &str) -> OpenError {
    let reason =
        format!("{setting} is `{found}`, which can lose acknowledged commits; it must be {expected}");
    OpenError::Unsuitable { url: url.to_owned(), reason }
}

fn connect_options(path: &Path) -> SqliteConnectOptions {
    SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        // After that, the session reports the lock and tries again.
        .busy_timeout(Duration::from_secs(1))
        .foreign_keys(false)
        // On macOS, a plain `fsync` leaves the data in the cache of the disk.
        .pragma("fullfsync", "ON")
        // Disable mmap, because a failing disk would cause a SIGBUS with a mapped file.
        .pragma("mmap_size", "0")
        // Disable automatic checkpoints; the writer schedules them itself.
        .pragma("wal_autocheckpoint", "0")
        .pragma("cache_size", "-4096")
        // `bulk` uses up to 260 statements.
        .statement_cache_capacity(320)
        .disable_statement_logging()
}

fn synchronous(value: &str, url: &str) -> Result<SqliteSynchronous, OpenError> {
    match value.to_ascii_lowercase().as_str() {
        "full" | "2" => Ok(SqliteSynchronous::Full),
        "extra" | "3" => Ok(SqliteSynchronous::Extra),
        _ => Err(unsafe_setting(url, "synchronous", value, "`full` (the default) or `extra`")),
    }
}

/// Creates missing directories durably, and resolves symbolic links. Otherwise, two paths to the
/// same file would use different locks.
fn prepare_path(path: &Path) -> std::io::Result<PathBuf> {
    let path = std::path::absolute(path)?;
    let name = path.file_name().ok_or_else(|| std::io::Error::other("the path does not name a file"))?;
    let directory = path.parent().unwrap_or_else(|| Path::new("/"));
    let missing: Vec<&Path> = directory.ancestors().take_while(|ancestor| !ancestor.exists()).collect();
    runtime::private_directory::create(directory)?;
    for created in missing {
        if let Some(parent) = created.parent() {
            File::open(parent)?.sync_all()?;
        }
    }
    if path.exists() { path.canonicalize() } else { Ok(directory.canonicalize()?.join(name)) }
}

/// How long to wait for another process to release the lock.
const LOCK_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(500);
/// The pause between two attempts to get the lock.
const LOCK_RETRY: std::time::Duration = std::time::Duration::from_millis(10);

/// Takes the lock that excludes other processes. The operating system releases it when this process
/// ends.
async fn lock_file(path: &Path, url: &str, config: &StoreConfig) -> Result<File, OpenError> {
    let mut lock_path = path.as_os_str().to_owned();
    lock_path.push(".lock");
    let failed = |error: std::io::Error| {
        io_error(url, &format!("cannot use lock file {}", lock_path.display()), &error)
    };
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&lock_path)
        .map_err(failed)?;
    match take_lock(&file).await {
        Ok(()) => {
            let holder = format!("process {} (node {})\n", std::process::id(), config.node_id);
            file.set_len(0).and_then(|()| file.rewind()).map_err(failed)?;
            file.write_all(holder.as_bytes()).map_err(failed)?;
            Ok(file)
        }
        Err(TryLockError::WouldBlock) => {
            let mut holder = String::new();
            file.read_to_string(&mut holder).map_err(failed)?;
            let holder = match holder.trim() {
                "" => "another process".to_owned(),
                holder => holder.to_owned(),
            };
            Err(OpenError::InUse { url: url.to_owned(), holder })
        }
        Err(TryLockError::Error(error)) => Err(failed(error)),
    }
}

/// Waits briefly for an exiting process to release the lock. This can be a killed process, or a
/// child of this process between fork and exec, which still holds its parent's open files.
async fn take_lock(file: &File) -> Result<(), TryLockError> {
    let deadline = tokio::time::Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) if tokio::time::Instant::now() < deadline => {
                tokio::time::sleep(LOCK_RETRY).await;
            }
            taken => return taken,
        }
    }
}

async fn check_settings(connection: &mut SqliteConnection, url: &str) -> Result<(), OpenError> {
    let failed = |error: sqlx::Error| open_error(url, classify(error));
    let version: String =
        sqlx::query_scalar("SELECT sqlite_version()").fetch_one(&mut *connection).await.map_err(failed)?;
    check_version(&version, url)?;
    let synchronous: i64 =
        sqlx::query_scalar("PRAGMA synchronous").fetch_one(&mut *connection).await.map_err(failed)?;
    let journal: String =
        sqlx::query_scalar("PRAGMA journal_mode").fetch_one(&mut *connection).await.map_err(failed)?;
    if synchronous < 2 {
        return Err(unsafe_setting(url, "synchronous", &synchronous.to_string(), "2 (FULL) or 3 (EXTRA)"));
    }
    if journal != "wal" {
        let expected = "wal; its file system must support shared memory";
        return Err(unsafe_setting(url, "journal_mode", &journal, expected));
    }
    Ok(())
}

fn check_version(version: &str, url: &str) -> Result<(), OpenError> {
    let mut parts = version.split('.').map(|part| part.parse().unwrap_or(0));
    let mut next = || parts.next().unwrap_or(0);
    if (next(), next(), next()) >= SQLITE_VERSION_MIN {
        return Ok(());
    }
    Err(unsafe_setting(url, "sqlite_version()", version, "3.51.3 or later"))
}

async fn check_pages(connection: &mut SqliteConnection, url: &str) -> Result<(), OpenError> {
    let found: String = sqlx::query_scalar("PRAGMA quick_check(1)")
        .fetch_one(connection)
        .await
        .map_err(|error| open_error(url, classify(error)))?;
    if found == "ok" { Ok(()) } else { Err(OpenError::Damaged { url: url.to_owned(), reason: found }) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_with_the_wal_reset_bug_are_refused() {
        for version in ["3.51.3", "3.52.0", "4.0.0", "3.51.10"] {
            assert!(check_version(version, "sqlite:x").is_ok(), "{version}");
        }
        for version in ["3.51.2", "3.7.17", "2.99.99", "nonsense"] {
            let error = check_version(version, "sqlite:x").unwrap_err().to_string();
            assert!(error.contains(version) && error.contains("3.51.3 or later"), "{error}");
        }
    }
}
