//! Partition counts and statuses, compared with Kafka's `InternalTopicManager`.

use std::collections::BTreeMap;

use common::{TopicId, TopicName};
use coordinator::{
    TopicInfo, Topics,
    api::{CopartitionGroup, InternalTopic, Subtopology, Topology},
};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{Judge, Random, cases};

type Partitions = BTreeMap<String, i32>;

#[test]
fn partition_counts_and_statuses_equal_those_of_kafka() {
    let mut judge = Judge::start();
    let mut outcomes = BTreeMap::<String, u64>::new();
    for seed in 0..cases() {
        let random = &mut Random(seed);
        let (topology, mut topics) = generate(random);
        // The second comparison has the internal topics, of which some are missing or wrong.
        for _ in 0..2 {
            let request = json!({"topology": record(&topology), "topics": topics});
            let mut ours = decide(&topology, &topics);
            let mut kafka = judge.ask(&request);
            for answer in [&mut ours, &mut kafka] {
                remove_arbitrary_names(answer);
            }
            assert_eq!(ours, kafka, "seed {seed}: {request}");
            let text = ours["invalid"].as_str().or_else(|| ours["detail"].as_str()).unwrap();
            let marks = ["loops", "never", "Source", "Following", "Number", "Existing", "Internal"];
            let outcome = marks.into_iter().find(|mark| text.contains(mark)).unwrap_or("ready");
            *outcomes.entry(outcome.to_owned()).or_default() += 1;
            let Some(missing) = ours["missing"].as_object().filter(|it| !it.is_empty()) else { break };
            for (name, topic) in missing {
                if !random.one_in(20) {
                    let partitions = topic[0].as_i64().unwrap() as i32 + i32::from(random.one_in(20));
                    topics.insert(name.clone(), partitions);
                }
            }
        }
    }
    judge.stop();
    println!("{outcomes:#?}");
    assert!(outcomes.len() == 8 && outcomes.values().all(|&count| count >= cases() / 200), "{outcomes:?}");
}

/// Where several internal topics have the same problem, Kafka names any of them.
fn remove_arbitrary_names(answer: &mut Value) {
    let detail = answer["detail"].as_str().unwrap_or("");
    let has_several = answer["missing"].as_object().is_some_and(|missing| missing.len() > 1);
    if has_several || detail.starts_with("Existing") || detail.starts_with("Number") {
        // Only the names and counts have digits. The number of additional topics remains.
        let (named, others) = detail.split_once(" and ").unwrap_or((detail, ""));
        let words: Vec<_> = named.split(' ').filter(|word| !word.contains(char::is_numeric)).collect();
        answer["detail"] = json!(format!("{} {others}", words.join(" ")));
    }
}

fn decide(topology: &Topology, partitions: &Partitions) -> Value {
    if let Err(invalid) = topology.validate() {
        return json!({"invalid": invalid.to_string()});
    }
    let topics = partitions.iter().zip(1..).map(|((name, &partitions), id)| {
        (TopicName::new(name).unwrap(), TopicInfo { id: TopicId(Uuid::from_u128(id)), partitions })
    });
    let configured = topology.configure(&topics.collect::<Topics>());
    let tasks = configured.subtopologies.iter().map(|(id, it)| (id.to_string(), json!(it.tasks)));
    let missing = configured.missing_topics.iter();
    let missing =
        missing.map(|it| (it.name.clone(), json!([it.partitions, it.replication_factor, it.configs])));
    let (status, detail) = configured.status.as_ref().map_or((-1, ""), |it| (it.problem as i8, &it.detail));
    json!({"status": status, "detail": detail, "tasks": Map::from_iter(tasks), "missing": Map::from_iter(missing)})
}

/// Generates a topology with chains, joins, cycles and topics with several writers, and its
/// sources.
fn generate(random: &mut Random) -> (Topology, Partitions) {
    let count = if random.one_in(5) { 1 + random.below(30) } else { 1 + random.below(5) };
    let usual = random.between(1..=8);
    let has_fixed_counts = random.one_in(3);
    let mut subtopologies = vec![Subtopology::default(); count];
    let mut topics = Partitions::new();
    for number in 0..count {
        let sources = random.below(3).max(usize::from(number == 0 && !random.one_in(10)));
        let source_topics: Vec<_> = (0..sources).map(|it| format!("in-{number}-{it}")).collect();
        for name in &source_topics {
            topics.insert(name.clone(), if random.one_in(3) { random.between(1..=12) } else { usual });
        }
        let mut repartition_source_topics = Vec::new();
        for index in 0..random.below(3).max(usize::from(sources == 0)) {
            let mut topic = internal_topic(format!("repartition-{number}-{index}"), random);
            if has_fixed_counts && random.one_in(3) {
                topic.partitions = if random.one_in(2) { usual } else { random.between(1..=12) };
            }
            let writers = if random.one_in(50) { 0 } else { 1 + usize::from(random.one_in(5)) };
            for _ in 0..writers {
                let among = if random.one_in(3) { count } else { number.max(1) };
                subtopologies[random.below(among)].repartition_sink_topics.push(topic.name.clone());
            }
            repartition_source_topics.push(topic);
        }
        let changelogs = (0..random.below(3)).map(|it| internal_topic(format!("log-{number}-{it}"), random));
        let mut state_changelog_topics: Vec<_> = changelogs.collect();
        // A table can use its source topic as its changelog.
        let reused = source_topics.first().filter(|_| random.one_in(20));
        state_changelog_topics.extend(reused.map(|name| internal_topic(name.clone(), random)));
        let groups = if random.one_in(count.min(6)) { 1 + random.below(2) } else { 0 };
        let mut some_of = |topics: usize| (0..topics as i16).filter(|_| !random.one_in(3)).collect();
        let copartition_groups = (0..groups).map(|_| CopartitionGroup {
            source_topics: some_of(sources),
            source_topic_regex: Vec::new(),
            repartition_source_topics: some_of(repartition_source_topics.len()),
        });
        subtopologies[number] = Subtopology {
            id: number.to_string().into(),
            copartition_groups: copartition_groups.collect(),
            source_topics,
            state_changelog_topics,
            repartition_source_topics,
            ..subtopologies[number].clone()
        };
    }
    // Kafka's client sends them in this order.
    subtopologies.sort_by(|a, b| a.id.cmp(&b.id));
    let topology = Topology { epoch: 0, subtopologies };
    // Kafka finds an invalid topology only when its source topics exist.
    if random.one_in(10) && topology.validate().is_ok() {
        topics.retain(|_, _| random.one_in(2));
    }
    (topology, topics)
}

fn internal_topic(name: String, random: &mut Random) -> InternalTopic {
    let configs = random.one_in(2).then(|| ("cleanup.policy".to_owned(), "compact".to_owned()));
    let replication_factor = random.between(-1..=3) as i16;
    InternalTopic { name, partitions: 0, replication_factor, configs: configs.into_iter().collect() }
}

/// The JSON form of Kafka's record for a topology.
fn record(topology: &Topology) -> Value {
    let internal = |topics: &[InternalTopic]| {
        Value::from_iter(topics.iter().map(|it| {
            let configs = it.configs.iter().map(|(key, value)| json!({"key": key, "value": value}));
            json!({
                "name": it.name,
                "partitions": it.partitions,
                "replicationFactor": it.replication_factor,
                "topicConfigs": Value::from_iter(configs),
            })
        }))
    };
    let subtopologies = topology.subtopologies.iter().map(|it| {
        let groups = it.copartition_groups.iter().map(|group| {
            json!({
                "sourceTopics": group.source_topics,
                "sourceTopicRegex": [],
                "repartitionSourceTopics": group.repartition_source_topics,
            })
        });
        json!({
            "subtopologyId": *it.id,
            "sourceTopics": it.source_topics,
            "sourceTopicRegex": [],
            "stateChangelogTopics": internal(&it.state_changelog_topics),
            "repartitionSinkTopics": it.repartition_sink_topics,
            "repartitionSourceTopics": internal(&it.repartition_source_topics),
            "copartitionGroups": Value::from_iter(groups),
        })
    });
    json!({"epoch": topology.epoch, "subtopologies": Value::from_iter(subtopologies)})
}
