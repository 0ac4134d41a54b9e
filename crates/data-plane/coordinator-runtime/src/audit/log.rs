//! [`AuditLog`]: passes entries to the audit log writer.

use std::time::Duration;

use http_api::audit::AuditEntry;
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

/// The maximum number of requests that wait for the writer.
const QUEUE_LENGTH: usize = 64;

/// How long `append` waits for entries to become durable.
const APPEND_TIMEOUT: Duration = Duration::from_secs(3);

/// Entries for the log. `written` is dropped without a message if they were not written.
#[derive(Debug)]
pub(super) struct AppendRequest {
    pub(super) entries: Vec<AuditEntry>,
    pub(super) written: oneshot::Sender<()>,
}

/// A handle for appending to the audit log while this broker leads it. Cheap to clone.
#[derive(Debug, Clone)]
pub struct AuditLog {
    requests: mpsc::Sender<AppendRequest>,
}

impl AuditLog {
    /// Creates the log and the queue from which its writer reads.
    pub(super) fn new() -> (Self, mpsc::Receiver<AppendRequest>) {
        let (requests, received) = mpsc::channel(QUEUE_LENGTH);
        (Self { requests }, received)
    }

    /// Appends entries. Returns `false` if another broker leads the log, or if the entries did not
    /// become durable in time.
    pub async fn append(&self, entries: Vec<AuditEntry>) -> bool {
        let (written, result) = oneshot::channel();
        if self.requests.try_send(AppendRequest { entries, written }).is_err() {
            return false;
        }
        matches!(timeout(APPEND_TIMEOUT, result).await, Ok(Ok(())))
    }
}
