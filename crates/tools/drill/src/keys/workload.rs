//! Clients of the key-value store during a drill. Each request goes to a random process, even one
//! that is down.
//!
//! All writes have an idempotency key and are retried until their result is known. Results are
//! therefore unknown only for writes that are in flight when the workload ends.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::FutureExt as _;
use http_api::{
    ErrorCode,
    kv::{BatchCondition, BatchOperation, BatchRequest, KeyQuery, PutKeyRequest, PutOperation},
    query::Consistency,
};
use metadata_client::{Call, CallError, HttpClient, api};
use serde::de::DeserializeOwned;
use serde_json::value::{RawValue, to_raw_value};
use settings::services_json::TimingProfile;
use tokio::{task::JoinSet, time::Instant};

use super::history::{Action, CounterHistory, Operation, PlainReads, RegisterHistories};
use crate::{error::DrillError, timeouts::Timeouts};

/// The number of operations per register. It is limited because long histories take longer to
/// check.
const OPERATIONS_PER_REGISTER: u64 = 400;

/// The number of clients, and the frequency of their requests.
#[derive(Debug, Clone, Copy)]
pub struct KeyLoad {
    /// The number of clients that increment the counter. The same number read it.
    pub counter_clients: usize,
    /// The number of clients that use registers. With more than 10, their values are not unique.
    pub register_clients: u64,
    /// Pause between two requests of a client.
    pub pause: Duration,
    /// Pause between two attempts.
    pub retry_pause: Duration,
    pub attempt_timeout: Duration,
}

impl KeyLoad {
    /// The default load of a drill, which measures outages, not throughput.
    pub const DRILL: Self = Self {
        counter_clients: 4,
        register_clients: 4,
        pause: Duration::from_millis(20),
        retry_pause: Duration::from_millis(5),
        attempt_timeout: Timeouts::of(TimingProfile::Local).key_attempt,
    };
}

/// A running workload. Dropping it stops the clients.
pub struct KeyWorkload {
    state: Arc<WorkloadState>,
    clients: JoinSet<()>,
}

/// The results of a workload.
pub struct KeyHistory {
    pub counter: CounterHistory,
    /// The final value of the counter.
    pub value: i64,
    pub reads: PlainReads,
    pub registers: RegisterHistories,
    /// The longest time between two acknowledged additions.
    pub longest_pause: Duration,
}

/// The state that all clients share.
struct WorkloadState {
    http: HttpClient,
    /// Base URLs of all processes.
    processes: Vec<String>,
    /// Makes the keys unique to this workload.
    tag: String,
    load: KeyLoad,
    stop: AtomicBool,
    /// The number of register operations so far. It determines which register is used next.
    operations: AtomicU64,
    results: Mutex<Results>,
}

struct Results {
    counter: CounterHistory,
    reads: PlainReads,
    registers: RegisterHistories,
    last_addition: Instant,
    longest_pause: Duration,
}

impl KeyWorkload {
    /// Starts the clients of these processes.
    pub fn start(processes: Vec<String>, load: KeyLoad) -> Self {
        let state = Arc::new(WorkloadState {
            http: HttpClient::default(),
            processes,
            tag: uuid::Uuid::new_v4().simple().to_string(),
            load,
            stop: AtomicBool::new(false),
            operations: AtomicU64::new(0),
            results: Mutex::new(Results {
                counter: CounterHistory::default(),
                reads: PlainReads::default(),
                registers: RegisterHistories::default(),
                last_addition: Instant::now(),
                longest_pause: Duration::ZERO,
            }),
        });
        let mut clients = JoinSet::new();
        for _ in 0..load.counter_clients {
            clients.spawn(count(Arc::clone(&state)).boxed());
            clients.spawn(read_counter(Arc::clone(&state)).boxed());
        }
        for client in 0..load.register_clients {
            clients.spawn(use_registers(Arc::clone(&state), client).boxed());
        }
        Self { state, clients }
    }

    /// Returns the numbers of acknowledged additions and of operations on registers.
    pub fn count_results(&self) -> (i64, usize) {
        let results = self.state.results();
        (results.counter.acknowledged, results.registers.len())
    }

    /// Stops the clients, and reads the final value of the counter.
    ///
    /// # Errors
    /// Returns an error if no process returns the value.
    pub async fn finish(mut self) -> Result<KeyHistory, DrillError> {
        self.state.stop.store(true, Ordering::Relaxed);
        while self.clients.join_next().await.is_some() {}
        self.state.stop.store(false, Ordering::Relaxed);
        let deadline = crate::run::DEADLINE;
        let counter = self.state.counter();
        let read = tokio::time::timeout(deadline, self.state.read(&counter));
        let Ok(Ok(value)) = read.await else {
            return Err(DrillError::failed("no process returned the value of the counter"));
        };
        let mut results = self.state.results();
        Ok(KeyHistory {
            counter: results.counter,
            value: value.and_then(|value| i64::try_from(value).ok()).unwrap_or_default(),
            reads: std::mem::take(&mut results.reads),
            registers: std::mem::take(&mut results.registers),
            longest_pause: results.longest_pause,
        })
    }
}

/// Why a request has no result.
enum NoResult {
    /// The key does not exist, or a condition does not hold. The request had no effect.
    Refused(ErrorCode),
    /// The workload ended before the result was known.
    Stopped,
}

impl WorkloadState {
    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    fn counter(&self) -> String {
        format!("drill/{}/counter", self.tag)
    }

    /// Sends a request to randomly chosen processes, one at a time, until its result is known.
    async fn call<T: DeserializeOwned>(&self, call: Call<T>) -> Result<T, NoResult> {
        let call = call.timeout(self.load.attempt_timeout);
        loop {
            let Some(process) = fastrand::choice(&self.processes) else { return Err(NoResult::Stopped) };
            match call.send(&self.http, process).await {
                Ok(response) => return Ok(response),
                // Other errors do not prove that an earlier attempt had no effect. For example, a
                // node with an empty database reports that the feature level is too low.
                Err(CallError::Problem(problem))
                    if matches!(problem.code, ErrorCode::UnknownKey | ErrorCode::RevisionMismatch) =>
                {
                    return Err(NoResult::Refused(problem.code));
                }
                Err(_) if self.is_stopped() => return Err(NoResult::Stopped),
                Err(_) => tokio::time::sleep(self.load.retry_pause).await,
            }
        }
    }

    /// Returns the current value of a key, if it exists.
    async fn read(&self, key: &str) -> Result<Option<u64>, NoResult> {
        let query = KeyQuery { consistency: Consistency::Linearizable, ..KeyQuery::default() };
        match self.call(api::kv::get(key, &query)).await {
            Ok(info) => Ok(info.value.to_integer().and_then(|value| u64::try_from(value).ok())),
            Err(NoResult::Refused(ErrorCode::UnknownKey)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces `from` with `to`. Returns whether the key had this value.
    async fn replace(&self, key: &str, from: u64, to: u64) -> Result<bool, NoResult> {
        let condition = BatchCondition { key: key.to_owned(), revision: None, value: Some(json(from)) };
        let put = PutOperation { key: key.to_owned(), value: json(to), session: None, ttl_ms: None };
        let batch = BatchRequest {
            conditions: vec![condition],
            operations: vec![BatchOperation::Put(put)],
            otherwise: Vec::new(),
        };
        match self.call(api::kv::batch(&batch)).await {
            Ok(_) => Ok(true),
            Err(NoResult::Refused(ErrorCode::RevisionMismatch)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn write(&self, key: &str, value: u64) -> Result<(), NoResult> {
        let request = PutKeyRequest {
            value: json(value),
            if_revision: None,
            session: None,
            ttl_ms: None,
            max_wait_ms: None,
        };
        self.call(api::kv::put(key, &request)).await.map(drop)
    }
}

fn json(number: u64) -> Box<RawValue> {
    to_raw_value(&number).expect("a number is JSON")
}

/// Adds 1 to the counter until the workload ends.
async fn count(state: Arc<WorkloadState>) {
    let key = state.counter();
    while !state.is_stopped() {
        tokio::time::sleep(state.load.pause).await;
        let added = state.call(api::kv::add(&key, 1)).await;
        let mut results = state.results();
        match added {
            Ok(written) => {
                results.counter.acknowledged += 1;
                results.longest_pause = results.longest_pause.max(results.last_addition.elapsed());
                let now = Instant::now();
                results.last_addition = now;
                if let Some(value) = written.value.and_then(|value| value.to_integer()) {
                    results.reads.acknowledge(now, value);
                }
            }
            Err(NoResult::Stopped) => results.counter.unknown += 1,
            // A refused addition has no effect, so it is not counted.
            Err(NoResult::Refused(_)) => {}
        }
    }
}

/// Reads the counter from random processes until the workload ends. The values may be stale.
async fn read_counter(state: Arc<WorkloadState>) {
    let key = state.counter();
    while !state.is_stopped() {
        tokio::time::sleep(state.load.pause).await;
        let begun = Instant::now();
        let read = state.call(api::kv::get(&key, &KeyQuery::default())).await;
        let Ok(info) = read else { continue };
        // A process that has just started cannot report its staleness yet.
        if let (Some(value), Some(stale_ms)) = (info.value.to_integer(), info.stale_ms) {
            state.results().reads.check(begun, Duration::from_millis(stale_ms), value);
        }
    }
}

/// Reads and changes registers until the workload ends. Each client writes its own values.
async fn use_registers(state: Arc<WorkloadState>, client: u64) {
    let mut last_read = BTreeMap::new();
    for number in 1_u64.. {
        if state.is_stopped() {
            return;
        }
        tokio::time::sleep(state.load.pause).await;
        let register = state.operations.fetch_add(1, Ordering::Relaxed) / OPERATIONS_PER_REGISTER;
        let key = format!("drill/{}/register-{register}", state.tag);
        let value = number * 10 + client;
        let begun = Instant::now();
        let known = last_read.get(&register).copied();
        let (action, result) = match (number % 3, known) {
            (0, _) => (Action::Write(value), state.write(&key, value).await),
            (1, Some(from)) => {
                let replaced = state.replace(&key, from, value).await;
                let succeeded = *replaced.as_ref().unwrap_or(&true);
                (Action::Replace { from, to: value, succeeded }, replaced.map(drop))
            }
            _ => {
                let read = state.read(&key).await;
                let value = *read.as_ref().unwrap_or(&None);
                if let Some(value) = value {
                    last_read.insert(register, value);
                }
                (Action::Read(value), read.map(drop))
            }
        };
        let is_read = matches!(action, Action::Read(_));
        let ended = match result {
            Ok(()) => Some(Instant::now()),
            // A read without a result provides no information.
            Err(NoResult::Stopped) if !is_read => None,
            Err(_) => continue,
        };
        let operation = Operation { action, begun, ended };
        state.results().registers.0.entry(key).or_default().push(operation);
    }
}
