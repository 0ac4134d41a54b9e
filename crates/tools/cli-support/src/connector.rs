//! [`Connector`]: the clients of a cluster, for code that knows no command line.

use std::{fmt, time::Duration};

use kafka_client::ClusterOptions;
use metadata_client::{HttpClient, MetadataClient};

use crate::exit::Failure;

/// Creates clients on demand. An operation that uses only brokers therefore works without valid
/// addresses of metadata nodes.
pub trait Connector: fmt::Debug + Sync {
    /// Creates a client that follows the controller. Fails if the configuration is invalid.
    fn client(&self) -> Result<MetadataClient, Failure> {
        self.client_within(self.retry_time())
    }

    /// Like [`client`](Self::client), with another retry time.
    fn client_within(&self, retry_time: Duration) -> Result<MetadataClient, Failure>;

    /// Whether the user has named the metadata nodes. Otherwise, they are from a file or a default.
    fn has_named_nodes(&self) -> bool;

    /// Creates a client for requests to individual processes.
    fn http(&self) -> HttpClient;

    fn kafka_options(&self) -> ClusterOptions;

    /// How long to retry while the cluster is not available.
    fn retry_time(&self) -> Duration;
}
