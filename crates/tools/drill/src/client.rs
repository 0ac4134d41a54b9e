//! The Kafka clients of the workloads. Their timeouts are short, so that they measure broker
//! outages rather than client delays.

use std::time::Duration;

use kafka_client::{Address, Cluster, ClusterOptions, ConnectionOptions};
use local_cluster::Observer;
use metadata_client::{MetadataClient, MetadataClientOptions};

/// How long a client retries. This is longer than any outage that a drill causes.
pub const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// Creates a client with its own connections.
pub fn connect(bootstrap: &[Address]) -> Cluster {
    let connection = ConnectionOptions {
        client_id: "drill".to_owned(),
        connection_setup_timeout: Duration::from_millis(500),
        request_timeout: Duration::from_secs(1),
        ..ConnectionOptions::default()
    };
    let options = ClusterOptions {
        connection,
        metadata_timeout: Duration::from_millis(300),
        // Refresh often, because a broker that is disconnected from the controllers still answers
        // fetches.
        metadata_max_age: Duration::from_secs(1),
        max_block: DELIVERY_TIMEOUT,
        retry_backoff: RETRY_PAUSE,
        retry_backoff_max: RETRY_PAUSE,
        ..ClusterOptions::default()
    };
    Cluster::new(bootstrap.iter().cloned(), options)
}

/// A client with default timeouts that follows the leader, for everything that is not measured.
pub fn patient_client(observer: &Observer) -> MetadataClient {
    MetadataClient::new(observer.http().clone(), observer.urls(), MetadataClientOptions::default())
}
