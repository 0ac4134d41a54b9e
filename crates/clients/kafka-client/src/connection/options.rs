//! Options of a connection.

use std::{fmt::Debug, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;

use crate::{Address, ForeignCluster};

/// Knowledge about failed brokers. A lost host or link closes no connections, so their requests
/// would otherwise last until they time out.
pub trait FailureDetector: Debug + Send + Sync {
    /// Whether the broker at this address is known to have failed.
    fn is_suspected(&self, address: &Address) -> bool;

    /// Waits for the next failure of the broker at this address.
    fn next_failure<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, ()>;
}

/// Connection options, named after their Kafka equivalents.
#[derive(Debug, Clone)]
pub struct ConnectionOptions {
    /// The name that the client sends with each request: `client.id`.
    pub client_id: String,
    /// Timeout for establishing a connection: `socket.connection.setup.timeout.ms`.
    pub connection_setup_timeout: Duration,
    /// The request timeout, not counting the time that the request allows the broker to wait:
    /// `request.timeout.ms`. A timeout closes the connection, because responses arrive in order and
    /// later requests would time out as well. Requests that expect no response must be written
    /// within this time.
    pub request_timeout: Duration,
    /// The maximum number of requests in flight. Further requests wait.
    pub max_in_flight: usize,
    /// The maximum response size, in bytes. A larger response closes the connection.
    pub response_bytes_max: usize,
    /// Replaces the certificates and the login of this process. See [`ForeignCluster::client`].
    pub foreign: Option<Arc<ForeignCluster>>,
    /// Ends the connection when its broker fails.
    pub failures: Option<Arc<dyn FailureDetector>>,
}

impl ConnectionOptions {
    /// Waits for a failure of the broker, and returns the reason for closing the connection.
    pub(super) async fn next_failure(&self, address: &Address) -> String {
        match &self.failures {
            Some(failures) => failures.next_failure(address).await,
            None => std::future::pending().await,
        }
        "the broker has failed".to_owned()
    }
}

impl Default for ConnectionOptions {
    fn default() -> Self {
        Self {
            client_id: "dmq".to_owned(),
            foreign: None,
            failures: None,
            connection_setup_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            max_in_flight: 32,
            response_bytes_max: 128 << 20,
        }
    }
}
