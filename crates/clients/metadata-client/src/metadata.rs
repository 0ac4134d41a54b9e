//! [`MetadataClient`]: calls the metadata REST API and follows the controller.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use access::quota::QuotaKey;
use common::BackOff;
use futures_util::future::BoxFuture;
use http_api::{ErrorCode, Retry};
use tokio::{sync::OnceCell, time::Instant};

use crate::{
    RetryPolicy,
    call::{Call, CallError, CallResponse, Target, UntypedCall},
    discovery::ControllerDiscovery,
    http::{HttpClient, HttpError},
};

/// The timeouts of a [`MetadataClient`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetadataClientOptions {
    /// Total time for retries while the cluster has no controller or nodes do not respond.
    pub retry_timeout: Duration,
    /// Timeout of a single attempt, unless the call has its own.
    pub attempt_timeout: Duration,
}

impl Default for MetadataClientOptions {
    fn default() -> Self {
        Self { retry_timeout: Duration::from_secs(10), attempt_timeout: Duration::from_secs(5) }
    }
}

/// The pauses between attempts. They are short, because a failover takes a fraction of a second.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(10), Duration::from_millis(200));

/// The minimum timeout of an attempt, even if the retry period has expired.
const ATTEMPT_TIMEOUT_MIN: Duration = Duration::from_millis(10);

/// The longest pause for a quota. The next attempt finds out whether the quota was raised.
const QUOTA_PAUSE_MAX: Duration = Duration::from_secs(5);

/// The maximum number of consecutive retries without a pause, for example after redirects to
/// another controller.
const IMMEDIATE_RETRIES_MAX: u32 = 3;

/// The time without a response after which the client asks the other nodes for the controller.
/// Otherwise, a paused process or a lost host would block the call until its timeout, long after a
/// new controller was elected.
const RECHECK_AFTER: Duration = Duration::from_millis(400);

/// Sends [`Call`]s to a node that can handle them. Cheap to clone; clones share connections and
/// hints.
#[derive(Debug, Clone)]
pub struct MetadataClient {
    http: HttpClient,
    discovery: ControllerDiscovery,
    options: MetadataClientOptions,
    hints: Arc<NodeHints>,
    reads_from_controller: bool,
}

/// The nodes to try first, based on the results of earlier calls.
#[derive(Debug)]
struct NodeHints {
    /// The URL of the controller, if known.
    leader: Mutex<Option<String>>,
    /// The node that handles reads, as an index into the list of nodes.
    reader: AtomicUsize,
    /// Set after the attempt to make the controller the reader.
    reader_chosen: OnceCell<()>,
}

/// The action to take after a failed attempt.
enum NextStep {
    /// Return the error.
    Fail,
    /// Retry immediately, because the controller is known or another node can respond.
    RetryNow,
    /// Retry after a pause.
    RetryLater,
}

impl MetadataClient {
    /// Creates a client. `nodes` are the base URLs of the metadata nodes, at least one.
    pub fn new(
        http: HttpClient,
        nodes: impl IntoIterator<Item = String>,
        options: MetadataClientOptions,
    ) -> Self {
        let discovery = ControllerDiscovery::new(http.clone(), nodes);
        // Start at a random node to spread the load, because all clients have the same list.
        let hints = NodeHints {
            leader: Mutex::default(),
            reader: AtomicUsize::new(fastrand::usize(..)),
            reader_chosen: OnceCell::new(),
        };
        Self { http, discovery, options, hints: Arc::new(hints), reads_from_controller: false }
    }

    /// Starts with the controller instead of a random node for plain reads. A short-lived process
    /// then sees the changes of the one before it. Without a controller, any node still responds.
    #[must_use]
    pub fn reading_from_controller(self) -> Self {
        Self { reads_from_controller: self.discovery.nodes().len() > 1, ..self }
    }

    /// Lets the search for the controller take as long as an attempt, for clients that may be far
    /// from the cluster.
    #[must_use]
    pub fn with_patient_discovery(self) -> Self {
        Self { discovery: self.discovery.with_timeout(self.options.attempt_timeout), ..self }
    }

    pub fn http(&self) -> &HttpClient {
        &self.http
    }

    pub fn discovery(&self) -> &ControllerDiscovery {
        &self.discovery
    }

    /// Sends `call` and retries it until it succeeds, is rejected, or times out.
    ///
    /// If a write may have been executed (no response, or `COMMIT_UNKNOWN`), it is retried with the
    /// same idempotency key. Without a key, or if the retry period has expired, the result is
    /// [`CallError::OutcomeUnknown`].
    ///
    /// Like a Kafka client, it pauses while a quota for bytes or processing time is exhausted. The
    /// retry period starts again after each pause.
    pub async fn call<T>(&self, call: &Call<T>) -> Result<T, CallError> {
        self.call_with_url(call).await.map(|(response, _)| response)
    }

    /// Like [`Self::call`], but also returns the URL that has responded.
    pub async fn call_with_url<T>(&self, call: &Call<T>) -> Result<(T, String), CallError> {
        let response = self.call_untyped(call.untyped()).await?;
        let parsed = call.parse(&response).map_err(|error| {
            // The response cannot be parsed, but a write may have taken effect.
            let mut policy = RetryPolicy::new(&call.method, call.is_repeatable());
            policy.record(&error);
            policy.final_error(error)
        })?;
        Ok((parsed, response.url))
    }

    fn call_untyped(&self, call: UntypedCall) -> BoxFuture<'_, Result<CallResponse, CallError>> {
        Box::pin(self.retry(call))
    }

    async fn retry(&self, call: UntypedCall) -> Result<CallResponse, CallError> {
        if self.reads_from_controller && call.target == Target::AnyNode {
            self.hints.reader_chosen.get_or_init(|| self.make_controller_the_reader()).await;
        }
        let mut deadline = Instant::now() + self.options.retry_timeout;
        let mut pauses = 0;
        let mut immediate_retries = 0;
        let mut policy = RetryPolicy::new(&call.method, call.is_repeatable());
        // The last error other than a timeout. The deadline can cut an attempt short after
        // milliseconds, so earlier errors are more informative.
        let mut reason: Option<CallError> = None;
        loop {
            let error = match self.attempt(&call, deadline).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            if let Some(pause) = quota_pause(&error) {
                tokio::time::sleep(pause).await;
                deadline = Instant::now() + self.options.retry_timeout;
                continue;
            }
            // A node that is stopped says less about the cluster than the error of another node.
            let is_minor = call.target == Target::AnyNode
                && reason.is_some()
                && matches!(&error, CallError::NoResponse(error) if error.is_connection_refused());
            if !is_minor && !matches!(error, CallError::NoResponse(HttpError::Timeout { .. })) {
                reason = Some(error.clone());
            }
            policy.record(&error);
            let next = match self.next_step(&call, &error) {
                _ if !policy.allows_retry() => NextStep::Fail,
                NextStep::RetryNow if immediate_retries == IMMEDIATE_RETRIES_MAX => NextStep::RetryLater,
                next => next,
            };
            match next {
                NextStep::RetryNow => immediate_retries += 1,
                NextStep::RetryLater if Instant::now() + BACK_OFF.pause(pauses + 1) < deadline => {
                    immediate_retries = 0;
                    pauses += 1;
                    tokio::time::sleep(BACK_OFF.jittered_pause(pauses, fastrand::f64())).await;
                }
                NextStep::Fail | NextStep::RetryLater => {
                    return Err(policy.final_error(reason.unwrap_or(error)));
                }
            }
        }
    }

    /// Sends the call once, to the node that should be able to handle it.
    async fn attempt(&self, call: &UntypedCall, deadline: Instant) -> Result<CallResponse, CallError> {
        let node = match call.target {
            Target::AnyNode => self.reader(),
            Target::Leader => self.leader().await?,
        };
        let remaining = deadline.saturating_duration_since(Instant::now()).max(ATTEMPT_TIMEOUT_MIN);
        let timeout = call.timeout.unwrap_or(self.options.attempt_timeout).min(remaining);
        let attempt = call.send_untyped(&self.http, &node, timeout);
        if call.target == Target::AnyNode || !call.is_repeatable() {
            return attempt.await;
        }
        tokio::select! {
            result = attempt => result,
            () = self.controller_changed(&node) => {
                Err(HttpError::timeout(node, RECHECK_AFTER).into())
            }
        }
    }

    /// Waits until a node other than `node` is the controller. Remembers the new controller.
    async fn controller_changed(&self, node: &str) {
        loop {
            tokio::time::sleep(RECHECK_AFTER).await;
            match self.discovery.find().await {
                Ok(controller) if controller.url != node => {
                    self.set_leader(Some(controller.url));
                    return;
                }
                _ => {}
            }
        }
    }

    /// Updates the hints after a failed attempt. Returns the next step.
    fn next_step(&self, call: &UntypedCall, error: &CallError) -> NextStep {
        match error {
            CallError::NoResponse(HttpError::InvalidUrl { .. } | HttpError::BodyTooLarge { .. })
            | CallError::InvalidResponse { .. } => NextStep::Fail,
            CallError::NotController { url, leader: Some(leader) } if leader.url != *url => {
                self.http.routes().add_node(&leader.url);
                self.set_leader(Some(leader.url.clone()));
                NextStep::RetryNow
            }
            CallError::NoResponse(_) | CallError::NotController { .. } | CallError::NoLeader(_) => {
                self.try_another_node(call.target)
            }
            CallError::OutcomeUnknown { .. } => NextStep::RetryLater,
            // The state of a partition, which the other nodes would report, too.
            CallError::Problem(problem) if problem.code == ErrorCode::LeaderNotAvailable => NextStep::Fail,
            // A node that waits for its database hands over its leadership.
            CallError::Problem(problem) if problem.code == ErrorCode::StorageUnavailable => {
                self.try_another_node(call.target)
            }
            CallError::Problem(problem) if matches!(problem.status, 429 | 503) => {
                match problem.code.retry() {
                    Retry::OtherNode => self.try_another_node(call.target),
                    Retry::Later | Retry::OnlyWithIdempotencyKey if call.target == Target::AnyNode => {
                        self.try_another_node(call.target)
                    }
                    Retry::Later | Retry::OnlyWithIdempotencyKey => NextStep::RetryLater,
                    Retry::Never => NextStep::Fail,
                }
            }
            CallError::Problem(_) => NextStep::Fail,
        }
    }

    /// Selects another node for the next attempt.
    fn try_another_node(&self, target: Target) -> NextStep {
        match target {
            Target::Leader => {
                self.set_leader(None);
                NextStep::RetryLater
            }
            Target::AnyNode => {
                self.hints.reader.fetch_add(1, Ordering::Relaxed);
                NextStep::RetryNow
            }
        }
    }

    async fn make_controller_the_reader(&self) {
        if let Ok(Ok(controller)) = tokio::time::timeout(RECHECK_AFTER, self.leader()).await
            && let Some(position) = self.discovery.nodes().iter().position(|node| *node == controller)
        {
            self.hints.reader.store(position, Ordering::Relaxed);
        }
    }

    fn reader(&self) -> String {
        let nodes = self.discovery.nodes();
        let position = self.hints.reader.load(Ordering::Relaxed) % nodes.len().max(1);
        nodes.get(position).cloned().unwrap_or_default()
    }

    /// Returns the known controller, or finds it.
    async fn leader(&self) -> Result<String, CallError> {
        let known = self.hints.leader.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(url) = known {
            return Ok(url);
        }
        let controller =
            self.discovery.find().await.map_err(|mut error| match error.refused_login.take() {
                // The login was refused, so retrying would fail as well.
                Some(problem) => CallError::Problem(problem),
                None => CallError::NoLeader(error),
            })?;
        self.set_leader(Some(controller.url.clone()));
        Ok(controller.url)
    }

    fn set_leader(&self, url: Option<String>) {
        *self.hints.leader.lock().unwrap_or_else(PoisonError::into_inner) = url;
    }
}

/// Returns the time until an exhausted quota allows the next request. Kafka's admin clients report
/// an exhausted `controller_mutation_rate` as an error, and so does this client.
fn quota_pause(error: &CallError) -> Option<Duration> {
    let CallError::Problem(problem) = error else { return None };
    let quota = problem.fields.get("quota").filter(|_| problem.code == ErrorCode::QuotaExceeded)?;
    if quota.as_str() == Some(QuotaKey::ControllerMutationRate.name()) {
        return None;
    }
    let pause = Duration::from_millis(problem.fields.get("retryAfterMs")?.as_u64()?);
    Some(pause.clamp(ATTEMPT_TIMEOUT_MIN, QUOTA_PAUSE_MAX))
}
