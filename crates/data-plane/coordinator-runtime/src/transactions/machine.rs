//! The transaction state machine: the `coordinator` crate's `transactions` module, with records in
//! Kafka's format.

use common::{LeaderEpoch, Now, Token};
use coordinator::{
    ProducerId,
    transactions::{
        Action, Reply, Request, TransactionConfig, TransactionDecision, TransactionMemory, Transactions,
    },
};

use super::codec;
use crate::state_machine::{Decided, ReplayError, StateMachine, Transition};

/// The transactional ids of one partition of `__transaction_state`.
#[derive(Debug)]
pub(crate) struct TransactionMachine {
    transactions: Transactions,
}

impl StateMachine for TransactionMachine {
    type Request = Request;
    type Reply = Reply;
    type Action = Action;
    type Config = TransactionConfig;
    /// Requests and markers contain everything that depends on the cluster.
    type Context = ();
    type Budget = TransactionMemory;

    fn new(config: TransactionConfig, memory: TransactionMemory) -> Self {
        Self { transactions: Transactions::new(config).with_memory(memory) }
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        _transaction: Option<ProducerId>,
    ) -> Result<(), ReplayError> {
        self.transactions.replay(codec::decode(key, value)?);
        Ok(())
    }

    /// The records of this topic never belong to a transaction themselves.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool) {}

    fn activate(&mut self, (): (), epoch: LeaderEpoch, now: Now) -> Decided<Self> {
        encode(self.transactions.activate(epoch, now))
    }

    fn handle(&mut self, token: Token, request: Request, now: Now) -> Decided<Self> {
        encode(self.transactions.handle(token, request, now))
    }

    fn queue_places(request: &Request) -> u16 {
        if matches!(request, Request::ListTransactions(_)) { u16::MAX } else { 1 }
    }

    fn set_config(&mut self, config: TransactionConfig) {
        self.transactions.set_config(config);
    }

    fn set_context(&mut self, (): (), _now: Now) -> Decided<Self> {
        encode(TransactionDecision::default())
    }

    fn tick(&mut self, now: Now) -> Decided<Self> {
        encode(self.transactions.tick(now))
    }

    fn next_deadline(&self) -> Option<i64> {
        self.transactions.next_deadline()
    }

    /// A batch that is verified after the end of its transaction would open one that never ends.
    /// A replaced owner would also refuse a valid change, which is fatal to the producer.
    fn needs_current_state(request: &Request) -> bool {
        !Self::is_read_only(request) && !matches!(request, Request::CompleteMarkers(_))
    }

    fn is_read_only(request: &Request) -> bool {
        match request {
            Request::DescribeTransaction(_) | Request::ListTransactions(_) | Request::AddProducerIds(_) => {
                true
            }
            Request::InitProducerId(_)
            | Request::AddPartitionsToTxn(_)
            | Request::VerifyPartitions(_)
            | Request::EndTxn(_)
            | Request::CompleteMarkers(_)
            | Request::AbortTransaction(_) => false,
        }
    }
}

fn encode(decision: TransactionDecision) -> Decided<TransactionMachine> {
    let TransactionDecision { records, replies, actions } = decision;
    let records = records.into_iter().map(codec::encode).collect::<Result<_, _>>()?;
    Ok(Transition { records, replies, actions })
}
