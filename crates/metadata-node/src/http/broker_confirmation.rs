//! Waits until each broker has learned of a change, or is fenced.
//!
//! The response to a deletion or restoration of a topic waits for that, because the name can
//! otherwise still refer to the previous topic on a broker. Brokers without a replica are affected
//! too: they resolve names for clients and store offsets.
//!
//! The wait has no state of its own, so a retry with the same idempotency key repeats it on the
//! next controller.

use std::{pin::pin, time::Duration};

use common::{Broker, BrokerId, BrokerStatus, MetadataVersion};
use http_api::ErrorCode;
use runtime::clock;
use tokio::time::sleep;

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
};

/// The time to fence a broker after its session has expired.
const FENCE_TIME: Duration = Duration::from_secs(1);

/// Whether a broker may still serve clients.
fn is_serving(broker: &Broker) -> bool {
    // A registration without a key belongs to a script, which serves no records.
    broker.status != BrokerStatus::Offline && broker.public_key.is_some()
}

/// Waits until `has_confirmed` holds for each serving broker. Returns one for which it does not if
/// the controller changes, or after a session timeout.
async fn wait_for_heartbeats(api: &Api, has_confirmed: impl Fn(BrokerId) -> bool) -> Option<BrokerId> {
    let mut heartbeats = api.controller.watch_heartbeats();
    let mut versions = api.consensus.watch_version();
    let mut leaders = api.consensus.watch_leader();
    let mut timeout = pin!(sleep(api.controller.session_timeout() + FENCE_TIME));
    loop {
        let broker = api.consensus.read(|state| {
            state.brokers().filter(|it| is_serving(it)).map(|it| it.broker_id).find(|id| !has_confirmed(*id))
        })?;
        tokio::select! {
            biased;
            () = &mut timeout => return Some(broker),
            _ = leaders.wait_for(|hint| !hint.is_self) => return Some(broker),
            Ok(()) = heartbeats.changed() => {}
            Ok(()) = versions.changed() => {}
        }
    }
}

/// Waits for a heartbeat of each broker, whose response lists the current voters. A broker that
/// knows only removed ones cannot find the controller.
pub(super) async fn announce_voters(api: &Api) {
    let started_ms = clock::unix_ms();
    wait_for_heartbeats(api, |id| api.controller.last_heartbeat(id).is_some_and(|it| it.at_ms > started_ms))
        .await;
}

/// Waits until each broker has applied `version` or is fenced.
///
/// # Errors
/// Returns `COMMIT_UNKNOWN` if the controller changes, or if a live broker does not follow the
/// metadata. Clients retry that code only with their idempotency key.
pub(super) async fn wait_for_brokers(api: &Api, version: MetadataVersion) -> ApiResult<()> {
    let reported = |id| api.controller.last_heartbeat(id)?.metadata_version;
    let Some(broker) = wait_for_heartbeats(api, |id| reported(id) >= Some(version)).await else {
        return Ok(());
    };
    let detail = format!(
        "the change is committed, but broker {broker} has not confirmed it; check `dmq cluster status` \
         before clients use the topic's name again"
    );
    Err(ProblemResponse::from_code(ErrorCode::CommitUnknown, detail))
}
