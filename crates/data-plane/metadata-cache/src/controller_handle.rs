//! The data plane's handle for its requests to the controller. The crate `broker` runs the link,
//! publishes its status here, and serves the requests for a pull or a registration.

use std::{
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use common::{
    Audience, BrokerEpoch, BrokerId, BrokerKey, BrokerProof, BrokerStatus, DirectoryStamp, MetadataVersion,
    QuorumId, Term,
};
use http_api::suspicions::{Reporter, SuspicionRequest};
use metadata_client::{Controller, HttpClient, api};
use runtime::{TaskKind, Tasks, lock::abort_if_poisoned};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

/// The pause between attempts to register a new directory stamp.
const STAMP_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A time on the monotonic clock, since the start of the process.
pub type Time = Duration;

/// The status of the link for other parts of the broker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinkStatus {
    /// The controller that the broker follows or registers with.
    pub controller: Option<Controller>,
    /// The highest term in any response from a controller.
    pub term: Term,
    /// The epoch of the valid registration.
    pub broker_epoch: Option<BrokerEpoch>,
    /// The last status of this broker that the controller reported.
    pub broker_status: Option<BrokerStatus>,
    /// Whether the broker is sending heartbeats. The most recent ones may have failed.
    pub following: bool,
    /// The newest metadata version that a controller reported.
    pub known_version: MetadataVersion,
    pub metadata_version: Option<MetadataVersion>,
    /// The error of the last pull, if none has succeeded since.
    pub pull_error: Option<String>,
    /// The time of the last successful heartbeat or registration.
    pub last_success: Option<Time>,
    /// The time at which that request was sent. The controller received it later, so the session
    /// lasts for at least one session timeout from this time.
    pub last_success_sent: Option<Time>,
    /// The number of failures since the last success.
    pub consecutive_failures: u32,
    /// The number of times that the broker had to search for the controller again.
    pub rediscoveries: u64,
    /// The last error, if no request has succeeded since.
    pub error: Option<String>,
    /// The reason why the controller has not granted a requested shutdown yet.
    pub shutdown_delay: Option<String>,
    /// Whether the broker is leaving the cluster.
    pub leaving: bool,
}

/// The identity of this broker and the status of its link. Clones share them.
#[derive(Debug, Clone)]
pub struct ControllerHandle {
    shared: Arc<HandleState>,
}

#[derive(Debug)]
struct HandleState {
    key: BrokerKey,
    controller_proof: BrokerProof,
    status: Mutex<LinkStatus>,
    origin: Instant,
    refresh: Notify,
    renewal: Notify,
    /// The directory stamp that replaced the stamps from startup.
    new_stamp: Mutex<Option<DirectoryStamp>>,
    /// The last such stamp that the controllers have stored.
    registered_stamp: watch::Sender<Option<DirectoryStamp>>,
    quorum_id: OnceLock<QuorumId>,
}

impl ControllerHandle {
    /// Creates the handle of a broker that knows no controller yet. `key` signs its requests.
    pub fn new(key: BrokerKey) -> Self {
        let shared = HandleState {
            controller_proof: key.prove_to(Audience::Controllers),
            key,
            status: Mutex::default(),
            origin: Instant::now(),
            refresh: Notify::new(),
            renewal: Notify::new(),
            new_stamp: Mutex::default(),
            registered_stamp: watch::Sender::new(None),
            quorum_id: OnceLock::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Returns the proof that a request comes from this broker. Send it only to controllers.
    pub fn controller_proof(&self) -> BrokerProof {
        self.shared.controller_proof
    }

    /// Returns the proof of identity that this broker sends when it fetches from `leader`. Computes
    /// a signature.
    pub fn proof_for(&self, leader: BrokerId) -> BrokerProof {
        self.shared.key.prove_to(Audience::Broker(leader))
    }

    /// Pulls newer metadata soon, if there is any. Frequent calls are coalesced into a few pulls.
    pub fn refresh_metadata(&self) {
        self.shared.refresh.notify_one();
    }

    /// Registers a new directory stamp, because the first data directory no longer has all changes.
    /// Waits until the controllers have stored it.
    pub async fn register_stamp(&self, stamp: DirectoryStamp) {
        *abort_if_poisoned(self.shared.new_stamp.lock()) = Some(stamp);
        let mut registered = self.shared.registered_stamp.subscribe();
        loop {
            self.shared.renewal.notify_one();
            let stored = registered.wait_for(|registered| *registered == Some(stamp));
            if tokio::time::timeout(STAMP_RETRY_PAUSE, stored).await.is_ok() {
                return;
            }
        }
    }

    /// Returns the quorum to which this broker's data belongs. `None` if it has never joined one.
    pub fn quorum_id(&self) -> Option<QuorumId> {
        self.shared.quorum_id.get().copied()
    }

    pub fn status(&self) -> LinkStatus {
        abort_if_poisoned(self.shared.status.lock()).clone()
    }

    /// Returns the time elapsed since a timestamp from [`LinkStatus`].
    pub fn ago(&self, time: Time) -> Duration {
        self.now().saturating_sub(time)
    }

    /// Converts a time in [`LinkStatus`] to an [`Instant`].
    pub fn instant_of(&self, time: Time) -> Instant {
        self.shared.origin + time
    }
}

/// The methods for the link itself.
impl ControllerHandle {
    pub fn now(&self) -> Time {
        self.shared.origin.elapsed()
    }

    pub fn set_status(&self, status: LinkStatus) {
        *abort_if_poisoned(self.shared.status.lock()) = status;
    }

    /// Waits for a call of [`refresh_metadata`](Self::refresh_metadata).
    pub async fn refresh_requested(&self) {
        self.shared.refresh.notified().await;
    }

    /// Waits until the [new stamp](Self::new_stamp) needs a registration.
    pub async fn renewal_requested(&self) {
        self.shared.renewal.notified().await;
    }

    /// Returns the directory stamp that replaced the stamps from startup.
    pub fn new_stamp(&self) -> Option<DirectoryStamp> {
        *abort_if_poisoned(self.shared.new_stamp.lock())
    }

    /// Reports that the controllers have stored `stamp`.
    pub fn confirm_stamp(&self, stamp: DirectoryStamp) {
        self.shared.registered_stamp.send_replace(Some(stamp));
    }

    /// Binds this broker, and all requests that it sends with `http`, to a quorum. Only the first
    /// call has an effect.
    pub fn bind_to_quorum(&self, quorum_id: QuorumId, http: &HttpClient) {
        http.bind_to_quorum(*self.shared.quorum_id.get_or_init(|| quorum_id));
    }
}

/// Reports brokers that look dead to the controller. The controller then checks them immediately
/// instead of waiting for their session to expire. Call this when a connection to another broker
/// breaks.
#[derive(Debug, Clone)]
pub struct SuspicionReporter {
    pub broker_id: BrokerId,
    pub link: ControllerHandle,
    pub http: HttpClient,
    /// Runs the request in the background.
    pub tasks: Tasks,
}

impl SuspicionReporter {
    /// Sends one report in the background. If it does not arrive, the session timeout detects the
    /// failure.
    pub fn report(&self, suspect: BrokerId, reason: impl Into<String>) {
        let Some(controller) = self.link.status().controller else { return };
        let request =
            SuspicionRequest { suspect, reporter: Reporter::Broker(self.broker_id), reason: reason.into() };
        let http = self.http.clone();
        self.tasks.spawn(TaskKind::Background, "suspicion.report", move |_stop| async move {
            let result = api::suspect(&request).send(&http, &controller.url).await;
            result.map(|_| ())
        });
    }
}
