//! Tests of the validation of topologies and of their partition counts.

use common::{TopicId, TopicName};
use uuid::Uuid;

use super::*;
use crate::{TopicInfo, Topics};

fn internal(name: &str, partitions: i32) -> InternalTopic {
    InternalTopic { name: name.to_owned(), partitions, ..InternalTopic::default() }
}

/// Parses subtopologies such as `a r1 r2=4 > r3 log`. Names that begin with `r` are repartition
/// topics. The other names after `>` are changelogs. With a `+`, the sources are copartitioned.
fn topology<T: AsRef<str>>(lines: impl IntoIterator<Item = T>) -> Topology {
    let subtopologies = lines.into_iter().enumerate().map(|(id, line)| {
        let (sources, sinks) = line.as_ref().split_once('>').unwrap_or_else(|| (line.as_ref(), ""));
        let mut it = Subtopology { id: id.to_string().into(), ..Subtopology::default() };
        for word in sources.split_whitespace().filter(|word| *word != "+") {
            let (name, count) = word.split_once('=').unwrap_or((word, "0"));
            match name.starts_with('r') {
                true => it.repartition_source_topics.push(internal(name, count.parse().unwrap())),
                false => it.source_topics.push(name.to_owned()),
            }
        }
        for name in sinks.split_whitespace() {
            match name.starts_with('r') {
                true => it.repartition_sink_topics.push(name.to_owned()),
                false => it.state_changelog_topics.push(internal(name, 0)),
            }
        }
        it.copartition_groups.extend(sources.contains('+').then(|| CopartitionGroup {
            source_topics: (0..it.source_topics.len() as i16).collect(),
            source_topic_regex: Vec::new(),
            repartition_source_topics: (0..it.repartition_source_topics.len() as i16).collect(),
        }));
        it
    });
    Topology { epoch: 0, subtopologies: subtopologies.collect() }
}

fn configure(topology: &Topology, topics: &[(&str, i32)]) -> ConfiguredTopology {
    topology.validate().unwrap();
    let topics = topics.iter().zip(1..).map(|(&(name, partitions), id)| {
        (TopicName::new(name).unwrap(), TopicInfo { id: TopicId(Uuid::from_u128(id)), partitions })
    });
    topology.configure(&topics.collect())
}

fn tasks(lines: &[&str], topics: &[(&str, i32)]) -> Vec<i32> {
    configure(&topology(lines), topics).subtopologies.values().map(|it| it.tasks).collect()
}

fn status(lines: &[&str], topics: &[(&str, i32)]) -> String {
    let status = configure(&topology(lines), topics).status.unwrap();
    format!("{}: {}", status.problem as i8, status.detail)
}

#[test]
fn counts_pass_from_the_largest_source_through_repartition_topics() {
    assert_eq!(tasks(&["a b > r1", "r1 > r2", "r2"], &[("a", 2), ("b", 5)]), [5, 5, 5]);
    assert_eq!(tasks(&["r2", "r1 > r2", "a > r1"], &[("a", 3)]), [3, 3, 3]);
    assert_eq!(tasks(&["a > r1", "r1=7 > r2", "r2"], &[("a", 3)]), [3, 7, 7]);
    assert_eq!(tasks(&["a r2 > r1", "r1 > r2"], &[("a", 3)]), [3, 3], "a cycle with a source");
}

#[test]
fn the_first_writer_with_a_known_source_decides_as_in_kafka() {
    assert_eq!(tasks(&["a > r1", "b > r1", "r1"], &[("a", 2), ("b", 5)]), [2, 5, 2]);
    assert_eq!(tasks(&["a r1 > r2", "b > r1", "r2"], &[("a", 2), ("b", 5)]), [5, 5, 2]);
}

#[test]
fn copartitioned_topics_get_one_count() {
    let topics = [("a", 2), ("b", 5)];
    assert_eq!(tasks(&["b > r1", "a + r1"], &topics), [5, 2]);
    assert_eq!(tasks(&["a > r1", "b > r2", "r1 + r2"], &topics), [2, 5, 5]);
    assert_eq!(tasks(&["a > r1", "b > r2", "r1=3 + r2"], &topics), [2, 5, 3]);
    assert_eq!(
        status(&["b + a"], &topics),
        "2: Following topics do not have the same number of partitions: [{a=2, b=5}]"
    );
    assert_eq!(
        status(&["b > r1", "a + r1=3"], &topics),
        "2: Number of partitions [3] of repartition topic [r1] doesn't match number of partitions [2] of the \
         source topic."
    );
}

#[test]
fn a_topology_is_ready_when_its_sources_and_internal_topics_exist() {
    let lines = ["a > r1", "r1 > log"];
    assert_eq!(status(&lines, &[]), "1: Source topics a are missing.");
    assert_eq!(status(&["e d c b a"], &[]), "1: Source topics a, b, c and 2 additional topics are missing.");
    assert_eq!(status(&lines, &[("a", 2)]), "3: Internal topics are missing: log, r1");
    assert_eq!(
        status(&lines, &[("a", 3), ("r1", 2)]),
        "2: Existing topic r1 has different number of partitions: expected 3, found 2"
    );
    let ready = configure(&topology(lines), &[("a", 2), ("r1", 2), ("log", 2)]);
    assert!(ready.is_ready() && ready.missing_topics.is_empty());
    assert_eq!(Vec::from_iter(ready.subtopologies.values().map(|it| it.is_stateful)), [false, true]);
    assert_eq!(ready.internal_partitions, [("log".to_owned(), 2), ("r1".to_owned(), 2)].into());
    for (id, partition, exists) in [("1", 1, true), ("1", 2, false), ("1", -1, false), ("2", 0, false)] {
        assert_eq!(ready.contains(&TaskId::new(id, partition)), exists);
        assert_eq!(ready.check_task(id, partition).is_ok(), exists);
    }
}

#[test]
fn a_source_topic_can_be_a_changelog() {
    assert!(configure(&topology(["a > a"]), &[("a", 4)]).is_ready());
}

#[test]
fn missing_topics_have_the_settings_of_the_topology() {
    let mut topology = topology(["a > log1 log2"]);
    let configs = vec![("cleanup.policy".to_owned(), "compact".to_owned())];
    let log = InternalTopic { replication_factor: 2, configs, ..internal("log1", 0) };
    topology.subtopologies[0].state_changelog_topics[0] = log.clone();
    let expected = [
        InternalTopic { partitions: 4, ..log },
        InternalTopic { replication_factor: -1, ..internal("log2", 4) },
    ];
    assert_eq!(configure(&topology, &[("a", 4)]).missing_topics, expected);
}

#[test]
fn invalid_topologies_are_refused() {
    let refused = |topology: Topology, text: &str| {
        let error = topology.validate().unwrap_err();
        assert!(error.to_string().contains(text) && error.to_string().len() < 1_000, "{error}");
        assert_eq!(error.is_invalid_request(), text == "Regular expressions");
        // A stored topology can come from a version with other rules.
        topology.configure(&Topics::default());
    };
    refused(topology(["__consumer_offsets > __jobs"]), "topics __consumer_offsets,__jobs in a Kafka Streams");
    refused(topology(["a/ > r? log"]), "Topic names a/,r? are not valid topic names.");
    refused(topology(["ä".repeat(30_000)]), "are not valid");
    refused(topology(["r1 > r2", "r2 > r1"]), "loops");
    refused(topology(["r1"]), "never used as a sink");
    refused(topology([""]), "No source topics found for subtopology 0");
    refused(topology(["a > log", "b > log"]), "internal topic `log` twice");
    refused(topology(["r1=-1"]), "has -1 partitions");
    refused(topology(["r1=10001"]), "has 10001 partitions");
    refused(topology(vec!["a"; 10_001]), "10001 subtopologies");
    refused(topology(["a ".repeat(100_000)]), "100001 topics");
    refused(Topology { epoch: -1, ..topology(["a"]) }, "epoch is -1");
    let changed = |change: fn(&mut Subtopology)| {
        let mut topology = topology(["a", "r1=1 + r2=1 > log"]);
        change(&mut topology.subtopologies[1]);
        topology
    };
    refused(changed(|it| it.id = "0".into()), "subtopology `0` twice");
    refused(changed(|it| it.id = "x".repeat(256).into()), "256 bytes");
    refused(changed(|it| it.source_topic_regex.push("a.*".to_owned())), "Regular expressions");
    refused(changed(|it| it.state_changelog_topics[0].partitions = 3), "log must have an undefined");
    refused(changed(|it| it.state_changelog_topics[0].configs = vec![Default::default(); 2]), "setting");
    refused(changed(|it| it.copartition_groups[0].source_topics.push(0)), "index 0 in a list of 0");
    refused(changed(|it| it.copartition_groups[0].source_topic_regex.push(0)), "index 0 in a list of 0");
    refused(changed(|it| it.copartition_groups[0].repartition_source_topics.push(-1)), "index -1");
}

#[test]
fn the_order_of_subtopologies_does_not_matter() {
    let first = topology(["a > r1", "b > r1", "r1"]);
    let mut second = first.clone();
    second.subtopologies.reverse();
    let topics = [("a", 2), ("b", 5)];
    assert!(first.is_same_as(&second) && configure(&first, &topics) == configure(&second, &topics));
    assert!(!first.is_same_as(&Topology { epoch: 1, ..second }));
    assert!(!first.is_same_as(&topology(["a > r1", "c > r1", "r1"])));
}

/// Visiting all subtopologies in rounds would take 50 million steps.
#[test]
fn the_longest_chain_has_at_most_the_maximum_of_tasks() {
    let links = (1..10_000).map(|link| format!("r{link} > r{}", link - 1));
    let chain = topology(links.chain(["a > r9999".to_owned()]));
    assert_eq!(configure(&chain, &[("a", 10)]).task_count(), TASKS_MAX);
    let too_large = configure(&chain, &[("a", i32::MAX)]);
    assert!(too_large.subtopologies.is_empty() && too_large.missing_topics.is_empty());
    assert!(too_large.status.unwrap().detail.contains("the maximum is 100000"));
}

#[test]
fn tasks_convert_to_and_from_lists_of_partitions() {
    let tasks: Tasks = tasks_of("b", [2, 0, 2]).chain(tasks_of("a", [1])).chain(tasks_of("c", [])).collect();
    assert_eq!(by_subtopology(&tasks), [("a".into(), vec![1]), ("b".into(), vec![0, 2])]);
    assert_eq!(tasks.first().unwrap().to_string(), "a_1");
}
