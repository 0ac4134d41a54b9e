//! Gives a broker with a new data directory the time that the other brokers trust.
//!
//! Such a broker has no stored time. If it accepted any clock, it would delete the records that the
//! others keep after all clocks have jumped.

use std::time::Duration;

use common::{Broker, BrokerId, MetadataVersion};
use futures_util::future::join_all;
use metadata_client::{HttpClient, api};
use runtime::clock;
use tokio::time::timeout;

use crate::image::SharedImage;

/// The timeout for the first metadata, and for the status of a broker.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The result of [`PeerClocks::ask`].
#[derive(Debug, Clone, Copy)]
pub(crate) enum PeerTime {
    /// The trusted time that is closest to this machine's clock, in Unix milliseconds.
    Known(i64),
    /// No other broker has both replicas and a trusted time, as in a new cluster.
    Absent,
    /// A broker that may have one does not respond.
    Unavailable,
}

/// The other brokers of the cluster.
#[derive(Debug)]
pub struct PeerClocks {
    pub broker_id: BrokerId,
    /// The metadata that lists the others.
    pub image: SharedImage,
}

impl PeerClocks {
    pub(crate) async fn ask(&self, http: &HttpClient) -> PeerTime {
        let urls = self.image.wait_for(|state| {
            let peers =
                state.brokers().filter(|it| it.broker_id != self.broker_id && it.directory_id.is_some());
            let urls = peers.filter(|it| state.replica_partitions(it.broker_id) > 0).map(Broker::url);
            (state.version() > MetadataVersion(0)).then(|| urls.collect::<Vec<_>>())
        });
        let Ok(urls) = timeout(TIMEOUT, urls).await else { return PeerTime::Unavailable };
        let call = api::storage_status().timeout(TIMEOUT);
        let responses = join_all(urls.iter().map(|url| call.send(http, url))).await;
        let times = responses.iter().flatten().filter_map(|status| status.trusted_time);
        let now_ms = clock::timestamp_ms();
        match times.min_by_key(|time_ms| time_ms.abs_diff(now_ms)) {
            Some(time_ms) => PeerTime::Known(time_ms.max(0)),
            None if responses.iter().all(Result::is_ok) => PeerTime::Absent,
            None => PeerTime::Unavailable,
        }
    }
}
