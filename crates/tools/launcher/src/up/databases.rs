//! Creates a database for each metadata node on one Postgres server, for `--postgres`.

use cli_support::exit::Failure;
use common::NodeId;
use metadata_node::store::{PostgresServer, PostgresServerError};
use operations::Notify;
use settings::services_json::{ClusterConfig, redact_url};
use thiserror::Error;

use super::plan::failure_of;

/// Postgres's limit for names, in bytes.
const NAME_BYTES_MAX: usize = 63;

/// An error that occurred while preparing the databases.
#[derive(Debug, Error)]
pub(super) enum DatabasesError {
    #[error("--postgres: {0}")]
    Url(String),
    /// The databases cannot be created or dropped.
    #[error(transparent)]
    Server(#[from] PostgresServerError),
}

/// The databases of a cluster's metadata nodes.
#[derive(Debug)]
pub(super) struct Databases {
    server: PostgresServer,
    /// Node id, database name and database URL.
    databases: Vec<(NodeId, String, String)>,
}

impl Databases {
    /// Chooses the database names: `<cluster id>_metadata_<node id>`. An ephemeral cluster uses a
    /// random prefix.
    pub(super) fn new(url: &str, config: &ClusterConfig, ephemeral: bool) -> Result<Self, DatabasesError> {
        let shown = redact_url(url);
        if !(url.starts_with("postgres://") || url.starts_with("postgresql://")) {
            return Err(DatabasesError::Url(format!(
                "{shown:?} is not a Postgres URL; use one like postgres://user@host/postgres"
            )));
        }
        let server = PostgresServer::parse(url)
            .ok_or_else(|| DatabasesError::Url(format!("{shown:?} is not a valid Postgres URL")))?;
        let prefix = if ephemeral {
            format!("dmq_ephemeral_{}", uuid::Uuid::new_v4().simple())
        } else {
            identifier(&config.cluster_id.0)
        };
        let databases = config.metadata_nodes.iter().map(|node| {
            let suffix = format!("_metadata_{}", node.id);
            let prefix: String = prefix.chars().take(NAME_BYTES_MAX - suffix.len()).collect();
            let name = format!("{prefix}{suffix}");
            let url = with_database(url, &name);
            (node.id, name, url)
        });
        let databases = databases.collect();
        Ok(Self { server, databases })
    }

    /// The environment variable that contains the database URL of a node.
    pub(super) fn variable(&self, node: NodeId) -> (String, String) {
        let url = self.databases.iter().find(|(id, ..)| *id == node).map(|(_, _, url)| url.clone());
        (format!("DMQ_DATABASE_{node}"), url.unwrap_or_default())
    }

    pub(super) async fn have_quorum(&self) -> Result<bool, DatabasesError> {
        Ok(self.server.has_raft_log(self.names()).await?)
    }

    pub(super) async fn create_missing(&self) -> Result<Vec<&str>, DatabasesError> {
        Ok(self.server.create_missing(self.names()).await?)
    }

    pub(super) async fn drop_all(&self) -> Result<(), DatabasesError> {
        Ok(self.server.drop_all(self.names()).await?)
    }

    pub(super) fn names(&self) -> Vec<&str> {
        self.databases.iter().map(|(_, name, _)| name.as_str()).collect()
    }
}

/// Creates a database for each of `nodes` on the server at `url`, passes their URLs to `run`, and
/// drops them afterwards.
pub async fn with_temporary_databases(
    url: &str,
    nodes: u16,
    notify: Notify,
    run: impl AsyncFnOnce(Vec<String>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let databases = Databases::new(url, &ClusterConfig::local(nodes, 0), true).map_err(failure_of)?;
    databases.create_missing().await.map_err(failure_of)?;
    let result = run(databases.databases.iter().map(|(.., url)| url.clone()).collect()).await;
    if let Err(error) = databases.drop_all().await {
        notify(&format!("dmq: {error}"));
    }
    result
}

/// Converts a cluster id to an SQL identifier that needs no quotes.
fn identifier(cluster_id: &str) -> String {
    let plain: String = cluster_id
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' })
        .collect();
    if plain.starts_with(|c: char| c.is_ascii_digit()) { format!("dmq_{plain}") } else { plain }
}

fn with_database(url: &str, name: &str) -> String {
    let (head, query) = url.split_once('?').map_or((url, None), |(head, query)| (head, Some(query)));
    let (scheme, rest) = head.split_once("://").unwrap_or(("postgres", head));
    let authority = rest.split_once('/').map_or(rest, |(authority, _)| authority);
    let query = query.map(|query| format!("?{query}")).unwrap_or_default();
    format!("{scheme}://{authority}/{name}{query}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_its_own_database() {
        let config = ClusterConfig::local(3, 0);
        let databases =
            Databases::new("postgres://me:pw@db:5433/postgres?sslmode=disable", &config, false).unwrap();
        let (name, url) = databases.variable(NodeId(2));
        assert_eq!(name, "DMQ_DATABASE_2");
        assert_eq!(url, "postgres://me:pw@db:5433/dmq_local_metadata_2?sslmode=disable");
    }

    #[test]
    fn all_hosts_of_a_url_are_kept() {
        let url =
            |name: &str| format!("postgres://me:pw@a:5432,b:5433/{name}?target_session_attrs=read-write");
        let databases = Databases::new(&url("postgres"), &ClusterConfig::local(1, 0), false).unwrap();
        let (_, of_node) = databases.variable(NodeId(1));
        assert_eq!(of_node, url("dmq_local_metadata_1"));
        assert_eq!(redact_url(&of_node), "postgres://me:***@a:5432,b:5433/dmq_local_metadata_1");
    }

    #[test]
    fn names_fit_postgres_limits_and_are_unique_for_ephemeral_clusters() {
        let mut config = ClusterConfig::local(1, 0);
        config.cluster_id.0 = "9".repeat(64);
        let long = Databases::new("postgres://db", &config, false).unwrap();
        assert_eq!(long.databases[0].1.len(), NAME_BYTES_MAX);
        assert!(long.databases[0].1.starts_with("dmq_999") && long.databases[0].1.ends_with("_metadata_1"));
        let [one, two] = [(); 2].map(|()| Databases::new("postgres://db", &config, true).unwrap());
        assert_ne!(one.databases[0].1, two.databases[0].1);
    }

    #[test]
    fn the_error_for_an_invalid_url_hides_the_password() {
        let config = ClusterConfig::local(1, 0);
        let error = Databases::new("mysql://me:geheim@db/x", &config, false).unwrap_err().to_string();
        assert!(error.contains("mysql://me:***@db/x") && !error.contains("geheim"), "{error}");
    }
}
