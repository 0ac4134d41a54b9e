//! Typed clients that act with a user's login, for work that takes more than one REST request.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use access::{Operation, ResourceType};
use common::BrokerStatus;
use http_api::{BrokerInfo, ErrorCode, Problem, routes};
use kafka_client::{
    Address, Cluster, ClusterError, ClusterOptions, ConnectionOptions, ForeignCluster, RequestError,
    UserCredentials,
};
use metadata_client::{CallError, MetadataClient, MetadataClientOptions};
use runtime::memory::MemoryShare;
use tokio::time::Instant;
use transport::Tls;

use crate::{
    login::{Caller, Login},
    upstream::Upstream,
};

/// How long a Kafka request waits for a broker, a leader or a coordinator.
const KAFKA_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an unused Kafka client is kept.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// The maximum number of kept Kafka clients. At the limit, a new one evicts the longest unused.
const CLIENTS_MAX: usize = 16;

/// These clients cannot charge their responses to a pool. Each response is limited to a part (1/n)
/// of the memory for reads instead, and the gate limits the number of listings.
const REST_RESPONSE_FRACTION: usize = 6;
const KAFKA_RESPONSE_FRACTION: usize = 32;

/// The Kafka clients of recent users. Without them, each refresh of a page would log in to all
/// brokers again.
#[derive(Debug)]
pub(crate) struct KafkaClients {
    tls: Option<Arc<Tls>>,
    kept: Mutex<BTreeMap<Login, KeptClient>>,
}

#[derive(Debug)]
struct KeptClient {
    cluster: Cluster,
    bootstrap: Vec<Address>,
    used_at: Instant,
}

/// The sender of a request, whose login the cluster has just accepted.
#[derive(Debug)]
pub(crate) struct ClusterUser {
    pub(crate) login: Login,
    /// See [`Caller::user`].
    pub(crate) name: Option<String>,
    pub(crate) brokers: Vec<BrokerInfo>,
    pub(crate) metadata: MetadataClient,
}

impl ClusterUser {
    /// Reads the brokers, and creates the REST client.
    ///
    /// # Errors
    /// Returns a [`Problem`] if the cluster refuses, or if no node responds.
    pub(crate) async fn of(upstream: &Upstream, Caller { login, user }: Caller) -> Result<Self, Problem> {
        let brokers = upstream.get_metadata(&login, routes::LIST_BROKERS.path).await?;
        let bytes_max = MemoryShare::ConsoleReads.bytes() / REST_RESPONSE_FRACTION;
        let http = upstream.client().on_behalf_of(login.header(), bytes_max);
        let metadata =
            MetadataClient::new(http, upstream.nodes_by_priority(), MetadataClientOptions::default());
        Ok(Self { login, name: user, brokers, metadata: metadata.reading_from_controller() })
    }

    /// Returns the brokers that are ONLINE.
    pub(crate) fn online_brokers(&self) -> Vec<&BrokerInfo> {
        self.brokers.iter().filter(|broker| broker.status == BrokerStatus::Online).collect()
    }

    /// Describes a missing permission in the same way as the cluster's REST API.
    pub(crate) fn denied(&self, operation: Operation, resource_type: ResourceType, name: &str) -> Problem {
        auth::refusals::denied(self.name.as_deref().unwrap_or("USER"), &[operation], resource_type, name)
    }
}

impl KafkaClients {
    pub(crate) fn new(tls: Option<Arc<Tls>>) -> Self {
        Self { tls, kept: Mutex::default() }
    }

    /// Returns a client with the user's login.
    ///
    /// # Errors
    /// Returns a [`Problem`] if no broker responds.
    pub(crate) async fn of(&self, user: &ClusterUser) -> Result<Cluster, Problem> {
        let addresses = user.online_brokers().into_iter().flat_map(BrokerInfo::kafka_addresses);
        let bootstrap: Vec<Address> = addresses.map(Address::from).collect();
        if bootstrap.is_empty() {
            return Err(Problem::new(ErrorCode::NotReady, "no broker is ONLINE"));
        }
        if let Some(kept) = self.kept().get_mut(&user.login).filter(|kept| kept.bootstrap == bootstrap) {
            kept.used_at = Instant::now();
            return Ok(kept.cluster.clone());
        }
        let cluster = match self.connect(&bootstrap, user.login.credentials()).await {
            // A cluster without users ignores the header of a proxy in REST, but refuses it here.
            Err(error) if is_refused_login(&error) => {
                self.connect(&bootstrap, None).await.map_err(|_| kafka_problem(&error))?
            }
            connected => connected.map_err(|error| kafka_problem(&error))?,
        };
        let mut kept = self.kept();
        let client = KeptClient { cluster: cluster.clone(), bootstrap, used_at: Instant::now() };
        kept.insert(user.login.clone(), client);
        if kept.len() > CLIENTS_MAX {
            let oldest = kept.values().map(|client| client.used_at).min();
            kept.retain(|_, client| Some(client.used_at) != oldest);
        }
        Ok(cluster)
    }

    /// Closes the connections of a user who has logged out.
    pub(crate) fn end(&self, login: &Login) {
        self.kept().remove(login);
    }

    async fn connect(
        &self,
        bootstrap: &[Address],
        credentials: Option<UserCredentials>,
    ) -> Result<Cluster, ClusterError> {
        let access = ForeignCluster::on_behalf_of(bootstrap.to_vec(), self.tls.clone(), credentials);
        let cluster = access.client(kafka_options());
        cluster.refresh([], cluster.generation()).await?;
        Ok(cluster)
    }

    /// Returns the clients, after removing unused ones and their passwords.
    fn kept(&self) -> MutexGuard<'_, BTreeMap<Login, KeptClient>> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|_, client| client.used_at.elapsed() < IDLE_TIME);
        kept
    }
}

/// The options of all Kafka clients of the console.
pub(crate) fn kafka_options() -> ClusterOptions {
    let connection = ConnectionOptions {
        client_id: "dmq-console".to_owned(),
        connection_setup_timeout: KAFKA_TIMEOUT,
        request_timeout: KAFKA_TIMEOUT,
        response_bytes_max: MemoryShare::ConsoleReads.bytes() / KAFKA_RESPONSE_FRACTION,
        ..ConnectionOptions::default()
    };
    ClusterOptions { connection, max_block: KAFKA_TIMEOUT, ..ClusterOptions::default() }
}

fn is_refused_login(error: &ClusterError) -> bool {
    let is_login = |error: &RequestError| matches!(error, RequestError::Login { .. });
    matches!(error, ClusterError::NoBroker { errors } if errors.iter().any(is_login))
}

/// Converts the error of a Kafka request that changes nothing.
pub(crate) fn kafka_problem(error: &ClusterError) -> Problem {
    Problem::new(ErrorCode::NotReady, error.to_string())
}

/// Converts the error of a REST request. Refusals by the cluster are passed through.
pub(crate) fn call_problem(error: CallError) -> Problem {
    match error {
        CallError::Problem(problem) => *problem,
        CallError::OutcomeUnknown { detail } => Problem::new(ErrorCode::CommitUnknown, detail),
        error => Problem::new(ErrorCode::NotReady, error.to_string()),
    }
}
