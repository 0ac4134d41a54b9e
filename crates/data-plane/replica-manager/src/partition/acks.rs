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
    entries: [VecDeque<Entry>; 2],
    /// The oldest write that is still not durable, although its producer has stopped waiting.
    abandoned: Option<(AckCondition, WaitingWrite)>,
}

type Entry = (WaitingWrite, oneshot::Sender<AckResult>);

/// A write that ends before the offset `end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WaitingWrite {
    pub(crate) end: Offset,
    /// On the monotonic clock.
    pub(crate) since_ms: i64,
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
    pub(crate) fn add(&mut self, condition: AckCondition, end: Offset, now_ms: i64) -> PendingAck {
        let (sender, receiver) = oneshot::channel();
        let queue = self.of(condition);
        // Only a retry does not belong at the end.
        let index = queue.iter().rposition(|(earlier, _)| earlier.end <= end).map_or(0, |it| it + 1);
        queue.insert(index, (WaitingWrite { end, since_ms: now_ms }, sender));
        receiver
    }

    /// Completes all entries up to `reached`.
    pub(crate) fn complete(&mut self, condition: AckCondition, reached: Offset) {
        self.abandoned.take_if(|(awaited, write)| *awaited == condition && write.end <= reached);
        let queue = self.of(condition);
        while let Some((_, sender)) = queue.pop_front_if(|(write, _)| write.end <= reached) {
            // The producer may have disconnected.
            let _ = sender.send(Ok(()));
        }
    }

    /// Fails all entries with this error.
    pub(crate) fn fail(&mut self, error: &PartitionError) {
        self.abandoned = None;
        for (_, sender) in self.entries.iter_mut().flat_map(std::mem::take) {
            let _ = sender.send(Err(error.clone()));
        }
    }

    /// Removes the entries of producers that stopped waiting.
    pub(crate) fn remove_abandoned(&mut self) {
        self.abandoned = self.oldest();
        for queue in &mut self.entries {
            queue.retain(|(_, sender)| !sender.is_closed());
            queue.shrink_to(2 * queue.len());
        }
    }

    /// Returns the write that has waited longest. Timeouts of producers do not reset its age.
    pub(crate) fn oldest(&self) -> Option<(AckCondition, WaitingWrite)> {
        let queues = [AckCondition::LocalLog, AckCondition::HighWatermark].into_iter().zip(&self.entries);
        let first = queues.filter_map(|(condition, queue)| Some((condition, queue.front()?.0)));
        self.abandoned.into_iter().chain(first).min_by_key(|(_, write)| write.since_ms)
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.entries.iter().map(VecDeque::len).sum()
    }

    fn of(&mut self, condition: AckCondition) -> &mut VecDeque<Entry> {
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
            [5, 3, 5, 9].map(|end| queue.add(AckCondition::HighWatermark, Offset(end), 0)).into();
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
        drop(queue.add(AckCondition::LocalLog, Offset(1), 10));
        let _stays = queue.add(AckCondition::LocalLog, Offset(2), 20);
        queue.remove_abandoned();
        let since_ms = |queue: &AckQueue| queue.oldest().map(|(_, write)| write.since_ms);
        assert_eq!((queue.len(), since_ms(&queue)), (1, Some(10)));
        queue.complete(AckCondition::LocalLog, Offset(1));
        assert_eq!(since_ms(&queue), Some(20));
    }
}
