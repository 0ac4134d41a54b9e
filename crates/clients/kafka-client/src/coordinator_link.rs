//! Finds the coordinator of a group or of a transactional id and keeps a connection to it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::BrokerId;
use futures_util::future::BoxFuture;
use kafka_wire::{ErrorCode, Request, messages::FindCoordinatorRequest};

use crate::{
    address::Address,
    cluster::{Cluster, ClusterError},
    connection::{Connection, SharedConnection},
    versions::ApiVersions,
};

/// The first version of FindCoordinator that accepts several keys.
const MULTIPLE_KEYS: i16 = 4;

/// The group id or transactional id that a coordinator is responsible for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CoordinatorKey {
    /// The group with this id.
    Group(String),
    /// The transactional id.
    Transaction(String),
}

impl CoordinatorKey {
    /// `KeyType` of FindCoordinator.
    fn key_type(&self) -> i8 {
        match self {
            Self::Group(_) => 0,
            Self::Transaction(_) => 1,
        }
    }

    fn id(&self) -> &str {
        match self {
            Self::Group(id) | Self::Transaction(id) => id,
        }
    }
}

/// A dedicated connection to a coordinator, opened on demand.
#[derive(Debug)]
pub struct CoordinatorLink {
    cluster: Cluster,
    key: CoordinatorKey,
    connection: SharedConnection<ClusterError>,
}

impl CoordinatorLink {
    pub fn new(cluster: Cluster, key: CoordinatorKey) -> Self {
        Self { cluster, key, connection: SharedConnection::default() }
    }

    /// Sends a request to the coordinator. Does not retry, but after an error the next call looks
    /// up the coordinator again. `broker_wait` is the time that the request allows the broker to
    /// wait. `error_code` extracts the error code of the response.
    pub async fn call<R: Request>(
        &self,
        request: &R,
        version_max: i16,
        broker_wait: Duration,
        error_code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ClusterError> {
        let connection = self.connection().await?;
        let result =
            async { connection.start(request, version_max, broker_wait).await?.response().await }.await;
        let must_reconnect = match &result {
            Ok(response) => matches!(
                error_code(response),
                ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE
            ),
            Err(_) => true,
        };
        if must_reconnect {
            self.connection.forget(&connection);
        }
        Ok(result?)
    }

    /// Like [`call`](Self::call), but also turns an error code in the response into an error.
    /// Retries temporary errors for up to `max.block.ms`.
    pub(crate) async fn call_with_retries<R: Request>(
        &self,
        action: &str,
        request: &R,
        version_max: i16,
        error_code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ClusterError> {
        let mut retries = self.cluster.retries();
        loop {
            let error = match self.call(request, version_max, Duration::ZERO, &error_code).await {
                Ok(response) => match error_code(&response) {
                    ErrorCode::NONE => return Ok(response),
                    code => ClusterError::Refused { action: action.to_owned(), code, message: None },
                },
                Err(error) => error,
            };
            retries.wait_after(error).await?;
        }
    }

    /// Drops the connection. The next call looks up the coordinator again.
    pub(crate) fn forget(&self) {
        self.connection.forget_current();
    }

    /// Returns the connection to the coordinator, or opens one.
    pub(crate) async fn connection(&self) -> Result<Arc<Connection>, ClusterError> {
        let cluster = self.cluster.clone();
        let key = self.key.clone();
        let open = async move {
            let (_, address) = find_coordinator(&cluster, &key).await?;
            Ok(Connection::open(&address, &cluster.options().connection).await?)
        };
        self.connection.get(|_| true, open).await
    }
}

impl Cluster {
    /// Sorts groups by their coordinators with one request. Omits those that the broker does not
    /// find, and all of them if it looks up only single groups.
    pub(crate) async fn coordinators(&self, group_ids: Vec<String>) -> BTreeMap<BrokerId, Vec<String>> {
        let request = |versions: &ApiVersions| {
            let version = versions.highest_common::<FindCoordinatorRequest>(i16::MAX);
            let coordinator_keys =
                if version >= Some(MULTIPLE_KEYS) { group_ids.clone() } else { Vec::new() };
            FindCoordinatorRequest { coordinator_keys, ..FindCoordinatorRequest::default() }
        };
        let found = self.call_any(request, |_| true).await.map(|response| response.coordinators);
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for coordinator in found.into_iter().flatten().filter(|it| it.error_code.is_none()) {
            groups.entry(BrokerId(coordinator.node_id)).or_default().push(coordinator.key);
        }
        groups
    }

    /// Returns the coordinator of a group. Does not retry.
    ///
    /// # Errors
    /// Returns an error if the group has no coordinator at the moment, or if no broker responds.
    pub async fn coordinator(&self, group_id: &str) -> Result<BrokerId, ClusterError> {
        find_coordinator(self, &CoordinatorKey::Group(group_id.to_owned())).await.map(|(broker, _)| broker)
    }

    /// Returns the coordinator of a transactional id. Does not retry.
    ///
    /// # Errors
    /// Returns an error if the id has no coordinator at the moment, or if no broker responds.
    pub async fn transaction_coordinator(&self, transactional_id: &str) -> Result<BrokerId, ClusterError> {
        let key = CoordinatorKey::Transaction(transactional_id.to_owned());
        find_coordinator(self, &key).await.map(|(broker, _)| broker)
    }
}

/// Returns a boxed future, so that the code is compiled once here rather than in every calling
/// crate.
fn find_coordinator<'a>(
    cluster: &'a Cluster,
    coordinator: &'a CoordinatorKey,
) -> BoxFuture<'a, Result<(BrokerId, Address), ClusterError>> {
    Box::pin(async move {
        let request = |versions: &ApiVersions| {
            let version = versions.highest_common::<FindCoordinatorRequest>(i16::MAX);
            let mut key = coordinator.id().to_owned();
            let mut coordinator_keys = Vec::new();
            if version.is_some_and(|version| version >= MULTIPLE_KEYS) {
                coordinator_keys.push(std::mem::take(&mut key));
            }
            FindCoordinatorRequest { key, key_type: coordinator.key_type(), coordinator_keys }
        };
        let response = cluster.call_any(request, |_| true).await?;
        let (code, node_id, host, port) = match response.coordinators.into_iter().next() {
            Some(found) => (found.error_code, found.node_id, found.host, found.port),
            None => (response.error_code, response.node_id, response.host, response.port),
        };
        if !code.is_none() {
            let action = match coordinator {
                CoordinatorKey::Group(id) => format!("finding the coordinator of group `{id}`"),
                CoordinatorKey::Transaction(id) => {
                    format!("finding the coordinator of transactional id `{id}`")
                }
            };
            return Err(ClusterError::Refused { action, code, message: None });
        }
        let broker = BrokerId(node_id);
        let address = Address::advertised(&host, port).ok_or(ClusterError::UnknownBroker(broker))?;
        Ok((broker, address))
    })
}
