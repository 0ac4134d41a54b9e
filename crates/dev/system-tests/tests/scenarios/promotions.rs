//! The promotion of a mirror is interrupted after each of its steps, and runs again.

use std::{future::poll_fn, pin::Pin, task::Poll, time::Duration};

use common::{Offset, PartitionId};
use feature_state::MIRROR_FEATURES;
use kafka_client::{CommittedOffset, CommittedOffsets, OffsetSpec, TopicPartition};
use kafka_wire::messages::InitProducerIdRequest;
use metadata_client::{HttpClient, api};
use mirror::{
    Controllers, Mirror,
    definition::{MirroredTopic, Phase},
    promote::Promotion,
    status::MirrorStatus,
};
use settings::topic_config::is_read_only;
use testkit::{Cluster, DEADLINE, Storage, eventually, wait_until};

use crate::{
    dmq,
    lost_cluster::GROUP,
    mirrors::addresses,
    producing::{client, write_first_batch},
    shell::{Shell, produce, records, run},
    topic,
};

const MIRROR: &str = "old";

/// The end of each partition at the source. The records of partition 1 are deleted.
const END: Offset = Offset(2);

/// The steps of a promotion that change something, each with the topic that is interrupted there.
const STEPS: [(Step, &str); 6] = [
    (Step::Releasing, "releasing"),
    (Step::Released, "released"),
    (Step::GroupsCopied, "groups-copied"),
    (Step::EndsStored, "ends-stored"),
    (Step::ImportEnded, "import-ended"),
    (Step::Writable, "writable"),
];

#[derive(Debug, Clone, Copy)]
enum Step {
    Releasing,
    Released,
    GroupsCopied,
    EndsStored,
    ImportEnded,
    Writable,
}

/// The positions of the group in a topic.
fn positions(name: &str) -> CommittedOffsets {
    let position = |id, offset| {
        (TopicPartition::new(name, PartitionId(id)), CommittedOffset { offset, metadata: String::new() })
    };
    [position(0, Offset(1)), position(1, END)].into()
}

/// Connects as a new process does.
async fn open(cluster: &Cluster) -> Mirror {
    let controllers = Controllers { metadata: cluster.client().clone(), http: HttpClient::default() };
    Box::pin(Mirror::open(MIRROR, controllers)).await.unwrap()
}

async fn state(mirror: &Mirror, name: &str) -> MirroredTopic {
    mirror.store.topics(MIRROR).await.unwrap().remove(name).unwrap().value
}

/// Whether the cluster shows the effect of a step.
async fn is_done(mirror: &Mirror, name: &str, step: Step) -> bool {
    let kafka = &mirror.target.cluster;
    let first = TopicPartition::new(name, PartitionId(0));
    match step {
        Step::Releasing => state(mirror, name).await.phase != Phase::Copying,
        Step::Released => state(mirror, name).await.phase == Phase::Released,
        Step::GroupsCopied => kafka.committed_offsets(GROUP).await.unwrap().contains_key(&first),
        Step::EndsStored => !state(mirror, name).await.promoted_at.is_empty(),
        Step::ImportEnded => {
            let ends = kafka.offsets([(first, OffsetSpec::Latest)]).await.unwrap();
            ends.into_values().flatten().any(|end| end > END)
        }
        Step::Writable => {
            let found = mirror.controllers.metadata.call(&api::topic(name)).await.unwrap();
            !is_read_only(&found.configs)
        }
    }
}

/// Polls a future once, and waits until it can continue. Returns its result if it has ended.
async fn advance<F: Future>(mut future: Pin<&mut F>) -> Option<F::Output> {
    let mut is_polled = false;
    poll_fn(|context| {
        if std::mem::replace(&mut is_polled, true) {
            return Poll::Ready(None);
        }
        future.as_mut().poll(context).map(Some)
    })
    .await
}

/// Runs a promotion one response at a time, and drops it as soon as a step has taken effect.
async fn interrupt(new: &Cluster, name: &str, step: Step) {
    // A request of the observer must not wait for one of the paused promotion.
    let mirror = open(new).await;
    let observer = open(new).await;
    let patterns = [name.to_owned()];
    let mut promotion =
        Box::pin(Promotion::new(MIRROR_FEATURES, &mirror, &patterns).await.unwrap().run(false));
    while !is_done(&observer, name, step).await {
        let result = advance(promotion.as_mut()).await;
        assert!(result.is_none(), "the promotion has ended before {step:?}: {result:?}");
    }
    drop(promotion);
    // The controller applies this write after those that it has already received.
    new.client().call(&api::kv::add("interruptions", 1)).await.unwrap();
}

/// Promotes a topic as the command does.
async fn promote(new: &Cluster, name: &str) {
    let mirror = open(new).await;
    let patterns = [name.to_owned()];
    let promotion = Promotion::new(MIRROR_FEATURES, &mirror, &patterns).await.unwrap();
    let checks = Box::pin(promotion.check(Duration::ZERO, false)).await;
    assert!(checks.iter().all(|check| check.is_met), "{name}: {checks:?}");
    let promoted = Box::pin(promotion.run(false)).await.unwrap();
    assert_eq!(promoted.topics, [name]);
    assert!(promoted.skipped_groups.is_empty(), "{name}: {promoted:?}");
    let state = state(&mirror, name).await;
    assert_eq!((state.phase, state.promoted_at), (Phase::Promoted, vec![END, END]), "{name}");
}

/// Copies new topics and stops the mirror. Only the promotion can copy the positions of the group.
async fn copy_topics(old: &Cluster, new: &Cluster, new_shell: &Shell, names: &[&str]) {
    let source = client(old);
    for name in names {
        old.client().call(&api::create_topic(&topic(name, 2, 1))).await.unwrap();
        for id in [0, 1] {
            write_first_batch(&source, name, PartitionId(id)).await;
        }
        let expired = TopicPartition::new(*name, PartitionId(1));
        source.delete_records(&expired, END).await.unwrap();
    }
    run(new_shell, &["mirror", "start", MIRROR, "--from", &addresses(old)]).await;
    let mirror = open(new).await;
    wait_until("the records are copied", DEADLINE, async || {
        let topics = Box::pin(MirrorStatus::read(&mirror)).await.unwrap().topics;
        topics.iter().filter(|topic| topic.lag == Some(0)).count() == names.len()
    })
    .await;
    run(new_shell, &["mirror", "stop", MIRROR]).await;
    wait_until("no broker copies", DEADLINE, async || mirror.store.runner(MIRROR).await.unwrap().is_none())
        .await;
    let all: CommittedOffsets = names.iter().copied().flat_map(positions).collect();
    source.set_committed_offsets(GROUP, &all).await.unwrap();
}

/// Checks that a resumed restoration leaves a mirrored topic with the same name unchanged.
async fn resume_on_mirrored_topic(old_shell: &Shell, new_shell: &Shell, mirror: &Mirror) {
    let name = "early";
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    let copied = records(new_shell, name).await;
    run(old_shell, &["backup", "create", url, "--topic", name]).await;
    let resume = ["backup", "restore", url, "--topic", name, "--resume"];
    let refused = new_shell.run(&resume).await;
    assert!(refused.exit == 1 && refused.stderr.contains("not created by a restore"), "{}", refused.stderr);
    run(new_shell, &[&resume[..], &["--skip", name]].concat()).await;
    assert!(!is_done(mirror, name, Step::Writable).await);
    assert_eq!(records(new_shell, name).await, copied);
}

/// Replaces a topic at the source with a shorter one while the mirror is stopped, and promotes it.
async fn promote_replaced_topic(old_shell: &Shell, new_shell: &Shell, mirror: &Mirror) {
    let name = "replaced";
    let source = &mirror.source.cluster;
    let copied = records(new_shell, name).await;
    run(old_shell, &["topic", "delete", name, "--purge"]).await;
    run(old_shell, &["topic", "create", name, "-p", "2"]).await;
    let old_id = state(mirror, name).await.source_id;
    wait_until("the broker has the new topic", DEADLINE, async || {
        source.refresh_all().await.unwrap().topics.get(name).is_some_and(|found| found.id != old_id)
    })
    .await;
    write_first_batch(source, name, PartitionId(0)).await;
    source.delete_records(&TopicPartition::new(name, PartitionId(0)), END).await.unwrap();
    let topics = Box::pin(MirrorStatus::read(mirror)).await.unwrap().topics;
    assert_eq!(topics.iter().find(|topic| topic.name == name).unwrap().lag, None);

    let patterns = [name.to_owned()];
    let promotion = Promotion::new(MIRROR_FEATURES, mirror, &patterns).await.unwrap();
    let checks = Box::pin(promotion.check(Duration::ZERO, false)).await;
    assert!(checks.iter().any(|it| !it.is_met && it.detail.contains("created again")), "{checks:?}");
    assert!(Box::pin(promotion.run(false)).await.is_err());
    Box::pin(Promotion::new(MIRROR_FEATURES, mirror, &patterns).await.unwrap().run(true)).await.unwrap();
    assert_eq!(records(new_shell, name).await, copied, "the start of the new topic deletes no records");
    let back = new_shell.run(&["mirror", "back", MIRROR, "--topic", name]).await;
    assert!(back.exit == 1 && back.stderr.contains("created again"), "{}", back.stderr);
}

/// Returns the id of a new idempotent producer.
async fn producer_id(cluster: &Cluster) -> i64 {
    let kafka = client(cluster);
    let connection = kafka.any().await.unwrap();
    let request = InitProducerIdRequest { transactional_id: None, ..InitProducerIdRequest::default() };
    eventually("the broker has producer ids", DEADLINE, async || {
        let response = connection.call(&request).await.unwrap();
        if response.error_code.is_none() { Ok(response.producer_id) } else { Err(response.error_code) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn promotions_can_stop_after_any_step() {
    let small = |spec: &mut local_cluster::ClusterSpec| (spec.nodes, spec.brokers) = (1, 1);
    let mut old = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let mut new = Cluster::start(dmq(), Storage::Sqlite, small).await;
    let old_shell = Shell::new(&mut old);
    let new_shell = Shell::new(&mut new);
    // Other brokers that mirror a topic keep its producers, so each cluster needs its own ids.
    let ids = [producer_id(&old).await, producer_id(&new).await];
    assert!(ids[0].abs_diff(ids[1]) > 1_000_000 && ids.iter().all(|id| *id < (1 << 53)), "{ids:?}");

    let names: Vec<&str> = STEPS.iter().map(|(_, name)| *name).chain(["early", "late", "replaced"]).collect();
    Box::pin(copy_topics(&old, &new, &new_shell, &names)).await;
    let target = client(&new);
    let mut expected = CommittedOffsets::new();
    for (step, name) in STEPS {
        Box::pin(interrupt(&new, name, step)).await;
        Box::pin(promote(&new, name)).await;
        expected.extend(positions(name));
        assert_eq!(target.committed_offsets(GROUP).await.unwrap(), expected, "{step:?}");
        // The copied records have the same producer id and the same sequence numbers.
        let offset = write_first_batch(&target, name, PartitionId(0)).await;
        assert!(offset > END, "{step:?}: the batch is taken for the one at offset {offset}");
        let written = records(&old_shell, name).await;
        let all = records(&new_shell, name).await;
        assert!(all.starts_with(&written) && all.lines().count() == 4, "{step:?}: {all}");
    }

    // A producer writes to the source before the command runs again.
    let mirror = open(&new).await;
    for (name, step, phase, advice) in [
        ("early", Step::Released, Phase::Copying, "the mirror copies them again"),
        ("late", Step::ImportEnded, Phase::Released, "add --force"),
    ] {
        Box::pin(interrupt(&new, name, step)).await;
        produce(&old_shell, name, "forgotten\n").await;
        let refused = new_shell.run(&["mirror", "promote", MIRROR, "--topic", name, "--quiet", "1s"]).await;
        let output = format!("{}{}", refused.stdout, refused.stderr);
        assert!(refused.exit == 1 && output.contains("FAIL  lag") && output.contains(advice), "{output}");
        assert_eq!(state(&mirror, name).await.phase, phase, "{name}");
    }

    Box::pin(resume_on_mirrored_topic(&old_shell, &new_shell, &mirror)).await;
    Box::pin(promote_replaced_topic(&old_shell, &new_shell, &mirror)).await;

    // The stored offsets of a group cannot be read, so the last copy of the groups fails.
    run(&new_shell, &["kv", "put", "_mirrors/groups/old/target/damaged", "1"]).await;
    let force = ["mirror", "promote", MIRROR, "--topic", "late", "--quiet", "1s", "--force"];
    let forced = run(&new_shell, &force).await.stderr;
    assert!(forced.contains("committed offsets failed") && forced.contains("target/damaged"), "{forced}");
}
