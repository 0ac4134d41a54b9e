//! [`BrokerConnections`]: the connections of one client to the brokers of a cluster.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use common::BrokerId;
use kafka_wire::Request;
use tokio::time::Instant;

use super::{Connection, ConnectionOptions, RequestError, SharedConnection};
use crate::Address;

/// The number of unused connections that are kept for each broker.
const IDLE_MAX: usize = 32;

/// Opens connections on demand, and replaces them when they close or their broker gets another
/// address. Clones share the connections.
#[derive(Debug, Clone)]
pub struct BrokerConnections {
    options: Arc<ConnectionOptions>,
    // Never held while a connection is opened, so that a silent broker does not delay the others.
    brokers: Arc<Mutex<BTreeMap<BrokerId, OpenConnections>>>,
}

#[derive(Debug, Default)]
struct OpenConnections {
    shared: Arc<SharedConnection<RequestError>>,
    /// Each with the time of its last use.
    idle: Vec<(Instant, Connection)>,
}

impl BrokerConnections {
    pub fn new(options: ConnectionOptions) -> Self {
        Self { options: Arc::new(options), brokers: Arc::default() }
    }

    /// Returns the connection on which all callers pipeline their short requests.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable.
    pub async fn shared(&self, broker: BrokerId, address: &Address) -> Result<Arc<Connection>, RequestError> {
        let shared = self.with_broker(broker, |open| Arc::clone(&open.shared));
        let options = Arc::clone(&self.options);
        let target = address.clone();
        shared
            .get(|open| open.address() == address, async move { Connection::open(&target, &options).await })
            .await
    }

    /// Sends a request on a connection without other requests. A broker responds in order, so use
    /// this for requests that can wait. Dropping the future closes the connection.
    ///
    /// # Errors
    /// Returns an error if no valid response arrives.
    pub async fn call_alone<R: Request>(
        &self,
        broker: BrokerId,
        address: &Address,
        request: &R,
    ) -> Result<R::Response, RequestError> {
        let idle = self.with_broker(broker, |open| {
            open.idle.retain(|(used, _)| used.elapsed() < transport::IDLE_TIMEOUT);
            open.idle.retain(|(_, it)| !it.is_closed() && !it.is_expiring() && it.address() == address);
            open.idle.pop()
        });
        let connection = match idle {
            Some((_, connection)) => connection,
            None => Connection::open(address, &self.options).await?,
        };
        let response = connection.call(request).await?;
        self.with_broker(broker, |open| {
            if open.idle.len() < IDLE_MAX {
                open.idle.push((Instant::now(), connection));
            }
        });
        Ok(response)
    }

    fn with_broker<T>(&self, broker: BrokerId, change: impl FnOnce(&mut OpenConnections) -> T) -> T {
        change(self.brokers.lock().unwrap_or_else(PoisonError::into_inner).entry(broker).or_default())
    }
}
