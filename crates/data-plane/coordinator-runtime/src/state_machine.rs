//! The interface between a replicated state machine and its host.
//!
//! A state machine makes its decisions synchronously, in memory. The [host](crate::host) appends
//! the records of each transition to the partition. After the commit, it sends the replies and
//! starts the actions. After a failure, it discards the state machine and replays the committed
//! records into a new one. Time, ids and all other external inputs are passed as arguments, so the
//! same records always lead to the same state.

use std::{fmt::Debug, sync::Arc};

use common::{LeaderEpoch, Now, PartitionId, Token};
use coordinator::{ProducerId, Transaction};
use kafka_wire::EncodeError;
use thiserror::Error;

/// A state machine whose state is the committed records of one partition of an internal topic.
pub trait StateMachine: Debug + Sized + Send + 'static {
    /// Whether the wall time follows a clock that has jumped back. Timers need this, or they would
    /// fire early. State that expires must not, or it would seem old after the clock's correction.
    const FOLLOWS_CLOCK_BACK: bool = false;

    /// Whether broker settings decide when state expires. Expiry then waits while they may be
    /// outdated.
    const EXPIRES_BY_SETTINGS: bool = true;

    type Request: Debug + Send + 'static;

    type Reply: Debug + Send + 'static;

    /// Work for other tasks of this broker, such as the markers of a transaction. It begins after
    /// the commit. Use [`Infallible`](std::convert::Infallible) if there is none.
    type Action: Debug + Send + 'static;

    /// The settings. They apply to later requests.
    type Config: Debug + Clone + PartialEq + Send + Sync + 'static;

    /// Facts about the cluster that the state depends on. Applying a change can produce records, so
    /// it is deferred until the partition accepts writes.
    type Context: Clone + PartialEq + Send + Sync + 'static;

    /// Limits that all state machines of this kind on a broker share.
    type Budget: Clone + Send + Sync + 'static;

    fn new(config: Self::Config, budget: Self::Budget) -> Self;

    /// Announces the Unix time in ms at which the next replayed record was written.
    fn set_replay_time(&mut self, _unix_ms: i64) {}

    /// Applies a committed record. `transaction` is its producer if it belongs to a transaction.
    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        transaction: Option<ProducerId>,
    ) -> Result<(), ReplayError>;

    /// Ends a producer's transaction, after its marker has been replayed or appended.
    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool);

    /// Starts serving requests as the leader in `epoch`, after all records have been replayed.
    fn activate(&mut self, context: Self::Context, epoch: LeaderEpoch, now: Now) -> Decided<Self>;

    /// Handles a request. The reply may be part of a later transition.
    fn handle(&mut self, token: Token, request: Self::Request, now: Now) -> Decided<Self>;

    /// Applies new settings.
    fn set_config(&mut self, config: Self::Config);

    /// Applies a change to the cluster context.
    fn set_context(&mut self, context: Self::Context, now: Now) -> Decided<Self>;

    /// Does the work that is due.
    fn tick(&mut self, now: Now) -> Decided<Self>;

    /// Returns the time of the next [`tick`](Self::tick) on the monotonic clock, in ms.
    fn next_deadline(&self) -> Option<i64>;

    /// Returns the transaction that all records of a request belong to. The host checks the
    /// producer before the request is handled, because the log would refuse records from an invalid
    /// producer.
    fn transaction(_request: &Self::Request) -> Option<Transaction> {
        None
    }

    /// Returns how many places of its sender a request takes in the queue, roughly in proportion to
    /// its work. A heartbeat takes one, and a list of all entries takes [`u16::MAX`].
    fn queue_places(_request: &Self::Request) -> u16 {
        1
    }

    /// Whether a request changes nothing, and can be served while the partition accepts no records.
    fn is_read_only(request: &Self::Request) -> bool;

    /// Whether a stale reply would be harmful. The host then confirms its leadership before it
    /// returns the reply. This costs a round trip to the followers, unless records were committed.
    fn needs_current_state(_request: &Self::Request) -> bool {
        false
    }
}

/// The result of a call that can change the state. An error means that a record cannot be encoded.
pub type Decided<M> = Result<Transition<M>, EncodeError>;

/// Records to append, and their consequences once they are committed.
#[derive(Debug)]
pub struct Transition<M: StateMachine> {
    /// The records, in order. They share one batch unless they are too large.
    pub records: Vec<EncodedRecord>,
    /// Replies to this request and to earlier ones. Without new records, they wait for earlier
    /// batches.
    pub replies: Vec<(Token, M::Reply)>,
    /// Work for other tasks. It waits for the same batches as the replies.
    pub actions: Vec<M::Action>,
}

/// Receives actions whose records are committed, with the partition and the leader epoch. Does not
/// block. After a failure, the state machine re-emits all unfinished actions.
pub type ActionSink<M> =
    Arc<dyn Fn(PartitionId, LeaderEpoch, Vec<<M as StateMachine>::Action>) + Send + Sync>;

/// The key and value of a record. A value of `None` is a tombstone.
pub type EncodedRecord = (Vec<u8>, Option<Vec<u8>>);

/// The reason why a record cannot be replayed.
#[derive(Debug, Error)]
pub enum ReplayError {
    /// A newer broker wrote the record. It is skipped.
    #[error("{0}")]
    FromNewerBroker(String),
    /// The record is malformed. The partition cannot be loaded.
    #[error("{0}")]
    Malformed(String),
}
