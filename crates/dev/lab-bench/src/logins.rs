//! New connections and logins per second, in any cluster that supports Kafka's protocol.

use std::sync::{
    Arc, OnceLock,
    atomic::{AtomicU64, Ordering},
};

use access::scram::{ClientKeys, ScramMechanism, client_first};
use bench::{
    Measurement, Measurements, Measuring,
    measurement::{LATENCY_US_MAX, latency_histogram},
};
use bytes::Bytes;
use drill::DrillError;
use futures_util::FutureExt as _;
use kafka_client::{Address, ErrorCode};
use kafka_wire::{
    Request, decode_response, encode_request,
    messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest},
};
use settings::services_json::SecurityMode;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    task::JoinSet,
    time::{Duration, Instant, sleep},
};
use transport::{PasswordLogin, Stream};

const MECHANISM: ScramMechanism = ScramMechanism::Sha256;

const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Pause after a failed connection.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Options of the benchmark.
#[derive(Debug, Clone, Copy)]
pub struct LoginsOptions {
    /// Number of measured connections.
    pub connections: u64,
    /// Number of clients that connect at the same time. Each keeps its last connection open until
    /// the end.
    pub clients: usize,
}

/// Measures new connections, including the TLS handshake and login if this process is configured
/// for them.
///
/// # Errors
/// If the first connection fails, or a client cannot connect within a minute.
pub fn measure(addresses: &[Address], options: LoginsOptions) -> Measuring<'_> {
    Box::pin(async move {
        let first = addresses.first().ok_or_else(|| DrillError::usage("name at least one broker"))?;
        let login = transport::login_at(&first.host).map_err(DrillError::failed)?;
        let load =
            Arc::new(LoginLoad { login, keys: OnceLock::new(), left: AtomicU64::new(options.connections) });
        // The first connection detects an invalid password and derives the keys.
        load.connect(first).await?;
        let begun = Instant::now();
        let mut clients = JoinSet::new();
        for address in addresses.iter().cycle().take(options.clients) {
            let load = Arc::clone(&load);
            let address = address.clone();
            clients.spawn(async move { load.run_client(&address).await }.boxed());
        }
        let mut latencies_us = latency_histogram();
        let mut refused = 0;
        let mut open = Vec::new();
        while let Some(client) = clients.join_next().await {
            let client = client.map_err(DrillError::failed)??;
            for latency in client.latencies {
                latencies_us.saturating_record(latency.as_micros() as u64);
            }
            refused += client.refused;
            open.push(client.connection);
        }
        let per_second = latencies_us.len() as f64 / begun.elapsed().as_secs_f64().max(1e-9);
        drop(open);
        let is_encrypted = transport::installed().is_some_and(|tls| tls.mode() != SecurityMode::Off);
        let protocol = if is_encrypted { "TLS" } else { "plain" };
        let mechanism = login.map_or("no login", |_| MECHANISM.name());
        let measurement = Measurement {
            per_second: Some(per_second),
            refused,
            ..Measurement::from_histogram("connection", &latencies_us)
        };
        let setting = format!("{protocol}, {mechanism}, {} clients", options.clients);
        Ok(Measurements { setting, measurements: vec![measurement] })
    })
}

/// The state that all clients share.
struct LoginLoad {
    login: Option<&'static PasswordLogin>,
    keys: OnceLock<ClientKeys>,
    /// The number of connections that remain to be opened.
    left: AtomicU64,
}

/// The measurements of a client.
#[derive(Default)]
struct ClientResult {
    latencies: Vec<Duration>,
    /// Number of failed attempts.
    refused: u64,
    /// The last connection.
    connection: Option<Stream>,
}

impl LoginLoad {
    /// Opens connections one at a time until none remain.
    async fn run_client(&self, address: &Address) -> Result<ClientResult, DrillError> {
        let mut result = ClientResult::default();
        let take = |left: u64| left.checked_sub(1);
        while self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
            let begun = Instant::now();
            let connection = loop {
                match self.connect(address).await {
                    Ok(connection) => break connection,
                    Err(error) if begun.elapsed() >= Duration::from_micros(LATENCY_US_MAX) => {
                        return Err(error);
                    }
                    Err(_) => result.refused += 1,
                }
                sleep(RETRY_PAUSE).await;
            };
            result.latencies.push(begun.elapsed());
            result.connection = Some(connection);
        }
        Ok(result)
    }

    async fn connect(&self, address: &Address) -> Result<Stream, DrillError> {
        let mut stream = transport::connect(&address.host, address.port).await?;
        call(&mut stream, 0, &ApiVersionsRequest::default()).await?;
        if let Some(login) = self.login {
            self.log_in(&mut stream, login).await?;
        }
        Ok(stream)
    }

    async fn log_in(&self, stream: &mut Stream, login: &PasswordLogin) -> Result<(), DrillError> {
        let handshake = SaslHandshakeRequest { mechanism: MECHANISM.name().to_owned() };
        let chosen = call(stream, 1, &handshake).await?;
        if !chosen.error_code.is_none() {
            return Err(DrillError::failed(chosen.error_code));
        }
        let nonce = uuid::Uuid::new_v4().simple().to_string();
        let first = client_first(&login.user, &nonce);
        let challenge = authenticate(stream, first.clone().into()).await?;
        let keys = match self.keys.get() {
            Some(keys) => keys,
            None => {
                let keys = ClientKeys::derive(MECHANISM, &login.password, &challenge);
                let keys = keys.map_err(DrillError::failed)?;
                self.keys.get_or_init(|| keys)
            }
        };
        let last = keys.prove(&first, &challenge).map_err(DrillError::failed)?;
        authenticate(stream, last.into()).await.map(drop)
    }
}

/// Sends a login message and returns the response.
async fn authenticate(stream: &mut Stream, message: Bytes) -> Result<Bytes, DrillError> {
    let response = call(stream, 1, &SaslAuthenticateRequest { auth_bytes: message }).await?;
    match response.error_code {
        ErrorCode::NONE => Ok(response.auth_bytes),
        code => Err(DrillError::failed(response.error_message.unwrap_or_else(|| code.to_string()))),
    }
}

/// Sends a request and waits for the response.
async fn call<R: Request>(stream: &mut Stream, version: i16, request: &R) -> Result<R::Response, DrillError> {
    let frame = encode_request(0, Some("bench"), version, request).map_err(DrillError::failed)?;
    let frame = frame.into_bytes().unwrap_or_default();
    stream.write_all(&frame).await?;
    stream.flush().await?;
    let length = usize::try_from(stream.read_i32().await?).unwrap_or(usize::MAX);
    if length > RESPONSE_BYTES_MAX {
        return Err(DrillError::failed("a response is too large"));
    }
    let mut response = vec![0; length];
    stream.read_exact(&mut response).await?;
    let decoded = decode_response::<R>(&response.into(), version);
    decoded.map(|(_, response)| response).map_err(DrillError::failed)
}
