//! Logs refused requests, each at most once per interval.

use std::{
    collections::{BTreeSet, VecDeque},
    fmt,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use access::{Subject, gate::Mode};
use tokio::time::Instant;

/// The minimum time between two log lines about the same denial.
const INTERVAL: Duration = Duration::from_secs(10);

/// The maximum number of denials that are remembered.
const REMEMBERED_MAX: usize = 1_000;

/// The maximum length of a denial's description, which contains a client-supplied name.
const CHARS_MAX: usize = 500;

/// Recently logged denials, and when each was logged.
#[derive(Debug, Default)]
pub(super) struct DenialLog(Mutex<LoggedDenials>);

#[derive(Debug, Default)]
struct LoggedDenials {
    texts: BTreeSet<String>,
    /// The same texts, oldest first, so that expiry needs no scan.
    by_age: VecDeque<(Instant, String)>,
}

impl DenialLog {
    /// Logs the reason for a denial at most once per [`INTERVAL`].
    pub(super) fn log(&self, mode: Mode, subject: &Subject, reason: impl fmt::Display) {
        let Some(user) = subject.name() else { return };
        let text = format!("{user} at {}: {reason}", subject.host());
        let text: String = text.chars().filter(|char| !char.is_control()).take(CHARS_MAX).collect();
        if !self.is_new(&text) {
            return;
        }
        match mode {
            Mode::Enforce => tracing::info!(event = "access.denied", "request refused: {text}"),
            Mode::Report => tracing::info!(event = "access.reported", "would be refused: {text}"),
        }
    }

    fn is_new(&self, text: &str) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        while let Some((_, expired)) = logged.by_age.pop_front_if(|(at, _)| at.elapsed() >= INTERVAL) {
            logged.texts.remove(&expired);
        }
        if logged.texts.len() >= REMEMBERED_MAX || !logged.texts.insert(text.to_owned()) {
            return false;
        }
        logged.by_age.push_back((Instant::now(), text.to_owned()));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn repeated_denials_are_logged_once_per_interval() {
        let log = DenialLog::default();
        assert!(log.is_new("a") && log.is_new("b") && !log.is_new("a"));
        tokio::time::advance(INTERVAL).await;
        assert!(log.is_new("a") && !log.is_new("a"));
    }
}
