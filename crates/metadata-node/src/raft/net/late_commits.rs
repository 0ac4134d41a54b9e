//! Combines messages that only contain a new commit index with the entries that follow them.

use std::time::Duration;

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout_at};

use crate::raft::types::TypeConfig;

/// How long a commit-only request is held back in case new entries follow.
const DELAY_MAX: Duration = Duration::from_millis(3);

/// Delays requests without entries, and omits them if another request follows.
///
/// After each commit, openraft sends the new commit index to the followers. A client that writes
/// continuously sends its next command at the same time. Without this delay, the new entry would
/// wait for the response to the commit-only request, even though its own request carries the same
/// commit index.
pub(super) fn combine<S>(requests: S) -> BoxStream<'static, AppendEntriesRequest<TypeConfig>>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
{
    // The last request of a stream is sent at once.
    let combined = stream::unfold(requests.fuse(), |mut requests| async move {
        let mut request = requests.next().await?;
        let deadline = Instant::now() + DELAY_MAX;
        while request.entries.is_empty()
            && let Ok(Some(next)) = timeout_at(deadline, requests.next()).await
        {
            request = next;
        }
        Some((request, requests))
    });
    combined.boxed()
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::raft::types::{Entry, EntryPayload, LogId, Vote};

    /// A request with the commit index `commit`, and an entry if `index` is given.
    fn request(commit: u64, index: Option<u64>) -> AppendEntriesRequest<TypeConfig> {
        let entry = |index| Entry { log_id: LogId::new_term_index(1, index), payload: EntryPayload::Blank };
        AppendEntriesRequest {
            vote: Vote::new_committed(1, crate::store::RaftId(1)),
            prev_log_id: None,
            leader_commit: Some(LogId::new_term_index(1, commit)),
            entries: index.map(entry).into_iter().collect(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_index_is_sent_with_the_next_entry_or_after_a_short_time() {
        let (sender, receiver) = mpsc::channel(8);
        let requests = stream::unfold(receiver, |mut receiver: mpsc::Receiver<_>| async move {
            let request = receiver.recv().await?;
            Some((request, receiver))
        });
        let mut combined = combine(requests.boxed());
        let mut next = async || {
            let started = Instant::now();
            let request = combined.next().await.unwrap();
            let commit = request.leader_commit.unwrap().index;
            (commit, request.entries.len(), started.elapsed().is_zero())
        };
        for sent in [request(1, None), request(1, Some(2)), request(2, Some(3)), request(3, None)] {
            sender.send(sent).await.unwrap();
        }
        assert_eq!(next().await, (1, 1, true), "the first request is omitted");
        assert_eq!(next().await, (2, 1, true), "entries never wait");
        assert_eq!(next().await, (3, 0, false), "no entry follows");
        sender.send(request(4, None)).await.unwrap();
        drop(sender);
        assert_eq!(next().await, (4, 0, true), "the stream has ended");
    }
}
