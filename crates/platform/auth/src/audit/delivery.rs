//! Sends the events of a process to the audit log.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use common::ClusterMember;
use http_api::audit::AuditEntry;
use runtime::StopSignal;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::recorder::{ENTRIES_MAX, lost_entries};
use crate::Authorizer;

/// The time between two deliveries. Identical events within this interval are merged into one
/// entry.
const INTERVAL: Duration = Duration::from_secs(5);

/// The time for which changes of data are collected. It is short, because a crash loses them.
const CHANGE_DELAY: Duration = Duration::from_millis(100);

/// The maximum number of entries per request.
const BATCH_ENTRIES: usize = 20;

/// The maximum number of entries buffered while the audit log is unavailable.
const WAITING_MAX: usize = 2 * ENTRIES_MAX;

/// The timeout of the final delivery. During a shutdown, the audit log may be moving to another
/// broker.
const LAST_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause between attempts during the final delivery.
const LAST_PAUSE: Duration = Duration::from_millis(100);

/// Delivers events until `stop` is requested, then flushes the remainder. `send` returns whether
/// the entries were written to the audit log. If a response is lost, they are sent again.
pub async fn deliver<F: Future<Output = bool>>(
    authorizer: Arc<Authorizer>,
    process: ClusterMember,
    stop: StopSignal,
    send: impl Fn(Vec<AuditEntry>) -> F,
) {
    let process = process.to_string();
    let mut waiting = VecDeque::new();
    let recorder = authorizer.audit();
    let mut due = Instant::now() + INTERVAL;
    loop {
        let changed = async {
            recorder.has_changes.notified().await;
            sleep(CHANGE_DELAY).await;
        };
        let is_last = stop.or(timeout_at(due, changed)).await.is_none();
        if is_last || due <= Instant::now() {
            due = Instant::now() + INTERVAL;
            waiting.extend(recorder.take(&process));
        } else {
            waiting.extend(recorder.take_changes(&process));
        }
        discard_excess(&mut waiting, &process);
        if is_last {
            let sent = async {
                while !send_all(&mut waiting, &send).await {
                    sleep(LAST_PAUSE).await;
                }
            };
            let _ = timeout(LAST_TIMEOUT, sent).await;
            return;
        }
        let _ = stop.or(send_all(&mut waiting, &send)).await;
    }
}

/// Sends the entries in order. Returns `false` if some could not be written.
async fn send_all<F: Future<Output = bool>>(
    waiting: &mut VecDeque<AuditEntry>,
    send: &impl Fn(Vec<AuditEntry>) -> F,
) -> bool {
    while !waiting.is_empty() {
        let batch: Vec<AuditEntry> = waiting.iter().take(BATCH_ENTRIES).cloned().collect();
        let count = batch.len();
        if !send(batch).await {
            return false;
        }
        waiting.drain(..count);
    }
    true
}

/// If there are too many entries, replaces the oldest ones with a single entry that counts them.
fn discard_excess(waiting: &mut VecDeque<AuditEntry>, process: &str) {
    let excess = waiting.len().saturating_sub(WAITING_MAX);
    if excess > 0 {
        let lost = waiting.drain(..excess).fold(0_u64, |sum, entry| sum.saturating_add(entry.count));
        waiting.push_front(lost_entries(process, lost));
    }
}

#[cfg(test)]
mod tests {
    use std::{
        net::Ipv4Addr,
        sync::{Mutex, PoisonError},
    };

    use common::BrokerId;
    use http_api::audit::AuditActivity;
    use runtime::{TaskKind, Tasks};
    use settings::services_json::SecurityConfig;

    use super::*;
    use crate::AccessRules;

    #[tokio::test(start_paused = true)]
    async fn events_are_sent_again_until_they_are_written() {
        let authorizer = Arc::new(Authorizer::new(&SecurityConfig::default(), AccessRules::default).unwrap());
        let record = |detail: &str| {
            let address = Ipv4Addr::LOCALHOST.into();
            authorizer.audit().record(AuditActivity::Login, Some("User:alice"), address, detail);
        };
        // The log refuses the first request.
        let received = Mutex::new(Vec::new());
        let send = |entries: Vec<AuditEntry>| {
            let mut received = received.lock().unwrap_or_else(PoisonError::into_inner);
            received.push(entries.into_iter().map(|entry| entry.detail).collect::<Vec<_>>());
            std::future::ready(received.len() > 1)
        };
        let tasks = Tasks::new();
        record("a");
        let process = ClusterMember::Broker(BrokerId(101));
        let delivering =
            deliver(Arc::clone(&authorizer), process, tasks.stop_signal(TaskKind::Request), send);
        let using = async {
            tokio::time::sleep(2 * INTERVAL + Duration::from_secs(1)).await;
            record("b");
            tasks.drain(INTERVAL).await;
        };
        tokio::join!(delivering, using);
        assert_eq!(received.into_inner().unwrap(), [["a"], ["a"], ["b"]]);
    }
}
