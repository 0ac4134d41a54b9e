//! Runs a transcript of transactions.

use std::{collections::BTreeMap, fmt::Write};

use common::{LeaderEpoch, Now, Token, TopicName};
use coordinator::{
    ProducerId,
    transactions::{
        AbortTransaction, Action, AddPartitionsToTxn, AddProducerIds, CompleteMarkers, DescribeTransaction,
        EndTxn, InitProducerId, ListTransactions, Marker, ProducerIdentity, Reply, Request,
        TransactionConfig, TransactionDecision, TransactionError, TransactionPartition, TransactionRecord,
        TransactionStatus, TransactionTopic, Transactions, Verdict, VerifyPartitions,
    },
};

use super::transcript::words::{self, Words};
use crate::support::START_UNIX_MS;

/// The transactional id in tables.
const TABLE_ID: &str = "x";

pub(crate) struct TransactionTranscript {
    coordinator: Transactions,
    config: TransactionConfig,
    log: Vec<TransactionRecord>,
    /// Markers that are not written yet.
    markers: Vec<Marker>,
    /// The ids of requests without a reply.
    waiting: BTreeMap<Token, String>,
    now_ms: i64,
    tokens: u64,
    producer_ids: i64,
    epoch: LeaderEpoch,
    out: String,
}

impl TransactionTranscript {
    pub(crate) fn new() -> Self {
        let mut transcript = Self {
            coordinator: Transactions::new(TransactionConfig::default()),
            config: TransactionConfig::default(),
            log: Vec::new(),
            markers: Vec::new(),
            waiting: BTreeMap::new(),
            now_ms: 0,
            tokens: 0,
            producer_ids: 0,
            epoch: LeaderEpoch(4),
            out: String::new(),
        };
        transcript.fail_over();
        transcript
    }

    pub(crate) fn execute(&mut self, command: &str) -> String {
        let words = Words::new(command);
        match words.command() {
            "settings" => self.configure(&words),
            "case" => return Self::new().run_case(&words),
            "mark" => self.mark(&words),
            "wait" => self.wait(words.at(1).parse().unwrap()),
            "failover" => self.fail_over(),
            "ids" => {
                let ids = (0..words.at(1).parse().unwrap()).map(|_| self.new_producer_id()).collect();
                self.send("", AddProducerIds { ids });
            }
            "force-abort" => {
                self.send(words.at(1), AbortTransaction { transactional_id: words.at(1).into() });
            }
            "describe" => {
                self.send(words.at(1), DescribeTransaction { transactional_id: words.at(1).into() });
            }
            "list" => self.list(&words),
            _ => {
                let request = self.request(words.command(), &words, words.at(1), identity(words.at(2)));
                self.send(words.at(1), request);
            }
        }
        std::mem::take(&mut self.out)
    }

    fn configure(&mut self, words: &Words<'_>) {
        for (key, value) in words.pairs() {
            match key {
                "epoch-max" => self.config.producer_epoch_max = value.parse().unwrap(),
                "expiration" => self.config.transactional_id_expiration_ms = value.parse().unwrap(),
                "record-max" => self.config.record_bytes_max = value.parse().unwrap(),
                other => panic!("no such setting: {other}"),
            }
        }
        self.coordinator.set_config(self.config.clone());
    }

    fn now(&self) -> Now {
        Now { monotonic_ms: self.now_ms, unix_ms: START_UNIX_MS + self.now_ms, is_confirmed: true }
    }

    fn new_producer_id(&mut self) -> ProducerId {
        self.producer_ids += 1;
        ProducerId(self.producer_ids)
    }

    /// `init NAME [ID/EPOCH] [timeout=MS]`, `add NAME ID/EPOCH t-0 ...`, `verify ...`,
    /// `commit NAME ID/EPOCH`, `abort ...`. `commit-v4` and `abort-v4` do not raise the epoch.
    fn request(
        &mut self,
        command: &str,
        words: &Words<'_>,
        name: &str,
        producer: Option<ProducerIdentity>,
    ) -> Request {
        let transactional_id = name.into();
        if command == "init" {
            let transaction_timeout_ms = words.get("timeout").map_or(60_000, |ms| ms.parse().unwrap());
            let spare_id = self.new_producer_id();
            let requester = common::pool::Requester::CLUSTER;
            return InitProducerId {
                transactional_id,
                transaction_timeout_ms,
                producer,
                spare_id,
                requester,
            }
            .into();
        }
        let producer = producer.unwrap();
        let partitions = words.rest().filter_map(words::partition);
        let partitions = partitions.map(|(topic, partition)| TransactionPartition {
            topic: TopicName::new(topic).unwrap(),
            topic_id: common::TopicId(uuid::Uuid::nil()),
            partition,
        });
        let end =
            |verdict, raises_epoch| EndTxn { transactional_id: name.into(), producer, verdict, raises_epoch };
        match command {
            "add" => {
                AddPartitionsToTxn { transactional_id, producer, partitions: partitions.collect() }.into()
            }
            "verify" => {
                VerifyPartitions { transactional_id, producer, partitions: partitions.collect() }.into()
            }
            "commit" => end(Verdict::Commit, true).into(),
            "abort" => end(Verdict::Abort, true).into(),
            "commit-v4" => end(Verdict::Commit, false).into(),
            "abort-v4" => end(Verdict::Abort, false).into(),
            other => panic!("no such command: {other}"),
        }
    }

    fn send(&mut self, name: &str, request: impl Into<Request>) {
        self.tokens += 1;
        self.waiting.insert(Token(self.tokens), name.to_owned());
        let decision = self.coordinator.handle(Token(self.tokens), request.into(), self.now());
        self.apply(decision);
    }

    fn apply(&mut self, decision: TransactionDecision) {
        self.log.extend(decision.records);
        for (token, reply) in decision.replies {
            let name = self.waiting.remove(&token).expect("at most one reply to each request");
            self.out.push_str(&format_reply(&name, &reply));
        }
        for action in decision.actions {
            match action {
                Action::WriteMarker(marker) => {
                    let Marker { transactional_id, producer, verdict, partition, .. } = &marker;
                    let topic = &partition.topic;
                    let number = partition.partition;
                    let version = marker.transaction_version;
                    let epoch = marker.coordinator_epoch;
                    writeln!(
                        self.out,
                        "{transactional_id}: {verdict:?} marker {producer} to {topic}-{number}, version \
                         {version}, coordinator epoch {epoch}"
                    )
                    .unwrap();
                    self.markers.push(marker);
                }
                Action::ReportTimeout(..) => {}
                Action::AllocateProducerIds => self.out.push_str("the coordinator needs producer ids\n"),
            }
        }
        self.check_log();
    }

    /// `mark [t-0 ...]`: the markers of these partitions are written, or all markers.
    fn mark(&mut self, words: &Words<'_>) {
        let partitions: Vec<_> = words.rest().filter_map(words::partition).collect();
        let is_written = |marker: &mut Marker| {
            let partition = (marker.partition.topic.as_str(), marker.partition.partition);
            partitions.is_empty() || partitions.contains(&partition)
        };
        let markers = self.markers.extract_if(.., is_written).collect();
        self.send("", CompleteMarkers { markers, postpones: false });
    }

    /// `list [state=NAME] [producer=ID] [longer=MS]`
    fn list(&mut self, words: &Words<'_>) {
        let request = ListTransactions {
            statuses: words.get("state").and_then(TransactionStatus::parse).into_iter().collect(),
            producer_ids: words
                .get("producer")
                .map(|id| ProducerId(id.parse().unwrap()))
                .into_iter()
                .collect(),
            duration_ms: words.get("longer").map(|ms| ms.parse().unwrap()),
        };
        self.send("list", request);
    }

    fn wait(&mut self, ms: i64) {
        let until = self.now_ms + ms;
        while let Some(due) = self.coordinator.next_deadline().filter(|due| *due <= until) {
            self.now_ms = self.now_ms.max(due);
            let decision = self.coordinator.tick(self.now());
            self.apply(decision);
        }
        self.now_ms = until;
    }

    fn loaded(&self) -> Transactions {
        let mut coordinator = Transactions::new(self.config.clone());
        self.log.iter().cloned().for_each(|record| coordinator.replay(record));
        coordinator
    }

    /// Another coordinator loads the log. Waiting requests get no reply.
    fn fail_over(&mut self) {
        self.coordinator = self.loaded();
        self.waiting.clear();
        self.epoch = self.epoch.next();
        let decision = self.coordinator.activate(self.epoch, self.now());
        self.apply(decision);
    }

    /// Checks that a coordinator loaded from the log lists the same transactions.
    fn check_log(&mut self) {
        let now = self.now();
        let list = |coordinator: &mut Transactions| {
            coordinator.handle(Token(0), ListTransactions::default().into(), now).replies
        };
        assert_eq!(list(&mut self.loaded()), list(&mut self.coordinator));
    }

    /// `case STATE REQUEST IDENTITY`: sends a request to a transactional id in this state. The
    /// identity is `none`, `current`, `previous`, `later` or `unknown`. States with `-v4` were
    /// reached without a higher epoch.
    fn run_case(&mut self, words: &Words<'_>) -> String {
        let [state, request, who] = [words.at(1), words.at(2), words.at(3)];
        let [previous, current] = self.prepare(state);
        let producer = match who {
            "none" => None,
            "current" => Some(current),
            "previous" => Some(previous),
            "later" => Some(ProducerIdentity { epoch: current.epoch + 5, ..current }),
            "unknown" => Some(ProducerIdentity { id: ProducerId(99), epoch: 0 }),
            other => panic!("no such identity: {other}"),
        };
        let written = self.log.len();
        let label = format!("{state}, {request} {who}");
        let request = self.request(request, &Words::new("- t-0"), TABLE_ID, producer);
        self.out.clear();
        self.send(TABLE_ID, request);
        let mut result = std::mem::take(&mut self.out);
        let mut statuses: Vec<_> = self.log[written..].iter().map(status).collect();
        if self.waiting.values().any(|name| name == TABLE_ID) {
            self.mark(&Words::new("mark"));
            result = format!("waits, then {}", std::mem::take(&mut self.out));
            statuses = self.log[written..].iter().map(status).collect();
        }
        let result = result.lines().next().unwrap_or_default().replace(&format!("{TABLE_ID}: "), "");
        let producer = producer.map_or(String::new(), |producer| format!(" {producer}"));
        let records = if statuses.is_empty() { "nothing".to_owned() } else { statuses.join(", ") };
        format!("{label}{producer}: {result}; writes {records}\n")
    }

    /// Brings the transactional id of tables into a state. Returns the identity before the current
    /// one and the current one.
    fn prepare(&mut self, state: &str) -> [ProducerIdentity; 2] {
        let first = ProducerIdentity { id: ProducerId(1), epoch: 0 };
        let second = ProducerIdentity { epoch: 1, ..first };
        let (name, is_v4) = state.strip_suffix("-v4").map_or((state, false), |name| (name, true));
        if name == "Unknown" {
            return [first, second];
        }
        let nothing = Words::new("- t-0");
        let mut commands = vec![("init", None), ("init", Some(first))];
        if name != "Empty" {
            commands.push(("add", Some(second)));
        }
        let end = match name {
            "Empty" | "Ongoing" => None,
            _ if name.ends_with("Commit") => Some(if is_v4 { "commit-v4" } else { "commit" }),
            _ => Some(if is_v4 { "abort-v4" } else { "abort" }),
        };
        commands.extend(end.map(|end| (end, Some(second))));
        for (command, producer) in commands {
            let request = self.request(command, &nothing, TABLE_ID, producer);
            self.send(TABLE_ID, request);
        }
        if name.starts_with("Complete") {
            self.mark(&Words::new("mark"));
        }
        assert_eq!(status(self.log.last().unwrap()), name);
        let raises = end.is_some() && !is_v4;
        if raises { [second, ProducerIdentity { epoch: 2, ..first }] } else { [first, second] }
    }
}

fn identity(word: &str) -> Option<ProducerIdentity> {
    let (id, epoch) = word.split_once('/')?;
    Some(ProducerIdentity { id: ProducerId(id.parse().ok()?), epoch: epoch.parse().ok()? })
}

fn status(record: &TransactionRecord) -> String {
    record.value.as_ref().map_or_else(|| "a tombstone".to_owned(), |value| value.status.to_string())
}

fn format_topics(topics: &[TransactionTopic]) -> String {
    let each = topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |partition| format!(" {}-{partition}", topic.topic))
    });
    let each: String = each.collect();
    if each.is_empty() { each } else { format!(", partitions{each}") }
}

fn format_reply(name: &str, reply: &Reply) -> String {
    let result = |result: &Result<ProducerIdentity, TransactionError>| match result {
        Ok(identity) => format!("has {identity}"),
        Err(error) => error.to_string(),
    };
    let done = |result: &Result<(), TransactionError>| match result {
        Ok(()) => "done".to_owned(),
        Err(error) => error.to_string(),
    };
    let text = match reply {
        Reply::InitProducerId(reply) | Reply::EndTxn(reply) => result(reply),
        Reply::AddPartitionsToTxn(reply) | Reply::AbortTransaction(reply) => done(reply),
        Reply::VerifyPartitions(Ok(missing)) if missing.is_empty() => "verified".to_owned(),
        Reply::VerifyPartitions(Ok(missing)) => {
            let each = missing.iter().map(|it| format!(" {}-{}", it.topic, it.partition));
            format!("not in the transaction:{}", each.collect::<String>())
        }
        Reply::DescribeTransaction(Ok(described)) => {
            let started = match described.start_timestamp_ms {
                Some(started) => format!("started at {}", started - START_UNIX_MS),
                None => "never started".to_owned(),
            };
            let topics = format_topics(&described.topics);
            format!(
                "{} {}, timeout {}, {started}{topics}",
                described.status, described.producer, described.timeout_ms
            )
        }
        Reply::ListTransactions(Ok(listed)) if listed.is_empty() => return "no transactions\n".to_owned(),
        Reply::ListTransactions(Ok(listed)) => {
            let each = listed.iter();
            let each = each.map(|id| format!("{} {} {}\n", id.transactional_id, id.producer_id, id.status));
            return each.collect();
        }
        Reply::VerifyPartitions(Err(error))
        | Reply::DescribeTransaction(Err(error))
        | Reply::ListTransactions(Err(error)) => error.to_string().lines().next().unwrap().to_owned(),
        Reply::CompleteMarkers(()) | Reply::AddProducerIds(()) => return String::new(),
    };
    format!("{name}: {text}\n")
}
