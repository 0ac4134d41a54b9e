//! Tests of callers that share a cluster client, and of brokers with old metadata.

use std::{future::ready, pin::pin, sync::Arc, time::Duration};

use common::PartitionId;
use kafka_wire::ApiKey;
use tokio::{net::TcpListener, sync::OnceCell, time::timeout};
use uuid::Uuid;

use super::{Cluster, ClusterOptions};
use crate::{
    address::Address,
    mock_broker::{MockBroker, metadata},
};

#[tokio::test]
async fn a_caller_that_stops_polling_does_not_block_the_others() {
    // The server accepts connections but sends no response.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = Address::new("127.0.0.1", listener.local_addr().unwrap().port());
    let options = ClusterOptions { metadata_timeout: Duration::from_millis(20), ..ClusterOptions::default() };
    let cluster = Cluster::new([address], options);
    let mut idle = pin!(cluster.refresh([], 0));
    assert!(futures_util::poll!(&mut idle).is_pending());
    tokio::task::yield_now().await;
    let refreshed = timeout(Duration::from_secs(10), cluster.refresh_all()).await;
    assert!(refreshed.expect("the other caller does not block it").is_err());
    assert!(idle.await.is_err());
}

/// A broker that is disconnected from all controllers returns an old leader. A client that is
/// connected to it must switch to another broker.
#[tokio::test]
async fn clients_leave_a_broker_with_old_metadata() {
    let brokers: Arc<OnceCell<[Address; 2]>> = Arc::default();
    let start = |epoch| {
        let brokers = Arc::clone(&brokers);
        MockBroker::start(move |request| {
            let leader = (epoch, epoch);
            ready(match request.header.key {
                ApiKey::ApiVersions => request.respond_versions(&[(ApiKey::Metadata, 12)]),
                _ => request.respond(&metadata(brokers.get().unwrap(), ("t", Uuid::from_u128(1)), &[leader])),
            })
        })
    };
    let old = start(1).await;
    let new = start(2).await;
    brokers.set([old.address.clone(), new.address.clone()]).unwrap();
    let cluster = Cluster::new([old.address.clone()], ClusterOptions::default());
    for _ in 0..4 {
        cluster.refresh(["t"], cluster.generation()).await.unwrap();
    }
    assert_eq!(cluster.leader("t", PartitionId(0)).unwrap().epoch.0, 2);
}
