//! Requests to the owner that several callers share.
//!
//! A caller never joins a request that has been sent: its response could be older than a
//! registration that the caller has already seen. All callers that arrive in the meantime share the
//! next request. Users share none with each other, because a request waits for its user's turn.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::pool::{Class, Owner, Pool};
use futures_util::future::BoxFuture;
use registry::{RegistryCode, RegistryError};
use runtime::{
    TaskKind, Tasks, budget::Turns, connections::current_client, lock::abort_if_poisoned, memory::MemoryShare,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout, timeout_at},
};

/// The most requests of one user that a broker sends at the same time.
pub(super) const REQUESTS_PER_USER_MAX: usize = 4;

/// The memory that a queued request counts as, in bytes.
const REQUEST_BYTES: usize = 4 << 10;

/// How long a request waits for its turn, and then for its response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// A miss keeps its turn for this long, which limits the rate of invented ids.
pub(super) const MISS_PAUSE: Duration = Duration::from_millis(5);

/// The pause after a request that the owner has not answered.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The limits that all requests of a broker share.
#[derive(Debug)]
pub(super) struct RequestLimits {
    tasks: Tasks,
    turns: Turns,
    queue: Pool,
    is_owner_failing: AtomicBool,
}

impl RequestLimits {
    pub(super) fn new(tasks: &Tasks) -> Self {
        Self {
            tasks: tasks.clone(),
            turns: Turns::new(4 * REQUESTS_PER_USER_MAX, REQUESTS_PER_USER_MAX),
            queue: Pool::default(),
            is_owner_failing: AtomicBool::new(false),
        }
    }

    /// Whether the latest request got no answer.
    pub(super) fn is_owner_failing(&self) -> bool {
        self.is_owner_failing.load(Ordering::Relaxed)
    }
}

/// Whether an error is not a statement of the owner about the registry.
pub(super) fn is_unavailable(error: &RegistryError) -> bool {
    error.code == RegistryCode::UNAVAILABLE
}

fn no_response() -> RegistryError {
    RegistryError::unavailable("the owner of the schema registry did not respond in time")
}

type Reply<V> = Option<Result<V, RegistryError>>;

/// For each key and user that has a task, the callers of its next request.
type NextRequests<K, V> = Mutex<BTreeMap<(K, Owner), Option<watch::Sender<Reply<V>>>>>;

/// Requests that are identified by `K` and return `V`.
#[derive(Debug)]
pub(super) struct SharedRequests<K, V> {
    limits: Arc<RequestLimits>,
    next: Arc<NextRequests<K, V>>,
}

/// The response to a request. The request continues if this is dropped.
pub(super) struct PendingReply<V>(watch::Receiver<Reply<V>>);

impl<V: Clone> PendingReply<V> {
    pub(super) async fn wait(mut self, deadline: Instant) -> Result<V, RegistryError> {
        // Even a timer that has expired takes up to a millisecond.
        if deadline <= Instant::now() {
            return Err(no_response());
        }
        let reply = timeout_at(deadline, self.0.wait_for(Option::is_some)).await;
        reply.ok().and_then(|reply| reply.ok()?.clone()).unwrap_or_else(|| Err(no_response()))
    }
}

/// Repeats a request until the owner answers it.
pub(super) async fn retry_until<V: Clone>(
    deadline: Instant,
    start: impl Fn() -> PendingReply<V>,
) -> Result<V, RegistryError> {
    loop {
        match start().wait(deadline).await {
            Err(error) if is_unavailable(&error) && Instant::now() + RETRY_PAUSE < deadline => {}
            reply => return reply,
        }
        sleep(RETRY_PAUSE).await;
    }
}

impl<K: Ord + Clone + Send + Sync + 'static, V: Send + Sync + 'static> SharedRequests<K, V> {
    pub(super) fn new(limits: &Arc<RequestLimits>) -> Self {
        Self { limits: Arc::clone(limits), next: Arc::default() }
    }

    /// Joins the next request of the current client for `key`.
    pub(super) fn start(
        &self,
        key: K,
        send: impl Fn() -> BoxFuture<'static, Result<V, RegistryError>> + Send + 'static,
    ) -> PendingReply<V> {
        self.start_for(current_client(), key, send)
    }

    pub(super) fn start_for(
        &self,
        (owner, class): (Owner, Class),
        key: K,
        send: impl Fn() -> BoxFuture<'static, Result<V, RegistryError>> + Send + 'static,
    ) -> PendingReply<V> {
        let key = (key, owner.clone());
        let mut next = abort_if_poisoned(self.next.lock());
        if let Some(callers) = next.get_mut(&key) {
            return PendingReply(callers.get_or_insert_with(|| watch::Sender::new(None)).subscribe());
        }
        let (callers, reply) = watch::channel(None);
        if let Some(charge) =
            self.limits.queue.try_charge(&owner, class, REQUEST_BYTES, MemoryShare::SchemaRequests.bytes())
        {
            next.insert(key.clone(), Some(callers));
            drop(next);
            let requests = Self { limits: Arc::clone(&self.limits), next: Arc::clone(&self.next) };
            self.limits.tasks.spawn(TaskKind::Request, "schema-request", |_| async move {
                while requests.send_next(&key, send()).await {}
                drop(charge);
            });
        }
        PendingReply(reply)
    }

    /// Sends the next request for `key`. Returns whether further callers have arrived.
    async fn send_next(&self, key: &(K, Owner), request: BoxFuture<'_, Result<V, RegistryError>>) -> bool {
        let turn = timeout(REQUEST_TIMEOUT, self.limits.turns.take(&key.1)).await;
        let callers = abort_if_poisoned(self.next.lock()).get_mut(key).and_then(Option::take);
        if let (Ok(_turn), Some(callers)) = (turn, callers) {
            let reply = timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(|_| Err(no_response()));
            let has_failed = reply.as_ref().is_err_and(is_unavailable);
            self.limits.is_owner_failing.store(has_failed, Ordering::Relaxed);
            let is_error = reply.is_err();
            callers.send_replace(Some(reply));
            if is_error {
                sleep(if has_failed { RETRY_PAUSE } else { MISS_PAUSE }).await;
            }
        }
        let mut next = abort_if_poisoned(self.next.lock());
        let has_callers = next.get(key).is_some_and(Option::is_some);
        if !has_callers {
            next.remove(key);
        }
        has_callers
    }
}
