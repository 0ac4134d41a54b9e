//! The state of a partition of `__transaction_state`, and the dispatch of requests.

use std::collections::{BTreeMap, VecDeque};

use common::{LeaderEpoch, Now, Token};

use super::{
    AddPartitionsToTxn, EndTxn, InitProducerId, Reply, Request, TransactionConfig, TransactionDecision,
    TransactionError, TransactionMemory, TransactionRecord,
    memory::PartitionMemory,
    transactional::{ParkedRequest, Transactional},
};
use crate::{ProducerId, TransactionalId, timers::Timers};

/// How long a request can stay parked, in ms. A parked request blocks its connection.
const PARKED_MS: i64 = 1_000;

/// The transactional ids of one partition of `__transaction_state`.
#[derive(Debug)]
pub struct Transactions {
    pub(super) config: TransactionConfig,
    /// The leader epoch of the partition. Partitions reject markers from earlier coordinators.
    pub(super) coordinator_epoch: LeaderEpoch,
    pub(super) ids: BTreeMap<TransactionalId, Transactional>,
    /// One timer for each id. Its purpose depends on the state.
    pub(super) timers: Timers<TransactionalId>,
    /// Producer ids that were never used.
    pub(super) spare_ids: VecDeque<ProducerId>,
    pub(super) memory: PartitionMemory,
    /// The last use of the newest id that was evicted, in ms since 1970.
    pub(super) evicted_until_ms: Option<i64>,
}

impl Transactions {
    /// Creates an empty coordinator. Replay the records of its partition next.
    pub fn new(config: TransactionConfig) -> Self {
        Self {
            config,
            coordinator_epoch: LeaderEpoch(0),
            ids: BTreeMap::new(),
            timers: Timers::default(),
            spare_ids: VecDeque::new(),
            memory: PartitionMemory::new(TransactionMemory::default()),
            evicted_until_ms: None,
        }
    }

    /// Changes the configuration. It applies to later requests. The next [`tick`](Self::tick)
    /// removes ids that have expired under the new settings.
    pub fn set_config(&mut self, config: TransactionConfig) {
        if config.transactional_id_expiration_ms != self.config.transactional_id_expiration_ms {
            for (id, _) in self.ids.iter().filter(|(_, entry)| entry.is_idle()) {
                self.timers.set(id.clone(), i64::MIN);
            }
        }
        self.config = config;
    }

    /// The time at which [`tick`](Self::tick) has to be called next, on the monotonic clock, in ms.
    pub fn next_deadline(&self) -> Option<i64> {
        self.timers.next_deadline()
    }

    /// Handles a request. The decision contains the reply unless the request is parked.
    pub fn handle(&mut self, token: Token, request: Request, now: Now) -> TransactionDecision {
        if let Request::InitProducerId(request) = &request {
            self.add_spare_id(request.spare_id);
        }
        let mut decision = TransactionDecision::default();
        let deadline_ms = now.monotonic_ms.saturating_add(PARKED_MS);
        self.serve(&mut decision, ParkedRequest { token, request, deadline_ms }, now);
        decision
    }

    /// Handles a request that is new or was parked. Parks it if a transaction has to end first.
    pub(super) fn serve(&mut self, decision: &mut TransactionDecision, received: ParkedRequest, now: Now) {
        let reply = match &received.request {
            Request::InitProducerId(request) => {
                Reply::InitProducerId(self.init_producer_id(decision, request, now))
            }
            Request::AddPartitionsToTxn(request) => {
                Reply::AddPartitionsToTxn(self.add_partitions(decision, request, now))
            }
            Request::VerifyPartitions(request) => {
                Reply::VerifyPartitions(self.verify_partitions(decision, request, now))
            }
            Request::EndTxn(request) => Reply::EndTxn(self.end_txn(decision, request, now)),
            Request::CompleteMarkers(request) => {
                self.complete_markers(decision, request, now);
                Reply::CompleteMarkers(())
            }
            Request::AbortTransaction(request) => {
                Reply::AbortTransaction(self.abort_transaction(decision, request, now))
            }
            Request::DescribeTransaction(request) => {
                Reply::DescribeTransaction(self.describe_transaction(request))
            }
            Request::ListTransactions(request) => {
                Reply::ListTransactions(Ok(self.list_transactions(request, now)))
            }
            Request::AddProducerIds(request) => {
                request.ids.iter().for_each(|id| self.add_spare_id(*id));
                Reply::AddProducerIds(())
            }
        };
        let is_due = received.deadline_ms <= now.monotonic_ms;
        if let Some(id) = waits_for(&received.request, &reply).cloned()
            && !is_due
            && let Some(entry) = self.ids.get_mut(&id)
            && entry.can_park()
        {
            entry.parked.push(received);
            self.set_timer(&id, now);
        } else {
            decision.replies.push((received.token, reply));
        }
    }

    /// Adds a record with the current state of an id, and sets its timer.
    pub(super) fn store(&mut self, decision: &mut TransactionDecision, id: &TransactionalId, now: Now) {
        // The indexes share the text of the key, instead of keeping the copy in the request.
        if let Some((id, entry)) = self.ids.range_mut::<TransactionalId, _>(id..=id).next() {
            let id = &id.clone();
            entry.updated_ms = now.unix_ms.max(entry.updated_ms.saturating_add(1));
            self.memory.update(id, entry);
            let value = Some(entry.to_value(self.evicted_until_ms));
            let record = TransactionRecord { transactional_id: id.clone(), value };
            decision.records.push(record);
            self.set_timer(id, now);
        }
    }

    pub(super) fn set_timer(&mut self, id: &TransactionalId, now: Now) {
        let expiration_ms = self.config.transactional_id_expiration_ms;
        match self.ids.get(id).and_then(|entry| entry.deadline(expiration_ms, now)) {
            Some(deadline_ms) => self.timers.set(id.clone(), deadline_ms),
            None => self.timers.cancel(id.clone()),
        }
    }
}

/// Returns the id whose transaction has to end before the request can be handled, if the reply says
/// so. A verification never waits, because the partition may belong to the transaction that is
/// ending.
fn waits_for<'a>(request: &'a Request, reply: &Reply) -> Option<&'a TransactionalId> {
    match (request, reply) {
        (
            Request::InitProducerId(InitProducerId { transactional_id, .. }),
            Reply::InitProducerId(Err(TransactionError::ConcurrentTransactions)),
        )
        | (
            Request::AddPartitionsToTxn(AddPartitionsToTxn { transactional_id, .. }),
            Reply::AddPartitionsToTxn(Err(TransactionError::ConcurrentTransactions)),
        )
        | (
            Request::EndTxn(EndTxn { transactional_id, .. }),
            Reply::EndTxn(Err(TransactionError::ConcurrentTransactions)),
        ) => Some(transactional_id),
        _ => None,
    }
}
