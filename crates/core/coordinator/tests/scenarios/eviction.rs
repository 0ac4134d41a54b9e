//! The eviction of idle transactional ids.

use std::collections::BTreeMap;

use common::{
    LeaderEpoch, Now, Token, TopicName,
    pool::{Class, Requester},
};
use coordinator::{
    ProducerId, TransactionalId,
    transactions::{
        Action, AddPartitionsToTxn, Call, CompleteMarkers, EndTxn, InitProducerId, Marker, ProducerIdentity,
        TransactionConfig, TransactionError, TransactionMemory, TransactionPartition, TransactionRecord,
        Transactions, Verdict,
    },
};

const MAX: usize = 256 * 1024;

/// The share of a single user, which is enough for about 250 idle ids.
const SHARE: usize = MAX / 16 * 15 / 4 * 3;

/// A coordinator with its compacted log.
struct Partition {
    transactions: Transactions,
    memory: TransactionMemory,
    log: BTreeMap<TransactionalId, TransactionRecord>,
    now_ms: i64,
    is_topic_deleted: bool,
    postponed: Vec<Marker>,
}

impl Partition {
    fn new(memory: &TransactionMemory) -> Self {
        Self::with_limit(memory, MAX)
    }

    fn with_limit(memory: &TransactionMemory, memory_bytes_max: usize) -> Self {
        let config = TransactionConfig { memory_bytes_max, ..TransactionConfig::default() };
        let transactions = Transactions::new(config).with_memory(memory.clone());
        Self {
            transactions,
            memory: memory.clone(),
            log: BTreeMap::new(),
            now_ms: 0,
            is_topic_deleted: false,
            postponed: Vec::new(),
        }
    }

    fn now(&self) -> Now {
        Now { monotonic_ms: self.now_ms, unix_ms: self.now_ms, is_confirmed: true }
    }

    fn ask<C: Call>(&mut self, call: C) -> C::Reply {
        self.now_ms += 1;
        let mut decision = self.transactions.handle(Token(1), call.into(), self.now());
        for record in decision.records {
            match record.value {
                Some(_) => self.log.insert(record.transactional_id.clone(), record),
                None => self.log.remove(&record.transactional_id),
            };
        }
        for action in decision.actions {
            let Action::WriteMarker(marker) = action else { panic!("{action:?}") };
            if marker.is_postponed() {
                self.postponed.push(marker);
            } else {
                self.ask(CompleteMarkers { markers: vec![marker], postpones: self.is_topic_deleted });
            }
        }
        C::reply(decision.replies.remove(0).1).unwrap()
    }

    fn init(
        &mut self,
        user: &str,
        id: &str,
        producer: Option<ProducerIdentity>,
    ) -> Result<ProducerIdentity, TransactionError> {
        self.ask(InitProducerId {
            transactional_id: id.into(),
            transaction_timeout_ms: 60_000,
            producer,
            spare_id: ProducerId(self.now_ms),
            requester: Requester { owner: format!("User:{user}").parse().unwrap(), class: Class::Ordinary },
        })
    }

    fn add(&mut self, id: &str, producer: ProducerIdentity) -> Result<(), TransactionError> {
        let partitions = vec![TransactionPartition {
            topic: TopicName::new("t").unwrap(),
            topic_id: common::TopicId(uuid::Uuid::nil()),
            partition: 0,
        }];
        self.ask(AddPartitionsToTxn { transactional_id: id.into(), producer, partitions })
    }

    fn begin(&mut self, user: &str, id: &str) -> Result<ProducerIdentity, TransactionError> {
        let producer = self.init(user, id, None)?;
        self.add(id, producer).map(|()| producer)
    }

    fn commit(&mut self, id: &str, producer: ProducerIdentity) -> Result<(), TransactionError> {
        self.ask(EndTxn {
            transactional_id: id.into(),
            producer,
            verdict: Verdict::Commit,
            raises_epoch: false,
        })
        .map(drop)
    }

    /// Commits one transaction with each of `count` ids. Returns the last producer.
    fn checkpoints(&mut self, user: &str, count: usize, name: fn(usize) -> String) -> ProducerIdentity {
        let mut last = None;
        for id in (0..count).map(name) {
            let producer = self.begin(user, &id).unwrap();
            self.commit(&id, producer).unwrap();
            last = Some(producer);
        }
        last.unwrap()
    }

    fn fail_over(&mut self) {
        let used = self.memory.used();
        self.transactions = Self::new(&self.memory).transactions;
        self.log.values().for_each(|record| self.transactions.replay(record.clone()));
        self.transactions.activate(LeaderEpoch(1), self.now());
        assert_eq!((self.memory.used(), self.transactions.measure_memory()), (used, used));
    }
}

fn flink(number: usize) -> String {
    format!("job-{}-{}", number % 4, number / 4)
}

/// Each of these ids is a series of its own.
fn unrelated(number: usize) -> String {
    format!("x{number}x")
}

#[test]
fn ended_ids_make_room_but_open_transactions_stay() {
    let memory = TransactionMemory::default();
    let mut partition = Partition::new(&memory);
    let open = partition.begin("ann", "job-9-0").unwrap();
    partition.checkpoints("ann", 2_000, flink);
    assert!((SHARE - 4_096..=SHARE).contains(&memory.used()));
    assert_eq!(memory.evictions() as usize + partition.log.len(), 2_001);
    partition.fail_over();
    assert_eq!(partition.commit("job-9-0", open), Ok(()));
}

/// With `DMQ_ENDED_IDS=5000000`, the memory has its default limit.
#[test]
fn any_number_of_ended_ids_leaves_room_for_new_ones() {
    let count = std::env::var("DMQ_ENDED_IDS").map_or(20_000, |count| count.parse().unwrap());
    let limit = TransactionConfig::default().memory_bytes_max * count / 5_000_000;
    let memory = TransactionMemory::default();
    let mut partition = Partition::with_limit(&memory, limit);
    partition.checkpoints("ann", count, flink);
    partition.checkpoints("bob", 100, unrelated);
    assert!(memory.evictions() > 0 && memory.refusals() == 0 && memory.used() <= limit);
}

#[test]
fn a_flood_evicts_the_ids_of_its_own_user_also_after_a_failover() {
    let mut partition = Partition::new(&TransactionMemory::default());
    partition.checkpoints("ann", 220, flink);
    for name in [unrelated, |number| flink(number + 1_000)] {
        partition.checkpoints("eve", 1_000, name);
        partition.fail_over();
    }
    assert!((0..220).all(|number| partition.log.contains_key(flink(number).as_str())));
}

#[test]
fn the_ids_of_stopped_users_never_block_a_new_one() {
    let memory = TransactionMemory::default();
    let mut partition = Partition::new(&memory);
    for user in 0..30 {
        for number in 0..100 {
            let id = format!("job-{user}-{number}");
            let producer = partition.begin(&user.to_string(), &id).unwrap();
            partition.commit(&id, producer).unwrap();
        }
    }
    assert!(memory.used() <= MAX && memory.refusals() == 0);
}

#[test]
fn a_stopped_job_commits_again_after_other_jobs_of_its_user_have_filled_the_memory() {
    let mut partition = Partition::new(&TransactionMemory::default());
    let stable = partition.init("ann", "copier-1", None).unwrap();
    let last = partition.checkpoints("ann", 1_000, |number| format!("stopped-0-{number}"));
    partition.checkpoints("ann", 1_000, flink);
    partition.checkpoints("ann", 1_000, |number| format!("app-{number:08x}-4e1f"));
    assert_eq!(partition.commit("stopped-0-999", last), Ok(()));
    assert_eq!(partition.add("copier-1", stable), Ok(()));
}

#[test]
fn a_fenced_producer_does_not_get_an_evicted_id_back() {
    let mut partition = Partition::new(&TransactionMemory::default());
    let zombie = partition.init("ann", "copier", None).unwrap();
    partition.init("ann", "copier", None).unwrap();
    partition.checkpoints("ann", 1_000, unrelated);
    partition.fail_over();
    assert_eq!(partition.add("copier", zombie), Err(TransactionError::InvalidProducerIdMapping));
    assert_eq!(partition.commit("copier", zombie), Err(TransactionError::InvalidProducerIdMapping));
    assert_eq!(partition.init("ann", "copier", Some(zombie)), Err(TransactionError::ProducerFenced));
    assert_ne!(partition.begin("ann", "copier").unwrap().id, zombie.id);

    // Afterwards, an unknown id has expired, and its producer can continue as in Kafka.
    partition.now_ms += TransactionConfig::default().transactional_id_expiration_ms;
    assert!(partition.init("ann", "expired", Some(zombie)).is_ok());
}

#[test]
fn open_transactions_of_one_user_leave_room_for_others() {
    let memory = TransactionMemory::default();
    let mut partition = Partition::new(&memory);
    let refused = (0..1_000).find_map(|number| partition.begin("eve", &unrelated(number)).err());
    assert_eq!((refused, memory.refusals()), (Some(TransactionError::MemoryExhausted { max: MAX }), 1));
    partition.checkpoints("ann", 500, flink);
    assert!(memory.used() <= MAX);
}

#[test]
fn coordinators_divide_the_memory_of_their_process() {
    let memory = TransactionMemory::default();
    let mut first = Partition::new(&memory);
    first.checkpoints("ann", 500, flink);
    let mut second = Partition::new(&memory);
    second.checkpoints("ann", 500, flink);
    first.checkpoints("ann", 2, unrelated);
    assert!((SHARE - 8_192..=SHARE).contains(&memory.used()));
    drop((first, second));
    assert_eq!(memory.used(), 0);
}

#[test]
fn an_id_with_a_postponed_marker_stays_until_the_marker_is_written() {
    let mut partition = Partition::new(&TransactionMemory::default());
    let producer = partition.begin("ann", "job-9-0").unwrap();
    partition.is_topic_deleted = true;
    partition.commit("job-9-0", producer).unwrap();
    partition.is_topic_deleted = false;
    assert_eq!(partition.transactions.next_deadline(), None, "the id does not expire");
    partition.checkpoints("ann", 2_000, flink);
    assert_eq!(partition.add("job-9-0", producer), Err(TransactionError::ConcurrentTransactions));
    let markers = std::mem::take(&mut partition.postponed);
    assert!(matches!(markers.as_slice(), [Marker { verdict: Verdict::Commit, .. }]), "{markers:?}");
    partition.ask(CompleteMarkers { markers, postpones: false });
    assert_eq!(partition.add("job-9-0", producer), Ok(()));
    partition.fail_over();
}
