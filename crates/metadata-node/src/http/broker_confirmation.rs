//! Delays the response to a deletion or restoration of a topic until each broker has applied it or
//! is fenced. Before that, the name can still refer to the previous topic on a broker.
//!
//! Brokers without a replica are affected too: they resolve names for clients and store offsets.
//! The wait has no state of its own, so a retry with the same idempotency key repeats it on the
//! next controller.

use std::{pin::pin, time::Duration};

use common::{Broker, BrokerStatus, MetadataVersion};
use http_api::ErrorCode;
use tokio::time::sleep;

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
};

/// The time to fence a broker after its session has expired.
const FENCE_TIME: Duration = Duration::from_secs(1);

/// Whether a broker may still serve clients with metadata from before `version`. `reported` is the
/// version in its last heartbeat to this controller.
fn is_awaited(broker: &Broker, reported: Option<MetadataVersion>, version: MetadataVersion) -> bool {
    // A registration without a key belongs to a script, which serves no records.
    broker.status != BrokerStatus::Offline && broker.public_key.is_some() && reported < Some(version)
}

/// Waits until each broker has applied `version` or is fenced.
///
/// # Errors
/// Returns `COMMIT_UNKNOWN` if the controller changes, or if a live broker does not follow the
/// metadata. Clients retry that code only with their idempotency key.
pub(super) async fn wait_for_brokers(api: &Api, version: MetadataVersion) -> ApiResult<()> {
    let mut heartbeats = api.controller.watch_heartbeats();
    let mut versions = api.consensus.watch_version();
    let mut leaders = api.consensus.watch_leader();
    let mut timeout = pin!(sleep(api.controller.session_timeout() + FENCE_TIME));
    let reported = |it: &Broker| api.controller.last_heartbeat(it.broker_id)?.metadata_version;
    let broker = loop {
        let awaited = api.consensus.read(|state| {
            state.brokers().find(|it| is_awaited(it, reported(it), version)).map(|it| it.broker_id)
        });
        let Some(broker) = awaited else { return Ok(()) };
        tokio::select! {
            biased;
            () = &mut timeout => break broker,
            _ = leaders.wait_for(|hint| !hint.is_self) => break broker,
            Ok(()) = heartbeats.changed() => {}
            Ok(()) = versions.changed() => {}
        }
    };
    let detail = format!(
        "the change is committed, but broker {broker} has not confirmed it; check `dmq cluster status` \
         before clients use the topic's name again"
    );
    Err(ProblemResponse::from_code(ErrorCode::CommitUnknown, detail))
}
