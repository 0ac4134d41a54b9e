//! Protects replicas from an incomplete reassignment.

use std::collections::BTreeSet;

use cli_support::exit::Failure;
use common::text::count;
use http_api::{ErrorCode, reassignments::ReassignmentRequest};
use metadata_client::{MetadataClient, api};

/// Refuses moves that reduce the number of replicas. The list replaces all of them, which is easy
/// to overlook.
pub async fn check_replica_counts(
    client: &MetadataClient,
    moves: &[ReassignmentRequest],
) -> Result<(), Failure> {
    let mut reductions = Vec::new();
    for name in moves.iter().map(|it| &it.topic_name).collect::<BTreeSet<_>>() {
        let topic = match client.call(&api::topic(name.as_str())).await {
            // The controller reports this for each move.
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => continue,
            topic => topic?,
        };
        for request in moves.iter().filter(|it| it.topic_name == *name) {
            let Some(to) = request.replicas.as_ref().map(Vec::len) else { continue };
            let current = topic.partitions.iter().find(|it| it.id == request.partition);
            if let Some(current) = current.filter(|it| to < it.settled_replicas()) {
                let from = count(current.settled_replicas(), "replica");
                reductions.push(format!("{name}:{} would go from {from} to {to}", current.id));
            }
        }
    }
    if reductions.is_empty() {
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{}; nothing was changed\n     list all brokers that keep a replica, or add --force to delete the other \
         replicas",
        reductions.join(", ")
    )))
}
