//! The store in a SQLite file, with a WAL and `synchronous = FULL`. Only one process can use the
//! file.
//!
//! - `open`: checks of the file, and the lock against other processes.
//! - `database`: the writing connection.
//! - `bulk`: many rows per statement.
//! - `wal_space`: extends the WAL in advance, so that commits are faster.

mod bulk;
mod database;
mod open;
mod wal_space;

use super::database::{DatabaseError, WriterActivity};

#[cfg(test)]
pub(super) use open::MIGRATIONS;
pub(super) use open::open;

/// The statements that are the same on both databases.
pub(super) mod sql {
    use super::{ReadPool, classify};
    crate::store::common_sql::common_sql!(sqlx::Sqlite);
}

/// A few connections that only read.
pub(super) struct ReadPool(sqlx::SqlitePool);

impl ReadPool {
    async fn acquire(&self) -> Result<sqlx::pool::PoolConnection<sqlx::Sqlite>, DatabaseError> {
        self.0.acquire().await.map_err(classify)
    }

    /// The connection to a file cannot break.
    async fn inspect_writer(&self, _idle_max: std::time::Duration) -> WriterActivity {
        WriterActivity::Busy
    }

    async fn close(&self) {
        self.0.close().await;
    }
}

/// `SQLITE_IOERR_SHMSIZE`.
const IOERR_SHMSIZE: i32 = 4874;

/// Classifies SQLite's result codes (<https://sqlite.org/rescode.html>).
fn classify(error: sqlx::Error) -> DatabaseError {
    match &error {
        sqlx::Error::Database(database) => {
            let code: i32 = database.code().and_then(|code| code.parse().ok()).unwrap_or(1);
            match code & 0xff {
                // The shared-memory file of the WAL cannot grow.
                _ if code == IOERR_SHMSIZE => DatabaseError::Full(error.to_string()),
                // Locked by another program, or read-only.
                5 | 6 | 8 => DatabaseError::Lost(database.message().to_owned()),
                13 => DatabaseError::Full(error.to_string()),
                11 | 26 => DatabaseError::Damaged(error.to_string()),
                _ => DatabaseError::Other(error.to_string()),
            }
        }
        sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) => {
            DatabaseError::Damaged(error.to_string())
        }
        // The readers were busy, or the process was paused.
        sqlx::Error::PoolTimedOut => DatabaseError::Lost(error.to_string()),
        _ => DatabaseError::Other(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_for_a_reader_can_be_repeated() {
        assert!(matches!(classify(sqlx::Error::PoolTimedOut), DatabaseError::Lost(_)));
    }
}
