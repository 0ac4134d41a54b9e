//! Producers waiting for their batches to become durable.

use std::collections::VecDeque;

use common::Offset;
use tokio::sync::oneshot;

use super::PartitionError;

/// The result for a waiting producer. `Ok` means that the batch has the durability that the
/// producer requested.
pub type AckResult = Result<(), PartitionError>;

/// A result that is not known yet.
pub type PendingAck = oneshot::Receiver<AckResult>;

/// The waiting producers. Each is sent exactly one result, although it may have disconnected by
/// then.
#[derive(Debug, Default)]
pub(crate) struct AckQueue {
    /// Sorted by the offset that the log or the high watermark must reach.
    entries: [VecDeque<(Offset, oneshot::Sender<AckResult>)>; 2],
}

/// The position that an entry waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AckCondition {
    /// The durable end of the leader's log (`acks=1`).
    LocalLog,
    /// The high watermark (`acks=all`).
    HighWatermark,
}

impl AckQueue {
    /// Adds a producer that waits until everything below `end` is durable.
    pub(crate) fn add(&mut self, condition: AckCondition, end: Offset) -> PendingAck {
        let (sender, receiver) = oneshot::channel();
        let queue = self.of(condition);
        // Only a retry does not belong at the end.
        let index = queue.iter().rposition(|(earlier, _)| *earlier <= end).map_or(0, |it| it + 1);
        queue.insert(index, (end, sender));
        receiver
    }

    /// Completes all entries up to `reached`.
    pub(crate) fn complete(&mut self, condition: AckCondition, reached: Offset) {
        let queue = self.of(condition);
        while let Some((_, sender)) = queue.pop_front_if(|(end, _)| *end <= reached) {
            // The producer may have disconnected.
            let _ = sender.send(Ok(()));
        }
    }

    /// Fails all entries with this error.
    pub(crate) fn fail(&mut self, error: &PartitionError) {
        for (_, sender) in self.entries.iter_mut().flat_map(std::mem::take) {
            let _ = sender.send(Err(error.clone()));
        }
    }

    /// Removes the entries of producers that stopped waiting.
    pub(crate) fn remove_abandoned(&mut self) {
        for queue in &mut self.entries {
            queue.retain(|(_, sender)| !sender.is_closed());
            queue.shrink_to(2 * queue.len());
        }
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.entries.iter().map(VecDeque::len).sum()
    }

    fn of(&mut self, condition: AckCondition) -> &mut VecDeque<(Offset, oneshot::Sender<AckResult>)> {
        let [local_log, high_watermark] = &mut self.entries;
        match condition {
            AckCondition::LocalLog => local_log,
            AckCondition::HighWatermark => high_watermark,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_are_acknowledged_once_and_in_order() {
        let mut queue = AckQueue::default();
        let mut acks: Vec<PendingAck> =
            [5, 3, 5, 9].map(|end| queue.add(AckCondition::HighWatermark, Offset(end))).into();
        queue.complete(AckCondition::LocalLog, Offset(100));
        assert_eq!(queue.len(), 4);
        queue.complete(AckCondition::HighWatermark, Offset(5));
        for ack in &mut acks[..3] {
            assert_eq!(ack.try_recv(), Ok(Ok(())));
        }
        let error = PartitionError::NotLeader;
        queue.fail(&error);
        assert_eq!(acks[3].try_recv(), Ok(Err(error)));
        assert_eq!(queue.len(), 0);
    }

    #[test]
    fn producers_that_stopped_waiting_are_removed() {
        let mut queue = AckQueue::default();
        drop(queue.add(AckCondition::LocalLog, Offset(1)));
        let _stays = queue.add(AckCondition::LocalLog, Offset(1));
        queue.remove_abandoned();
        assert_eq!(queue.len(), 1);
    }
}
