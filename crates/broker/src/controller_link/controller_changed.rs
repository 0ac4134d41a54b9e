//! `POST /api/v1/storage/metadata`: the pushes CONTROLLER_CHANGED and METADATA_CHANGED.
//!
//! Any client that reaches the REST API can send one, so a push is only a hint: the broker asks the
//! known controllers immediately instead of waiting for the next heartbeat. Terms, versions and
//! addresses come only from their responses. Without pushes, the broker receives the same
//! information a little later.

use std::sync::Arc;

use axum::{Extension, Json};
use http_api::{ErrorCode, MetadataPush, Problem, PushAck, UpdateType, routes};
use http_server::{Endpoint, JsonBody, ProblemResponse, endpoint};
use metadata_client::Controller;
use rest_gateway::Context;
use runtime::WarningLimit;

use super::{
    link::ControllerLink,
    state_machine::LinkStateMachine,
    types::{Action, Job, Phase, Time},
};

/// The number of CONTROLLER_CHANGED pushes that are logged in one interval of a [`WarningLimit`].
/// Any client can send them, but elections can also follow each other quickly.
const LOGGED_PUSHES_MAX: usize = 5;

/// The state of the route.
struct PushReceiver {
    link: ControllerLink,
    log_limits: [WarningLimit; LOGGED_PUSHES_MAX],
}

/// Returns the route that receives pushes.
pub(crate) fn push_route(link: ControllerLink) -> Endpoint<Arc<Context>> {
    let receiver = Arc::new(PushReceiver { link, log_limits: Default::default() });
    endpoint(&routes::PUSH_METADATA, receive).layer(Extension(receiver))
}

/// Handles `PUSH_METADATA`.
async fn receive(
    Extension(receiver): Extension<Arc<PushReceiver>>,
    JsonBody(push): JsonBody<MetadataPush>,
) -> Result<Json<PushAck>, ProblemResponse> {
    let is_url = push.controller_url.strip_prefix("http://").is_some_and(|rest| {
        !rest.is_empty() && rest.len() <= 512 && rest.bytes().all(|byte| byte.is_ascii_graphic())
    });
    if !is_url {
        let detail = "`controllerUrl` must be an http:// URL with at most 512 characters";
        return Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "controllerUrl").into());
    }
    if push.update_type == UpdateType::ControllerChanged
        && receiver.log_limits.iter().any(WarningLimit::try_acquire)
    {
        tracing::info!(
            event = "link.controller_changed",
            controller_id = %push.controller_id, term = %push.controller_term,
            "received CONTROLLER_CHANGED",
        );
    }
    let link = &receiver.link;
    let is_new = link.update(|machine, _| machine.push(&push));
    let applied = is_new && wait_for_confirmation(link, &push).await;
    link.metrics().push(applied);
    Ok(Json(PushAck { success: applied || !is_new, broker_id: link.config().broker_id, applied }))
}

/// Waits for the requests that a push has caused. Returns whether their responses confirm it.
async fn wait_for_confirmation(link: &ControllerLink, push: &MetadataPush) -> bool {
    let mut is_confirmed = false;
    let checked = link.wait_until(|machine| {
        is_confirmed = machine.confirms(push);
        is_confirmed || !machine.is_asking_controllers()
    });
    let _ = tokio::time::timeout(link.config().timings.request_timeout, checked).await;
    is_confirmed
}

impl LinkStateMachine {
    /// Handles a push as a hint. Returns whether it causes the broker to query the controllers.
    pub(super) fn push(&mut self, push: &MetadataPush) -> bool {
        if push.controller_term < self.term || matches!(self.phase, Phase::Ended(_)) {
            return false;
        }
        // A controller learned from another node's hint has term 0 until it responds.
        let names_newer_controller =
            self.controller().is_none_or(|followed| followed.term < push.controller_term);
        let names_newer_version = push.version > self.catchup.known();
        self.search.is_wanted |= names_newer_controller;
        if names_newer_version {
            self.catchup.hint();
        }
        names_newer_controller || names_newer_version
    }

    fn confirms(&self, push: &MetadataPush) -> bool {
        let followed = self.controller().map(|controller| (controller.id, controller.term));
        followed == Some((push.controller_id, push.controller_term)) && push.version <= self.catchup.known()
    }

    fn is_asking_controllers(&self) -> bool {
        self.control_job.is_some()
            || self.search.is_wanted
            || self.search.job.is_some()
            || self.catchup.is_pending()
    }

    /// Searches for a newer controller while the broker still follows the current one.
    pub(super) fn poll_search(&mut self, now: Time) -> Option<Job> {
        let follows = matches!(self.phase, Phase::Registering { .. } | Phase::Following { .. });
        if !follows || self.search.due().is_none_or(|due| now < due) {
            return None;
        }
        let id = self.next_job_id();
        self.search.begin(now, Some(id));
        Some(Job { id, action: Action::Discover })
    }

    /// Applies the result of a search triggered by a push.
    pub(super) fn apply_search(&mut self, now: Time, found: Controller) {
        let is_newer = self.controller().is_none_or(|followed| followed.term < found.term);
        if is_newer && found.term >= self.term && !matches!(self.phase, Phase::Ended(_)) {
            self.switch_to(now, found);
        }
    }
}
