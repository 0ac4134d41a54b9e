//! The public handle of a connection: sends requests and decodes responses.

use std::{
    io,
    marker::PhantomData,
    sync::{
        Arc,
        atomic::{AtomicI32, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kafka_wire::{
    ApiKey, DecodeError, ErrorCode, FrameReader, Request, decode_response, encode_request,
    messages::{ApiVersionsRequest, ApiVersionsResponse, SaslAuthenticateRequest, SaslHandshakeRequest},
};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    task::JoinSet,
    time::Instant,
};
use transport::Stream;

use super::{
    ConnectionOptions, RequestError,
    driver::{self, ConnectionState, OutgoingRequest, ResponseResult, ResponseSlot},
};
use crate::{address::Address, versions::ApiVersions};

/// The ApiVersions version that the client tries first, and the version that a broker falls back to
/// if it does not support that one (KIP-511).
const API_VERSIONS: (i16, i16) = (4, 0);

/// The reason for a refused login. Brokers do not distinguish unknown users from wrong passwords.
const WRONG_CREDENTIALS: &str = "wrong user name or password";

/// A connection to a broker. It is closed when it is dropped.
#[derive(Debug)]
pub struct Connection {
    options: ConnectionOptions,
    versions: ApiVersions,
    requests: mpsc::Sender<OutgoingRequest>,
    in_flight: Arc<Semaphore>,
    next_id: AtomicI32,
    state: Arc<ConnectionState>,
    /// A time shortly before the login expires.
    replace_at: Option<Instant>,
    /// Aborts the driver when the connection is dropped.
    _driver: JoinSet<()>,
}

/// A pending write of a request that expects no response. Dropping this does not cancel the
/// request.
#[derive(Debug)]
pub struct PendingWrite {
    written: oneshot::Receiver<ResponseResult>,
    connection: Arc<ConnectionState>,
}

/// A response that has not arrived yet. Dropping this does not cancel the request.
#[derive(Debug)]
pub struct PendingResponse<R> {
    response: oneshot::Receiver<ResponseResult>,
    version: i16,
    connection: Arc<ConnectionState>,
    request: PhantomData<fn() -> R>,
}

impl Connection {
    /// Connects to the broker and requests its API versions.
    ///
    /// Returns a boxed future, so that the connection code is compiled once here rather than in
    /// every calling crate.
    ///
    /// # Errors
    /// Returns an error if the broker is unreachable or does not implement the Kafka protocol.
    pub fn open<'a>(
        address: &'a Address,
        options: &'a ConnectionOptions,
    ) -> BoxFuture<'a, Result<Self, RequestError>> {
        Box::pin(async {
            tokio::select! {
                biased;
                opened = Self::connect_and_log_in(address, options) => opened,
                reason = options.next_failure(address) => {
                    Err(RequestError::NotSent { address: address.clone(), reason: reason.into() })
                }
            }
        })
    }

    async fn connect_and_log_in(
        address: &Address,
        options: &ConnectionOptions,
    ) -> Result<Self, RequestError> {
        let time_limit = options.connection_setup_timeout;
        let Some(foreign) = &options.foreign else {
            let stream =
                connect(address, time_limit, transport::connect(&address.host, address.port)).await?;
            let connection = Self::with_stream(stream, address, options).await?;
            connection.log_in().await?;
            return Ok(connection);
        };
        let (stream, settings) = connect(address, time_limit, foreign.connect(address)).await?;
        let mut connection = Self::with_stream(stream, address, options).await?;
        let started = Instant::now();
        let lifetime = Box::pin(foreign.log_in(&connection, &settings)).await?;
        connection.replace_at = lifetime.and_then(|lifetime| started.checked_add(lifetime - lifetime / 5));
        Ok(connection)
    }

    async fn with_stream(
        stream: Stream,
        address: &Address,
        options: &ConnectionOptions,
    ) -> Result<Self, RequestError> {
        let state = Arc::new(ConnectionState::new(address.clone()));
        let (requests, receiver) = mpsc::channel(options.max_in_flight.max(1));
        let frames = FrameReader::new(options.response_bytes_max);
        let mut driver = JoinSet::new();
        driver.spawn(driver::drive(stream, frames, receiver, state.clone(), options.clone()));
        let mut connection = Self {
            options: options.clone(),
            versions: ApiVersions::default(),
            requests,
            in_flight: Arc::new(Semaphore::new(options.max_in_flight.max(1))),
            next_id: AtomicI32::new(0),
            state,
            replace_at: None,
            _driver: driver,
        };
        connection.versions = connection.negotiate().await?;
        Ok(connection)
    }

    /// Authenticates with this process's user name and password, if they are configured.
    async fn log_in(&self) -> Result<(), RequestError> {
        let failed = |reason: String| {
            let user = transport::login_user().unwrap_or_default().to_owned();
            RequestError::Login { address: self.address().clone(), user, reason }
        };
        let login = transport::login_at(&self.address().host).map_err(|error| failed(error.to_string()))?;
        let Some(login) = login else { return Ok(()) };
        let chosen = self.call(&SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }).await?;
        if !chosen.error_code.is_none() {
            return Err(failed(chosen.error_code.to_string()));
        }
        let message = format!("\0{}\0{}", login.user, login.password);
        let response = self.call(&SaslAuthenticateRequest { auth_bytes: message.into() }).await?;
        match response.error_code {
            ErrorCode::NONE => Ok(()),
            ErrorCode::SASL_AUTHENTICATION_FAILED => Err(failed(WRONG_CREDENTIALS.to_owned())),
            code => Err(failed(response.error_message.unwrap_or_else(|| code.to_string()))),
        }
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// Returns an error if no valid response arrives.
    pub async fn call<R: Request>(&self, request: &R) -> Result<R::Response, RequestError> {
        self.start(request, i16::MAX, Duration::ZERO).await?.response().await
    }

    /// Sends a request without waiting for the response, using the highest common version up to
    /// `version_max`. Requests are written in call order. Waits if the maximum number of requests
    /// is already in flight. `broker_wait` is how long the request allows the broker to wait, such
    /// as a fetch's `max_wait_ms`; it is added to the timeout.
    ///
    /// # Errors
    /// Returns an error if the request cannot be sent.
    pub async fn start<R: Request>(
        &self,
        request: &R,
        version_max: i16,
        broker_wait: Duration,
    ) -> Result<PendingResponse<R>, RequestError> {
        let version = self.version::<R>(version_max)?;
        let time_limit = self.options.request_timeout + broker_wait;
        let response = self.send(request, version, true, time_limit).await?;
        Ok(PendingResponse { response, version, connection: self.state.clone(), request: PhantomData })
    }

    /// Sends a request that gets no response, namely Produce with `acks=0`. The request counts as
    /// in flight until it has been written.
    ///
    /// # Errors
    /// Returns an error if the request cannot be sent.
    pub async fn start_without_response<R: Request>(
        &self,
        request: &R,
        version_max: i16,
    ) -> Result<PendingWrite, RequestError> {
        let version = self.version::<R>(version_max)?;
        let written = self.send(request, version, false, self.options.request_timeout).await?;
        Ok(PendingWrite { written, connection: self.state.clone() })
    }

    /// The API versions that the broker supports.
    pub fn versions(&self) -> &ApiVersions {
        &self.versions
    }

    pub fn address(&self) -> &Address {
        &self.state.address
    }

    /// Whether the connection has ended. All further requests will fail.
    pub fn is_closed(&self) -> bool {
        self.state.end_reason().is_some()
    }

    /// Whether the login expires soon. The broker then closes the connection at the next request.
    pub(crate) fn is_expiring(&self) -> bool {
        self.replace_at.is_some_and(|time| Instant::now() >= time)
    }

    fn version<R: Request>(&self, version_max: i16) -> Result<i16, RequestError> {
        self.versions
            .highest_common::<R>(version_max)
            .ok_or_else(|| RequestError::Version { address: self.address().clone(), api: R::KEY })
    }

    async fn send<R: Request>(
        &self,
        request: &R,
        version: i16,
        expects_response: bool,
        time_limit: Duration,
    ) -> Result<oneshot::Receiver<ResponseResult>, RequestError> {
        let permit = self.in_flight.clone().acquire_owned().await.map_err(|_| self.state.not_sent())?;
        let correlation_id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let frame = encode_request(correlation_id, Some(&self.options.client_id), version, request)?;
        let (sender, receiver) = oneshot::channel();
        let slot = ResponseSlot { correlation_id, expects_response, sender, time_limit, permit };
        self.requests.send(OutgoingRequest { frame, slot }).await.map_err(|_| self.state.not_sent())?;
        Ok(receiver)
    }

    /// Sends a request of about this size that has no effect, and needs no login.
    ///
    /// # Errors
    /// Returns an error if no response arrives, or if `bytes` exceeds the 32,767 of a string.
    pub async fn probe(&self, bytes: usize) -> Result<(), RequestError> {
        // The broker keeps the name from the first request.
        let request = ApiVersionsRequest {
            client_software_name: "x".repeat(bytes),
            client_software_version: "1".to_owned(),
            ..ApiVersionsRequest::default()
        };
        self.call(&request).await.map(drop)
    }

    async fn negotiate(&self) -> Result<ApiVersions, RequestError> {
        let request = ApiVersionsRequest {
            client_software_name: "distributedmq".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..ApiVersionsRequest::default()
        };
        let (newest, oldest) = API_VERSIONS;
        let response = self.send(&request, newest, true, self.options.connection_setup_timeout).await?;
        let frame = receive(response, &self.state).await?;
        // A broker that does not support the newest version lists its supported versions in a
        // version 0 response.
        let response = match decode_response::<ApiVersionsRequest>(&frame, newest) {
            Ok((_, response)) if response.error_code.is_none() => response,
            _ => self.check_decoded(decode_response::<ApiVersionsRequest>(&frame, oldest))?,
        };
        let is_usable =
            response.error_code.is_none() || response.error_code == ErrorCode::UNSUPPORTED_VERSION;
        if is_usable && !response.api_keys.is_empty() {
            return Ok(ApiVersions::from_response(&response));
        }
        Err(RequestError::Version { address: self.address().clone(), api: ApiKey::ApiVersions })
    }

    fn check_decoded(
        &self,
        decoded: Result<(i32, ApiVersionsResponse), DecodeError>,
    ) -> Result<ApiVersionsResponse, RequestError> {
        let invalid = |source| RequestError::InvalidResponse { address: self.address().clone(), source };
        decoded.map(|(_, response)| response).map_err(invalid)
    }
}

impl PendingWrite {
    /// Waits until the request is written to the socket. This does not prove that the broker
    /// received it. Cancel safe.
    ///
    /// # Errors
    /// Returns an error if the connection ends first, for example because the broker does not read
    /// the request within the request timeout.
    pub async fn written(self) -> Result<(), RequestError> {
        receive(self.written, &self.connection).await.map(drop)
    }
}

impl<R: Request> PendingResponse<R> {
    /// Waits for the response. Cancel safe.
    ///
    /// # Errors
    /// Returns an error if no valid response arrives.
    pub async fn response(self) -> Result<R::Response, RequestError> {
        let frame = receive(self.response, &self.connection).await?;
        match decode_response::<R>(&frame, self.version) {
            Ok((_, response)) => Ok(response),
            Err(source) => {
                Err(RequestError::InvalidResponse { address: self.connection.address.clone(), source })
            }
        }
    }
}

async fn receive(
    response: oneshot::Receiver<ResponseResult>,
    connection: &ConnectionState,
) -> Result<Bytes, RequestError> {
    // The driver was dropped along with the connection, possibly after writing the request.
    response.await.unwrap_or_else(|_| {
        let address = connection.address.clone();
        let reason = "the connection was closed".into();
        Err(RequestError::NoResponse { address, reason })
    })
}

async fn connect<T>(
    address: &Address,
    time_limit: Duration,
    attempt: impl Future<Output = io::Result<T>>,
) -> Result<T, RequestError> {
    let connected = transport::connect_within(&address.host, time_limit, attempt).await;
    connected
        .map_err(|error| RequestError::NotSent { address: address.clone(), reason: error.to_string().into() })
}
