//! Creates and drops databases on a Postgres server, for `dmq up --postgres`.

use futures_util::future::BoxFuture;
use settings::services_json::redact_url;
use sqlx::{AssertSqlSafe, PgConnection, postgres::PgConnectOptions};
use thiserror::Error;

use super::{PostgresUrl, connector::find_primary, describe};

/// An error that occurred while creating or dropping databases.
#[derive(Debug, Error)]
pub enum PostgresServerError {
    /// The server does not accept the connection.
    #[error("cannot connect to {url}: {}{}", describe(.source), connect_advice(.source))]
    Connect {
        /// The URL without secrets.
        url: String,
        /// The error returned by the server.
        source: sqlx::Error,
    },
    /// A database could not be read, created or dropped.
    #[error("cannot read, create or drop database {name}: {}{}", describe(.source), advice(.source))]
    Database {
        name: String,
        /// The error returned by the server.
        source: sqlx::Error,
    },
}

/// Postgres' error code `invalid_catalog_name`.
const UNKNOWN_DATABASE: &str = "3D000";

/// Postgres' error code `insufficient_privilege`.
const INSUFFICIENT_PRIVILEGE: &str = "42501";

fn has_code(error: &sqlx::Error, code: &str) -> bool {
    error.as_database_error().is_some_and(|it| it.code().as_deref() == Some(code))
}

fn connect_advice(error: &sqlx::Error) -> &'static str {
    if has_code(error, UNKNOWN_DATABASE) {
        "; name an existing database in the URL, such as `/postgres`: it is only used to create the others"
    } else {
        ""
    }
}

fn advice(error: &sqlx::Error) -> &'static str {
    if has_code(error, INSUFFICIENT_PRIVILEGE) {
        "; the role must own the database, or be allowed to create it: `ALTER ROLE name CREATEDB`"
    } else {
        ""
    }
}

/// A server on which this process may create databases.
///
/// The futures are boxed, so that the Postgres client is compiled in this crate rather than in the
/// calling binary.
#[derive(Debug)]
pub struct PostgresServer {
    url: PostgresUrl,
    /// The URL without secrets, for messages.
    shown: String,
}

impl PostgresServer {
    /// Parses the URL of a database on the server. Returns `None` if it is invalid.
    pub fn parse(url: &str) -> Option<Self> {
        Some(Self { url: PostgresUrl::parse(url).ok()?, shown: redact_url(url) })
    }

    /// Creates missing databases. The names consist of letters, digits and `_`. Returns the names
    /// of the created databases.
    ///
    /// # Errors
    /// Returns an error if the server is not available, or refuses.
    pub fn create_missing<'a>(
        &'a self,
        names: Vec<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<&'a str>, PostgresServerError>> {
        Box::pin(async move {
            let mut connection = self.connect().await?;
            let mut created = Vec::new();
            for name in names {
                let fail = |source| PostgresServerError::Database { name: name.to_owned(), source };
                if !exists(&mut connection, name).await.map_err(fail)? {
                    // Identifiers cannot be bound as query parameters.
                    let statement = AssertSqlSafe(format!("CREATE DATABASE \"{name}\""));
                    sqlx::query(statement).execute(&mut connection).await.map_err(fail)?;
                    created.push(name);
                }
            }
            Ok(created)
        })
    }

    /// Whether a metadata node has written its log to at least one of these databases.
    pub fn has_raft_log<'a>(
        &'a self,
        names: Vec<&'a str>,
    ) -> BoxFuture<'a, Result<bool, PostgresServerError>> {
        Box::pin(async move {
            let mut connection = self.connect().await?;
            for name in names {
                let fail = |source| PostgresServerError::Database { name: name.to_owned(), source };
                if exists(&mut connection, name).await.map_err(fail)?
                    && has_entries(&self.url, name).await.map_err(fail)?
                {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// Drops databases, even if they are in use.
    ///
    /// # Errors
    /// Returns an error if the server is not available, or refuses.
    pub fn drop_all<'a>(&'a self, names: Vec<&'a str>) -> BoxFuture<'a, Result<(), PostgresServerError>> {
        Box::pin(async move {
            let mut connection = self.connect().await?;
            for name in names {
                let statement = AssertSqlSafe(format!("DROP DATABASE IF EXISTS \"{name}\" WITH (FORCE)"));
                sqlx::query(statement)
                    .execute(&mut connection)
                    .await
                    .map_err(|source| PostgresServerError::Database { name: name.to_owned(), source })?;
            }
            Ok(())
        })
    }

    async fn connect(&self) -> Result<PgConnection, PostgresServerError> {
        find_primary(&self.url, 0, &|options| options)
            .await
            .map(|primary| primary.connection)
            .map_err(|source| PostgresServerError::Connect { url: self.shown.clone(), source })
    }
}

async fn exists(connection: &mut PgConnection, database: &str) -> Result<bool, sqlx::Error> {
    let query = sqlx::query_scalar("SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)");
    query.bind(database).fetch_one(connection).await
}

async fn has_entries(url: &PostgresUrl, name: &str) -> Result<bool, sqlx::Error> {
    let database = |options: PgConnectOptions| options.database(name);
    let mut connection = find_primary(url, 0, &database).await?.connection;
    let has_tables = sqlx::query_scalar("SELECT to_regclass('raft_log') IS NOT NULL");
    let has_rows =
        sqlx::query_scalar("SELECT EXISTS (SELECT FROM raft_log) OR EXISTS (SELECT FROM raft_snapshot)");
    Ok(has_tables.fetch_one(&mut connection).await? && has_rows.fetch_one(&mut connection).await?)
}
