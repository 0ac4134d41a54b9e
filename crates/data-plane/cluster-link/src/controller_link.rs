//! Runs the link to the controller. The [`state_machine`](crate::state_machine) decides which
//! requests to send. This module sends them, waits for timers and applies metadata.

use std::{
    path::PathBuf,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::{
    Audience, BrokerId, BrokerKey, BrokerProof, DirectoryStamp, MetadataVersion, QuorumId,
    limits::DIRECTORY_STAMPS_MAX,
};
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use http_api::{
    ClusterMetadata, MetadataPush, RegisterBrokerRequest, RegisterBrokerResponse, UpdateType,
    suspicions::{Reporter, SuspicionRequest},
};
use metadata_client::{CallError, ControllerDiscovery, HttpClient, api};
use metadata_core::State;
use runtime::{TaskKind, Tasks, WarningLimit, blocking, lock::abort_if_poisoned};
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use crate::{
    directory_stamps::DirectoryStamps,
    image::{ImageError, SharedImage},
    metrics::{LinkMetrics, PullKind},
    quorum_file, refusal_file,
    state_machine::{
        Action, Job, JobId, JobResult, LinkConfig, LinkEnd, LinkStateMachine, LinkStatus, PullFailure,
        PulledMetadata, Time,
    },
};

/// The timeout of a pull. Transferring the full image of a large cluster can be slow.
const PULL_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause between attempts to register a new directory stamp.
const STAMP_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The number of CONTROLLER_CHANGED pushes that are logged in one interval of a [`WarningLimit`].
/// Any client can send them, but elections can also follow each other quickly.
const LOGGED_PUSHES_MAX: usize = 5;

/// A running broker's link to the controller. Clones share the same link.
#[derive(Debug, Clone)]
pub struct ControllerLink {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    machine: Mutex<LinkStateMachine>,
    key: BrokerKey,
    controller_proof: BrokerProof,
    /// Notified when the state machine may have new work for the task.
    wake: Notify,
    /// Whether the broker is waiting for the controller to grant its shutdown.
    is_waiting_to_leave: watch::Sender<bool>,
    origin: Instant,
    metrics: LinkMetrics,
    push_log_limits: [WarningLimit; LOGGED_PUSHES_MAX],
    /// The directory stamp that replaced the stamps from startup.
    new_stamp: Mutex<Option<DirectoryStamp>>,
    /// The last such stamp that the controllers have stored.
    registered_stamp: watch::Sender<Option<DirectoryStamp>>,
    quorum_id: OnceLock<QuorumId>,
    is_quorum_id_stored: AtomicBool,
}

impl ControllerLink {
    /// Creates a link that does nothing until its task runs. `seed` determines the jitter of its
    /// pauses. `key` signs its requests.
    pub fn new(config: LinkConfig, seed: u64, key: BrokerKey, metrics: LinkMetrics) -> Self {
        let shared = Shared {
            machine: Mutex::new(LinkStateMachine::new(config, seed)),
            controller_proof: key.prove_to(Audience::Controllers),
            key,
            wake: Notify::new(),
            is_waiting_to_leave: watch::Sender::new(false),
            origin: Instant::now(),
            metrics,
            push_log_limits: Default::default(),
            new_stamp: Mutex::default(),
            registered_stamp: watch::Sender::new(None),
            quorum_id: OnceLock::new(),
            is_quorum_id_stored: AtomicBool::new(false),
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
        self.machine().refresh_metadata();
        self.shared.wake.notify_one();
    }

    /// Handles a push from the controller as a hint. Returns whether it causes the broker to query
    /// the controllers.
    pub fn push(&self, push: &MetadataPush) -> bool {
        if push.update_type == UpdateType::ControllerChanged
            && self.shared.push_log_limits.iter().any(WarningLimit::try_acquire)
        {
            tracing::info!(
                event = "link.controller_changed",
                controller_id = %push.controller_id, term = %push.controller_term,
                "received CONTROLLER_CHANGED",
            );
        }
        let applied = self.machine().push(push);
        self.shared.metrics.push(applied);
        if applied {
            self.shared.wake.notify_one();
        }
        applied
    }

    /// Registers a new directory stamp, because the first data directory no longer has all changes.
    /// Waits until the controllers have stored it.
    pub async fn register_stamp(&self, stamp: DirectoryStamp) {
        *abort_if_poisoned(self.shared.new_stamp.lock()) = Some(stamp);
        let mut registered = self.shared.registered_stamp.subscribe();
        loop {
            self.machine().renew_registration(self.now());
            self.shared.wake.notify_one();
            let stored = registered.wait_for(|registered| *registered == Some(stamp));
            if tokio::time::timeout(STAMP_RETRY_PAUSE, stored).await.is_ok() {
                return;
            }
        }
    }

    /// Binds this broker, and all requests that it sends with `http`, to a quorum. Only the first
    /// call has an effect.
    pub fn bind_to_quorum(&self, quorum_id: QuorumId, http: &HttpClient) {
        http.bind_to_quorum(*self.shared.quorum_id.get_or_init(|| quorum_id));
    }

    /// Returns the quorum to which this broker's data belongs. `None` if it has never joined one.
    pub fn quorum_id(&self) -> Option<QuorumId> {
        self.shared.quorum_id.get().copied()
    }

    pub fn status(&self) -> LinkStatus {
        self.machine().status()
    }

    /// Returns the time elapsed since a timestamp from [`LinkStatus`].
    pub fn ago(&self, time: Time) -> Duration {
        self.now().saturating_sub(time)
    }

    /// Converts a time in [`LinkStatus`] to an [`Instant`].
    pub fn instant_of(&self, time: Time) -> Instant {
        self.shared.origin + time
    }

    /// Asks the controller to grant a shutdown, and returns when the broker starts leaving. That
    /// happens without a grant after `wait`, or if no controller responds.
    pub async fn leave_when_safe(&self, wait: Duration) {
        let mut is_waiting = self.shared.is_waiting_to_leave.subscribe();
        {
            let mut machine = self.machine();
            machine.leave_when_safe(self.now(), wait);
            self.shared.is_waiting_to_leave.send_replace(machine.is_waiting_to_leave());
        }
        self.shared.wake.notify_one();
        // The channel stays open, because `self` owns the sender.
        let _ = is_waiting.wait_for(|is_waiting| !is_waiting).await;
    }

    /// Starts leaving the cluster. The link's task ends when the broker has left.
    pub fn leave(&self) {
        self.machine().leave(self.now());
        self.shared.wake.notify_one();
    }

    fn now(&self) -> Time {
        self.shared.origin.elapsed()
    }

    fn machine(&self) -> MutexGuard<'_, LinkStateMachine> {
        abort_if_poisoned(self.shared.machine.lock())
    }
}

/// The task that runs a link, with its dependencies.
#[derive(Debug, Clone)]
pub struct ControllerLinkTask {
    pub link: ControllerLink,
    pub http: HttpClient,
    pub discovery: ControllerDiscovery,
    pub config: LinkConfig,
    pub registration: RegisterBrokerRequest,
    /// The directory stamps in the registration.
    pub stamps: DirectoryStamps,
    /// The available data directories, which store the id of the quorum.
    pub data_dirs: Arc<[PathBuf]>,
    /// The image to which pulled metadata is applied.
    pub image: SharedImage,
    pub metrics: LinkMetrics,
}

type Running = Pin<Box<dyn Future<Output = (JobId, JobResult)> + Send>>;

impl ControllerLinkTask {
    /// Runs the link until it ends, and returns the reason.
    pub async fn run(self) -> LinkEnd {
        let mut running: FuturesUnordered<Running> = FuturesUnordered::new();
        loop {
            let deadline = {
                let mut machine = self.link.machine();
                let now = self.link.now();
                while let Some(job) = machine.poll(now) {
                    running.push(self.clone().run_job(job).boxed());
                }
                self.link.shared.is_waiting_to_leave.send_replace(machine.is_waiting_to_leave());
                if let Some(end) = machine.ended() {
                    return end.clone();
                }
                machine.deadline()
            };
            tokio::select! {
                Some((id, result)) = running.next(), if !running.is_empty() => {
                    self.link.machine().complete(self.link.now(), id, result);
                }
                () = self.link.shared.wake.notified() => {}
                () = sleep_until(self.link.shared.origin, deadline) => {}
            }
        }
    }

    async fn run_job(self, job: Job) -> (JobId, JobResult) {
        let result = match job.action {
            Action::Discover => {
                let result = self.discovery.find().await;
                self.metrics.discovery(result.is_ok());
                JobResult::Discovered(result)
            }
            Action::Register { url } => JobResult::Registered(self.register(&url).await),
            Action::Heartbeat { url, request } => {
                let begun = Instant::now();
                let call =
                    api::heartbeat(self.config.broker_id, &request).sent_by(self.link.controller_proof());
                let result = call.send_within(&self.http, &url, self.config.request_timeout).await;
                self.metrics.heartbeat(result.is_ok(), begun.elapsed());
                JobResult::Heartbeat(result)
            }
            Action::Pull { url, since } => {
                let begun = Instant::now();
                let result = self.pull(&url, since).await;
                let kind = result.as_ref().map_or(PullKind::Failed, |(kind, _)| *kind);
                self.metrics.pull(kind, begun.elapsed());
                JobResult::Pulled(result.map(|(_, pulled)| pulled))
            }
        };
        if let Some(refused) = self.http.take_refused_position() {
            blocking::run(move || refusal_file::store(&self.data_dirs, refused.version)).await;
        }
        (job.id, result)
    }

    async fn register(&self, url: &str) -> Result<RegisterBrokerResponse, CallError> {
        let timeout = self.config.session_timeout / 2;
        let mut registration = self.registration.clone();
        let new_stamp = *abort_if_poisoned(self.link.shared.new_stamp.lock());
        if let Some(stamp) = new_stamp {
            registration.directory_stamps.truncate(DIRECTORY_STAMPS_MAX - 1);
            registration.directory_stamps.push(stamp);
        }
        let call = api::register_broker(&registration).sent_by(self.link.controller_proof());
        let response = call.send_within(&self.http, url, timeout).await?;
        if response.data_lost {
            tracing::warn!(
                event = "link.data_lost",
                "this data directory is new or an older copy, so records may be missing: the broker leaves \
                 every ISR and catches up. A partition without another complete replica waits for one",
            );
        }
        if new_stamp.is_some() {
            // Do not touch the first data directory, because it may be unresponsive.
            self.link.shared.registered_stamp.send_replace(new_stamp);
        } else {
            let stamps = self.stamps.clone();
            blocking::run(move || stamps.keep_last()).await;
        }
        Ok(response)
    }

    /// Pulls newer metadata and applies it.
    async fn pull(
        &self,
        url: &str,
        since: Option<MetadataVersion>,
    ) -> Result<(PullKind, PulledMetadata), PullFailure> {
        // The controllers send user secrets only to registered brokers. An image from before the
        // registration lacks them, and later deltas would not add them.
        let since = since.filter(|_| !self.image.read(|state| state.access().users().lack_secrets()));
        let proof = self.link.controller_proof();
        let call = api::cluster_update(since).sent_by(proof);
        let failed = |error: CallError| PullFailure::Failed { detail: error.to_string() };
        let (bytes, parse) = call.send_unparsed(&self.http, url, PULL_TIMEOUT).await.map_err(failed)?;
        let image = Arc::clone(&self.image);
        let apply = move || {
            let metadata = parse().map_err(failed)?;
            let kind = match &metadata {
                ClusterMetadata::Full(_) => PullKind::Full,
                ClusterMetadata::Deltas(_) => PullKind::Delta,
            };
            image.apply(metadata).map(|()| kind).map_err(pull_failure)
        };
        let kind = if bytes <= INLINE_BYTES_MAX { apply() } else { blocking::run(apply).await }?;
        self.http.require_position(self.image.position());
        self.store_quorum_id().await;
        let version = self.image.version();
        let led_partitions = self.image.read(|state| state.leader_partitions(self.config.broker_id));
        tracing::debug!(event = "metadata.pulled", ?kind, %version, "applied metadata");
        Ok((kind, PulledMetadata { version, led_partitions }))
    }

    /// Binds the data directories to the quorum of the metadata. After a failure, the next pull
    /// tries again.
    async fn store_quorum_id(&self) {
        let is_stored = &self.link.shared.is_quorum_id_stored;
        if !is_stored.load(Ordering::Relaxed)
            && let Some(quorum_id) = self.link.quorum_id().or_else(|| self.image.read(State::quorum_id))
        {
            self.link.bind_to_quorum(quorum_id, &self.http);
            let data_dirs = Arc::clone(&self.data_dirs);
            let stored = blocking::run(move || quorum_file::store(&data_dirs, quorum_id)).await;
            is_stored.store(stored, Ordering::Relaxed);
        }
    }
}

/// Larger metadata is parsed and applied on another thread, so that it does not delay heartbeats.
const INLINE_BYTES_MAX: usize = 64 << 10;

fn pull_failure(error: ImageError) -> PullFailure {
    let detail = error.to_string();
    match error {
        ImageError::WrongCluster { .. } => PullFailure::WrongCluster { detail },
        ImageError::Gap { .. } => PullFailure::Gap { detail },
        ImageError::Older { .. } => PullFailure::Failed { detail },
    }
}

async fn sleep_until(origin: Instant, time: Option<Time>) {
    match time {
        Some(time) => tokio::time::sleep_until(origin + time).await,
        None => std::future::pending().await,
    }
}

/// Reports brokers that look dead to the controller. The controller then checks them immediately
/// instead of waiting for their session to expire. Call this when a connection to another broker
/// breaks.
#[derive(Debug, Clone)]
pub struct SuspicionReporter {
    pub broker_id: BrokerId,
    pub link: ControllerLink,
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
