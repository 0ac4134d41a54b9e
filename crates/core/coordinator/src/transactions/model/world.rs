//! The coordinator with its log, the network, and everything that they connect.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use common::{LeaderEpoch, Now, Token, TopicId, TopicName};

use super::{
    super::{
        Action, AddPartitionsToTxn, AddProducerIds, CompleteMarkers, InitProducerId, Marker, Reply, Request,
        TransactionConfig, TransactionDecision, TransactionError, TransactionPartition, TransactionRecord,
        TransactionStatus, TransactionValue, Transactions, VerifyPartitions, transactional::Transactional,
    },
    IDS, Mutant, PARTITIONS, Step,
    partition::{Admission, Marked, Partition, Produce, Transaction},
    process::{Choice, Process, ProduceError},
};
use crate::{ProducerId, TransactionalId};

/// The highest epoch of a producer id.
const EPOCH_MAX: i16 = 3;

/// The difference between the wall clocks of the two coordinators, in ms.
const CLOCK_SKEW_MS: i64 = 300;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    Client {
        process: usize,
        call: u64,
    },
    /// The leader of a partition verifies a batch.
    Leader {
        guard: u64,
        batch: Produce,
    },
    /// The coordinator's broker reports a marker.
    Report(Marker),
    /// The coordinator's broker has allocated producer ids.
    Broker,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Message {
    Request(Origin, Request),
    Reply(Origin, Reply),
    Produce(Produce),
    Produced(Produce, Result<(), ProduceError>),
    Marker(Marker),
    /// The response to a marker.
    Marked(Marker),
}

pub(super) struct World {
    mutant: Option<Mutant>,
    now_ms: i64,
    coordinator: Transactions,
    coordinator_epoch: LeaderEpoch,
    /// Committed records.
    log: Vec<TransactionRecord>,
    /// The last record of each id, including those that are not committed yet.
    latest: BTreeMap<TransactionalId, Option<TransactionValue>>,
    /// Decisions that are not committed yet.
    pending: VecDeque<TransactionDecision>,
    /// The origins of requests without a reply.
    origins: BTreeMap<Token, Origin>,
    tokens: u64,
    producer_ids: i64,
    /// Markers that are not reported yet.
    markers: BTreeSet<Marker>,
    network: Vec<Message>,
    partitions: [Partition; PARTITIONS],
    processes: Vec<Process>,
    /// The processes and calls whose InitProducerId has arrived.
    initialized: BTreeSet<(usize, u64)>,
    transactions: Vec<Transaction>,
}

pub(super) fn name_of(id: usize) -> TransactionalId {
    format!("id-{id}").into()
}

pub(super) fn partition_of_topic(partition: i32) -> TransactionPartition {
    TransactionPartition {
        topic: TopicName::new("t").unwrap(),
        topic_id: TopicId(uuid::Uuid::nil()),
        partition,
    }
}

fn config() -> TransactionConfig {
    TransactionConfig { producer_epoch_max: EPOCH_MAX, ..TransactionConfig::default() }
}

impl World {
    pub(super) fn new(mutant: Option<Mutant>) -> Self {
        let mut world = Self {
            mutant,
            now_ms: 0,
            coordinator: Transactions::new(config()),
            coordinator_epoch: LeaderEpoch(0),
            log: Vec::new(),
            latest: BTreeMap::new(),
            pending: VecDeque::new(),
            origins: BTreeMap::new(),
            tokens: 0,
            producer_ids: 0,
            markers: BTreeSet::new(),
            network: Vec::new(),
            partitions: Default::default(),
            processes: Vec::new(),
            initialized: BTreeSet::new(),
            transactions: Vec::new(),
        };
        for id in 0..IDS {
            world.restart(id, id % 2 == 0);
        }
        world
    }

    pub(super) fn step(&mut self, step: &Step) {
        match *step {
            Step::Act(id, choice) => self.act(id, 0, choice),
            Step::ActAsZombie(id, choice) => self.act(id, 1, choice),
            Step::Restart(id, is_v2) => self.restart(id, is_v2),
            Step::Deliver(index) => {
                if let Some(index) = index.checked_rem(self.network.len()) {
                    let message = self.network.swap_remove(index);
                    self.deliver(message);
                }
            }
            Step::Repeat(index) => {
                if let Some(index) = index.checked_rem(self.network.len())
                    && self.can_repeat(&self.network[index])
                {
                    self.deliver(self.network[index].clone());
                }
            }
            Step::Lose(index) => {
                if let Some(index) = index.checked_rem(self.network.len())
                    && !matches!(
                        self.network[index],
                        Message::Marked(_) | Message::Request(Origin::Broker, _)
                    )
                {
                    self.network.swap_remove(index);
                }
            }
            Step::Commit(count) => self.commit(count),
            Step::ResendMarkers => self.resend_markers(),
            Step::FailOver(survivors) => {
                self.coordinator_epoch = self.coordinator_epoch.next();
                self.markers.clear();
                self.load(survivors);
            }
            Step::Reload => self.load(0),
            Step::ChangeLeader(partition) => self.partitions[partition].change_leader(),
            Step::Wait(ms) => self.wait(ms),
        }
    }

    /// The time at the current coordinator. Each one has its own clocks.
    fn now(&self) -> Now {
        let is_second = i64::from(self.coordinator_epoch.0 % 2);
        Now {
            monotonic_ms: self.now_ms + is_second * 1_000_000,
            unix_ms: 1_000_000 + self.now_ms + is_second * CLOCK_SKEW_MS,
            is_confirmed: true,
        }
    }

    fn restart(&mut self, id: usize, is_v2: bool) {
        self.processes.push(Process::new(self.processes.len(), id, is_v2));
    }

    /// Executes a step in one of an id's processes. `age` is the number of processes that started
    /// after it.
    pub(super) fn act(&mut self, id: usize, age: usize, choice: Choice) {
        let mut of_id = self.processes.iter_mut().rev().filter(|process| process.id == id);
        let Some(process) = of_id.nth(age) else { return };
        if process.has_failed {
            let is_v2 = process.is_v2;
            if age == 0 {
                self.restart(id, is_v2);
            }
            return;
        }
        self.network.extend(process.act(choice, &mut self.transactions));
    }

    /// Whether a message can arrive twice. KIP-98 transactions have no epoch of their own, so they
    /// cannot detect duplicates.
    fn can_repeat(&self, message: &Message) -> bool {
        match message {
            Message::Marker(marker) => marker.transaction_version == 2,
            Message::Marked(_) | Message::Request(Origin::Broker, _) => false,
            Message::Request(..) | Message::Reply(..) | Message::Produce(_) | Message::Produced(..) => true,
        }
    }

    /// Called when a KIP-98 producer moves on. Its earlier requests can no longer arrive.
    fn close_connections(&mut self, process: usize) {
        if !self.processes[process].is_v2 {
            self.network.retain(|message| match message {
                Message::Request(Origin::Client { process: sender, .. }, _) => *sender != process,
                Message::Produce(batch) => batch.process != process,
                _ => true,
            });
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Request(origin, request) => self.request(origin, request),
            Message::Reply(Origin::Client { process, call }, reply) => {
                if self.processes[process].receive(call, reply, &mut self.transactions) {
                    self.close_connections(process);
                }
            }
            Message::Reply(Origin::Leader { guard, batch }, reply) => self.verified(guard, batch, &reply),
            Message::Reply(Origin::Report(_) | Origin::Broker, _) => {}
            Message::Produce(batch) => self.produce(batch, None),
            Message::Produced(batch, result) => {
                let process = &mut self.processes[batch.process];
                if process.receive_produced(&batch, result, &mut self.transactions) {
                    self.close_connections(batch.process);
                }
            }
            Message::Marker(marker) => self.mark(marker),
            Message::Marked(marker) => {
                let report = CompleteMarkers { markers: vec![marker.clone()], postpones: false };
                self.request(Origin::Report(marker), report.into());
            }
        }
    }

    fn request(&mut self, origin: Origin, mut request: Request) {
        if let Request::InitProducerId(request) = &mut request {
            request.spare_id = self.new_producer_id();
            self.note_fencing(&origin, request);
        }
        if self.mutant == Some(Mutant::EarlyIdentityCheck)
            && let Some(reply) = self.check_identity(&request)
        {
            return self.network.push(Message::Reply(origin, reply));
        }
        self.tokens += 1;
        self.origins.insert(Token(self.tokens), origin);
        let decision = self.coordinator.handle(Token(self.tokens), request, self.now());
        self.decide(decision);
    }

    /// Checks the identity of a request without regard to the state of the transaction.
    fn check_identity(&self, request: &Request) -> Option<Reply> {
        let check =
            |id: &TransactionalId, producer| self.coordinator.ids.get(id)?.check_producer(producer).err();
        match request {
            Request::EndTxn(request) => {
                check(&request.transactional_id, request.producer).map(|error| Reply::EndTxn(Err(error)))
            }
            Request::AddPartitionsToTxn(request) => check(&request.transactional_id, request.producer)
                .map(|error| Reply::AddPartitionsToTxn(Err(error))),
            _ => None,
        }
    }

    fn new_producer_id(&mut self) -> ProducerId {
        self.producer_ids += 1;
        ProducerId(self.producer_ids)
    }

    /// A request from a new process fences all other processes of its id. If it arrives twice, it
    /// also fences its own process.
    fn note_fencing(&mut self, origin: &Origin, request: &InitProducerId) {
        let Origin::Client { process: sender, call } = *origin else { return };
        if request.producer.is_some() {
            return;
        }
        let is_first = self.initialized.insert((sender, call));
        let id = self.processes[sender].id;
        for (number, process) in self.processes.iter_mut().enumerate() {
            process.may_be_fenced |= process.id == id && (number != sender || !is_first);
        }
    }

    fn decide(&mut self, mut decision: TransactionDecision) {
        if self.mutant == Some(Mutant::EarlyMarkers) {
            std::mem::take(&mut decision.actions).into_iter().for_each(|action| self.perform(action));
        }
        if self.mutant == Some(Mutant::EarlyVerification) {
            let is_early = |(token, _): &mut (Token, Reply)| {
                matches!(self.origins.get(token), Some(Origin::Leader { .. }))
            };
            let early: Vec<_> = decision.replies.extract_if(.., is_early).collect();
            early.into_iter().for_each(|(token, reply)| self.reply(token, reply));
        }
        decision.records.iter().for_each(|record| self.note_record(record));
        self.check_log();
        self.pending.push_back(decision);
    }

    fn commit(&mut self, count: usize) {
        for _ in 0..count {
            let Some(TransactionDecision { records, replies, actions }) = self.pending.pop_front() else {
                return;
            };
            self.log.extend(records);
            replies.into_iter().for_each(|(token, reply)| self.reply(token, reply));
            actions.into_iter().for_each(|action| self.perform(action));
        }
    }

    fn reply(&mut self, token: Token, reply: Reply) {
        match self.origins.remove(&token).expect("at most one reply to each request") {
            Origin::Report(marker) => {
                self.markers.remove(&marker);
            }
            origin => self.network.push(Message::Reply(origin, reply)),
        }
    }

    fn perform(&mut self, action: Action) {
        match action {
            Action::WriteMarker(marker) => {
                if self.markers.insert(marker.clone()) {
                    self.network.push(Message::Marker(marker));
                }
            }
            Action::ReportTimeout(..) => {}
            Action::AllocateProducerIds => {
                let ids = vec![self.new_producer_id(), self.new_producer_id()];
                self.network.push(Message::Request(Origin::Broker, AddProducerIds { ids }.into()));
            }
        }
    }

    fn resend_markers(&mut self) {
        for marker in &self.markers {
            let is_being_reported =
                self.origins.values().any(|origin| matches!(origin, Origin::Report(sent) if sent == marker));
            let is_on_its_way = self.network.iter().any(|message| match message {
                Message::Marker(sent) | Message::Marked(sent) => sent == marker,
                _ => false,
            });
            if !is_on_its_way && !is_being_reported {
                self.network.push(Message::Marker(marker.clone()));
            }
        }
    }

    /// Loads a coordinator from the committed decisions and the first uncommitted ones.
    fn load(&mut self, survivors: usize) {
        let survivors = survivors.min(self.pending.len());
        self.log.extend(self.pending.drain(..survivors).flat_map(|decision| decision.records));
        self.pending.clear();
        // The broker repeats its reports, unless another broker is the coordinator now.
        let reports = std::mem::take(&mut self.origins).into_values().filter_map(|origin| match origin {
            Origin::Report(marker) => Some(marker),
            _ => None,
        });
        let reports = reports.filter(|marker| marker.coordinator_epoch == self.coordinator_epoch);
        self.network.extend(reports.map(Message::Marked));
        self.coordinator = Transactions::new(config());
        self.log.iter().cloned().for_each(|record| self.coordinator.replay(record));
        let latest = self.log.iter().map(|record| (record.transactional_id.clone(), record.value.clone()));
        self.latest = latest.collect();
        let decision = self.coordinator.activate(self.coordinator_epoch, self.now());
        self.decide(decision);
    }

    fn wait(&mut self, ms: i64) {
        self.now_ms += ms;
        while self.coordinator.next_deadline().is_some_and(|due_ms| due_ms <= self.now().monotonic_ms) {
            let decision = self.coordinator.tick(self.now());
            for record in &decision.records {
                let process = self.processes.iter_mut();
                process
                    .filter(|process| name_of(process.id) == record.transactional_id)
                    .for_each(|process| process.may_be_fenced = true);
            }
            self.decide(decision);
        }
    }

    fn produce(&mut self, batch: Produce, guard: Option<u64>) {
        let result = match self.partitions[batch.partition].produce(&batch, guard, self.mutant) {
            Admission::Appended => {
                self.check_marker_follows(&batch);
                Ok(())
            }
            Admission::Duplicate => Ok(()),
            Admission::Fenced => Err(ProduceError::Fenced),
            Admission::Wait => return self.network.push(Message::Produce(batch)),
            Admission::Drop => return,
            Admission::Verify { guard } => return self.verify(guard, batch),
        };
        self.network.push(Message::Produced(batch, result));
    }

    /// Checks that the coordinator will write a marker after a record, even after a failover.
    fn check_marker_follows(&self, batch: &Produce) {
        let id = name_of(self.processes[batch.process].id);
        let partition = i32::try_from(batch.partition).unwrap();
        let committed = self.log.iter().rfind(|record| record.transactional_id == id);
        let committed = committed.and_then(|record| record.value.as_ref()).map(|value| value.topics.clone());
        for topics in [self.coordinator.ids[&id].topics(), committed.unwrap_or_default()] {
            let is_known = topics.iter().any(|topic| topic.partitions.contains(&partition));
            assert!(is_known, "{batch:?} is not part of a transaction: {topics:?}");
        }
    }

    /// Verifies with the coordinator that a batch belongs to a transaction. With KIP-890, this adds
    /// the partition.
    fn verify(&mut self, guard: u64, batch: Produce) {
        let transactional_id = name_of(self.processes[batch.process].id);
        let producer = batch.producer;
        let partition = i32::try_from(batch.partition).unwrap();
        let partitions = vec![partition_of_topic(partition)];
        let request = if batch.is_v2 {
            Request::from(AddPartitionsToTxn { transactional_id, producer, partitions })
        } else {
            VerifyPartitions { transactional_id, producer, partitions }.into()
        };
        self.network.push(Message::Request(Origin::Leader { guard, batch }, request));
    }

    fn verified(&mut self, guard: u64, batch: Produce, reply: &Reply) {
        let error = match reply {
            Reply::VerifyPartitions(Ok(missing)) if !missing.is_empty() => ProduceError::Abortable,
            Reply::AddPartitionsToTxn(Ok(())) | Reply::VerifyPartitions(Ok(_)) => {
                return self.produce(batch, Some(guard));
            }
            Reply::AddPartitionsToTxn(Err(TransactionError::ConcurrentTransactions))
            | Reply::VerifyPartitions(Err(TransactionError::ConcurrentTransactions)) => return,
            _ => ProduceError::Fenced,
        };
        self.network.push(Message::Produced(batch, Err(error)));
    }

    fn mark(&mut self, marker: Marker) {
        let partition = usize::try_from(marker.partition.partition).unwrap();
        let is_committed = self.log.iter().any(|TransactionRecord { transactional_id, value }| {
            let time = value.as_ref().map(|value| value.last_update_timestamp_ms);
            *transactional_id == marker.transactional_id && time == marker.decided_timestamp_ms
        });
        assert!(is_committed, "the decision can still be lost: {marker:?}");
        match self.partitions[partition].mark(&marker, self.mutant) {
            Marked::Written(records) => {
                assert!(
                    records.windows(2).all(|pair| pair[0] == pair[1]),
                    "{marker:?} ends the transactions {records:?}"
                );
                records.into_iter().for_each(|number| self.transactions[number].mark(marker.verdict));
            }
            Marked::Repeated => {}
            Marked::Rejected => return,
        }
        self.network.push(Message::Marked(marker));
    }

    /// Checks that a record is a valid successor of the previous record for its id. A decision must
    /// not change, and no transaction may begin before the last one is complete.
    fn note_record(&mut self, TransactionRecord { transactional_id: id, value }: &TransactionRecord) {
        use TransactionStatus::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit};
        let status = |value: &Option<TransactionValue>| value.as_ref().map_or(Empty, |value| value.status);
        let after = status(value);
        let before = status(&self.latest.insert(id.clone(), value.clone()).flatten());
        let is_valid = match after {
            Empty | Ongoing => !matches!(before, PrepareCommit | PrepareAbort),
            PrepareCommit | PrepareAbort => before == Ongoing,
            CompleteCommit => before == PrepareCommit,
            CompleteAbort => matches!(before, PrepareAbort | Empty | CompleteAbort | CompleteCommit),
        };
        assert!(is_valid, "{id} changes from {before} to {after}");
    }

    /// Checks that the state in memory matches the log, and that its memory is accounted for.
    fn check_log(&self) {
        assert_eq!(
            self.coordinator.memory.process.used(),
            self.coordinator.measure_memory(),
            "memory in use"
        );
        for (id, entry) in &self.coordinator.ids {
            let logged = self.latest[id].clone().expect("each id has a record");
            let loaded = Transactional::from_value(logged.clone(), EPOCH_MAX);
            assert_eq!(loaded.to_value(None), logged, "{id} changes when it is loaded");
            assert_eq!((loaded.client, loaded.previous), (entry.client, entry.previous), "{id}");
            let mut memory = entry.to_value(None);
            if matches!(logged.status, TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort) {
                // The log lists all partitions, including those that already have a marker.
                memory.topics.clone_from(&logged.topics);
            }
            assert_eq!(memory, logged, "{id} differs from its record");
        }
    }

    /// Ends all faults and processes. All transactions must end, and each id must be usable.
    pub(super) fn recover(&mut self) {
        self.processes.iter_mut().for_each(|process| process.has_failed = true);
        self.settle();
        for (id, entry) in &self.coordinator.ids {
            assert!(entry.is_idle(), "the transaction of {id} does not end: {entry:?}");
        }
        for partition in &self.partitions {
            assert!(!partition.has_open_transactions(), "a transaction hangs: {partition:?}");
        }
        self.transactions.iter().for_each(Transaction::check_result);
        for id in 0..IDS {
            self.restart(id, id % 2 == 1);
            let number = self.processes.len() - 1;
            for choice in
                [Choice::Produce(0), Choice::Produce(1), Choice::Commit].into_iter().cycle().take(60)
            {
                self.act(id, 0, choice);
                self.deliver_all();
            }
            let process = &self.processes[number];
            assert!(process.commits > 1, "{process:?} cannot commit: {:?}", self.coordinator);
        }
    }

    /// Lets all messages arrive and all timeouts pass.
    fn settle(&mut self) {
        for _ in 0..4 {
            self.deliver_all();
            self.wait(2_000);
        }
        self.deliver_all();
    }

    /// Commits all decisions and delivers all messages, including those that they cause.
    pub(super) fn deliver_all(&mut self) {
        self.deliver_all_except(|_| false);
    }

    /// Like [`deliver_all`](Self::deliver_all), but delays some messages.
    pub(super) fn deliver_all_except(&mut self, is_delayed: impl Fn(&Message) -> bool) {
        for _ in 0..20 {
            self.commit(usize::MAX);
            self.resend_markers();
            if self.network.iter().all(&is_delayed) {
                return;
            }
            self.deliver_if(|message| !is_delayed(message));
        }
    }

    /// Delivers the selected messages that are in flight.
    pub(super) fn deliver_if(&mut self, is_selected: impl Fn(&Message) -> bool) {
        let (selected, others): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.network).into_iter().partition(is_selected);
        self.network = others;
        selected.into_iter().for_each(|message| self.deliver(message));
    }
}
