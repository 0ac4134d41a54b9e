//! The state machine of the schema registry: [`Registry`], with records as bytes.

use std::{
    any::Any,
    convert::Infallible,
    fmt,
    sync::{Arc, Mutex},
};

use common::{LeaderEpoch, Now, Token};
use coordinator::ProducerId;
use coordinator_runtime::{Decided, ReplayError, StateMachine, Transition};
use registry::{DecodeError, Record, Registry, RegistryUsage, decode, encode};
use runtime::{blocking, lock::abort_if_poisoned, memory::MemoryShare};
use tokio::runtime::Handle;

/// The places of a request in the queue. Any request can visit all versions of a subject.
const PLACES: u16 = 16;

pub(super) type Reply = Box<dyn Any + Send>;

/// Takes the state and the time in ms since 1970, and returns the reply and the records to write.
pub(super) type Operation = Box<dyn FnOnce(&Registry, u64) -> (Reply, Vec<Record>) + Send>;

/// How a request uses the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// A read whose result can be stale.
    Peek,
    Read,
    /// A read of all subjects.
    Scan,
    Write,
}

pub(crate) struct Request {
    pub(super) access: Access,
    pub(super) operation: Operation,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.access.fmt(f)
    }
}

#[derive(Debug)]
pub(crate) struct SchemaMachine {
    registry: Registry,
    usage: Arc<Mutex<RegistryUsage>>,
}

impl SchemaMachine {
    fn write(&mut self, records: Vec<Record>, replies: Vec<(Token, Reply)>) -> Transition<Self> {
        let encoded = records.iter().map(encode).collect();
        records.into_iter().for_each(|record| self.registry.apply(record));
        *abort_if_poisoned(self.usage.lock()) = self.registry.usage();
        Transition { records: encoded, replies, actions: Vec::new() }
    }
}

impl Drop for SchemaMachine {
    /// Frees the state on a blocking thread, because the next owner needs this broker as a
    /// follower.
    fn drop(&mut self) {
        if blocking::has_threads() && Handle::try_current().is_ok() {
            let registry = std::mem::take(&mut self.registry);
            drop(blocking::run(move || drop(registry)));
        }
    }
}

impl StateMachine for SchemaMachine {
    const EXPIRES_BY_SETTINGS: bool = false;

    type Request = Request;
    type Reply = Reply;
    type Action = Infallible;
    type Config = ();
    type Context = ();
    /// Receives the size of the state.
    type Budget = Arc<Mutex<RegistryUsage>>;

    fn new((): (), usage: Self::Budget) -> Self {
        Self { registry: Registry::within(MemoryShare::SchemaRegistry.bytes()), usage }
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        _transaction: Option<ProducerId>,
    ) -> Result<(), ReplayError> {
        self.registry.apply(decode(key, value).map_err(|error| match error {
            DecodeError::UnknownKey(_) => ReplayError::FromNewerBroker(error.to_string()),
            DecodeError::Malformed(_) => ReplayError::Malformed(error.to_string()),
        })?);
        Ok(())
    }

    /// The records of this topic never belong to a transaction.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool) {}

    fn activate(&mut self, (): (), _epoch: LeaderEpoch, _now: Now) -> Decided<Self> {
        let records = self.registry.activate();
        Ok(self.write(records, Vec::new()))
    }

    fn handle(&mut self, token: Token, request: Request, now: Now) -> Decided<Self> {
        let (reply, records) = (request.operation)(&self.registry, u64::try_from(now.unix_ms).unwrap_or(0));
        Ok(self.write(records, vec![(token, reply)]))
    }

    fn set_config(&mut self, (): ()) {}

    fn set_context(&mut self, (): (), _now: Now) -> Decided<Self> {
        Ok(self.write(Vec::new(), Vec::new()))
    }

    fn tick(&mut self, _now: Now) -> Decided<Self> {
        Ok(self.write(Vec::new(), Vec::new()))
    }

    fn next_deadline(&self) -> Option<i64> {
        None
    }

    fn queue_places(request: &Request) -> u16 {
        if request.access == Access::Scan { u16::MAX } else { PLACES }
    }

    fn is_read_only(request: &Request) -> bool {
        request.access != Access::Write
    }

    /// A write needs the check, too: a replaced owner would refuse it because of its old state.
    fn needs_current_state(request: &Request) -> bool {
        request.access != Access::Peek
    }
}
