//! A client that replaces a metadata node during the faults.

use std::time::Duration;

use common::NodeId;
use http_api::members::AddMemberRequest;
use metadata_client::{HttpClient, MetadataClient, api};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::url,
    workload::{History, Phase},
};

/// The longest time until the replacement begins.
const START_MS: u64 = 12_000;

/// The pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The time limit for all nodes to learn the new members. It expires before the simulation's own
/// limit, so that a failure is reported with its details.
const TIME_LIMIT: Duration = Duration::from_secs(25);

/// Removes the node `old` and adds the node `new`, in either order. Then checks that the nodes in
/// `voters` are the only members.
pub(crate) async fn replace_node(
    metadata: MetadataClient,
    (old, new): (u16, u16),
    voters: Vec<u16>,
    history: History,
) {
    sleep(Duration::from_millis(fastrand::u64(START_MS / 4..=START_MS))).await;
    if fastrand::bool() {
        add(&metadata, new).await;
        remove(&metadata, old).await;
    } else {
        remove(&metadata, old).await;
        add(&metadata, new).await;
    }
    history.wait_for(Phase::Last).await;
    let http = HttpClient::default();
    let deadline = Instant::now() + TIME_LIMIT;
    let mut result = check_members(&http, &voters).await;
    while result.is_err() && Instant::now() < deadline {
        sleep(RETRY_PAUSE).await;
        result = check_members(&http, &voters).await;
    }
    history.client_finished(result);
}

/// Checks that each node in `voters` reports exactly these nodes as members, and as voters.
async fn check_members(http: &HttpClient, voters: &[u16]) -> Result<(), String> {
    for node in voters {
        let members = api::members().send(http, &url(*node)).await;
        let members = members.map_err(|error| format!("node {node} does not report its members: {error}"))?;
        let reported = members.iter().map(|member| (member.node_id, member.voter));
        if !reported.eq(voters.iter().map(|id| (NodeId((*id).into()), true))) {
            return Err(format!("the voters should be {voters:?}, but node {node} reports {members:?}"));
        }
    }
    Ok(())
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
