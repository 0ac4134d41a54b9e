//! Lets requests wait for a collection of holds.

use std::time::Duration;

use tokio::{sync::watch, time::timeout};

/// How long a request waits for a collection. Each one can wait for a broker that does not respond.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Requests for a collection before the next periodic one. Concurrent requests share it.
#[derive(Debug, Default)]
pub struct HoldRequests {
    /// The number of requests.
    pub(crate) received: watch::Sender<u64>,
    /// The number of requests from before the start of the last finished collection.
    pub(crate) served: watch::Sender<u64>,
}

impl HoldRequests {
    /// Waits for a collection that begins after this call.
    pub async fn collect(&self) {
        self.received.send_modify(|count| *count += 1);
        let number = *self.received.borrow();
        let mut served = self.served.subscribe();
        let _ = timeout(REQUEST_TIMEOUT, served.wait_for(|served| *served >= number)).await;
    }
}
