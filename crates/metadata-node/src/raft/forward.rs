//! Forwards key-value commands from this node to the leader.

use std::time::Duration;

use super::{Consensus, LeaderAddress, types::Member};
use crate::kv::{ForwardedCommand, ForwardedResult};

impl Consensus {
    /// Sends a command to the leader without retrying. The leader may still receive it twice, so it
    /// must be idempotent.
    pub(crate) async fn forward_key_value(
        &self,
        leader: &LeaderAddress,
        command: &ForwardedCommand,
        timeout: Duration,
    ) -> ForwardedResult {
        let mut client =
            self.inner.peers.client(self.inner.raft_id_of(leader.id), Member::at(leader.url.as_ref()));
        // The leader may have received the command on a connection that broke afterwards.
        client.key_value(command, timeout).await.unwrap_or(ForwardedResult::Unknown)
    }
}
