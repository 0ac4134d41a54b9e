//! A client that replaces a metadata node during the faults.

use std::time::Duration;

use common::NodeId;
use http_api::members::AddMemberRequest;
use metadata_client::{MetadataClient, api};
use tokio::time::sleep;

use crate::{cluster::url, workload::History};

/// The longest time until the replacement begins.
const START_MS: u64 = 12_000;

/// The pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Removes the node `old` and adds the node `new`, in either order.
pub(crate) async fn replace_node(metadata: MetadataClient, old: u16, new: u16, history: History) {
    sleep(Duration::from_millis(fastrand::u64(START_MS / 4..=START_MS))).await;
    if fastrand::bool() {
        add(&metadata, new).await;
        remove(&metadata, old).await;
    } else {
        remove(&metadata, old).await;
        add(&metadata, new).await;
    }
    history.client_finished(Ok(()));
}

async fn add(metadata: &MetadataClient, id: u16) {
    let request = AddMemberRequest { node_id: NodeId(id.into()), url: url(id), voter: true };
    while let Err(error) = metadata.call(&api::add_member(&request)).await {
        tracing::debug!("node {id} cannot be added yet: {error}");
        sleep(RETRY_PAUSE).await;
    }
}

async fn remove(metadata: &MetadataClient, id: u16) {
    while let Err(error) = metadata.call(&api::remove_member(NodeId(id.into()))).await {
        tracing::debug!("node {id} cannot be removed yet: {error}");
        sleep(RETRY_PAUSE).await;
    }
}
