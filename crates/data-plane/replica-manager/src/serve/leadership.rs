//! Confirms that a leader had no successor when a request arrived, like ReadIndex in Raft (Raft
//! thesis 6.4).
//!
//! The controllers can replace a leader without its knowledge, even during its session. Each of
//! the following excludes a successor with committed records. The cheapest proof comes first:
//!
//! 1. A record that was appended after the arrival is committed.
//! 2. All other replicas that can be elected are still in this leader epoch.
//! 3. A linearizable read of the metadata shows this leader epoch.
//!
//! The second proof needs no controller, and the third needs no follower. None depends on a clock.

use std::{pin::pin, sync::Arc, time::Duration};

use commit_log::{ProducerError, RejectedBatch};
use common::{BrokerId, LeaderEpoch, Offset};
use futures_util::future::try_join_all;
use tokio::time::{Instant, timeout, timeout_at};

use super::leader_log::LeaderLog;
use crate::partition::{
    Partition, PartitionError,
    peers::{LATEST_TIMESTAMP, Peers},
};

/// The controllers are asked, too, if the followers have not responded after this time.
const FOLLOWER_WAIT: Duration = Duration::from_millis(50);

/// The state of a leader at the arrival of a request. Create it before you read the state that the
/// response depends on.
#[derive(Debug)]
#[must_use = "call `confirm` before the response is sent"]
pub struct LeadershipCheck {
    partition: Arc<Partition>,
    epoch: LeaderEpoch,
    log_end: Offset,
    arrived: Instant,
}

impl LeadershipCheck {
    /// Begins a check for a request that arrived at `arrived`.
    ///
    /// # Errors
    /// Returns [`PartitionError::NotLeader`] unless this broker leads in leader epoch `epoch`.
    pub fn begin(
        partition: &Arc<Partition>,
        epoch: LeaderEpoch,
        arrived: Instant,
    ) -> Result<Self, PartitionError> {
        let log_end = LeaderLog::new(partition, epoch).range()?.end;
        Ok(Self { partition: Arc::clone(partition), epoch, log_end, arrived })
    }

    /// Returns the error to send for a batch that was just refused with `error`.
    ///
    /// A replaced leader lacks the producer's latest batches. If it reported a gap in the sequence
    /// numbers, the producer would renumber a batch that the successor already has (KIP-360).
    pub async fn confirm_refusal(
        partition: &Arc<Partition>,
        error: PartitionError,
        arrived: Instant,
    ) -> PartitionError {
        match error {
            PartitionError::Refused(RejectedBatch::Producer(
                ProducerError::OutOfOrder { .. } | ProducerError::SequenceTaken { .. },
            )) => Self::confirm_current(partition, arrived).await.err().unwrap_or(error),
            _ => error,
        }
    }

    pub(super) async fn confirm_current(
        partition: &Arc<Partition>,
        arrived: Instant,
    ) -> Result<(), PartitionError> {
        let (epoch, _) = partition.leader_epoch().ok_or(PartitionError::NotLeader)?;
        // Boxed, so that this rare case does not enlarge the future of each request.
        Box::pin(Self::begin(partition, epoch, arrived)?.confirm()).await
    }

    /// Waits for a proof, until the broker's session timeout has passed since the arrival.
    /// Concurrent checks of a partition share their requests.
    ///
    /// # Errors
    /// Returns [`PartitionError::NotLeader`] without a proof.
    pub async fn confirm(self) -> Result<(), PartitionError> {
        let (high_watermark, electable) = self.leader_state()?;
        if high_watermark > self.log_end || electable.is_empty() {
            return Ok(());
        }
        let deadline = self.arrived + self.partition.services.settings.session_timeout;
        timeout_at(deadline, self.query()).await.unwrap_or(Err(PartitionError::NotLeader))
    }

    /// Returns the high watermark and the other replicas that can be elected. The first successor
    /// that commits records is one of them.
    fn leader_state(&self) -> Result<(Offset, Vec<BrokerId>), PartitionError> {
        LeaderLog::new(&self.partition, self.epoch).inspect(|_, leader, _| {
            // Below the minimum, replicas outside of the ISR can be eligible (KIP-966).
            let is_electable = |id: &BrokerId| leader.may_be_in_isr(*id) || leader.is_under_min_isr();
            (leader.high_watermark(), leader.followers().map(|(id, _)| id).filter(is_electable).collect())
        })
    }

    async fn query(&self) -> Result<(), PartitionError> {
        let peers = self.partition.services.peers().ok_or(PartitionError::NotLeader)?;
        let mut proven = self.partition.leadership_proof.lock().await;
        if proven.is_some_and(|(epoch, at)| epoch == self.epoch && at > self.arrived) {
            return Ok(());
        }
        let started = Instant::now();
        let mut by_followers = pin!(self.ask_followers(peers));
        let by_controllers = async {
            let latest = peers.latest_metadata(self.partition.name(), started).await;
            latest.is_some_and(|latest| latest.leader_epoch == self.epoch)
        };
        let is_proven = match timeout(FOLLOWER_WAIT, &mut by_followers).await {
            Ok(result) => result.is_ok() || by_controllers.await,
            Err(_) => tokio::select! {
                biased;
                Ok(()) = by_followers => true,
                true = by_controllers => true,
                else => false,
            },
        };
        if !is_proven {
            return Err(PartitionError::NotLeader);
        }
        *proven = Some((self.epoch, started));
        Ok(())
    }

    async fn ask_followers(&self, peers: &Peers) -> Result<(), PartitionError> {
        let (_, electable) = self.leader_state()?;
        let queries = electable.into_iter().map(|broker| async move {
            let end = peers.offset(broker, self.partition.name(), self.epoch, LATEST_TIMESTAMP).await;
            end.ok_or(PartitionError::NotLeader)
        });
        try_join_all(queries).await.map(drop)
    }
}
