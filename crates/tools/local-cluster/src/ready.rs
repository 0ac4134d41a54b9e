//! Waits until processes are ready.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use http_api::{Readiness, routes};
use metadata_client::{HttpClient, HttpRequest};
use thiserror::Error;

use crate::wait::pause_after;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Some processes were not ready in time.
#[derive(Debug, Error)]
#[error("not ready after {} ms: {}", .after.as_millis(), .answers.join("; "))]
pub struct NotReadyError {
    /// How long the wait lasted.
    pub after: Duration,
    /// The last response from each process that was not ready.
    pub answers: Vec<String>,
}

/// Waits until the processes at these base URLs work and have a controller. Returns how long that
/// took. Brokers may still be catching up, which can take any time.
///
/// # Errors
/// Returns an error if some are not ready within `deadline`.
pub async fn wait_until_ready(urls: &[String], deadline: Duration) -> Result<Duration, NotReadyError> {
    let begun = Instant::now();
    let http = HttpClient::default();
    let waits = join_all(urls.iter().map(|url| ready(&http, url, begun, deadline))).await;
    let answers: Vec<String> = waits.into_iter().filter_map(Result::err).collect();
    if answers.is_empty() { Ok(begun.elapsed()) } else { Err(NotReadyError { after: deadline, answers }) }
}

async fn ready(http: &HttpClient, url: &str, begun: Instant, deadline: Duration) -> Result<(), String> {
    loop {
        let request =
            HttpRequest::get(format!("{url}{}?verbose", routes::READYZ.path)).timeout(REQUEST_TIMEOUT);
        let response = match http.send(request).await {
            Ok(reply) if reply.json::<Readiness>().is_ok_and(|it| it.is_connected()) => return Ok(()),
            Ok(reply) => format!(
                "the readiness check of {url} failed with HTTP status {}: {}",
                reply.status,
                String::from_utf8_lossy(&reply.body)
            ),
            Err(error) => error.to_string(),
        };
        if begun.elapsed() >= deadline {
            return Err(response);
        }
        tokio::time::sleep(pause_after(begun.elapsed())).await;
    }
}
