//! A process with a transactional producer.

use std::collections::BTreeSet;

use super::{
    super::{
        AddPartitionsToTxn, EndTxn, EndTxnReply, InitProducerId, ProducerIdentity, Reply, Request,
        TransactionError, Verdict,
    },
    PARTITIONS,
    partition::{Produce, Transaction},
    world::{Message, Origin, name_of, partition_of_topic},
};
use crate::ProducerId;

/// The transaction timeout, in ms.
const TIMEOUT_MS: i32 = 1_000;

/// The step that a process attempts next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Choice {
    Produce(usize),
    Commit,
    /// Abort, even if the response to the last batch is missing.
    Abort,
    /// Get another epoch, which also aborts the transaction (KIP-360).
    Initialize,
}

/// An error in response to a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProduceError {
    Fenced,
    /// The partition is not part of the transaction.
    Abortable,
}

#[derive(Debug)]
pub(super) struct Process {
    pub(super) id: usize,
    pub(super) is_v2: bool,
    number: usize,
    identity: Option<ProducerIdentity>,
    sequences: [i32; PARTITIONS],
    /// The number of the open transaction in the oracle.
    transaction: Option<usize>,
    /// The partitions that the process has added itself.
    added: BTreeSet<usize>,
    must_abort: bool,
    must_initialize: bool,
    /// The request that is awaiting a response.
    waiting: Option<(u64, Message)>,
    calls: u64,
    /// Whether the producer got a permanent error.
    pub(super) has_failed: bool,
    /// Whether another producer or a timeout may have fenced this one.
    pub(super) may_be_fenced: bool,
    pub(super) commits: usize,
}

impl Process {
    pub(super) fn new(number: usize, id: usize, is_v2: bool) -> Self {
        Self {
            id,
            is_v2,
            number,
            identity: None,
            sequences: [0; PARTITIONS],
            transaction: None,
            added: BTreeSet::new(),
            must_abort: false,
            must_initialize: false,
            waiting: None,
            calls: 0,
            has_failed: false,
            may_be_fenced: false,
            commits: 0,
        }
    }

    /// Returns the next message, or the last one if its response is missing.
    pub(super) fn act(&mut self, choice: Choice, transactions: &mut Vec<Transaction>) -> Option<Message> {
        if let Some((_, message)) = &self.waiting {
            if choice != Choice::Abort || !matches!(message, Message::Produce(_)) {
                return Some(message.clone());
            }
            // The result of the batch is unknown, so the next one needs a new epoch.
            self.waiting = None;
            self.must_abort = true;
            self.must_initialize = !self.is_v2;
        }
        let Some(identity) = self.identity else { return Some(self.initialize(None)) };
        if self.must_abort {
            return self.end(identity, Verdict::Abort);
        }
        if self.must_initialize {
            return Some(self.initialize(Some(identity)));
        }
        let transaction = *self.transaction.get_or_insert_with(|| {
            transactions.push(Transaction::default());
            transactions.len() - 1
        });
        let has_records = transactions[transaction].produced > 0;
        match choice {
            Choice::Commit if has_records => self.end(identity, Verdict::Commit),
            Choice::Abort => self.end(identity, Verdict::Abort),
            Choice::Initialize => Some(self.initialize(Some(identity))),
            Choice::Produce(partition) => Some(self.produce(identity, transaction, partition)),
            Choice::Commit => Some(self.produce(identity, transaction, 0)),
        }
    }

    fn produce(&mut self, producer: ProducerIdentity, transaction: usize, partition: usize) -> Message {
        if !self.is_v2 && !self.added.contains(&partition) {
            let added = partition_of_topic(i32::try_from(partition).unwrap());
            let transactional_id = name_of(self.id);
            return self.request(AddPartitionsToTxn { transactional_id, producer, partitions: vec![added] });
        }
        self.call(|process, call| {
            Message::Produce(Produce {
                process: process.number,
                call,
                partition,
                producer,
                sequence: process.sequences[partition],
                transaction,
                is_v2: process.is_v2,
            })
        })
    }

    /// Ends the transaction. A KIP-98 producer does not send anything if it has no partitions.
    fn end(&mut self, producer: ProducerIdentity, verdict: Verdict) -> Option<Message> {
        if !self.is_v2 && self.added.is_empty() {
            self.finish();
            return None;
        }
        let transactional_id = name_of(self.id);
        Some(self.request(EndTxn { transactional_id, producer, verdict, raises_epoch: self.is_v2 }))
    }

    fn initialize(&mut self, producer: Option<ProducerIdentity>) -> Message {
        self.request(InitProducerId {
            transactional_id: name_of(self.id),
            transaction_timeout_ms: TIMEOUT_MS,
            producer,
            // The coordinator's broker sets it for each request that it receives.
            spare_id: ProducerId(-1),
            requester: common::pool::Requester::CLUSTER,
        })
    }

    fn request(&mut self, request: impl Into<Request>) -> Message {
        let request = request.into();
        self.call(|process, call| Message::Request(Origin::Client { process: process.number, call }, request))
    }

    fn call(&mut self, message: impl FnOnce(&Self, u64) -> Message) -> Message {
        self.calls += 1;
        let message = message(self, self.calls);
        self.waiting = Some((self.calls, message.clone()));
        message
    }

    fn finish(&mut self) {
        self.transaction = None;
        self.added.clear();
        self.must_abort = false;
    }

    fn set_identity(&mut self, identity: ProducerIdentity) {
        if self.identity != Some(identity) {
            self.identity = Some(identity);
            self.sequences = [0; PARTITIONS];
        }
    }

    fn fail(&mut self, error: &dyn std::fmt::Debug) {
        assert!(self.may_be_fenced, "a producer without a competitor failed: {error:?}: {self:?}");
        self.has_failed = true;
    }

    /// Takes the request with this number, unless the process no longer waits for its response.
    fn take_call(&mut self, call: u64) -> Option<Message> {
        let (_, message) = self.waiting.take_if(|(waiting, _)| *waiting == call)?;
        Some(message)
    }

    /// Handles the response to a batch. Returns whether the process was waiting for it.
    pub(super) fn receive_produced(
        &mut self,
        batch: &Produce,
        result: Result<(), ProduceError>,
        transactions: &mut [Transaction],
    ) -> bool {
        if self.take_call(batch.call).is_none() {
            return false;
        }
        match result {
            Ok(()) => {
                self.sequences[batch.partition] += 1;
                transactions[batch.transaction].produced += 1;
            }
            Err(error) if self.is_v2 => {
                assert!(self.may_be_fenced, "a batch was rejected: {error:?}: {self:?}");
                self.must_abort = true;
            }
            Err(error) => self.fail(&error),
        }
        true
    }

    /// Handles a response from the coordinator. Returns whether the process was waiting for it.
    /// After CONCURRENT_TRANSACTIONS, it repeats the same request.
    pub(super) fn receive(&mut self, call: u64, reply: Reply, transactions: &mut [Transaction]) -> bool {
        if let Reply::InitProducerId(Err(TransactionError::ConcurrentTransactions))
        | Reply::AddPartitionsToTxn(Err(TransactionError::ConcurrentTransactions))
        | Reply::EndTxn(Err(TransactionError::ConcurrentTransactions)) = reply
        {
            return false;
        }
        let Some(Message::Request(_, request)) = self.take_call(call) else { return false };
        match (request, reply) {
            (Request::EndTxn(request), Reply::EndTxn(reply)) => {
                self.receive_end(&request, reply, transactions)
            }
            (_, Reply::InitProducerId(Ok(identity))) => {
                self.finish();
                self.must_initialize = false;
                self.set_identity(identity);
            }
            (Request::AddPartitionsToTxn(request), Reply::AddPartitionsToTxn(Ok(()))) => {
                let partitions = request.partitions.iter();
                self.added.extend(partitions.map(|added| usize::try_from(added.partition).unwrap()));
            }
            (_, Reply::InitProducerId(Err(error)) | Reply::AddPartitionsToTxn(Err(error))) => {
                self.fail(&error);
            }
            (request, reply) => panic!("{reply:?} to {request:?}"),
        }
        true
    }

    fn receive_end(&mut self, request: &EndTxn, reply: EndTxnReply, transactions: &mut [Transaction]) {
        match reply {
            Ok(identity) => {
                if let Some(transaction) = self.transaction {
                    transactions[transaction].acknowledged = Some(request.verdict);
                }
                self.commits += usize::from(request.verdict == Verdict::Commit);
                self.finish();
                if self.is_v2 {
                    self.set_identity(identity);
                }
            }
            Err(error) => self.fail(&error),
        }
    }
}
