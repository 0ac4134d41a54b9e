//! The store in a Postgres database, or in a schema of one, that only this node uses.
//!
//! - `options`: parses URLs; `connector`: finds the primary, and fixes the settings of sessions.
//! - `open`: checks of the server, and the lock against other processes.
//! - `database`: the writing connection; `warnings`: commits that may not be replicated.
//! - `readers`: the other connections.
//! - `server`: creates and drops databases, for `dmq up --postgres`.

mod connector;
mod database;
mod open;
mod options;
mod readers;
mod server;
mod warnings;

use super::database::DatabaseError;

#[cfg(test)]
pub(super) use open::MIGRATIONS;
pub(super) use open::open;
pub(super) use options::PostgresUrl;

pub use server::{PostgresServer, PostgresServerError};

/// The statements that are the same on both databases.
pub(super) mod sql {
    use super::{classify, readers::ReadPool};
    crate::store::common_sql::common_sql!(sqlx::Postgres);
}

/// Returns the text of an error. The client library appends the line in the source code of
/// Postgres, which looks like a line in a file of the user.
fn describe(error: &sqlx::Error) -> String {
    match error {
        sqlx::Error::Database(database) => database.message().to_owned(),
        sqlx::Error::Io(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => {
            "the server has closed the connection".to_owned()
        }
        sqlx::Error::Io(error) => error.to_string(),
        error => error.to_string(),
    }
}

fn shared_session() -> DatabaseError {
    let reason = "a pooler in transaction mode shares the session with other clients, which breaks its lock \
                  and its settings; set `pool_mode = session` in PgBouncer, or connect directly";
    DatabaseError::Unsuitable(reason.to_owned())
}

/// Classifies Postgres' error codes (appendix A of its manual). Only damage ends a running node.
fn classify(error: sqlx::Error) -> DatabaseError {
    let text = describe(&error);
    match &error {
        sqlx::Error::Database(database) => match database.code().as_deref().unwrap_or_default() {
            "53100" => DatabaseError::Full(text),
            "XX001" | "XX002" => DatabaseError::Damaged(text),
            "42P01" => DatabaseError::Rejected(format!(
                "{text}; check the privileges on its schema. If the database was emptied, restart the \
                 node, and run `dmq raft members replace` with its id"
            )),
            // A prepared statement already exists, or is missing.
            "42P05" | "26000" => shared_session(),
            // Connections, read-only transactions, rollbacks, resources, locks, shutdowns and I/O.
            code if matches!(code.get(..2), Some("08" | "25" | "40" | "53" | "55" | "57" | "58")) => {
                DatabaseError::Lost(text)
            }
            _ => DatabaseError::Rejected(text),
        },
        sqlx::Error::Io(_) | sqlx::Error::Tls(_) | sqlx::Error::Protocol(_) => DatabaseError::Lost(text),
        sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) => DatabaseError::Damaged(text),
        _ => DatabaseError::Rejected(text),
    }
}
