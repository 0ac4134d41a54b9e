//! Three brokers, the messages between them, and the steps that a test executes.

use common::{BrokerEpoch, LeaderEpoch, Offset};
use replica::{
    AckStatus, Acks, Completeness, Effects, FetchDecision, FetchError, FetchPosition, FollowerFetch,
    IsrProposal, IsrResult, LeaderResponse, LogAction, LogComparison, PartitionMetadata, RecoveryStep,
    Replica, ReplicaLog, ReplicaSettings, RoleChange, StoredReplica, StoredWatermark,
};

use super::{
    checks::ClientView,
    controller::{BROKERS, Controller},
};
use crate::support::{MemoryLog, Record};

/// One event. `message` is an index into the pending messages, modulo their number.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Step {
    /// A producer sends records to a broker that considers itself the leader.
    Produce {
        node: u8,
        records: u8,
    },
    Flush {
        node: u8,
    },
    /// A follower sends a fetch.
    Fetch {
        node: u8,
    },
    /// A leader sends a follower its next records, without waiting for a fetch.
    Push {
        node: u8,
        at_once: bool,
    },
    /// A follower confirms the durable part of its log.
    Confirm {
        node: u8,
        at_once: bool,
    },
    /// All leaders receive a heartbeat of a broker.
    Heartbeat {
        node: u8,
    },
    /// A follower flushes, fetches and receives the response at once.
    Replicate {
        node: u8,
    },
    /// All messages arrive, and all brokers receive the newest metadata.
    DeliverAll,
    /// A message arrives.
    Deliver {
        message: u8,
    },
    /// A message arrives and stays pending, so that it arrives again.
    Duplicate {
        message: u8,
    },
    Lose {
        message: u8,
    },
    /// A broker receives the newest metadata.
    UpdateMetadata {
        node: u8,
    },
    Wait {
        seconds: u8,
    },
    /// A leader sends its ISR proposal again.
    RetryProposal {
        node: u8,
    },
    /// A process ends. Some of the records that were not flushed are lost.
    Crash {
        node: u8,
        kept: u8,
    },
    /// All brokers crash and start again. Bit rot destroys the newest records of `node`.
    PowerFailure {
        node: u8,
        kept: u8,
        records: u8,
    },
    Start {
        node: u8,
    },
    /// A disk fails. The log accepts no more records.
    FailDisk {
        node: u8,
    },
    /// A broker with a failed disk or a replica to rebuild asks the controller to remove it from
    /// the ISR. It uses the metadata that it knows.
    LeaveIsr {
        node: u8,
    },
    /// A broker decides to replace its log, as after the failure of a data directory. If it has
    /// decided that before, it empties the log once `may_reset` allows it.
    Rebuild {
        node: u8,
    },
    /// A log is reopened after a disk failure. Some of the records that were not flushed are lost.
    ReopenLog {
        node: u8,
        kept: u8,
    },
    /// The controller fences a broker. The broker does not notice it.
    Fence {
        node: u8,
    },
    Unfence {
        node: u8,
    },
    /// The controller demotes a broker, or restores it.
    Demote {
        node: u8,
        cause: Option<common::DemotionCause>,
    },
    Drain {
        node: u8,
    },
    ElectPreferred,
    /// Retention deletes old records.
    DeleteOld {
        node: u8,
        records: u8,
    },
}

pub(crate) struct Node {
    pub(crate) log: MemoryLog,
    /// `None` while the process is down.
    pub(crate) replica: Option<Replica>,
    pub(crate) broker_epoch: BrokerEpoch,
    stored: StoredReplica,
    /// `None` while the process is down.
    completeness: Option<Completeness>,
    /// Whether bit rot has shortened the log since the replica was last sure.
    pub(crate) has_bit_rot: bool,
    /// The metadata that this broker knows.
    metadata: PartitionMetadata,
    /// Whether the log has to be emptied and fetched again.
    rebuilding: bool,
    last_fetch_epoch: Option<LeaderEpoch>,
    /// The idempotency key of the last proposal.
    proposal_key: u128,
    /// The records that producers wait for: offset and value.
    pending_acks: Vec<(Offset, u64)>,
}

impl Node {
    /// Returns the metadata that determines the role.
    fn role_metadata(&mut self, settings: &ReplicaSettings, now_ms: i64) -> PartitionMetadata {
        let Some(completeness) = &mut self.completeness else { return self.metadata.clone() };
        let metadata = completeness.on_metadata(settings, self.metadata.clone(), &self.log, now_ms);
        self.has_bit_rot &= !completeness.may_lead();
        metadata
    }
}

enum Message {
    Fetch { from: usize, requested: FetchPosition, broker_epoch: BrokerEpoch },
    Confirmation { from: usize, durable: FetchPosition, broker_epoch: BrokerEpoch },
    FetchResponse { to: usize, requested: FetchPosition, response: LeaderResponse, records: Vec<Record> },
    IsrProposal { from: usize, broker_epoch: BrokerEpoch, key: u128, proposal: IsrProposal },
    IsrResult { to: usize, proposal: IsrProposal, result: IsrResult },
}

pub(crate) struct Cluster {
    pub(crate) controller: Controller,
    pub(crate) nodes: Vec<Node>,
    pub(crate) clients: ClientView,
    pub(crate) settings: ReplicaSettings,
    messages: Vec<Message>,
    /// For each follower: the fetch that a leader has accepted, and the end of the sent records.
    streams: [Option<(FollowerFetch, FetchPosition)>; 3],
    now_ms: i64,
    last_value: u64,
    last_key: u128,
}

impl Cluster {
    pub(crate) fn new(min_insync_replicas: usize) -> Self {
        let controller = Controller::new(min_insync_replicas);
        let node = |id: &common::BrokerId| Node {
            log: MemoryLog::default(),
            replica: None,
            broker_epoch: controller.metadata().online[id],
            stored: StoredReplica::default(),
            metadata: controller.metadata(),
            rebuilding: false,
            completeness: None,
            has_bit_rot: false,
            last_fetch_epoch: None,
            proposal_key: 0,
            pending_acks: Vec::new(),
        };
        let nodes: Vec<_> = BROKERS.iter().map(node).collect();
        let settings = ReplicaSettings {
            min_insync_replicas,
            replica_lag_time_max_ms: 10_000,
            session_timeout_ms: 3_000,
            committed_may_be_lost: false,
        };
        let mut cluster = Self {
            controller,
            nodes,
            clients: ClientView::default(),
            settings,
            messages: Vec::new(),
            streams: [None; 3],
            now_ms: 0,
            last_value: 0,
            last_key: 0,
        };
        (0..3).for_each(|index| cluster.create_replica(index));
        cluster
    }

    pub(crate) fn execute(&mut self, step: Step) {
        match step {
            Step::Produce { node, records } => self.produce(node.into(), records),
            Step::Flush { node } => self.flush(node.into()),
            Step::Fetch { node } => self.send_fetch(node.into()),
            Step::Push { node, at_once } => {
                let records = self.next_records(node.into());
                self.send(records, at_once);
            }
            Step::Confirm { node, at_once } => self.send(self.confirmation(node.into()), at_once),
            Step::Heartbeat { node } => self.heartbeat(node.into()),
            Step::Replicate { node } => self.replicate(node.into()),
            Step::DeliverAll => self.deliver_all(),
            Step::Deliver { message } => {
                if let Some(index) = self.message_index(message) {
                    let message = self.messages.swap_remove(index);
                    self.deliver(&message);
                }
            }
            Step::Duplicate { message } => {
                if let Some(index) = self.message_index(message) {
                    let message = self.messages.swap_remove(index);
                    self.deliver(&message);
                    self.messages.push(message);
                }
            }
            Step::Lose { message } => {
                if let Some(index) = self.message_index(message) {
                    self.messages.swap_remove(index);
                }
            }
            Step::UpdateMetadata { node } => self.update_metadata(node.into()),
            Step::Wait { seconds } => self.wait(seconds),
            Step::RetryProposal { node } => self.send_proposal(node.into()),
            Step::Crash { node, kept } => self.crash(node.into(), kept),
            Step::PowerFailure { node, kept, records } => self.cut_power(node.into(), kept, records),
            Step::Start { node } => self.start(node.into()),
            Step::FailDisk { node } => {
                let node = &mut self.nodes[usize::from(node)];
                node.log.disk_failed = node.replica.is_some();
            }
            Step::LeaveIsr { node } => self.leave_isr(node.into()),
            Step::Rebuild { node } => self.rebuild(node.into()),
            Step::ReopenLog { node, kept } => self.reopen_log(node.into(), kept.into()),
            Step::Fence { node } => self.controller.fence(BROKERS[usize::from(node)]),
            Step::Unfence { node } => {
                if self.nodes[usize::from(node)].replica.is_some() {
                    self.controller.unfence(BROKERS[usize::from(node)]);
                }
            }
            Step::Demote { node, cause } => self.controller.demote(BROKERS[usize::from(node)], cause),
            Step::Drain { node } => self.controller.drain(BROKERS[usize::from(node)]),
            Step::ElectPreferred => self.controller.elect_preferred(),
            Step::DeleteOld { node, records } => self.delete_old(node.into(), records),
        }
    }

    /// Restores all brokers and delivers all messages. Checks that all records are then replicated
    /// and acknowledged.
    pub(crate) fn heal(&mut self) {
        self.messages.clear();
        for (index, id) in BROKERS.iter().enumerate() {
            self.reopen_log(index, 0);
            self.start(index);
            self.controller.unfence(*id);
            self.controller.demote(*id, None);
            if !self.controller.metadata().online.contains_key(id) {
                // The broker is draining. Only a new process ends that.
                self.crash(index, 0);
                self.start(index);
            }
        }
        for _ in 0..30 {
            for index in 0..3 {
                self.send_proposal(index);
                self.deliver_all();
                if self.nodes[index].rebuilding {
                    self.rebuild(index);
                }
                self.replicate(index);
                self.check();
            }
            self.wait(1);
        }
        assert_eq!(self.controller.partition().isr.len(), 3, "a replica does not return to the ISR");
        let end = self.nodes[0].log.log_end();
        for node in &self.nodes {
            assert_eq!(node.log.log_end(), end, "the logs end at different offsets");
            let high_watermark = node.replica.as_ref().unwrap().high_watermark();
            assert_eq!(high_watermark, end, "some records are not committed");
        }
        assert!(self.nodes.iter().all(|node| node.pending_acks.is_empty()), "a producer still waits");
    }

    fn deliver_all(&mut self) {
        while let Some(message) = self.messages.pop() {
            self.deliver(&message);
        }
        (0..3).for_each(|index| self.update_metadata(index));
    }

    fn replicate(&mut self, index: usize) {
        self.flush(index);
        self.send_fetch(index);
        for _ in 0..2 {
            match self.messages.pop() {
                Some(message @ (Message::Fetch { .. } | Message::FetchResponse { .. })) => {
                    self.deliver(&message);
                }
                other => self.messages.extend(other),
            }
        }
    }

    fn message_index(&self, message: u8) -> Option<usize> {
        usize::from(message).checked_rem(self.messages.len())
    }

    fn create_replica(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        node.metadata = self.controller.metadata();
        node.completeness = Some(Completeness::at_open(
            BROKERS[index],
            &self.settings,
            &node.metadata,
            node.stored,
            &node.log,
        ));
        let (replica, effects) = Replica::new(
            BROKERS[index],
            self.settings,
            node.role_metadata(&self.settings, self.now_ms),
            &node.log,
            node.stored.high_watermark.offset_in(&node.log),
            self.now_ms,
        );
        node.replica = Some(replica);
        self.apply_effects(index, effects);
    }

    fn update_metadata(&mut self, index: usize) {
        if self.nodes[index].replica.is_some() {
            self.nodes[index].metadata = self.controller.metadata();
            self.update_role(index);
        }
    }

    fn update_role(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let metadata = node.role_metadata(&self.settings, self.now_ms);
        let Some(replica) = &mut node.replica else { return };
        let (change, effects) =
            replica.update(BROKERS[index], self.settings, metadata, &node.log, self.now_ms);
        if matches!(change, RoleChange::SteppedDown | RoleChange::Elected) {
            node.pending_acks.clear();
        }
        self.apply_effects(index, effects);
    }

    fn apply_effects(&mut self, index: usize, effects: Effects) {
        if effects.proposal.is_some() {
            self.last_key += 1;
            self.nodes[index].proposal_key = self.last_key;
            self.send_proposal(index);
        }
        if effects.high_watermark.is_some() {
            self.clients.on_commit(index, &self.nodes, self.settings.min_insync_replicas);
            let node = &mut self.nodes[index];
            let Some(Replica::Leader(leader)) = &node.replica else { return };
            let acknowledged = node
                .pending_acks
                .extract_if(.., |(offset, _)| leader.ack_status(*offset) == AckStatus::Committed);
            self.clients.acknowledged.extend(acknowledged);
        }
    }

    fn send_proposal(&mut self, index: usize) {
        let node = &self.nodes[index];
        let Some(Replica::Leader(leader)) = &node.replica else { return };
        let Some(proposal) = leader.proposal().cloned() else { return };
        let broker_epoch = node.broker_epoch;
        let key = node.proposal_key;
        self.messages.push(Message::IsrProposal { from: index, broker_epoch, key, proposal });
    }

    fn leave_isr(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.replica.is_none() || !(node.log.disk_failed || node.rebuilding) {
            return;
        }
        let Some(proposal) = node.metadata.isr_without(BROKERS[index]) else { return };
        self.last_key += 1;
        let broker_epoch = node.broker_epoch;
        let key = self.last_key;
        self.messages.push(Message::IsrProposal { from: index, broker_epoch, key, proposal });
    }

    fn rebuild(&mut self, index: usize) {
        let me = BROKERS[index];
        let node = &mut self.nodes[index];
        let Some(replica) = &mut node.replica else { return };
        match replica.as_follower() {
            Some(follower) if node.rebuilding && node.metadata.may_reset(me, node.last_fetch_epoch) => {
                node.log.reset(node.log.log_start());
                follower.on_truncate(&node.log);
                node.rebuilding = false;
                self.clients.reset_high_watermark(index);
            }
            _ => {
                let isr = &node.metadata.partition.isr;
                node.rebuilding = isr.contains(&me) && isr.len() > self.settings.min_insync_replicas.max(1);
            }
        }
    }

    /// Reopens the log of a broker whose disk has failed. If the leader's log has lost records, it
    /// stays closed until another replica leads.
    fn reopen_log(&mut self, index: usize, kept: usize) {
        let node = &mut self.nodes[index];
        if !node.log.disk_failed {
            return;
        }
        match &mut node.replica {
            Some(Replica::Leader(_)) if kept.is_multiple_of(2) => {
                node.log.reopen();
                self.update_leader(index);
            }
            Some(Replica::Follower(follower)) => {
                node.log.crash(kept);
                follower.on_truncate(&node.log);
                // Records can be lost, so the high watermark can decrease, as after a restart.
                self.clients.reset_high_watermark(index);
            }
            Some(Replica::Leader(_)) | None => {}
        }
    }

    /// Sends records to the first broker, starting with `index`, that considers itself the leader.
    fn produce(&mut self, index: usize, records: u8) {
        let leads = |index: &usize| {
            let node = &self.nodes[*index];
            matches!(node.replica, Some(Replica::Leader(_))) && node.log.accepts_records()
        };
        let Some(index) = (index..index + 3).map(|index| index % 3).find(leads) else { return };
        let node = &mut self.nodes[index];
        let Some(Replica::Leader(leader)) = &node.replica else { return };
        if leader.check_produce(Acks::Leader, self.now_ms).is_err() {
            return;
        }
        let accepts_acks_all = leader.check_produce(Acks::All, self.now_ms).is_ok();
        let epoch = leader.leader_epoch();
        for _ in 0..records {
            self.last_value += 1;
            if accepts_acks_all {
                node.pending_acks.push((node.log.log_end(), self.last_value));
            }
            node.log.append((epoch, self.last_value));
        }
    }

    fn flush(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.replica.is_none() {
            return;
        }
        node.log.confirm();
        self.update_leader(index);
    }

    /// Notifies the leader state of a change of its log. Does nothing on a follower.
    fn update_leader(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if let Some(Replica::Leader(leader)) = &mut node.replica {
            let effects = leader.on_log_change(&node.log, self.now_ms);
            self.apply_effects(index, effects);
        }
    }

    fn send_fetch(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        if node.rebuilding && !node.metadata.relies_on(BROKERS[index]) {
            return;
        }
        let Some(Replica::Follower(follower)) = &node.replica else { return };
        let Some(requested) = follower.next_fetch(&node.log) else { return };
        node.last_fetch_epoch = Some(requested.leader_epoch);
        self.messages.push(Message::Fetch { from: index, requested, broker_epoch: node.broker_epoch });
    }

    fn send(&mut self, message: Option<Message>, at_once: bool) {
        match message {
            Some(message) if at_once => self.deliver(&message),
            message => self.messages.extend(message),
        }
    }

    fn next_records(&mut self, to: usize) -> Option<Message> {
        let (accepted, sent) = self.streams[to].as_mut()?;
        let Node { log, replica: Some(Replica::Leader(leader)), .. } = &self.nodes[sent.leader.0 as usize]
        else {
            return None;
        };
        if !leader.continues(accepted) || sent.fetch_offset < log.log_start() {
            return None;
        }
        let requested = *sent;
        let records = log.read(sent.fetch_offset, 4);
        sent.fetch_offset = Offset(sent.fetch_offset.0 + records.len() as i64);
        sent.last_fetched_epoch = records.last().map(|(epoch, _)| *epoch).or(sent.last_fetched_epoch);
        let response =
            LeaderResponse::Records { high_watermark: leader.high_watermark(), log_start: log.log_start() };
        Some(Message::FetchResponse { to, requested, response, records })
    }

    fn confirmation(&self, from: usize) -> Option<Message> {
        let node = &self.nodes[from];
        let Some(Replica::Follower(follower)) = &node.replica else { return None };
        let durable = follower.confirmation(&node.log)?;
        let has_fetched = node.last_fetch_epoch == Some(durable.leader_epoch);
        has_fetched.then_some(Message::Confirmation { from, durable, broker_epoch: node.broker_epoch })
    }

    fn heartbeat(&mut self, from: usize) {
        let broker_epoch = self.nodes[from].broker_epoch;
        for index in 0..3 {
            if let Some(Replica::Leader(leader)) = &mut self.nodes[index].replica {
                leader.on_heartbeat(BROKERS[from], broker_epoch, self.now_ms);
            }
            self.update_leader(index);
        }
    }

    fn wait(&mut self, seconds: u8) {
        self.now_ms += i64::from(seconds) * 1_000;
        for index in 0..3 {
            let node = &mut self.nodes[index];
            if let Some(Replica::Leader(leader)) = &mut node.replica {
                let needs_tick = leader.needs_tick(&node.log);
                let effects = leader.tick(&node.log, self.now_ms);
                assert!(needs_tick || effects == Effects::default(), "an idle leader misses {effects:?}");
                self.apply_effects(index, effects);
            }
        }
    }

    fn crash(&mut self, index: usize, kept: u8) {
        let node = &mut self.nodes[index];
        let Some(replica) = node.replica.take() else { return };
        // In half of the crashes, the broker has just stored its high watermark. Otherwise, an
        // older value remains.
        if kept.is_multiple_of(2) {
            node.stored.high_watermark =
                StoredWatermark::new(replica.high_watermark().min(node.log.confirmed()), &node.log);
        }
        node.pending_acks.clear();
        (node.rebuilding, node.last_fetch_epoch) = (false, None);
        // A third of the processes stop cleanly.
        node.stored.closed_with =
            node.completeness.take().filter(|_| kept.is_multiple_of(3)).and_then(|it| it.proof(&node.log));
        node.log.crash(usize::from(kept));
    }

    fn cut_power(&mut self, damaged: usize, kept: u8, records: u8) {
        (0..3).for_each(|index| self.crash(index, kept));
        // Committed records must have another copy.
        if self.settings.min_insync_replicas > 1 && self.nodes.iter().all(|node| !node.has_bit_rot) {
            let node = &mut self.nodes[damaged];
            node.log.lose_newest(records);
            node.stored.high_watermark =
                StoredWatermark::new(node.stored.high_watermark.offset.min(node.log.log_end()), &node.log);
            node.has_bit_rot = true;
        }
        (0..3).for_each(|index| self.start((index + usize::from(kept)) % 3));
    }

    fn compare_logs(&mut self, index: usize, fetch: &FollowerFetch) {
        let node = &mut self.nodes[index];
        let (Some(completeness), Some(replica)) = (&mut node.completeness, &node.replica) else { return };
        let comparison = completeness.on_fetch(replica, &node.metadata, fetch, &node.log);
        assert!(comparison != Some(LogComparison::LacksCommitted), "a replica withdraws for {fetch:?}");
        let step = completeness.next_step(&self.settings, &node.metadata, None, &node.log);
        if comparison == Some(LogComparison::Complete) {
            self.update_role(index);
        } else if let Some(RecoveryStep::DeleteBefore(start)) = step {
            node.log.advance_start(start);
            node.replica.iter_mut().filter_map(Replica::as_follower).for_each(|it| it.on_truncate(&node.log));
        } else if let Some(proposal) = completeness.proposal(&self.settings, &node.metadata, None) {
            self.last_key += 1;
            let broker_epoch = node.broker_epoch;
            let key = self.last_key;
            self.messages.push(Message::IsrProposal { from: index, broker_epoch, key, proposal });
        }
    }

    fn start(&mut self, index: usize) {
        if self.nodes[index].replica.is_none() {
            self.nodes[index].broker_epoch = self.controller.register(BROKERS[index]);
            self.create_replica(index);
        }
    }

    fn delete_old(&mut self, index: usize, records: u8) {
        let node = &mut self.nodes[index];
        let Some(replica) = &mut node.replica else { return };
        let start = (node.log.log_start() + i64::from(records)).min(replica.high_watermark());
        node.log.advance_start(start);
        match replica {
            Replica::Leader(_) => self.update_leader(index),
            Replica::Follower(follower) => follower.on_truncate(&node.log),
        }
    }

    fn deliver(&mut self, message: &Message) {
        match message {
            Message::Fetch { from, requested, broker_epoch } => {
                self.handle_fetch(*from, requested, *broker_epoch, false);
            }
            Message::Confirmation { from, durable, broker_epoch } => {
                self.handle_fetch(*from, durable, *broker_epoch, true);
            }
            Message::FetchResponse { to, requested, response, records } => {
                self.handle_response(*to, requested, response, records);
            }
            Message::IsrProposal { from, broker_epoch, key, proposal } => {
                let result = self.controller.alter_isr((BROKERS[*from], *broker_epoch), *key, proposal);
                if let Some(result) = result {
                    let to = *from;
                    let proposal = proposal.clone();
                    self.messages.push(Message::IsrResult { to, proposal, result });
                }
            }
            Message::IsrResult { to, proposal, result } => {
                let node = &mut self.nodes[*to];
                let Some(Replica::Leader(leader)) = &mut node.replica else { return };
                let effects = leader.on_isr_result(proposal, result.clone(), &node.log, self.now_ms);
                self.apply_effects(*to, effects);
            }
        }
    }

    fn handle_fetch(
        &mut self,
        from: usize,
        requested: &FetchPosition,
        broker_epoch: BrokerEpoch,
        only_confirms: bool,
    ) {
        let index = usize::try_from(requested.leader.0).unwrap();
        let fetch = FollowerFetch {
            broker_id: BROKERS[from],
            broker_epoch,
            leader_epoch: requested.leader_epoch,
            fetch_offset: requested.fetch_offset,
            last_fetched_epoch: requested.last_fetched_epoch,
            log_start: requested.log_start,
            high_watermark: requested.high_watermark,
        };
        self.compare_logs(index, &fetch);
        let node = &mut self.nodes[index];
        let Some(Replica::Leader(leader)) = &mut node.replica else { return };
        assert!(!leader.lacks_committed(&fetch), "a leader with all records would step down for {fetch:?}");
        let response = match leader.on_fetch(&fetch, &node.log, self.now_ms) {
            Ok(FetchDecision::Read { effects, .. }) => {
                if !only_confirms {
                    self.streams[from] = Some((fetch, *requested));
                    let records = self.next_records(from);
                    self.messages.extend(records);
                }
                return self.apply_effects(index, effects);
            }
            _ if only_confirms => return,
            Ok(FetchDecision::Diverged(end)) => LeaderResponse::Diverged(end),
            Err(FetchError::OutOfRange { log_start, .. }) => LeaderResponse::OutOfRange { log_start },
            Err(_) => return,
        };
        self.messages.push(Message::FetchResponse {
            to: from,
            requested: *requested,
            response,
            records: Vec::new(),
        });
    }

    fn handle_response(
        &mut self,
        index: usize,
        requested: &FetchPosition,
        response: &LeaderResponse,
        records: &[Record],
    ) {
        let node = &mut self.nodes[index];
        let Some(Replica::Follower(follower)) = &mut node.replica else { return };
        match follower.on_response(requested, response, &node.log) {
            LogAction::Append => {
                if !node.log.accepts_records() {
                    return;
                }
                records.iter().for_each(|record| node.log.append(*record));
                let LeaderResponse::Records { high_watermark, log_start } = *response else { unreachable!() };
                let progress = follower.on_append(high_watermark, log_start, &node.log);
                if let Some(start) = progress.log_start {
                    node.log.advance_start(start);
                }
            }
            LogAction::Truncate { to } => {
                node.log.truncate(to);
                follower.on_truncate(&node.log);
            }
            LogAction::Reset { to } => {
                node.log.reset(to);
                follower.on_truncate(&node.log);
            }
            LogAction::CommittedLost { to } => {
                unreachable!("a leader requires a truncation of committed records to {to} in {:?}", node.log);
            }
            LogAction::Ignore => {}
        }
    }
}
