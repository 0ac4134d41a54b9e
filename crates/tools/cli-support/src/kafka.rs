//! Options for commands that use the Kafka protocol, and the mapping of Kafka errors to exit codes.

use std::time::Duration;

use access::ResourceType;
use clap::Args;
use explain::text::shell_word;
use http_api::BrokerInfo;
use kafka_client::{
    Address, Cluster, ClusterError, ClusterOptions, ConnectionOptions, ConsumeError, ErrorCode, GroupError,
    ProduceError, RequestError, TransactionError, TransactionFailure,
};
use metadata_client::{HttpClient, MetadataClient, api};

use crate::{
    connection::{ConfiguredCluster, ConnectionArgs, bootstrap_variable, parse_brokers},
    connector::Connector,
    denials::{denied_resource, missing_permission, refused_login},
    exit::{Exit, Failure, is_connection_refused, tls_advice},
    security::encrypt_connections,
};

/// The cluster that a command connects to. It can be any Kafka-compatible cluster.
#[derive(Debug, Clone, Args)]
pub struct BootstrapArgs {
    /// Bootstrap brokers [default: `DMQ_BOOTSTRAP`, else those in services.json, else
    /// localhost:19092, 19093, 19094]
    #[arg(long, short, value_name = "HOST:PORT[,...]", alias = "bootstrap-server")]
    bootstrap: Option<String>,
}

impl BootstrapArgs {
    /// The brokers to connect to first. Enables TLS for this process if the cluster supports it.
    ///
    /// # Errors
    /// Returns an error if an address, the services file or the context is invalid.
    pub async fn addresses(&self, connection: &ConnectionArgs) -> Result<Vec<Address>, Failure> {
        encrypt_connections(connection)?;
        let variable = || bootstrap_variable().filter(|_| !connection.has_cluster_option());
        let list = self.bootstrap.clone().or_else(variable);
        if let (Some(list), None) = (&list, &connection.context) {
            return parse_brokers(list);
        }
        connection.check_options_agree()?;
        let cluster = connection.cluster()?;
        if list.is_some_and(|list| !cluster.has_brokers(&list)) {
            return Err(Failure::usage(
                "--context and --bootstrap point to different clusters; use only one of them",
            ));
        }
        // A named context takes precedence, because DMQ_METADATA may be set for another cluster.
        if connection.context.is_none() && !cluster.has_nodes(&connection.metadata) {
            return Err(Failure::usage(
                "--metadata or DMQ_METADATA points to a different cluster than the configured brokers; \
                 specify that cluster's brokers with --bootstrap HOST:PORT",
            ));
        }
        if matches!(&cluster, ConfiguredCluster::Services(file) if file.has_only_broker_defaults()) {
            return Box::pin(registered_brokers(connection)).await;
        }
        cluster.brokers()
    }

    /// Returns `cluster` if its brokers were named, and may not be those of the metadata nodes.
    pub fn unverified(&self, cluster: &Cluster, connection: &ConnectionArgs) -> Option<Cluster> {
        let variable = || bootstrap_variable().filter(|_| !connection.has_cluster_option());
        let list = self.bootstrap.clone().or_else(variable)?;
        let is_configured =
            |it: ConfiguredCluster| it.has_brokers(&list) && it.has_nodes(&connection.metadata);
        (!connection.cluster().is_ok_and(is_configured)).then(|| cluster.clone())
    }

    /// Client options that use the `--timeout` value.
    pub fn cluster_options(connection: &ConnectionArgs) -> ClusterOptions {
        let timeout = connection.retry_time();
        ClusterOptions {
            connection: ConnectionOptions {
                connection_setup_timeout: timeout.min(Duration::from_secs(5)),
                ..ConnectionOptions::default()
            },
            max_block: timeout,
            ..ClusterOptions::default()
        }
    }

    /// Creates a client for the cluster.
    ///
    /// # Errors
    /// See [`BootstrapArgs::addresses`].
    pub async fn cluster(&self, connection: &ConnectionArgs) -> Result<Cluster, Failure> {
        Ok(Cluster::new(self.addresses(connection).await?, Self::cluster_options(connection)))
    }
}

impl Connector for ConnectionArgs {
    fn client_within(&self, retry_time: Duration) -> Result<MetadataClient, Failure> {
        Self { timeout: retry_time, ..self.clone() }.client()
    }

    fn has_named_nodes(&self) -> bool {
        !self.metadata.is_empty()
    }

    fn http(&self) -> HttpClient {
        Self::http(self)
    }

    fn kafka_options(&self) -> ClusterOptions {
        BootstrapArgs::cluster_options(self)
    }

    fn retry_time(&self) -> Duration {
        self.timeout
    }
}

/// Asks the metadata nodes for the Kafka addresses of the brokers.
pub async fn registered_brokers(connection: &dyn Connector) -> Result<Vec<Address>, Failure> {
    let brokers = connection.client()?.call(&api::brokers()).await?;
    let addresses = brokers.iter().flat_map(BrokerInfo::kafka_addresses);
    let addresses: Vec<_> = addresses.map(|address| Address::new(address.host(), address.port())).collect();
    if addresses.is_empty() {
        return Err(Failure::new(Exit::Unavailable, "no broker with a Kafka listener has registered yet"));
    }
    Ok(addresses)
}

/// Whether the broker accepted the connection and then closed it, which is typical for a port that
/// accepts only TLS.
fn has_disconnected(error: &RequestError) -> bool {
    let (RequestError::NoResponse { reason, .. } | RequestError::NotSent { reason, .. }) = error else {
        return false;
    };
    ["closed the connection", "reset by peer"].iter().any(|text| reason.contains(text))
}

/// Describes a missing permission, in as much detail as the error allows. Commands with more
/// context replace the message with [`Failure::explain_denial`].
fn explain_denied_request(error: &ClusterError) -> Option<Failure> {
    let (ClusterError::Topic { code, .. } | ClusterError::Refused { code, .. }) = error else {
        return None;
    };
    let denied = denied_resource(*code)?;
    let message = match error {
        ClusterError::Topic { topic, .. } => {
            missing_permission(&format!("read `{topic}`"), |user| format!("allow {user} consume {topic}"))
        }
        error => format!("{error}\n     `dmq allow` and `dmq acl add` add permissions"),
    };
    Some(Failure::denied(denied, message))
}

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Self {
        if let Some(reason) = refused_login(&error) {
            return Self::failed(reason);
        }
        if let Some(denial) = explain_denied_request(&error) {
            return denial;
        }
        let exit = match &error {
            ClusterError::NoBroker { .. }
            | ClusterError::NoLeader { .. }
            | ClusterError::UnknownBroker(_) => Exit::Unavailable,
            ClusterError::Call(call) if call.was_not_received() => Exit::Unavailable,
            ClusterError::Call(_) => Exit::Unknown,
            ClusterError::Topic { .. }
            | ClusterError::UnknownPartition { .. }
            | ClusterError::Refused { .. } => Exit::Failed,
        };
        let message = match &error {
            ClusterError::Topic { topic, code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION } => {
                let advice =
                    format!("`dmq topic create {topic}` creates it, and `dmq topic list` lists all topics");
                format!("topic `{topic}` does not exist\n     {advice}")
            }
            ClusterError::NoBroker { errors } => {
                let advice = tls_advice().filter(|_| errors.iter().any(has_disconnected));
                let is_stopped = errors.iter().all(|error| is_connection_refused(&error.to_string()));
                let advice = advice.unwrap_or(if is_stopped {
                    "is the cluster up? `dmq up` starts one here, --bootstrap names another"
                } else {
                    "`dmq doctor` checks the connection to each broker; --bootstrap names other brokers"
                });
                format!("{error}\n     {advice}")
            }
            error => error.to_string(),
        };
        Self::new(exit, message)
    }
}

impl From<ProduceError> for Failure {
    fn from(error: ProduceError) -> Self {
        if let ProduceError::NotWritten { topic, code: Some(code), .. }
        | ProduceError::Refused { topic, code, .. } = &error
            && let Some(denied) = denied_resource(*code)
        {
            let command = |user: &str| format!("allow {user} produce {topic}");
            return Self::denied(denied, missing_permission(&format!("write to `{topic}`"), command));
        }
        let exit = match error {
            ProduceError::Cluster(error) => return error.into(),
            ProduceError::Unknown { .. } => Exit::Unknown,
            ProduceError::NotWritten { code: None, .. } | ProduceError::NoProducerId { .. } => {
                Exit::Unavailable
            }
            // A broker responded, for example with NOT_ENOUGH_REPLICAS.
            ProduceError::NotWritten { code: Some(_), .. }
            | ProduceError::Refused { .. }
            | ProduceError::TooLarge { .. } => Exit::Failed,
        };
        Self::new(exit, error.to_string())
    }
}

impl From<TransactionError> for Failure {
    fn from(error: TransactionError) -> Self {
        match error {
            TransactionError::Unavailable(error) | TransactionError::Fatal(error) => error.into(),
            TransactionError::Abortable(TransactionFailure::Record(error)) => error.into(),
            error => Self::failed(error),
        }
    }
}

impl From<ConsumeError> for Failure {
    fn from(error: ConsumeError) -> Self {
        match error {
            ConsumeError::Cluster(error) => error.into(),
            ConsumeError::Refused { topic, code, .. } if denied_resource(code).is_some() => {
                ClusterError::Topic { topic: topic.to_string(), code }.into()
            }
            error => Self::failed(error),
        }
    }
}

impl From<GroupError> for Failure {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::Cluster(error) => error.into(),
            GroupError::Refused { group_id, code: ErrorCode::GROUP_AUTHORIZATION_FAILED, .. } => {
                let group = shell_word(&group_id);
                let command = |user: &str| format!("allow {user} consume --group {group}");
                let message = missing_permission(&format!("read as group `{group_id}`"), command);
                Self::denied(ResourceType::Group, message)
            }
            // The coordinator creates a consumer group unless another kind of group has the id.
            GroupError::Refused { group_id, code: ErrorCode::GROUP_ID_NOT_FOUND, .. } => {
                Self::failed(format!(
                    "group `{group_id}` is not a consumer group, but probably a share or streams group; use \
                 another --group\n     \
                 `dmq group list` lists all groups"
                ))
            }
            GroupError::Refused { code, .. } if denied_resource(code).is_some() => {
                Self { denied: denied_resource(code), ..Self::failed(error) }
            }
            error => Self::failed(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_results_have_their_own_exit_code() {
        let text = || "x".into();
        let unknown = ProduceError::Unknown { topic: text(), partition: Default::default(), reason: text() };
        assert_eq!(Failure::from(unknown).exit, Exit::Unknown);
        let not_written = |code| {
            let topic = text();
            let partition = Default::default();
            Failure::from(ProduceError::NotWritten { topic, partition, code, reason: text() }).exit
        };
        assert_eq!(not_written(None), Exit::Unavailable);
        assert_eq!(not_written(Some(ErrorCode::NOT_ENOUGH_REPLICAS)), Exit::Failed);
    }

    #[test]
    fn only_disconnects_suggest_the_security_directory() {
        let message = |reason: &str| {
            let address = Address::new("localhost", 19092);
            let error = RequestError::NoResponse { address, reason: reason.into() };
            Failure::from(ClusterError::NoBroker { errors: vec![error] }).message
        };
        let reset = message("the connection failed: Connection reset by peer (os error 104)");
        assert!(reset.contains("--security-directory"), "{reset}");
        let refused = message("Connection refused (os error 111)");
        assert!(refused.contains("is the cluster up?"), "{refused}");
    }

    #[test]
    fn consuming_as_a_share_group_is_explained() {
        let code = ErrorCode::GROUP_ID_NOT_FOUND;
        let error = GroupError::Refused { group_id: "mailer".into(), action: "reading offsets", code };
        let message = Failure::from(error).message;
        assert!(message.contains("`mailer` is not a consumer group"), "{message}");
    }
}
