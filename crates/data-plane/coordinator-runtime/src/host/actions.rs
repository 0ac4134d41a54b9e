//! Actions that wait until the records of their decisions are committed.

use std::collections::VecDeque;

/// The actions of an owner that have not started yet.
#[derive(Debug)]
pub(super) struct PendingActions<A> {
    /// The actions of decisions in the open batch.
    open: Vec<A>,
    /// Actions, each with the number of batches that must be committed before it can start.
    appended: VecDeque<(usize, Vec<A>)>,
    /// The number of batches that have been committed so far.
    committed: usize,
}

impl<A> Default for PendingActions<A> {
    fn default() -> Self {
        Self { open: Vec::new(), appended: VecDeque::new(), committed: 0 }
    }
}

impl<A> PendingActions<A> {
    /// Adds the actions of a decision to the open batch.
    pub(super) fn add(&mut self, actions: Vec<A>) {
        self.open.extend(actions);
    }

    /// Closes the open batch. Its actions wait for all batches that are `in_flight`, including the
    /// one being closed.
    pub(super) fn close_batch(&mut self, in_flight: usize) {
        if !self.open.is_empty() {
            self.appended.push_back((self.committed + in_flight, std::mem::take(&mut self.open)));
        }
    }

    /// Records that the oldest in-flight batch has been committed.
    pub(super) fn commit_batch(&mut self) {
        self.committed += 1;
    }

    /// Takes the actions that can start.
    pub(super) fn take_committed(&mut self) -> Vec<A> {
        let count = self.appended.partition_point(|(batches, _)| *batches <= self.committed);
        self.appended.drain(..count).flat_map(|(_, actions)| actions).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::TopicName;
    use coordinator::{
        ProducerId,
        transactions::{
            Action, AddPartitionsToTxn, EndTxn, InitProducerId, ProducerIdentity, Request, TransactionConfig,
            TransactionMemory, TransactionPartition, Verdict,
        },
    };
    use replica_manager::testing::flushing_leader;
    use runtime::Tasks;
    use tokio::sync::{mpsc, oneshot, watch};

    use super::*;
    use crate::{
        host::{
            owner::{Command, Owner, QUEUE_LENGTH},
            serve::Serving,
            stage::Stage,
        },
        state_machine::StateMachine,
        transactions::TransactionMachine,
    };

    /// Returns the requests of a producer that writes to one partition and commits.
    fn one_transaction() -> [Request; 3] {
        let id = || "x".into();
        let producer = ProducerIdentity { id: ProducerId(1), epoch: 0 };
        let topic = TopicName::new("orders").unwrap();
        let partitions =
            vec![TransactionPartition { topic, topic_id: common::TopicId(uuid::Uuid::nil()), partition: 0 }];
        let verdict = Verdict::Commit;
        let raises_epoch = true;
        [
            InitProducerId {
                transactional_id: id(),
                transaction_timeout_ms: 60_000,
                producer: None,
                spare_id: producer.id,
                requester: common::pool::Requester::CLUSTER,
            }
            .into(),
            AddPartitionsToTxn { transactional_id: id(), producer, partitions }.into(),
            EndTxn { transactional_id: id(), producer, verdict, raises_epoch }.into(),
        ]
    }

    #[tokio::test]
    async fn a_committed_transaction_starts_its_markers() {
        let tasks = runtime::Tasks::new();
        let partition = flushing_leader(&tasks);
        let (requests, queue) = mpsc::channel(QUEUE_LENGTH);
        let (_config, config) = watch::channel(TransactionConfig::default());
        let (_context, context) = watch::channel(());
        let (started, mut actions) = mpsc::channel(1);
        let mut owner = Owner::<TransactionMachine> {
            epoch: partition.leader_epoch().unwrap().0,
            partition,
            config,
            context,
            queue,
            stage: Stage::default(),
            clock: Tasks::new().running_clock(),
            budget: TransactionMemory::default(),
            actions: Arc::new(move |_, _, actions| started.try_send(actions).unwrap()),
        };
        for request in one_transaction() {
            let (reply_to, _) = oneshot::channel();
            requests.try_send(Command::Request { request, guard: None, reply_to, places: None }).unwrap();
        }
        let machine = TransactionMachine::new(TransactionConfig::default(), TransactionMemory::default());
        tokio::select! {
            error = Serving::new(&mut owner, machine).run() => panic!("{error}"),
            actions = actions.recv() => assert!(matches!(actions.unwrap()[..], [Action::WriteMarker(_)])),
        }
    }

    #[test]
    fn actions_wait_for_all_earlier_batches() {
        let mut actions = PendingActions::default();
        actions.add(vec!['a']);
        actions.close_batch(1);
        actions.add(vec!['b']);
        actions.close_batch(2);
        assert!(actions.take_committed().is_empty());
        actions.commit_batch();
        assert_eq!(actions.take_committed(), ['a']);
        // A decision without records waits for the batches before it.
        actions.add(vec!['c']);
        actions.close_batch(1);
        assert!(actions.take_committed().is_empty());
        actions.commit_batch();
        assert_eq!(actions.take_committed(), ['b', 'c']);
        actions.add(vec!['d']);
        actions.close_batch(0);
        assert_eq!(actions.take_committed(), ['d']);
    }
}
