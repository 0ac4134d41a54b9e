//! `POST /api/v1/metadata/heartbeat/{brokerId}`, the most frequent request. It reads the applied
//! state and the broker sessions, and does not wait for the quorum, so that a busy quorum does not
//! expire the sessions of live brokers (KAFKA-15019). Only a broker that shuts down waits until its
//! partitions have new leaders, and a broker without a key waits briefly until it is ONLINE again.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use common::{BrokerEpoch, BrokerId, BrokerStatus, MetadataVersion};
use http_api::{HeartbeatRequest, HeartbeatResponse};
use http_server::OptionalJsonBody;
use metadata_core::{Command, CommandOutcome, Rejection};
use runtime::{blocking, clock};

use super::{
    api::Api, brokers::unknown_broker, params::PathParams, problem_response::ApiResult, proposer::Proposer,
    sender_proof::SenderProof,
};

/// How long the heartbeat of a broker without a key waits until the broker is ONLINE again.
const UNFENCE_WAIT: Duration = Duration::from_secs(1);

/// Handles `HEARTBEAT`.
pub(super) async fn post(
    State(api): State<Arc<Api>>,
    proposer: Proposer,
    sender: SenderProof,
    PathParams(broker_id): PathParams<BrokerId>,
    OptionalJsonBody(mut request): OptionalJsonBody<HeartbeatRequest>,
) -> ApiResult<Json<HeartbeatResponse>> {
    let (known, version) = api.consensus.read(|state| {
        let known = state.broker(broker_id);
        (known.map(|broker| (broker.broker_epoch, broker.status, broker.public_key)), state.version())
    });
    let (broker_epoch, mut status, key) = known.ok_or_else(|| unknown_broker(broker_id))?;
    if let Some(given) = request.as_ref().map(|request| request.broker_epoch)
        && given != broker_epoch
    {
        return Err(Rejection::StaleBrokerEpoch { broker_id, given, current: broker_epoch }.into());
    }
    let term = proposer.term();
    let mut metadata_version = version;
    let mut shutdown_notice = None;
    let want_shutdown = request.as_ref().is_some_and(|request| request.want_shutdown);
    let only_if_safe = request.as_ref().is_some_and(|request| request.only_if_safe);
    let is_from_broker = sender.is_broker(&api, broker_id, key);
    if is_from_broker {
        let has = request.as_ref().and_then(|request| request.metadata_version);
        api.controller.record_heartbeat(term, (broker_id, broker_epoch), has, version);
        if let Some(report) = request.as_mut().and_then(|request| request.health.take()) {
            api.controller.record_health((broker_id, broker_epoch), report);
        }
    } else if want_shutdown {
        sender.require_broker(&api, broker_id)?;
    }
    match status {
        _ if !is_from_broker => {}
        BrokerStatus::Online if want_shutdown && only_if_safe => {
            let is_urgent = request.as_ref().is_some_and(|request| request.deadline_is_near);
            let decision = decide_shutdown(&api, proposer, broker_id, broker_epoch, is_urgent).await?;
            if let Some(version) = decision.granted_at {
                (status, metadata_version) = (BrokerStatus::Draining, version);
            }
            shutdown_notice = decision.notice;
        }
        BrokerStatus::Online if want_shutdown => {
            api.controller.record_shutdown_request((broker_id, broker_epoch));
            let command = Command::DrainBroker { broker_id, broker_epoch };
            (_, metadata_version) = proposer.for_broker(broker_id).propose(command).await?;
            status = BrokerStatus::Draining;
        }
        BrokerStatus::Offline if !want_shutdown || only_if_safe => {
            api.controller.request_unfence(broker_id, broker_epoch);
            // A broker process has a key. It does not wait, because its next heartbeat is due soon
            // and returns the new status. A script may send only one.
            if key.is_none()
                && let Some(version) = wait_until_online(&api, broker_id, broker_epoch).await
            {
                (status, metadata_version) = (BrokerStatus::Online, version);
            }
        }
        BrokerStatus::Online | BrokerStatus::Offline | BrokerStatus::Draining => {}
    }
    Ok(Json(HeartbeatResponse {
        success: is_from_broker,
        metadata_version,
        controller_id: api.node_id,
        controller_term: term,
        broker_status: status,
        shutdown_notice,
        voters: api.consensus.voter_urls(),
        timestamp: clock::unix_ms(),
    }))
}

/// Returns a version at which the broker is ONLINE, or `None` after [`UNFENCE_WAIT`].
async fn wait_until_online(api: &Api, broker_id: BrokerId, epoch: BrokerEpoch) -> Option<MetadataVersion> {
    let mut versions = api.consensus.watch_version();
    let online = async {
        loop {
            let version = api.consensus.read(|state| {
                let broker = state.broker(broker_id).filter(|broker| broker.broker_epoch == epoch)?;
                (broker.status == BrokerStatus::Online).then(|| state.version())
            });
            if version.is_some() {
                return version;
            }
            versions.changed().await.ok()?;
        }
    };
    tokio::time::timeout(UNFENCE_WAIT, online).await.ok().flatten()
}

/// The response to a broker that wants to shut down as soon as that is safe.
struct ShutdownDecision {
    /// The version at which the broker became DRAINING. `None` if it must wait.
    granted_at: Option<MetadataVersion>,
    /// The reason for the wait, or a warning.
    notice: Option<String>,
}

/// Grants a shutdown if it is safe. The check before the proposal only keeps waiting brokers from
/// filling the Raft log. The command repeats it, so that concurrent requests are decided in order.
async fn decide_shutdown(
    api: &Api,
    proposer: Proposer,
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    is_urgent: bool,
) -> ApiResult<ShutdownDecision> {
    let stopping = api.controller.record_shutdown_request((broker_id, broker_epoch));
    let (state, has_failure) =
        api.consensus.read(|state| (state.clone(), api.controller.has_recent_failure(state)));
    // A broker that has just failed may only be paused. The cluster is not stopping then, even if
    // all ONLINE brokers have asked.
    let check = move || {
        let verdict = if has_failure {
            state.check_single_shutdown(broker_id)
        } else {
            state.check_shutdown(broker_id, &stopping)
        };
        match verdict {
            Ok(warning) => Ok((Command::GrantShutdown { broker_id, broker_epoch, stopping }, warning)),
            Err(objection) if is_urgent && state.is_first_to_stop(broker_id, &stopping) => {
                Ok((Command::DrainBroker { broker_id, broker_epoch }, Some(objection)))
            }
            Err(objection) => Err(objection),
        }
    };
    let (command, warning) = match blocking::run(check).await {
        Ok(decision) => decision,
        Err(objection) => return Ok(ShutdownDecision { granted_at: None, notice: Some(objection) }),
    };
    Ok(match proposer.for_broker(broker_id).propose(command).await? {
        (CommandOutcome::Done { changed: true }, version) => {
            ShutdownDecision { granted_at: Some(version), notice: warning }
        }
        // Another request came first. The next heartbeat gets the reason.
        _ => ShutdownDecision { granted_at: None, notice: None },
    })
}
