//! Queries the database of a metadata node, directly, as an operator would.

use sqlx::{
    ConnectOptions as _, Connection as _, Row as _, postgres::PgConnectOptions, sqlite::SqliteConnectOptions,
};

/// Returns the first column of the first row as a number. `url` is a `database` value from
/// `services.json`.
///
/// # Errors
/// Returns an error if the query fails or does not return a number.
pub async fn number(url: &str, query: &'static str) -> Result<i64, sqlx::Error> {
    if let Some(path) = url.strip_prefix("sqlite:") {
        let mut connection = SqliteConnectOptions::new().filename(path).read_only(true).connect().await?;
        let value = sqlx::query(query).fetch_one(&mut connection).await?.try_get(0);
        connection.close().await?;
        value
    } else {
        let mut connection = url.parse::<PgConnectOptions>()?.connect().await?;
        let value = sqlx::query(query).fetch_one(&mut connection).await?.try_get(0);
        connection.close().await?;
        value
    }
}
