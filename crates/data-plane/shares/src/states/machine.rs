//! The state machine for share group states: [`ShareStates`], with records in Kafka's format.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc};

use common::{
    CollectTree, LeaderEpoch, Now, Offset, Token, TopicId,
    pool::{Pool, Requester},
};
use coordinator::{ProducerId, Topics};
use coordinator_runtime::{Decided, ReplayError, StateMachine, Transition};
use share::{
    InitializeState, ReadState, ShareState, ShareStates, StateError, StateKey, StateRecord, StateSummary,
    WriteState,
};

use super::codec;

/// How long after a failover this broker's metadata may still be missing a new topic, in ms.
const UNKNOWN_TOPICS_MS: i64 = 60_000;

/// 2026-01-01, in ms since 1970. State epochs start at the number of seconds since then.
const STATE_EPOCHS_BEGIN_MS: i64 = 1_767_225_600_000;

/// A request for one state.
#[derive(Debug)]
pub(crate) enum StateRequest {
    Initialize(InitializeState, Requester),
    Read(ReadState),
    Write(WriteState),
    Delete(StateKey),
    Summarize(StateKey),
    ListWithDeadLetters,
    ListKeys,
    ListStarts,
    ListStates,
}

/// The reply to a [`StateRequest`].
#[derive(Debug)]
pub(crate) enum StateReply {
    /// The reply to `Initialize`, `Write` and `Delete`.
    Changed(Result<(), StateError>),
    /// The reply to `Read`.
    State(Result<Option<ShareState>, StateError>),
    /// The reply to `Summarize`.
    Summary(Option<StateSummary>),
    /// The reply to `ListWithDeadLetters`.
    Listed(Vec<(StateKey, StateSummary)>),
    /// The reply to `ListKeys`.
    Keys(Vec<StateKey>),
    /// The reply to `ListStarts`.
    Starts(Vec<(StateKey, Offset)>),
    /// The reply to `ListStates`.
    States(Vec<(StateKey, ShareState)>),
}

/// The states in one partition of `__share_group_state`.
#[derive(Debug)]
pub(crate) struct ShareStateMachine {
    states: ShareStates,
    /// The topics from the most recent context.
    topics: Arc<Topics>,
    /// Topics that have stored states but were missing from this broker's metadata at load time.
    unknown_topics: BTreeSet<TopicId>,
    /// The time after which topics that are still unknown count as deleted.
    unknown_until_ms: i64,
}

impl StateMachine for ShareStateMachine {
    type Request = StateRequest;
    type Reply = StateReply;
    type Action = Infallible;
    /// The memory limit, in bytes.
    type Config = usize;
    type Context = Arc<Topics>;
    type Budget = Pool;

    fn new(memory_bytes_max: usize, pool: Pool) -> Self {
        Self {
            states: ShareStates::new(pool, memory_bytes_max),
            topics: Arc::default(),
            unknown_topics: BTreeSet::new(),
            unknown_until_ms: 0,
        }
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        _transaction: Option<ProducerId>,
    ) -> Result<(), ReplayError> {
        self.states.replay(codec::decode(key, value)?);
        Ok(())
    }

    /// The records of this topic never belong to a transaction.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool) {}

    fn activate(&mut self, topics: Arc<Topics>, _epoch: LeaderEpoch, now: Now) -> Decided<Self> {
        self.unknown_topics = self.states.topics().filter(|id| !topics.has_records(*id)).collect_tree();
        self.unknown_until_ms = now.monotonic_ms.saturating_add(UNKNOWN_TOPICS_MS);
        self.topics = topics;
        encode(Vec::new(), None, now)
    }

    fn handle(&mut self, token: Token, request: StateRequest, now: Now) -> Decided<Self> {
        let (record, reply) = self.decide(request, now);
        encode(record.into_iter().collect(), Some((token, reply)), now)
    }

    fn set_config(&mut self, memory_bytes_max: usize) {
        self.states.set_bytes_max(memory_bytes_max);
    }

    /// Removes the states of topics whose records were deleted since the last call. A topic that
    /// this broker does not know yet is not treated as deleted.
    fn set_context(&mut self, topics: Arc<Topics>, now: Now) -> Decided<Self> {
        let before = std::mem::replace(&mut self.topics, topics);
        let after = &self.topics;
        let records = self.states.delete_topics(|id| before.has_records(id) && !after.has_records(id));
        encode(records, None, now)
    }

    /// Removes the states of topics that were deleted during the failover.
    fn tick(&mut self, now: Now) -> Decided<Self> {
        if now.monotonic_ms < self.unknown_until_ms {
            return encode(Vec::new(), None, now);
        }
        let unknown = std::mem::take(&mut self.unknown_topics);
        let topics = &self.topics;
        let records = self.states.delete_topics(|id| unknown.contains(&id) && !topics.has_records(id));
        encode(records, None, now)
    }

    fn next_deadline(&self) -> Option<i64> {
        (!self.unknown_topics.is_empty()).then_some(self.unknown_until_ms)
    }

    /// A stale state contains records that have been acknowledged since.
    fn needs_current_state(request: &StateRequest) -> bool {
        matches!(request, StateRequest::Read(_) | StateRequest::Summarize(_) | StateRequest::ListStates)
    }

    fn is_read_only(request: &StateRequest) -> bool {
        match request {
            StateRequest::Summarize(_)
            | StateRequest::ListWithDeadLetters
            | StateRequest::ListKeys
            | StateRequest::ListStates
            | StateRequest::ListStarts => true,
            // A read is not read-only, because it stores the leader epoch.
            StateRequest::Read(_)
            | StateRequest::Initialize(..)
            | StateRequest::Write(_)
            | StateRequest::Delete(_) => false,
        }
    }
}

impl ShareStateMachine {
    fn decide(&mut self, request: StateRequest, now: Now) -> (Option<StateRecord>, StateReply) {
        match request {
            StateRequest::Initialize(mut request, requester) => {
                if self.states.summary(&request.key).is_none() {
                    request.state_epoch = request.state_epoch.max(first_epoch(now));
                }
                match self.states.initialize(request, &requester) {
                    Ok(record) => (record, StateReply::Changed(Ok(()))),
                    Err(error) => (None, StateReply::Changed(Err(error))),
                }
            }
            StateRequest::Read(request) => match self.states.read(request) {
                Ok((state, record)) => (record, StateReply::State(Ok(state))),
                Err(error) => (None, StateReply::State(Err(error))),
            },
            StateRequest::Write(request) => match self.states.write(request) {
                Ok(record) => (Some(record), StateReply::Changed(Ok(()))),
                Err(error) => (None, StateReply::Changed(Err(error))),
            },
            StateRequest::Delete(key) => match self.states.delete(&key) {
                Ok(record) => (record, StateReply::Changed(Ok(()))),
                Err(error) => (None, StateReply::Changed(Err(error))),
            },
            StateRequest::Summarize(key) => (None, StateReply::Summary(self.states.summary(&key))),
            StateRequest::ListWithDeadLetters => (None, StateReply::Listed(self.states.with_dead_letters())),
            StateRequest::ListStarts => (None, StateReply::Starts(self.states.starts())),
            StateRequest::ListStates => (None, StateReply::States(self.states.to_vec())),
            StateRequest::ListKeys => (None, StateReply::Keys(self.states.keys().cloned().collect())),
        }
    }
}

/// Returns the epoch of a new state. A group that is deleted and recreated gets a different epoch
/// than before. Otherwise, partition leaders would mistake the new group's dead letters for
/// duplicates of the previous group's.
fn first_epoch(now: Now) -> i32 {
    let seconds = now.unix_ms.saturating_sub(STATE_EPOCHS_BEGIN_MS) / 1_000;
    // Leave room for resets, which increase the epoch.
    i32::try_from(seconds.clamp(0, i64::from(i32::MAX / 2))).unwrap_or_default()
}

fn encode(
    records: Vec<StateRecord>,
    reply: Option<(Token, StateReply)>,
    now: Now,
) -> Decided<ShareStateMachine> {
    let records = records.into_iter().map(|record| codec::encode(record, now.unix_ms));
    let records = records.collect::<Result<_, _>>()?;
    Ok(Transition { records, replies: reply.into_iter().collect(), actions: Vec::new() })
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    /// KAFKA-19201: states of deleted topics were never removed.
    #[test]
    fn states_of_topics_that_were_deleted_during_a_failover_are_removed() {
        let key = StateKey { group_id: "g".into(), topic_id: TopicId(Uuid::nil()), partition: 0 };
        let state = ShareState {
            state_epoch: 0,
            charged_to: Default::default(),
            leader_epoch: None,
            start: None,
            batches: Vec::new(),
            leader_data: Vec::new(),
        };
        let (key, value) = codec::encode((key, Some(state)), 0).unwrap();
        let mut machine = ShareStateMachine::new(usize::MAX, Pool::default());
        machine.replay(&key, value.as_deref(), None).unwrap();
        let at = |monotonic_ms| Now { monotonic_ms, unix_ms: 0, is_confirmed: true };
        assert!(machine.activate(Arc::default(), LeaderEpoch(1), at(5)).unwrap().records.is_empty());
        // The metadata of this broker may be outdated.
        let due_ms = machine.next_deadline().unwrap();
        assert!(machine.tick(at(due_ms - 1)).unwrap().records.is_empty());
        assert_eq!(machine.tick(at(due_ms)).unwrap().records, [(key, None)]);
        assert_eq!(machine.next_deadline(), None);
    }

    #[test]
    fn a_state_that_is_created_again_has_a_higher_epoch() {
        let mut machine = ShareStateMachine::new(usize::MAX, Pool::default());
        let key = StateKey { group_id: "g".into(), topic_id: TopicId(Uuid::nil()), partition: 0 };
        let mut create = |seconds: i64, start: i64| {
            let unix_ms = STATE_EPOCHS_BEGIN_MS + seconds * 1_000;
            let now = Now { monotonic_ms: 0, unix_ms, is_confirmed: true };
            let start = Some(Offset(start));
            let request = InitializeState { key: key.clone(), state_epoch: 1, start };
            machine.handle(Token(0), StateRequest::Initialize(request, Requester::CLUSTER), now).unwrap();
            let summary = machine.states.summary(&key).unwrap();
            if seconds > 100 {
                machine.handle(Token(0), StateRequest::Delete(key.clone()), now).unwrap();
            }
            (summary.state_epoch, summary.start)
        };
        assert_eq!(create(-5, 7), (1, Some(Offset(7))));
        // Requests for an existing state have no effect.
        assert_eq!(create(101, 8), (1, Some(Offset(7))));
        assert_eq!(create(102, 9), (102, Some(Offset(9))));
        assert_eq!(create(i64::from(i32::MAX), 9), (i32::MAX / 2, Some(Offset(9))));
    }
}
