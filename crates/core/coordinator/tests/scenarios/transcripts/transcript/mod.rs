//! Runs a transcript: executes its commands and prints the results.

pub(crate) mod words;

use std::{collections::BTreeMap, fmt::Write};

use bytes::Bytes;
use common::{Offset, Token, TopicName};
use coordinator::{
    CoordinatorConfig, GroupError, GroupId, GroupState, GroupType, InstanceId, MemberId, ProducerId, Reply,
    Request, Topics, Transaction,
    api::{
        ConsumerGroupDescribe, ConsumerGroupDescription, ConsumerGroupHeartbeat, DeleteGroup, DescribeGroup,
        Heartbeat, JoinGroup, LeaveGroup, LeavingMember, ListGroups, OffsetCommit, OffsetCommitPartition,
        OffsetCommitTopic, OffsetDelete, OffsetFetch, OffsetFetchTopic, Protocol, SyncGroup, TopicPartitions,
        TxnOffsetCommit,
    },
};
use uuid::Uuid;
use words::Words;

use crate::support::{self, Harness, START_UNIX_MS, subscription, topics};

/// The state that a client remembers.
#[derive(Debug, Clone, Default)]
struct Client {
    member_id: MemberId,
    /// The generation or member epoch.
    generation_id: i32,
    /// The partitions from the last heartbeat response.
    assigned: Vec<TopicPartitions>,
}

/// Returns the text of a transcript with current results.
pub(crate) fn run(expected: &str, mut execute: impl FnMut(&str) -> String) -> String {
    let mut actual = String::new();
    let mut results = String::new();
    let mut skipping = false;
    for line in expected.lines() {
        match line {
            "----" => {
                writeln!(actual, "----\n{}", std::mem::take(&mut results).trim_end()).unwrap();
                skipping = true;
            }
            "" => {
                actual.push('\n');
                skipping = false;
            }
            _ if skipping => {}
            comment if comment.starts_with('#') => writeln!(actual, "{comment}").unwrap(),
            command => {
                writeln!(actual, "{command}").unwrap();
                results.push_str(&execute(command));
            }
        }
    }
    assert!(results.is_empty(), "commands without `----` at the end");
    actual
}

pub(crate) struct Transcript {
    harness: Harness,
    clients: BTreeMap<String, Client>,
    /// The clients that wait for a reply, by token.
    waiting: BTreeMap<Token, String>,
    fresh: u128,
    out: String,
}

impl Transcript {
    pub(crate) fn new() -> Self {
        let mut transcript = Self {
            harness: Harness::new(CoordinatorConfig::default()),
            clients: BTreeMap::new(),
            waiting: BTreeMap::new(),
            fresh: 0,
            out: String::new(),
        };
        transcript.harness.set_topics(topics(&[("t", 1, 4), ("u", 2, 2)]));
        transcript
    }

    pub(crate) fn execute(&mut self, command: &str) -> String {
        self.step(&Words::new(command));
        self.harness.check_log();
        std::mem::take(&mut self.out)
    }

    fn step(&mut self, words: &Words<'_>) {
        match words.command() {
            "settings" => self.configure(words),
            "topics" => {
                let replies = self.harness.set_topics(topic_list(words));
                self.print_replies(replies);
            }
            "join" => self.join(words),
            "sync" => self.sync(words),
            "heartbeat" => self.heartbeat(words),
            "leave" => self.leave(words),
            "subscribe" | "beat" => self.beat(words),
            "members" => self.request(words, ConsumerGroupDescribe { group_id: group(words) }),
            "commit" => self.commit(words),
            "fetch" => self.fetch(words),
            "delete-offsets" => self.delete_offsets(words),
            "end" => self.end(words),
            "describe" => self.request(words, DescribeGroup { group_id: group(words) }),
            "list" => self.list(words),
            "delete" => self.request(words, DeleteGroup { group_id: group(words) }),
            "wait" => {
                let replies = self.harness.wait(words.at(1).parse().unwrap());
                self.print_replies(replies);
            }
            "failover" => {
                self.harness.fail_over();
                self.waiting.clear();
            }
            other => panic!("no such command: {other}"),
        }
    }

    fn configure(&mut self, words: &Words<'_>) {
        let config = &mut self.harness.config;
        for (key, value) in words.pairs() {
            let number: i64 = value.parse().unwrap();
            match key {
                "initial-delay" => config.group_initial_rebalance_delay_ms = number.try_into().unwrap(),
                "max-size" => config.group_max_size = number.try_into().unwrap(),
                "retention" => config.offsets_retention_ms = number,
                "retention-check" => config.offsets_retention_check_interval_ms = number,
                "record-max" => config.record_bytes_max = number.try_into().unwrap(),
                "metadata-max" => config.offset_metadata_max_bytes = number.try_into().unwrap(),
                other => panic!("no such setting: {other}"),
            }
        }
        self.harness.coordinator.set_config(self.harness.config.clone());
    }

    fn fresh(&mut self) -> Uuid {
        self.fresh += 1;
        Uuid::from_u128(self.fresh)
    }

    /// Shortens member ids in the output: `a#1` instead of
    /// `a-00000000-0000-0000-0000-000000000001`.
    fn short(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for number in 1..=self.fresh {
            text = text.replace(&format!("-{}", Uuid::from_u128(number)), &format!("#{number}"));
        }
        text
    }

    /// Parses a shortened member id.
    fn long(id: &str) -> MemberId {
        match id.split_once('#') {
            Some((name, number)) => format!("{name}-{}", Uuid::from_u128(number.parse().unwrap())).into(),
            None => id.into(),
        }
    }

    fn client(&self, words: &Words<'_>) -> Client {
        let mut client = self.clients.get(words.at(1)).cloned().unwrap_or_default();
        if let Some(id) = words.get("member") {
            client.member_id = Self::long(id);
        }
        if let Some(generation) = words.get("generation") {
            client.generation_id = generation.parse().unwrap();
        }
        client
    }

    fn request(&mut self, words: &Words<'_>, request: impl Into<Request>) {
        let (token, replies) = self.harness.send(request);
        self.waiting.insert(token, words.at(1).to_owned());
        self.print_replies(replies);
    }

    /// `join NAME [member=ID] [instance=ID] [protocols=a,b] [topics=t,u] [owned=t-0] [session=MS]
    /// [rebalance=MS] [v=N]`
    fn join(&mut self, words: &Words<'_>) {
        let version: i16 = words.get("v").map_or(9, |version| version.parse().unwrap());
        let read: Vec<&str> = words.get("topics").unwrap_or("t").split(',').collect();
        let owned: Vec<_> = words.get("owned").into_iter().flat_map(|list| list.split(',')).collect();
        let owned: Vec<_> = owned.into_iter().filter_map(words::partition).collect();
        let metadata = subscription(&read, &owned);
        let protocol = |name: &str| Protocol { name: name.to_owned(), metadata: metadata.clone() };
        let protocols = words.get("protocols").unwrap_or("range").split(',').filter(|name| !name.is_empty());
        let number = |key: &str, default: i32| words.get(key).map_or(default, |ms| ms.parse().unwrap());
        let request = JoinGroup {
            group_id: group(words),
            member_id: self.client(words).member_id,
            group_instance_id: words.get("instance").map(InstanceId::from),
            client_id: words.at(1).to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            session_timeout_ms: number("session", 10_000),
            rebalance_timeout_ms: number("rebalance", 60_000),
            protocol_type: words.get("type").unwrap_or("consumer").to_owned(),
            protocols: protocols.map(protocol).collect(),
            require_known_member_id: version >= 4,
            supports_skip_assignment: version >= 9,
            fresh_id: self.fresh(),
        };
        self.request(words, request);
    }

    /// `sync NAME [a=ASSIGNMENT] ...`: the assignments of other clients, as text or as partitions:
    /// `t-0+t-1`.
    fn sync(&mut self, words: &Words<'_>) {
        let client = self.client(words);
        let assignments = words.pairs().filter_map(|(name, text)| {
            let member_id = self.clients.get(name)?.member_id.clone();
            let partitions: Option<Vec<_>> = text.split('+').map(words::partition).collect();
            let opaque = || Bytes::copy_from_slice(text.as_bytes());
            Some((member_id, partitions.map_or_else(opaque, |partitions| support::assignment(&partitions))))
        });
        let request = SyncGroup {
            group_id: group(words),
            member_id: client.member_id,
            group_instance_id: words.get("instance").map(InstanceId::from),
            generation_id: client.generation_id,
            protocol_type: words.get("type").map(str::to_owned),
            protocol_name: words.get("protocol").map(str::to_owned),
            assignments: assignments.collect(),
        };
        self.request(words, request);
    }

    fn heartbeat(&mut self, words: &Words<'_>) {
        let client = self.client(words);
        let request = Heartbeat {
            group_id: group(words),
            member_id: client.member_id,
            group_instance_id: words.get("instance").map(InstanceId::from),
            generation_id: client.generation_id,
        };
        self.request(words, request);
    }

    fn leave(&mut self, words: &Words<'_>) {
        let member = LeavingMember {
            member_id: self.client(words).member_id,
            group_instance_id: words.get("instance").map(InstanceId::from),
        };
        self.request(words, LeaveGroup { group_id: group(words), members: vec![member] });
    }

    /// `subscribe NAME [topics=t,u] [regex=X] ...` joins. `beat NAME [owns] ...` sends a heartbeat;
    /// with `owns`, it confirms that the client owns exactly its assigned partitions.
    fn beat(&mut self, words: &Words<'_>) {
        let mut client = self.client(words);
        let joins = words.command() == "subscribe";
        if joins {
            client.generation_id = words.get("generation").map_or(0, |epoch| epoch.parse().unwrap());
        }
        if client.member_id.is_empty() {
            client.member_id = format!("{}-{}", words.at(1), self.fresh()).into();
        }
        let topics = words.get("topics").or_else(|| words.get("regex").is_none().then_some("t"));
        let topics = topics.filter(|_| joins || words.get("topics").is_some());
        let owned = if joins { Some(Vec::new()) } else { words.has("owns").then(|| client.assigned.clone()) };
        let request = ConsumerGroupHeartbeat {
            group_id: group(words),
            member_id: client.member_id,
            member_epoch: client.generation_id,
            instance_id: words.get("instance").map(InstanceId::from),
            rack_id: None,
            rebalance_timeout_ms: joins
                .then(|| words.get("rebalance").map_or(60_000, |ms| ms.parse().unwrap())),
            subscribed_topic_names: topics.map(|list| list.split(',').map(str::to_owned).collect()),
            subscribed_topic_regex: words.get("regex").map(str::to_owned),
            visible_topics: None,
            matches: None,
            server_assignor: words.get("assignor").map(str::to_owned),
            topic_partitions: owned,
            client_id: words.at(1).to_owned(),
            client_host: "/127.0.0.1".to_owned(),
            fresh_id: Uuid::nil(),
        };
        self.request(words, request);
    }

    /// Formats partitions as `t-0 t-1`, with the current topic names.
    fn partitions(&self, topics: &[TopicPartitions]) -> String {
        let each = topics.iter().flat_map(|topic| {
            let name = self.harness.topics.name_of(topic.topic_id).map_or("?", |name| name.as_str());
            topic.partitions.iter().map(move |partition| format!("{name}-{partition}"))
        });
        let each: Vec<_> = each.collect();
        if each.is_empty() { "nothing".to_owned() } else { each.join(" ") }
    }

    fn format_members(&self, group: &ConsumerGroupDescription) -> String {
        let mut lines = vec![format!(
            "{}, epoch {}, target of epoch {} by {}",
            group.state, group.group_epoch, group.assignment_epoch, group.assignor_name
        )];
        for member in &group.members {
            let owned = self.partitions(&member.assignment);
            let target = self.partitions(&member.target_assignment);
            let target = if owned == target { String::new() } else { format!(", target {target}") };
            let classic = if member.is_classic { ", classic" } else { "" };
            lines.push(format!(
                "  {} at epoch {}{classic} owns {owned}{target}",
                member.member_id, member.member_epoch
            ));
        }
        lines.join("\n")
    }

    /// `commit NAME t-0=OFFSET[:METADATA] ... [producer=ID] [outside]`
    fn commit(&mut self, words: &Words<'_>) {
        let mut client = self.client(words);
        if words.has("outside") {
            client = Client { generation_id: -1, ..Client::default() };
        }
        let mut topics: Vec<OffsetCommitTopic> = Vec::new();
        for (key, value) in words.pairs() {
            let Some((topic, partition)) = key.rsplit_once('-') else { continue };
            let (offset, metadata) = value.split_once(':').unwrap_or((value, ""));
            topics.push(OffsetCommitTopic {
                name: TopicName::new(topic).unwrap(),
                topic_id: self.harness.topics.get(topic).map(|info| info.id),
                partitions: vec![OffsetCommitPartition {
                    partition: partition.parse().unwrap(),
                    offset: Offset(offset.parse().unwrap()),
                    leader_epoch: -1,
                    metadata: metadata.to_owned(),
                }],
            });
        }
        let group_instance_id = words.get("instance").map(InstanceId::from);
        let group_id = group(words);
        match words.get("producer") {
            None => {
                let request = OffsetCommit {
                    group_id,
                    member_id: client.member_id,
                    group_instance_id,
                    generation_id_or_member_epoch: client.generation_id,
                    supports_member_epochs: true,
                    retention_time_ms: words.get("retention").map(|ms| ms.parse().unwrap()),
                    topics,
                };
                self.request(words, request);
            }
            Some(producer) => {
                let request = TxnOffsetCommit {
                    group_id,
                    transaction: transaction(producer),
                    member_id: client.member_id,
                    group_instance_id,
                    generation_id_or_member_epoch: client.generation_id,
                    topics,
                };
                self.request(words, request);
            }
        }
    }

    /// `end PRODUCER commit|abort`
    fn end(&mut self, words: &Words<'_>) {
        self.harness.end(transaction(words.at(1)), words.at(2) == "commit");
    }

    /// `fetch GROUP|NAME [t-0] ... [stable] [checked]`. Without partitions: all.
    fn fetch(&mut self, words: &Words<'_>) {
        let requested = partitions(words);
        let member = words.has("checked").then(|| self.client(words));
        let request = OffsetFetch {
            group_id: group(words),
            member_epoch: member.as_ref().map_or(-1, |member| member.generation_id),
            member_id: member.map(|member| member.member_id),
            topics: (!requested.is_empty()).then_some(requested),
            require_stable: words.has("stable"),
        };
        self.request(words, request);
    }

    /// `delete-offsets NAME t-0 ...`
    fn delete_offsets(&mut self, words: &Words<'_>) {
        self.request(words, OffsetDelete { group_id: group(words), topics: partitions(words) });
    }

    fn list(&mut self, words: &Words<'_>) {
        let each = |key: &str| words.get(key).into_iter().flat_map(|list| list.split(','));
        let request = ListGroups {
            states: each("states").filter_map(GroupState::parse).collect(),
            types: each("types").filter_map(GroupType::parse).collect(),
        };
        self.request(words, request);
    }

    fn print_replies(&mut self, replies: Vec<(Token, Reply)>) {
        for (token, reply) in replies {
            let name = self.waiting.remove(&token).expect("each reply belongs to a request");
            let line = self.format_reply(&name, reply);
            let line = self.short(&line);
            writeln!(self.out, "{line}").unwrap();
        }
    }

    /// As real clients do: after UNKNOWN_MEMBER_ID or LeaveGroup, the client joins without a member
    /// id.
    fn reset_member_id(&mut self, name: &str, reply: &Reply) {
        let error = match reply {
            Reply::JoinGroup(Err(rejection)) => Some(&rejection.error),
            Reply::SyncGroup(Err(error)) | Reply::Heartbeat(Err(error)) => Some(error),
            Reply::ConsumerGroupHeartbeat(Err(error)) => Some(error),
            _ => None,
        };
        let has_left =
            matches!(reply, Reply::LeaveGroup(Ok(left)) if left.iter().all(|left| left.result.is_ok()));
        if has_left || error == Some(&GroupError::UnknownMemberId) {
            self.clients.remove(name);
        }
    }

    fn format_reply(&mut self, name: &str, reply: Reply) -> String {
        self.reset_member_id(name, &reply);
        match reply {
            Reply::JoinGroup(Ok(joined)) => {
                let client = self.clients.entry(name.to_owned()).or_default();
                client.member_id = joined.member_id.clone();
                client.generation_id = joined.generation_id;
                let role = if joined.is_leader() { "leads" } else { "is in" };
                let mut line = format!(
                    "{name} {role} generation {} as {} by {}",
                    joined.generation_id, joined.member_id, joined.protocol_name
                );
                if !joined.members.is_empty() {
                    let members: Vec<_> =
                        joined.members.iter().map(|member| member.member_id.to_string()).collect();
                    write!(line, ", with {}", members.join(" ")).unwrap();
                }
                if joined.skip_assignment {
                    line.push_str(", must keep the assignment");
                }
                line
            }
            Reply::JoinGroup(Err(rejection)) => {
                if rejection.error == GroupError::MemberIdRequired {
                    self.clients.entry(name.to_owned()).or_default().member_id = rejection.member_id.clone();
                }
                format!("{name} cannot join as `{}`: {}", rejection.member_id, rejection.error)
            }
            Reply::SyncGroup(Err(error)) => format!("{name} cannot sync: {error}"),
            Reply::Heartbeat(Ok(())) => format!("{name}: heartbeat accepted"),
            Reply::Heartbeat(Err(error)) => format!("{name}: heartbeat rejected: {error}"),
            Reply::LeaveGroup(Ok(left)) => {
                let each = left.into_iter().map(|left| match left.result {
                    Ok(()) => format!("{name} has left"),
                    Err(error) => format!("{name} cannot leave: {error}"),
                });
                each.collect::<Vec<_>>().join("\n")
            }
            Reply::LeaveGroup(Err(error)) => format!("{name} cannot leave: {error}"),
            Reply::ConsumerGroupHeartbeat(Ok(reply)) => {
                let assigned = reply.assignment.as_ref().map(|topics| self.partitions(topics));
                if reply.member_epoch < 0 {
                    return format!("{name} has left with epoch {}", reply.member_epoch);
                }
                let client = self.clients.entry(name.to_owned()).or_default();
                client.member_id = reply.member_id.clone();
                client.generation_id = reply.member_epoch;
                client.assigned = reply.assignment.unwrap_or_else(|| std::mem::take(&mut client.assigned));
                let assigned = assigned.map_or_else(String::new, |assigned| format!(", assigned {assigned}"));
                format!("{name} is at epoch {}{assigned}", reply.member_epoch)
            }
            Reply::ConsumerGroupHeartbeat(Err(error)) => format!("{name}: heartbeat rejected: {error}"),
            Reply::ConsumerGroupDescribe(Ok(group)) => self.format_members(&group),
            Reply::ConsumerGroupDescribe(Err(error)) => error.to_string(),
            Reply::SyncGroup(Ok(synced)) => format!("{name} has `{}`", words::assignment(&synced.assignment)),
            other => words::format_reply(name, other),
        }
    }
}

fn group(words: &Words<'_>) -> GroupId {
    words.get("group").unwrap_or("g").into()
}

fn transaction(producer: &str) -> Transaction {
    Transaction { producer_id: ProducerId(producer.parse().unwrap()), producer_epoch: 0 }
}

/// Parses `t:1:4 u:2:2`: name, id and number of partitions.
fn topic_list(words: &Words<'_>) -> Topics {
    let listed = words.rest().map(|word| {
        let parts: Vec<&str> = word.split(':').collect();
        (parts[0], parts[1].parse().unwrap(), parts[2].parse().unwrap())
    });
    topics(&listed.collect::<Vec<_>>())
}

/// Parses `t-0 t-1`.
fn partitions(words: &Words<'_>) -> Vec<OffsetFetchTopic> {
    let named = words.rest().skip(1).filter(|word| !word.contains('=')).filter_map(|word| {
        let (topic, partition) = word.rsplit_once('-')?;
        Some(OffsetFetchTopic {
            name: TopicName::new(topic).unwrap(),
            partitions: vec![partition.parse().unwrap()],
        })
    });
    named.collect()
}

pub(crate) fn since(unix_ms: i64) -> i64 {
    unix_ms - START_UNIX_MS
}
