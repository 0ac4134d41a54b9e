//! The queues of one partition of `__jobs`.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use common::{Now, PrincipalName, TopicName, pool::Pool};

use crate::{
    JobRecord, JobsDecision, OwnerRules,
    context::{JobTimers, QueueContext},
    memory::JobMemory,
    queue::Queue,
    replayed::Loading,
};

/// The queues of one partition of `__jobs`, with their jobs.
#[derive(Debug)]
pub struct Jobs {
    pub(crate) queues: BTreeMap<TopicName, Queue>,
    pub(crate) context: QueueContext,
    /// The bytes that users have written since they exhausted their quotas.
    pub(crate) overdrafts: BTreeMap<PrincipalName, usize>,
    pub(crate) loading: Loading,
    /// Deleted queues whose jobs have yet to be removed.
    pub(crate) deleted: VecDeque<Queue>,
    /// Records of deleted queues that remain to be removed.
    pub(crate) garbage: VecDeque<JobRecord>,
    /// The monotonic time until which no id is forgotten because of its age, in ms.
    pub(crate) ids_kept_until_ms: i64,
}

impl Jobs {
    /// Creates a partition without queues. All partitions of a broker share `pool`.
    pub fn new(memory_bytes_max: usize, pool: &Pool) -> Self {
        let context = QueueContext {
            now: Now { monotonic_ms: 0, unix_ms: 0, is_confirmed: false },
            sender: None,
            rules: None,
            memory: JobMemory::new(pool, memory_bytes_max),
            timers: JobTimers::default(),
            next_number: 1,
            decision: JobsDecision::default(),
        };
        Self {
            queues: BTreeMap::new(),
            context,
            overdrafts: BTreeMap::new(),
            loading: Loading::default(),
            deleted: VecDeque::new(),
            garbage: VecDeque::new(),
            ids_kept_until_ms: i64::MIN,
        }
    }

    /// Applies the permissions and quotas of users. Without rules, only their shares apply.
    #[must_use]
    pub fn with_rules(mut self, rules: Option<Arc<dyn OwnerRules>>) -> Self {
        self.context.rules = rules;
        self
    }

    /// Sets the memory limit for all jobs on the broker, in bytes.
    pub fn set_memory_bytes_max(&mut self, memory_bytes_max: usize) {
        self.context.memory.max_bytes = memory_bytes_max;
    }
}
