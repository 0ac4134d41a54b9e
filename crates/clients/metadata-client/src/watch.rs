//! [`PeerWatch`]: detects within milliseconds that the process of a peer has ended, without
//! polling.
//!
//! Every server supports `GET /livez?watch=true`. The response starts with a line of [`Livez`],
//! which contains the incarnation id of the process. It then stays open as long as the process
//! runs. When the process ends for any reason, the operating system closes the connection.
//!
//! A closed connection alone proves nothing, because a proxy or an idle timeout could be the cause.
//! The watcher therefore connects again:
//!
//! | second response | meaning | [`PeerLost`] |
//! |---|---|---|
//! | connection refused | the process has ended | `Refused` |
//! | another incarnation | the process has ended and was restarted | `Restarted` |
//! | the same incarnation | only the connection was closed; the watch continues | - |
//! | none | the host or the network failed, or the process hangs | `Silent` |
//!
//! During a graceful shutdown, the last line is `leaving` (`Left`). TCP keepalive detects a host
//! that has failed. A paused process keeps its connections, so only session timeouts detect it.
//!
//! A watch costs one idle connection.

use std::time::Duration;

use common::{BackOff, IncarnationId};
use futures_util::future::BoxFuture;
use http_api::{Livez, routes};
use hyper::body::Incoming;
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use thiserror::Error;
use tokio::time::Instant;

use crate::{
    connector::{ConnectionPool, Connector, Encryption},
    http::{HttpError, classify, next_chunk, parse_url},
};

/// The last line of a server that shuts down gracefully.
pub const LEAVING_LINE: &str = "leaving";

/// The maximum length of a line.
const LINE_BYTES_MAX: usize = 256;

/// The back-off between attempts when a peer accepts connections and then closes them.
const BACK_OFF: BackOff = BackOff::new(Duration::from_millis(5), Duration::from_secs(1));

/// If a watch lasted at least this long, the next one starts without a pause.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// The timeouts of a [`PeerWatch`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerWatchOptions {
    /// How long a peer may take to accept a watch before it counts as silent.
    pub response_timeout: Duration,
    /// The idle time after which the kernel starts to check whether the host is reachable. It sends
    /// three probes at one-second intervals.
    pub keepalive_idle: Duration,
}

impl Default for PeerWatchOptions {
    fn default() -> Self {
        Self { response_timeout: Duration::from_secs(1), keepalive_idle: Duration::from_secs(5) }
    }
}

/// The reason why a watch ended.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PeerLost {
    /// The host refuses connections, so the process has ended.
    #[error("{url} refuses connections: its process has ended")]
    Refused { url: String },
    /// Another process responds, so the watched process has ended.
    #[error("{url} now belongs to another process with incarnation {incarnation}")]
    Restarted {
        url: String,
        /// The incarnation of the new process.
        incarnation: IncarnationId,
    },
    #[error("{url} is shutting down")]
    Left { url: String },
    /// The peer does not respond. The host or the network failed, or the process hangs.
    #[error("{url} does not respond: {detail}")]
    Silent {
        url: String,
        /// The last error.
        detail: String,
    },
    /// The response did not come from a server that can be watched.
    #[error("{url} cannot be watched: {detail}")]
    Unwatchable {
        url: String,
        /// A description of the response.
        detail: String,
    },
}

impl PeerLost {
    /// Whether the watched process has certainly ended. `Silent` proves nothing, and after `Left`
    /// the process is still running.
    pub fn has_process_ended(&self) -> bool {
        matches!(self, Self::Refused { .. } | Self::Restarted { .. })
    }
}

/// Watches peers. Each watch has its own connection. Cheap to clone.
#[derive(Debug, Clone)]
pub struct PeerWatch {
    inner: ConnectionPool,
    options: PeerWatchOptions,
}

/// A watch that the peer has accepted.
struct WatchStream {
    body: Incoming,
    incarnation: IncarnationId,
    opened: Instant,
}

/// The reason why a watch could not be opened.
enum OpenError {
    /// There was no response. The next attempt may succeed.
    NoResponse(HttpError),
    Lost(PeerLost),
}

impl From<HttpError> for OpenError {
    fn from(error: HttpError) -> Self {
        Self::NoResponse(error)
    }
}

/// How a watch stream ended.
enum StreamEnd {
    Left,
    Broken,
}

impl PeerWatch {
    pub fn new(options: PeerWatchOptions) -> Self {
        let connector = Connector {
            timeout: options.response_timeout,
            keepalive_idle: Some(options.keepalive_idle),
            encryption: Encryption::Process,
        };
        let inner = Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
        Self { inner, options }
    }

    /// Waits until the process at `base_url` is lost. Drop the future to end the watch.
    ///
    /// If `incarnation` is given, any other process counts as a restart. Otherwise, the first
    /// process that responds is watched.
    ///
    /// The future is boxed, so that its code is compiled here rather than in each crate that awaits
    /// it.
    pub fn lost<'a>(
        &'a self,
        base_url: &'a str,
        incarnation: Option<IncarnationId>,
    ) -> BoxFuture<'a, PeerLost> {
        Box::pin(self.watch(base_url, incarnation))
    }

    async fn watch(&self, base_url: &str, incarnation: Option<IncarnationId>) -> PeerLost {
        let url = base_url.trim_end_matches('/').to_owned();
        let mut known = incarnation;
        let mut failures = 0;
        loop {
            if failures > 0 {
                tokio::time::sleep(BACK_OFF.pause(failures)).await;
            }
            let stream = match self.open_with_retries(&url).await {
                Ok(stream) => stream,
                Err(lost) => return lost,
            };
            if *known.get_or_insert(stream.incarnation) != stream.incarnation {
                return PeerLost::Restarted { url, incarnation: stream.incarnation };
            }
            let opened = stream.opened;
            match stream.end().await {
                StreamEnd::Left => return PeerLost::Left { url },
                StreamEnd::Broken if opened.elapsed() >= STABLE_AFTER => failures = 0,
                // The process may be ending, so reconnect soon. If the peer only drops connections,
                // slow down.
                StreamEnd::Broken => failures += 1,
            }
        }
    }

    /// Opens a watch. If the peer accepts the connection and closes it, retries until the timeout,
    /// because an ending process may close its listener last.
    async fn open_with_retries(&self, url: &str) -> Result<WatchStream, PeerLost> {
        let deadline = Instant::now() + self.options.response_timeout;
        let mut failures = 0;
        loop {
            let error = match tokio::time::timeout_at(deadline, self.open(url)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(OpenError::Lost(lost))) => return Err(lost),
                Ok(Err(OpenError::NoResponse(error))) => error,
                Err(_) => HttpError::timeout(url.to_owned(), self.options.response_timeout),
            };
            failures += 1;
            let pause = BACK_OFF.pause(failures);
            let url = url.to_owned();
            match error {
                HttpError::Connect { refused: true, .. } => return Err(PeerLost::Refused { url }),
                HttpError::Broken { .. } if Instant::now() + pause < deadline => {}
                HttpError::Connect { .. } | HttpError::Timeout { .. } | HttpError::Broken { .. } => {
                    return Err(PeerLost::Silent { url, detail: error.to_string() });
                }
                HttpError::InvalidUrl { .. } | HttpError::BodyTooLarge { .. } => {
                    return Err(PeerLost::Unwatchable { url, detail: error.to_string() });
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Opens a watch once: connects, sends the request and reads the first line.
    async fn open(&self, url: &str) -> Result<WatchStream, OpenError> {
        let uri = parse_url(&format!("{url}{}?watch=true", routes::LIVEZ.path))?;
        let response = self.inner.get(uri).await.map_err(|error| classify(&error, url))?;
        let unwatchable = |detail| OpenError::Lost(PeerLost::Unwatchable { url: url.to_owned(), detail });
        if !response.status().is_success() {
            return Err(unwatchable(format!("it responded with {}", response.status())));
        }
        let mut body = response.into_body();
        let mut bytes = Vec::new();
        while !bytes.contains(&b'\n') {
            let Some(chunk) = next_chunk(&mut body, url).await? else {
                let detail = "the response ended before the first line".to_owned();
                return Err(HttpError::Broken { url: url.to_owned(), detail }.into());
            };
            bytes.extend_from_slice(&chunk);
            if bytes.len() > LINE_BYTES_MAX {
                return Err(unwatchable(format!("the first line is longer than {LINE_BYTES_MAX} bytes")));
            }
        }
        let mut lines = bytes.split(|byte| *byte == b'\n');
        let livez = serde_json::from_slice::<Livez>(lines.next().unwrap_or_default())
            .map_err(|error| unwatchable(format!("the first line is invalid: {error}")))?;
        if lines.next() == Some(LEAVING_LINE.as_bytes()) {
            return Err(OpenError::Lost(PeerLost::Left { url: url.to_owned() }));
        }
        Ok(WatchStream { body, incarnation: livez.incarnation_id, opened: Instant::now() })
    }
}

impl Default for PeerWatch {
    fn default() -> Self {
        Self::new(PeerWatchOptions::default())
    }
}

impl WatchStream {
    /// Waits until the watch ends.
    async fn end(mut self) -> StreamEnd {
        let mut last = Vec::new();
        while let Ok(Some(chunk)) = next_chunk(&mut self.body, "").await {
            last.extend_from_slice(&chunk);
            if last.len() > LINE_BYTES_MAX {
                last.clear();
            }
            if String::from_utf8_lossy(&last).lines().any(|line| line == LEAVING_LINE) {
                return StreamEnd::Left;
            }
        }
        StreamEnd::Broken
    }
}
