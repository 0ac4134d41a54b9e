//! Pushes to brokers. They only reduce latency: a broker that misses one receives the same
//! information with its next heartbeat.

use std::{collections::BTreeMap, time::Duration};

use common::{Broker, BrokerId, BrokerStatus, FaultPoint, MetadataVersion, Term};
use futures_util::{StreamExt, future::BoxFuture, stream::FuturesUnordered};
use http_api::{MetadataPush, UpdateType, routes};
use metadata_client::HttpRequest;
use runtime::clock;
use tokio::time::Instant;

use super::context::LeaderContext;
use crate::raft::LeaderAddress;

const PUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of concurrent pushes.
const PUSHES_MAX: usize = 64;

/// The minimum time between two rounds of pushes. Changes in between are pushed together.
const PUSH_PAUSE: Duration = Duration::from_millis(50);

/// The pushes of one term. Each broker receives CONTROLLER_CHANGED first, and METADATA_CHANGED
/// after further changes, one push at a time.
pub(super) struct MetadataPushes {
    /// The address of this node.
    controller: LeaderAddress,
    term: Term,
    brokers: BTreeMap<BrokerId, PushState>,
    in_flight: FuturesUnordered<BoxFuture<'static, (BrokerId, bool)>>,
    /// The earliest time of the next round.
    next_round: Instant,
}

#[derive(Default)]
struct PushState {
    /// The last version that was pushed, even if the push failed. `None` if CONTROLLER_CHANGED must
    /// be sent first.
    version: Option<MetadataVersion>,
    in_flight: bool,
}

impl MetadataPushes {
    pub(super) fn new(controller: LeaderAddress, term: Term) -> Self {
        Self {
            controller,
            term,
            brokers: BTreeMap::new(),
            in_flight: FuturesUnordered::new(),
            next_round: Instant::now(),
        }
    }

    /// Sends CONTROLLER_CHANGED to all brokers again.
    pub(super) fn repeat(&mut self) {
        // A push in flight must end first.
        self.brokers.retain(|_, state| {
            state.version = None;
            state.in_flight
        });
    }

    /// Starts the pushes that are due. Returns when to call this again, if that is already known.
    pub(super) fn start_due(&mut self, context: &LeaderContext) -> Option<Instant> {
        let (version, mut due) = context.consensus.read(|state| {
            let due = state.brokers().filter(|broker| self.is_due(broker, state.version()));
            (state.version(), due.cloned().collect::<Vec<_>>())
        });
        if due.is_empty() {
            return None;
        }
        let now = Instant::now();
        if now < self.next_round {
            return Some(self.next_round);
        }
        self.next_round = now + PUSH_PAUSE;
        // In the order of their ids, the same brokers would take all places after each change.
        due.sort_by_key(|broker| self.brokers.get(&broker.broker_id).and_then(|state| state.version));
        let free = PUSHES_MAX.saturating_sub(self.in_flight.len());
        for broker in due.into_iter().take(free) {
            self.start(context, &broker, version);
        }
        None
    }

    /// Waits for a push to finish and returns whether it succeeded. Stays pending if no push is in
    /// flight.
    pub(super) async fn next_result(&mut self) -> bool {
        match self.in_flight.next().await {
            Some((broker, succeeded)) => {
                if let Some(state) = self.brokers.get_mut(&broker) {
                    state.in_flight = false;
                }
                succeeded
            }
            None => std::future::pending().await,
        }
    }

    /// Whether a broker needs a push. An OFFLINE broker only receives CONTROLLER_CHANGED, in case
    /// its process is alive.
    fn is_due(&self, broker: &Broker, version: MetadataVersion) -> bool {
        match self.brokers.get(&broker.broker_id) {
            None => true,
            Some(state) => {
                let is_live = broker.status != BrokerStatus::Offline;
                !state.in_flight && is_live && state.version < Some(version)
            }
        }
    }

    fn start(&mut self, context: &LeaderContext, broker: &Broker, version: MetadataVersion) {
        let state = self.brokers.entry(broker.broker_id).or_default();
        let update_type = match state.version {
            None => UpdateType::ControllerChanged,
            Some(_) => UpdateType::MetadataChanged,
        };
        *state = PushState { version: Some(version), in_flight: !FaultPoint::SkipMetadataPush.occurs() };
        if !state.in_flight {
            return;
        }
        let push = MetadataPush {
            update_type,
            version,
            controller_id: self.controller.id,
            controller_url: self.controller.url.to_string(),
            controller_term: self.term,
            timestamp: clock::unix_ms(),
        };
        let url = format!("{}{}", broker.url(), routes::PUSH_METADATA.path);
        let request = HttpRequest::post_json(url, &push).timeout(PUSH_TIMEOUT);
        let http = context.http.clone();
        let id = broker.broker_id;
        self.in_flight.push(Box::pin(async move {
            let succeeded = match http.send(request).await {
                Ok(response) => response.status.is_success(),
                Err(error) => {
                    tracing::debug!(event = "push.failed", broker = %id, %error, "the push failed");
                    false
                }
            };
            (id, succeeded)
        }));
    }
}
