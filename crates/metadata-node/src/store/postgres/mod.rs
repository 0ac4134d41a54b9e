//! The store in a Postgres database, or in a schema of one, that only this node uses.
//!
//! - `session`: connecting, checks of the server's settings, and the lock against other processes.
//! - `database`: the writing connection.
//! - `options`: parses URLs.
//! - `server`: creates and drops databases, for `dmq up --postgres`.

mod database;
mod options;
mod server;
mod session;

use super::database::DatabaseError;

pub(super) use options::parse_url;
#[cfg(test)]
pub(super) use session::MIGRATIONS;
pub(super) use session::open;

pub use server::{PostgresServer, PostgresServerError};

/// The statements that are the same on both databases.
pub(super) mod sql {
    use super::classify;
    crate::store::common_sql::common_sql!(sqlx::Postgres);
}

/// Returns the text of an error. The client library appends the line in the source code of
/// Postgres, which looks like a line in a file of the user.
fn describe(error: &sqlx::Error) -> String {
    match error {
        sqlx::Error::Database(database) => format!("error returned from database: {}", database.message()),
        error => error.to_string(),
    }
}

/// Classifies Postgres' error codes (appendix A of its manual).
fn classify(error: sqlx::Error) -> DatabaseError {
    let text = describe(&error);
    match &error {
        sqlx::Error::Database(database) => match database.code().as_deref() {
            // Connection exceptions, shutdown, crash of another process, startup, too many
            // connections, idle timeout, cancellation, deadlock and serialization failure: a retry
            // can succeed.
            Some(code) if code.starts_with("08") => DatabaseError::Lost(text),
            Some(
                "57P01" | "57P02" | "57P03" | "57P05" | "53300" | "25P03" | "57014" | "40P01" | "40001"
                | "55P03",
            ) => DatabaseError::Lost(text),
            Some("53100") => DatabaseError::Full(text),
            Some("XX001" | "XX002") => DatabaseError::Damaged(text),
            _ => DatabaseError::Other(text),
        },
        sqlx::Error::Io(_)
        | sqlx::Error::Tls(_)
        | sqlx::Error::Protocol(_)
        | sqlx::Error::PoolTimedOut
        | sqlx::Error::WorkerCrashed => DatabaseError::Lost(text),
        sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) => DatabaseError::Damaged(text),
        _ => DatabaseError::Other(text),
    }
}
