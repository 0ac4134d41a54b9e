//! Forwards requests to the coordinator of a group or the owner of a queue: the broker that leads
//! its partition of an internal topic. This module refers to both as the coordinator.
//!
//! Every broker accepts every request. If another broker is the coordinator, the request is
//! forwarded to it once, and its response is returned.

use std::{
    fmt,
    future::{Future, pending},
    io,
    sync::Arc,
    time::Duration,
};

use access::WorkOwner;
use auth::ClientSession;
use axum::{
    BoxError,
    body::Body,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header, request::Parts},
    response::Response,
};
use bytes::{Bytes, BytesMut};
use common::{
    BrokerId, MetadataVersion, PartitionId, TopicName,
    topic_name::{CONSUMER_OFFSETS_TOPIC, JOBS_TOPIC},
};
use coordinator_runtime::CoordinatorTopic;
use futures_util::{future::BoxFuture, stream};
use http_api::{ErrorCode, ForwardedUser, Problem, headers};
use metadata_client::{HttpError, OpenResponse, RetryPolicy, http::HttpResponse};
use record_service::{Peers, problems};
use serde::{Serialize, de::DeserializeOwned};
use settings::{services_json::AuthorizationMode, topic_config::is_read_only};
use tokio::time::{Instant, sleep, timeout};

use crate::{context::Context, groups};

/// How long to retry while the coordinator changes or loads its state.
pub(crate) const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between two attempts.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Maximum size of a problem in a response, in bytes.
const PROBLEM_BYTES_MAX: usize = 64 << 10;

/// Maximum time to wait for the next chunk of a response. Metadata nodes send data at least every
/// 15 s.
const SILENCE_MAX: Duration = Duration::from_secs(40);

/// The response headers that are passed on to the client.
const RETURNED_HEADERS: [HeaderName; 3] = [header::CONTENT_TYPE, header::CACHE_CONTROL, header::RETRY_AFTER];

/// The response from this broker.
type LocalResponse<'f> = BoxFuture<'f, Result<Response, Problem>>;

/// The group or queue that a request targets.
#[derive(Debug, Clone, Copy)]
enum Resource<'a> {
    Group(&'a str),
    Queue(&'a TopicName),
}

impl<'a> Resource<'a> {
    fn id(self) -> &'a str {
        match self {
            Self::Group(id) => id,
            Self::Queue(name) => name.as_str(),
        }
    }

    /// Returns the internal topic that stores the resource's state.
    fn topic(self, context: &Context) -> &CoordinatorTopic {
        match self {
            Self::Group(_) => context.groups.topic(),
            Self::Queue(_) => context.jobs.queues.topic(),
        }
    }

    /// Returns the problem for a resource that does not exist.
    fn unknown(self) -> Problem {
        match self {
            Self::Group(id) => groups::unknown_group(id),
            Self::Queue(name) => queues::problems::unknown_queue(name.as_str()),
        }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Group(id) => write!(f, "group `{id}`"),
            Self::Queue(name) => write!(f, "queue `{name}`"),
        }
    }
}

/// A request about a group or queue, which this broker processes or forwards.
pub(crate) struct CoordinatorRequest<'a> {
    context: &'a Context,
    resource: Resource<'a>,
    method: Method,
    path: String,
    headers: &'a HeaderMap,
    /// The client, if the request is forwarded as it was received.
    session: Option<&'a Arc<ClientSession>>,
    body: Option<Box<dyn Fn() -> Bytes + Send + Sync + 'a>>,
    /// The deadline for the coordinator's response.
    deadline: Instant,
    /// Whether processing the request twice would have a different effect than processing it once.
    is_non_idempotent: bool,
}

impl<'a> CoordinatorRequest<'a> {
    /// Creates a request about a group. It is forwarded with the original request's method, path,
    /// query and user, but without a body. The coordinator is expected to respond immediately.
    pub(crate) fn for_group(context: &'a Context, group_id: &'a str, received: &'a Parts) -> Self {
        Self::as_received(context, Resource::Group(group_id), received)
    }

    /// Creates a request about a queue, like [`for_group`](Self::for_group).
    pub(crate) fn for_queue(context: &'a Context, queue: &'a TopicName, received: &'a Parts) -> Self {
        Self::as_received(context, Resource::Queue(queue), received)
    }

    /// Creates a POST request about a group, on behalf of the user identified by `headers`.
    pub(crate) fn post_to_group(
        context: &'a Context,
        group_id: &'a str,
        path: String,
        headers: &'a HeaderMap,
    ) -> Self {
        Self::new(context, Resource::Group(group_id), Method::POST, path, headers)
    }

    fn as_received(context: &'a Context, resource: Resource<'a>, received: &'a Parts) -> Self {
        let path = received.uri.path_and_query().map_or("/", |path| path.as_str());
        let request =
            Self::new(context, resource, received.method.clone(), path.to_owned(), &received.headers);
        Self { session: received.extensions.get(), ..request }
    }

    fn new(
        context: &'a Context,
        resource: Resource<'a>,
        method: Method,
        path: String,
        headers: &'a HeaderMap,
    ) -> Self {
        let deadline = Instant::now();
        Self {
            context,
            resource,
            method,
            path,
            headers,
            session: None,
            body: None,
            deadline,
            is_non_idempotent: false,
        }
    }

    /// Sets the function that builds the body each time the request is forwarded.
    pub(crate) fn with_body(mut self, body: impl Fn() -> Bytes + Send + Sync + 'a) -> Self {
        self.body = Some(Box::new(body));
        self
    }

    pub(crate) fn with_json<B: Serialize + Sync>(self, body: &'a B) -> Self {
        // Serializing the API's own types cannot fail.
        self.with_body(move || serde_json::to_vec(body).unwrap_or_default().into())
    }

    /// Gives the coordinator until `deadline` to respond.
    pub(crate) fn wait_until(mut self, deadline: Instant) -> Self {
        self.deadline = deadline;
        self
    }

    /// Sets whether the request changes a group and must not be processed twice. If its outcome is
    /// unknown, the client then receives COMMIT_UNKNOWN, and the request is not retried.
    pub(crate) fn non_idempotent(mut self, is_non_idempotent: bool) -> Self {
        self.is_non_idempotent = is_non_idempotent;
        self
    }

    /// Runs `local` if this broker is the coordinator. Otherwise, forwards the request. Retries in
    /// either case while the coordinator is not available.
    ///
    /// The future returned by `local` is boxed so that the retry loop is compiled once instead of
    /// once per handler.
    pub(crate) async fn run<'f, F>(&self, local: impl Fn() -> F + Sync) -> Result<Response, Problem>
    where
        F: Future<Output = Result<Response, Problem>> + Send + 'f,
    {
        let boxed = || -> LocalResponse<'f> { Box::pin(local()) };
        self.run_boxed(&boxed).await
    }

    async fn run_boxed<'f>(
        &self,
        local: &(dyn Fn() -> LocalResponse<'f> + Sync),
    ) -> Result<Response, Problem> {
        match self.resource {
            Resource::Group(id) => groups::check_name(id)?,
            Resource::Queue(_) => check_queues_restored(self.context).await?,
        }
        let deadline = self.deadline.max(Instant::now() + COORDINATOR_TIMEOUT);
        let attempt = || async {
            let result = self.attempt(local).await;
            // Only the broker that has forwarded the request can send it to a new coordinator.
            if self.is_misdirected() { Ok(result) } else { result.map(Ok) }
        };
        retry_until(deadline, attempt).await.flatten()
    }

    /// Whether the request was forwarded to this broker, although another one is the coordinator.
    fn is_misdirected(&self) -> bool {
        let coordinator = || self.resource.topic(self.context).coordinator_of(self.resource.id());
        self.headers.contains_key(headers::FORWARDED_BY)
            && coordinator().is_some_and(|id| id != self.context.broker_id)
    }

    async fn attempt<'f>(&self, local: &(dyn Fn() -> LocalResponse<'f> + Sync)) -> Result<Response, Problem> {
        let context = self.context;
        let resource = self.resource;
        check_metadata(context)?;
        let topic = resource.topic(context);
        if topic.partitions().is_none() {
            // Another broker may have created the topic. A forwarding broker already knows it, so
            // this broker's metadata will catch up soon.
            if self.headers.contains_key(headers::FORWARDED_BY) || !topic.catch_up().await {
                return Err(not_available(format!("this broker has no current metadata for {resource}")));
            }
            if topic.partitions().is_none() {
                return Err(resource.unknown());
            }
        }
        match topic.coordinator_of(resource.id()) {
            Some(id) if id == context.broker_id => local().await.map_err(|problem| match resource {
                Resource::Group(id) => add_load_error(context, topic.partition_of(id), problem),
                Resource::Queue(_) => problem,
            }),
            Some(id) if !self.headers.contains_key(headers::FORWARDED_BY) => self.forward(id).await,
            Some(id) => Err(not_available(format!("broker {id} is the coordinator of {resource}"))),
            None => Err(not_available(format!("the partition that stores {resource} has no leader"))),
        }
    }

    async fn forward(&self, coordinator: BrokerId) -> Result<Response, Problem> {
        let mut request = Peers::request(self.method.clone(), &self.path, self.headers);
        // Without authorization, the header is not set yet, but quotas and shares need the user.
        let client = self.session.filter(|session| session.node().is_none());
        let user = client.map(|session| session.to_forwarded_user().to_string());
        if let Some(user) = user.and_then(|user| HeaderValue::from_bytes(user.as_bytes()).ok()) {
            request.headers.retain(|(name, _)| name != headers::ON_BEHALF_OF);
            request.headers.push((HeaderName::from_static(headers::ON_BEHALF_OF), user));
        }
        request.body = self.body.as_ref().map(|body| body());
        let wait = self.deadline.saturating_duration_since(Instant::now());
        let request = request.timeout(COORDINATOR_TIMEOUT + wait);
        let response = self.context.records.peers.open(coordinator, request).await;
        let response = response.map_err(|error| self.no_response(coordinator, &error))?;
        if response.status != StatusCode::SERVICE_UNAVAILABLE {
            return Ok(relay(response));
        }
        let failed = || not_available(format!("the request to broker {coordinator} failed"));
        Err(read_error(response).await.unwrap_or_else(failed))
    }

    fn no_response(&self, coordinator: BrokerId, error: &HttpError) -> Problem {
        let problem = problems::no_response(ErrorCode::CoordinatorNotAvailable, coordinator, error);
        let mut policy = RetryPolicy::new(&self.method, !self.is_non_idempotent);
        policy.record_no_response(error);
        if policy.allows_retry() {
            problem
        } else {
            groups::outcome_unknown(self.resource.id(), &problem.detail)
        }
    }
}

/// Returns the user who has sent a request, as the owner of what it creates. `None` for a node.
pub(crate) fn work_owner(context: &Context, received: &Parts) -> Option<WorkOwner> {
    // Without authorization, brokers may have no certificates, and any client can act as any user.
    let is_trusted = context.authorizer.mode() == AuthorizationMode::Off
        && received.headers.contains_key(headers::FORWARDED_BY);
    let header = received.headers.get(headers::ON_BEHALF_OF).filter(|_| is_trusted);
    let forwarded = header.and_then(|user| ForwardedUser::parse(user.as_bytes()));
    forwarded.map(WorkOwner::from).or_else(|| received.extensions.get::<Arc<ClientSession>>()?.work_owner())
}

/// Checks that this broker has received the metadata. A broker that has just started must not
/// report existing groups, queues and topics as missing.
///
/// # Errors
/// Returns COORDINATOR_NOT_AVAILABLE, so that the request is retried.
pub(crate) fn check_metadata(context: &Context) -> Result<(), Problem> {
    if context.image.version() > MetadataVersion(0) {
        return Ok(());
    }
    Err(not_available("this broker has not received the metadata yet".to_owned()))
}

/// Checks that no restore is filling `__jobs`. Queues have no owner during that time.
///
/// # Errors
/// Returns COORDINATOR_NOT_AVAILABLE, so that workers wait for the end of the restore.
pub(crate) async fn check_queues_restored(context: &Context) -> Result<(), Problem> {
    let is_restoring =
        || context.image.read(|state| state.topic(JOBS_TOPIC).is_some_and(|it| is_read_only(&it.configs)));
    // The restore may just have ended.
    if !is_restoring() || (Box::pin(context.jobs.queues.topic().catch_up()).await && !is_restoring()) {
        return Ok(());
    }
    Err(not_available(format!(
        "job queues are being restored, and `{JOBS_TOPIC}` is read-only; wait for `dmq backup restore`, or \
         finish it with --resume and without --read-only"
    )))
}

/// Retries a request while a coordinator changes or loads its state.
///
/// # Errors
/// Returns the first non-retriable problem, or the last problem once `deadline` has passed.
pub(crate) async fn retry_until<T, F>(deadline: Instant, attempt: impl Fn() -> F) -> Result<T, Problem>
where
    F: Future<Output = Result<T, Problem>>,
{
    loop {
        match attempt().await {
            Err(problem)
                if problem.code == ErrorCode::CoordinatorNotAvailable
                    && problem.is_temporary()
                    && Instant::now() < deadline =>
            {
                sleep(RETRY_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Reads the body of an error response.
pub(crate) async fn read_error<E: DeserializeOwned>(mut response: OpenResponse) -> Option<E> {
    let mut body = BytesMut::new();
    while let Some(chunk) = response.next_chunk().await.ok()? {
        if body.len().saturating_add(chunk.len()) > PROBLEM_BYTES_MAX {
            return None;
        }
        body.extend_from_slice(&chunk);
    }
    serde_json::from_slice(&body).ok()
}

/// Sends a GET request to another coordinator, on behalf of the user identified by the `received`
/// headers.
pub(crate) async fn get(
    context: &Context,
    coordinator: BrokerId,
    path: &str,
    received: &HeaderMap,
) -> Result<HttpResponse, Problem> {
    let request = Peers::request(Method::GET, path, received).timeout(COORDINATOR_TIMEOUT);
    let failed = |error| problems::no_response(ErrorCode::CoordinatorNotAvailable, coordinator, &error);
    context.records.peers.send(coordinator, request).await.map_err(failed)
}

/// Streams the response to the client as it is received.
pub(crate) fn relay(response: OpenResponse) -> Response {
    relay_until(response, Box::pin(pending()))
}

/// Like [`relay`], but cuts the response off when `end` completes.
pub(crate) fn relay_until(response: OpenResponse, end: BoxFuture<'static, ()>) -> Response {
    let status = response.status;
    let received = response.headers.clone();
    // An error closes the client's connection. Otherwise the client would not notice that the body
    // is incomplete.
    let chunks = stream::try_unfold((response, end), |(mut response, mut end)| async move {
        let chunk = tokio::select! {
            chunk = timeout(SILENCE_MAX, response.next_chunk()) => chunk,
            () = &mut end => return Err(BoxError::from("the response was cut off")),
        };
        Ok::<_, BoxError>(chunk.map_err(io::Error::from)??.map(|chunk| (chunk, (response, end))))
    });
    let mut relayed = Response::new(Body::from_stream(chunks));
    *relayed.status_mut() = status;
    for name in RETURNED_HEADERS {
        if let Some(value) = received.get(&name) {
            relayed.headers_mut().insert(name, value.clone());
        }
    }
    relayed
}

/// If this broker cannot load `partition` of `__consumer_offsets`, adds the reason to a
/// COORDINATOR_NOT_AVAILABLE problem. `None` stands for any partition.
pub(crate) fn add_load_error(context: &Context, partition: Option<PartitionId>, problem: Problem) -> Problem {
    let mut load_errors = context.groups.load_errors().into_iter();
    match load_errors.find(|(failed, _)| partition.is_none_or(|partition| partition == *failed)) {
        Some((partition, error)) if problem.code == ErrorCode::CoordinatorNotAvailable => {
            let detail = &problem.detail;
            let detail = format!("{detail}: {CONSUMER_OFFSETS_TOPIC}-{partition} cannot be loaded: {error}");
            not_available(detail).with(Problem::CANNOT_BE_LOADED, partition.0)
        }
        _ => problem,
    }
}

/// Returns the problem for a coordinator that cannot respond. The request can be retried.
pub(crate) fn not_available(detail: String) -> Problem {
    Problem::new(ErrorCode::CoordinatorNotAvailable, detail)
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::ready};

    use super::*;

    /// Returns the result and the number of attempts if the first `failures` attempts fail.
    async fn attempts(failures: u32, problem: Problem) -> (Result<(), ErrorCode>, u32) {
        let attempts = Cell::new(0);
        let deadline = Instant::now() + RETRY_PAUSE * 10;
        let result = retry_until(deadline, || {
            attempts.set(attempts.get() + 1);
            ready(if attempts.get() <= failures { Err(problem.clone()) } else { Ok(()) })
        });
        (result.await.map_err(|problem| problem.code), attempts.get())
    }

    #[tokio::test(start_paused = true)]
    async fn requests_wait_until_the_coordinator_has_loaded_its_state() {
        let loading = || not_available("the coordinator is loading".to_owned());
        assert_eq!(attempts(3, loading()).await, (Ok(()), 4));
        let (result, count) = attempts(u32::MAX, loading()).await;
        assert_eq!(result, Err(ErrorCode::CoordinatorNotAvailable));
        assert!((10..=12).contains(&count), "{count}");
        let damaged = loading().with(Problem::CANNOT_BE_LOADED, 3);
        assert_eq!(attempts(1, damaged).await, (Err(ErrorCode::CoordinatorNotAvailable), 1));
        let unknown = Problem::new(ErrorCode::UnknownGroup, "x");
        assert_eq!(attempts(1, unknown).await, (Err(ErrorCode::UnknownGroup), 1));
    }
}
