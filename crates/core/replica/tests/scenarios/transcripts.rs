//! Runs the scenarios in `testdata/*.txt` with three replicas.
//!
//! Each block contains commands, a line `----`, and the expected output up to a blank line. To
//! write the current output to the files, run
//! `UPDATE_FIXTURES=1 cargo test -p replica --test scenarios transcripts`. Review each difference
//! as a change of behavior.
//!
//! Brokers 1, 2 and 3 have replicas. The command `metadata` changes the metadata at the controller;
//! `update` sends it to a broker.

use std::{collections::BTreeMap, env, fmt::Write, fs, path::Path};

use common::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, Partition, PartitionEpoch, PartitionId};
use replica::{
    Acks, Effects, FetchDecision, FetchError, FetchPosition, FollowerFetch, Isolation, IsrResult, Leader,
    LeaderResponse, LogAction, PartitionMetadata, Replica, ReplicaLog, ReplicaSettings,
};

use crate::support::{MemoryLog, Record};

#[test]
fn scenarios_produce_the_expected_output() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut paths: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    for path in paths {
        let expected = fs::read_to_string(&path).unwrap();
        let actual = Scenario::new().run(&expected);
        if env::var_os("UPDATE_FIXTURES").is_some() {
            fs::write(&path, &actual).unwrap();
        } else {
            assert!(actual == expected, "the output of {} has changed:\n{actual}", path.display());
        }
    }
}

#[derive(Default)]
struct Node {
    log: MemoryLog,
    replica: Option<Replica>,
    stored_high_watermark: Offset,
}

struct Scenario {
    settings: ReplicaSettings,
    metadata: PartitionMetadata,
    nodes: BTreeMap<i32, Node>,
    /// Fetches that will be sent later.
    delayed: BTreeMap<i32, FetchPosition>,
    now_ms: i64,
    last_value: u64,
    output: String,
}

impl Scenario {
    fn new() -> Self {
        let ids = [1, 2, 3].map(BrokerId);
        let partition = Partition {
            id: PartitionId(0),
            leader: Some(BrokerId(1)),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            replicas: ids.to_vec(),
            isr: ids.to_vec(),
            ..Partition::default()
        };
        let online = ids.iter().map(|id| (*id, BrokerEpoch(i64::from(id.0) + 10))).collect();
        Self {
            settings: ReplicaSettings {
                min_insync_replicas: 2,
                replica_lag_time_max_ms: 10_000,
                session_timeout_ms: 3_000,
                committed_may_be_lost: false,
            },
            metadata: PartitionMetadata::new(partition, online),
            nodes: [1, 2, 3].map(|id| (id, Node::default())).into(),
            delayed: BTreeMap::new(),
            now_ms: 0,
            last_value: 0,
            output: String::new(),
        }
    }

    /// Executes all commands in `text`. Returns `text` with the current output in each block.
    fn run(&mut self, text: &str) -> String {
        let mut actual = String::new();
        let mut in_output = false;
        for line in text.lines() {
            match line {
                "----" => {
                    writeln!(actual, "----\n{}", std::mem::take(&mut self.output).trim_end()).unwrap();
                    in_output = true;
                }
                "" => {
                    actual.push('\n');
                    in_output = false;
                }
                _ if in_output => {}
                comment if comment.starts_with('#') => writeln!(actual, "{comment}").unwrap(),
                command => {
                    writeln!(actual, "{command}").unwrap();
                    self.execute(command);
                }
            }
        }
        assert!(self.output.is_empty(), "the last commands have no `----`");
        actual
    }

    fn execute(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let number = |index: usize| words.get(index).map_or(0, |word| word.parse::<i64>().unwrap());
        let ids = || words[1..].iter().map(|word| word.parse::<i32>().unwrap());
        let id = || words[1].parse::<i32>().unwrap();
        match words[0] {
            "settings" => self.change_settings(&words),
            "metadata" => self.change_metadata(&words),
            "start" => ids().for_each(|id| self.start(id)),
            "update" => ids().for_each(|id| self.update(id)),
            "crash" => self.crash(id(), number(2)),
            "wipe" => self.nodes.insert(id(), Node::default()).map_or((), drop),
            "produce" => self.produce(id(), number(2)),
            "flush" => ids().for_each(|id| self.flush(id)),
            "fetch" => self.fetch(id(), words.get(2).copied()),
            "fail-disk" => self.nodes.get_mut(&id()).unwrap().log.disk_failed = true,
            "reopen" => self.reopen(id()),
            "leave" => self.leave_isr(id()),
            "commit" => self.commit_proposal(id()),
            "reject" => self.send_isr_result(id(), IsrResult::Rejected),
            "outdated" => self.send_isr_result(id(), IsrResult::Outdated),
            "wait" => self.now_ms += number(1),
            "tick" => self.update_leader(id(), Leader::tick),
            "delete" => self.delete(id(), number(2)),
            "session" => self.leader(id()).set_in_session(words[2] == "on"),
            "produce?" => self.show_produce_checks(id()),
            "ack?" => {
                let status = self.leader(id()).ack_status(Offset(number(2)));
                self.print(format_args!("{id}: offset {} is {status:?}", number(2), id = id()));
            }
            "latest?" => self.show_latest_offset(id()),
            "epoch?" => self.show_epoch_end(id(), LeaderEpoch(words[2].parse().unwrap())),
            "rack?" => self.show_preferred_replica(id(), words[2], Offset(number(3))),
            "show" => self.show(),
            other => panic!("unknown command `{other}`"),
        }
    }

    fn print(&mut self, line: impl std::fmt::Display) {
        writeln!(self.output, "{line}").unwrap();
    }

    /// `settings [min=N] [unclean=on]`
    fn change_settings(&mut self, words: &[&str]) {
        for (key, value) in words.iter().filter_map(|word| word.split_once('=')) {
            match key {
                "min" => self.settings.min_insync_replicas = value.parse().unwrap(),
                "unclean" => self.settings.committed_may_be_lost = value == "on",
                other => panic!("unknown setting `{other}`"),
            }
        }
    }

    /// `metadata [leader=N|none] [isr=1,2] [online=1,2@15]` changes the metadata at the controller,
    /// including the epochs.
    fn change_metadata(&mut self, words: &[&str]) {
        let partition = &mut self.metadata.partition;
        partition.partition_epoch = partition.partition_epoch.next();
        for (key, value) in words.iter().filter_map(|word| word.split_once('=')) {
            match key {
                "leader" => {
                    partition.leader = value.parse().ok().map(BrokerId);
                    partition.leader_epoch = partition.leader_epoch.next();
                }
                "isr" => partition.isr = value.split(',').map(|id| BrokerId(id.parse().unwrap())).collect(),
                "online" => self.metadata.online = value.split(',').map(parse_registration).collect(),
                other => panic!("unknown key `{other}`"),
            }
        }
    }

    fn start(&mut self, id: i32) {
        let node = self.nodes.get_mut(&id).unwrap();
        let metadata = self.metadata.clone();
        let high_watermark = node.stored_high_watermark;
        let (replica, effects) =
            Replica::new(BrokerId(id), self.settings, metadata, &node.log, high_watermark, self.now_ms);
        node.replica = Some(replica);
        self.print_effects(id, &effects);
    }

    /// `update ID...` sends the newest metadata to brokers.
    fn update(&mut self, id: i32) {
        let node = self.nodes.get_mut(&id).unwrap();
        let metadata = self.metadata.clone();
        let replica = node.replica.as_mut().unwrap();
        let (change, effects) = replica.update(BrokerId(id), self.settings, metadata, &node.log, self.now_ms);
        self.print(format_args!("{id}: {change:?}"));
        self.print_effects(id, &effects);
    }

    /// `crash ID [RECORDS]` keeps this many of the records that were not flushed.
    fn crash(&mut self, id: i32, kept: i64) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.stored_high_watermark = node.replica.take().unwrap().high_watermark();
        node.log.crash(usize::try_from(kept).unwrap());
    }

    fn print_effects(&mut self, id: i32, effects: &Effects) {
        if let Some(high_watermark) = effects.high_watermark {
            self.print(format_args!("{id}: high watermark {high_watermark}"));
        }
        if effects.became_ready {
            self.print(format_args!("{id}: ready"));
        }
        if let Some(proposal) = &effects.proposal {
            let members = proposal.new_isr.iter().map(|m| format!("{}@{}", m.broker_id, m.broker_epoch));
            let members = members.collect::<Vec<_>>().join(",");
            self.print(format_args!(
                "{id}: proposes ISR {members} (leader epoch {}, partition epoch {})",
                proposal.leader_epoch, proposal.partition_epoch
            ));
        }
    }

    fn leader(&mut self, id: i32) -> &mut Leader {
        self.nodes.get_mut(&id).unwrap().replica.as_mut().unwrap().as_leader().unwrap()
    }

    /// Sends an event to the leader state of a broker. Does nothing on a follower.
    fn update_leader(&mut self, id: i32, event: impl Fn(&mut Leader, &MemoryLog, i64) -> Effects) {
        let node = self.nodes.get_mut(&id).unwrap();
        let Some(leader) = node.replica.as_mut().unwrap().as_leader() else { return };
        let effects = event(leader, &node.log, self.now_ms);
        self.print_effects(id, &effects);
    }

    fn produce(&mut self, id: i32, records: i64) {
        let node = self.nodes.get_mut(&id).unwrap();
        let epoch = node.replica.as_ref().unwrap().leader_epoch();
        for _ in 0..records {
            self.last_value += 1;
            node.log.append((epoch, self.last_value));
        }
    }

    fn flush(&mut self, id: i32) {
        self.nodes.get_mut(&id).unwrap().log.confirm();
        self.update_leader(id, Leader::on_log_change);
    }

    /// `delete ID OFFSET` deletes the records below the offset.
    fn delete(&mut self, id: i32, start: i64) {
        self.nodes.get_mut(&id).unwrap().log.advance_start(Offset(start));
        self.update_leader(id, Leader::on_log_change);
    }

    /// `fetch ID [delay|delayed|lost]`: `delay` keeps the request, `delayed` sends it, and `lost`
    /// loses the response.
    fn fetch(&mut self, id: i32, mode: Option<&str>) {
        let node = &self.nodes[&id];
        let Some(Replica::Follower(follower)) = &node.replica else {
            return self.print(format_args!("{id}: is not a follower"));
        };
        let requested = match mode {
            Some("delayed") => self.delayed.remove(&id),
            _ => follower.next_fetch(&node.log),
        };
        let Some(requested) = requested else { return self.print(format_args!("{id}: does not fetch")) };
        if mode == Some("delay") {
            self.delayed.insert(id, requested);
            return;
        }
        let last_epoch =
            requested.last_fetched_epoch.map_or_else(String::new, |epoch| format!(", last epoch {epoch}"));
        self.print(format_args!(
            "{id} fetches from {} at offset {} (leader epoch {}{last_epoch})",
            requested.leader, requested.fetch_offset, requested.leader_epoch
        ));
        let Some((response, records)) = self.handle_fetch(id, &requested) else { return };
        if mode != Some("lost") {
            self.handle_response(id, &requested, &response, &records);
        }
    }

    fn handle_fetch(&mut self, id: i32, requested: &FetchPosition) -> Option<(LeaderResponse, Vec<Record>)> {
        let node = self.nodes.get_mut(&requested.leader.0).unwrap();
        let leader_id = requested.leader.0;
        let broker_id = BrokerId(id);
        let Some(Replica::Leader(leader)) = &mut node.replica else {
            self.print(format_args!("{leader_id} is not the leader"));
            return None;
        };
        let fetch = FollowerFetch {
            broker_id,
            broker_epoch: self.metadata.online.get(&broker_id).copied().unwrap_or(BrokerEpoch(0)),
            leader_epoch: requested.leader_epoch,
            fetch_offset: requested.fetch_offset,
            last_fetched_epoch: requested.last_fetched_epoch,
            log_start: requested.log_start,
            high_watermark: requested.high_watermark,
        };
        let log_start = node.log.log_start();
        match leader.on_fetch(&fetch, &node.log, self.now_ms) {
            Ok(FetchDecision::Read { high_watermark, effects, .. }) => {
                let records = node.log.read(requested.fetch_offset, usize::MAX);
                let count = records.len();
                self.print_effects(leader_id, &effects);
                self.print(format_args!(
                    "{leader_id} returns {count} records, high watermark {high_watermark}"
                ));
                Some((LeaderResponse::Records { high_watermark, log_start }, records))
            }
            Ok(FetchDecision::Diverged(end)) => {
                self.print(format_args!(
                    "{leader_id} reports a divergence: epoch {} ends at {}",
                    end.epoch, end.end
                ));
                Some((LeaderResponse::Diverged(end), Vec::new()))
            }
            Err(error) => {
                self.print(format_args!("{leader_id} rejects the fetch: {error}"));
                matches!(error, FetchError::OutOfRange { .. })
                    .then_some((LeaderResponse::OutOfRange { log_start }, Vec::new()))
            }
        }
    }

    fn handle_response(
        &mut self,
        id: i32,
        requested: &FetchPosition,
        response: &LeaderResponse,
        records: &[Record],
    ) {
        let node = self.nodes.get_mut(&id).unwrap();
        let follower = node.replica.as_mut().unwrap().as_follower().unwrap();
        let action = follower.on_response(requested, response, &node.log);
        match action {
            LogAction::Append => {
                records.iter().for_each(|record| node.log.append(*record));
                let LeaderResponse::Records { high_watermark, log_start } = *response else { unreachable!() };
                let progress = follower.on_append(high_watermark, log_start, &node.log);
                if let Some(start) = progress.log_start {
                    node.log.advance_start(start);
                }
                let lines = [
                    progress
                        .high_watermark
                        .map(|high_watermark| format!("{id}: high watermark {high_watermark}")),
                    progress.log_start.map(|start| format!("{id}: log start {start}")),
                ];
                lines.into_iter().flatten().for_each(|line| self.print(line));
                return;
            }
            LogAction::Truncate { to } => {
                node.log.truncate(to);
                follower.on_truncate(&node.log);
            }
            LogAction::Reset { to } => {
                node.log.reset(to);
                follower.on_truncate(&node.log);
            }
            LogAction::CommittedLost { .. } | LogAction::Ignore => {}
        }
        self.print(format_args!("{id}: {action:?}"));
    }

    /// `reopen ID` reopens the log on a working disk that contains all records.
    fn reopen(&mut self, id: i32) {
        let node = self.nodes.get_mut(&id).unwrap();
        node.log.reopen();
        if let Some(follower) = node.replica.as_mut().and_then(Replica::as_follower) {
            follower.on_truncate(&node.log);
        }
    }

    /// `leave ID`: a broker with a failed disk leaves the ISR. The controller applies the change
    /// and starts a new leader epoch.
    fn leave_isr(&mut self, id: i32) {
        let Some(proposal) = self.metadata.isr_without(BrokerId(id)) else {
            return self.print(format_args!("{id} cannot leave: it is not in the ISR or is the last member"));
        };
        let partition = &mut self.metadata.partition;
        partition.isr = proposal.new_isr.iter().map(|member| member.broker_id).collect();
        partition.leader =
            partition.leader.filter(|leader| leader.0 != id).or_else(|| partition.isr.first().copied());
        partition.leader_epoch = partition.leader_epoch.next();
        partition.partition_epoch = partition.partition_epoch.next();
        let isr = partition.isr.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        self.print(format_args!("{id} leaves the ISR: {isr}"));
    }

    /// `commit ID`: the controller applies the proposal of a leader.
    fn commit_proposal(&mut self, id: i32) {
        let proposal = self.leader(id).proposal().unwrap().clone();
        let partition = &mut self.metadata.partition;
        partition.isr = proposal.new_isr.iter().map(|member| member.broker_id).collect();
        partition.partition_epoch = partition.partition_epoch.next();
        if let Some(point) = proposal.commit_point {
            partition.commit_point = Some(Box::new(point));
        }
        let result = IsrResult::Committed(partition.clone());
        self.send_isr_result(id, result);
    }

    fn send_isr_result(&mut self, id: i32, result: IsrResult) {
        let proposal = self.leader(id).proposal().unwrap().clone();
        self.update_leader(id, |leader, log, now_ms| {
            leader.on_isr_result(&proposal, result.clone(), log, now_ms)
        });
    }

    fn show_produce_checks(&mut self, id: i32) {
        let now_ms = self.now_ms;
        for acks in [Acks::Leader, Acks::All] {
            match self.leader(id).check_produce(acks, now_ms) {
                Ok(()) => self.print(format_args!("{id}: accepts records with acks {acks:?}")),
                Err(error) => self.print(format_args!("{id}: rejects records with acks {acks:?}: {error}")),
            }
        }
    }

    fn show_latest_offset(&mut self, id: i32) {
        let node = &self.nodes[&id];
        let Some(Replica::Leader(leader)) = &node.replica else { panic!("{id} is not the leader") };
        match leader.latest_offset(Isolation::ReadUncommitted, &node.log) {
            Ok(latest) => self.print(format_args!("{id}: latest offset {latest}")),
            Err(error) => self.print(format_args!("{id}: {error}")),
        }
    }

    fn show_epoch_end(&mut self, id: i32, epoch: LeaderEpoch) {
        let node = &self.nodes[&id];
        let Some(Replica::Leader(leader)) = &node.replica else { panic!("{id} is not the leader") };
        match leader.end_of_epoch(epoch, &node.log) {
            Some(end) => self.print(format_args!("{id}: epoch {} ends at {}", end.epoch, end.end)),
            None => self.print(format_args!("{id}: epoch {epoch} is unknown")),
        }
    }

    /// `rack? ID RACK OFFSET`: the replica that a consumer in this rack should read from. Broker 1
    /// is in rack `r1`, brokers 2 and 3 are in `r2`.
    fn show_preferred_replica(&mut self, id: i32, rack: &str, offset: Offset) {
        let racks = ["r1", "r2", "r2"];
        let rack_of = |id: BrokerId| racks.get(usize::try_from(id.0 - 1).unwrap()).copied();
        let preferred = self.leader(id).preferred_replica(rack, offset, rack_of);
        let line = preferred
            .map_or_else(|| "read from the leader".to_owned(), |id| format!("read from broker {id}"));
        self.print(line);
    }

    fn show(&mut self) {
        for id in 1..=3 {
            let node = &self.nodes[&id];
            let (start, records) = node.log.all_records();
            let epochs: String = records[start..].iter().map(|(epoch, _)| epoch.to_string()).collect();
            let start = node.log.log_start();
            let end = node.log.log_end();
            let confirmed = node.log.confirmed();
            let log = format!("log {start} to {end}, confirmed to {confirmed}, epochs [{epochs}]");
            let line = match &node.replica {
                None => format!("{id} is down: {log}"),
                Some(Replica::Leader(leader)) => {
                    let isr = leader.isr().iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
                    let ready = if leader.is_ready() { "" } else { ", not ready" };
                    let epoch = leader.leader_epoch();
                    let high_watermark = leader.high_watermark();
                    format!(
                        "{id} leads epoch {epoch}: {log}, high watermark {high_watermark}, ISR {isr}{ready}"
                    )
                }
                Some(Replica::Follower(follower)) => {
                    let leader = follower.leader().map_or_else(|| "none".to_owned(), |id| id.to_string());
                    let high_watermark = follower.high_watermark();
                    format!("{id} follows {leader}: {log}, high watermark {high_watermark}")
                }
            };
            self.print(line);
        }
    }
}

/// Parses `2` or `2@15`.
fn parse_registration(word: &str) -> (BrokerId, BrokerEpoch) {
    let (id, epoch) = word.split_once('@').map_or((word, None), |(id, epoch)| (id, Some(epoch)));
    let id: i32 = id.parse().unwrap();
    let epoch = epoch.map_or_else(|| i64::from(id) + 10, |epoch| epoch.parse().unwrap());
    (BrokerId(id), BrokerEpoch(epoch))
}
