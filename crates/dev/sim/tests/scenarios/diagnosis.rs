//! The list of problems names the cause of a fault, and only that.

use std::time::Duration;

use common::{Offset, PartitionId};
use http_api::{
    diagnosis::{Diagnosis, Problem, ProblemKind, StopAnswer},
    groups::GroupInfo,
};
use kafka_client::{ClusterOptions, NewRecord, ProducerOptions, TransactionOptions, TransactionalProducer};
use kafka_wire::{
    ErrorCode,
    consumer_protocol::encode_assignment,
    messages::{
        DeleteRecordsRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
        delete_records::{DeleteRecordsPartition, DeleteRecordsTopic},
        leave_group::MemberIdentity,
    },
};
use metadata_client::{HttpClient, api, survey};
use metadata_node::simulation::MemoryFault;
use record_batch::BatchBuilder;
use serde_json::json;
use sim::{GrayFailure, SimCluster, Stopwatch, eventually, scenario, scenario_with_nodes, sleep_ms};

use crate::{
    gray_failures,
    groups::{commit, heartbeat, join, sync},
    support::{
        BrokerFixture,
        groups::{NO_REBALANCE_DELAY, start_coordinator},
        kafka::{Client, fetch_partition, fetch_request, produce_batch},
        metadata::{set_demotion, set_topic_config},
    },
};

const FOREVER_MS: u64 = 3_600_000;

async fn diagnose(cluster: &SimCluster) -> Diagnosis {
    let http = HttpClient::default();
    let nodes = survey::quorum(&http, (1..=3).map(|id| (None, cluster.url(id))).collect()).await;
    api::problems().send(&http, survey::newest(&nodes).unwrap().1).await.unwrap()
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    Gray(GrayFailure),
    /// The same, in a cluster that demotes no broker.
    Unavoided(GrayFailure),
    Crash(u16),
    Pause(u16),
    Isolate(u16),
    FullDisk(u16),
    Database(MemoryFault),
    SlowDatabase,
    WrongClock,
}

impl Fault {
    async fn begin(self, cluster: &SimCluster) {
        match self {
            Self::Gray(failure) => cluster.impair(103, failure, FOREVER_MS).await,
            Self::Unavoided(failure) => {
                set_demotion(cluster, "off").await;
                cluster.impair(103, failure, FOREVER_MS).await;
            }
            Self::Crash(server) => cluster.crash(server).await,
            Self::Pause(server) => cluster.pause(server, FOREVER_MS).await,
            Self::Isolate(server) => cluster.isolate(server).await,
            Self::FullDisk(server) => cluster.fill_disk(server, FOREVER_MS).await,
            Self::Database(fault) => cluster.set_database_fault(&[3], Some(fault)).await,
            Self::SlowDatabase => cluster.slow_down_database(3, 300, FOREVER_MS).await,
            Self::WrongClock => cluster.move_clock(103, -7_200_000).await,
        }
    }
}

/// Checks that the first problem contains all `words` within 15 s, and that writes continue
/// without any process that can be stopped.
fn names(fault: Fault, words: &'static [&'static str]) {
    scenario_with_nodes(3, async move |cluster| {
        let records = gray_failures::start(cluster).await;
        assert_eq!(diagnose(cluster).await.problems, [], "{fault:?}");
        fault.begin(cluster).await;
        sleep_ms(12_000).await;
        let Diagnosis { problems, stops, .. } = diagnose(cluster).await;
        let first = &problems.first().unwrap_or_else(|| panic!("{fault:?} is not reported")).text;
        assert!(words.iter().all(|word| first.contains(word)), "{fault:?}: {problems:#?}");
        let is_unrelated = |it: &&Problem| it.caused_by.is_none() && !it.text.contains(words[0]);
        assert_eq!(problems.iter().find(is_unrelated), None, "{fault:?}");
        let spare = stops.iter().rfind(|it| it.answer == StopAnswer::Yes && !first.contains(&it.process));
        let spare = spare.filter(|_| !matches!(fault, Fault::Unavoided(_)));
        if let Some(spare) = spare {
            cluster.crash(spare.id.try_into().unwrap()).await;
            sleep_ms(5_000).await;
            assert!(records.wait_for_progress(Duration::from_secs(35)).await, "{fault:?} without {spare:?}");
        }
        let is_blind = matches!(fault, Fault::Unavoided(_))
            && stops.iter().any(|it| it.id == 102 && it.answer == StopAnswer::Yes);
        assert!(!is_blind, "{fault:?}: {stops:?}");
    });
}

#[test]
fn a_slow_or_half_connected_broker_comes_first() {
    names(Fault::Gray(GrayFailure::StalledSyncs), &["broker 103", "has blocked requests"]);
    names(Fault::Gray(GrayFailure::SlowSyncs(200)), &["broker 103", "a sync takes"]);
    names(Fault::Gray(GrayFailure::Starved(300)), &["broker 103", "CPU"]);
    names(Fault::Gray(GrayFailure::UnreachableFrom(None)), &["broker 103", "fetch"]);
}

#[test]
fn a_fault_that_the_cluster_does_not_avoid_comes_first() {
    names(Fault::Unavoided(GrayFailure::StalledSyncs), &["broker 103", "has blocked requests"]);
    names(Fault::Unavoided(GrayFailure::UnreachableFrom(None)), &["broker 103", "unable to fetch"]);
}

#[test]
fn a_failed_broker_comes_first() {
    for fault in [Fault::Crash(103), Fault::Pause(103), Fault::Isolate(103)] {
        names(fault, &["broker 103", "OFFLINE"]);
    }
    names(Fault::FullDisk(103), &["broker 103"]);
    names(Fault::WrongClock, &["broker 103", "clock"]);
}

#[test]
fn a_failed_metadata_node_comes_first() {
    for fault in [Fault::Crash(3), Fault::Pause(3), Fault::Isolate(3)] {
        names(fault, &["metadata node 3", "does not respond"]);
    }
    for fault in [MemoryFault::Hung, MemoryFault::ReadOnly, MemoryFault::Disconnected] {
        names(Fault::Database(fault), &["metadata node 3", "database"]);
    }
    names(Fault::SlowDatabase, &["metadata node 3", "database takes 30"]);
}

#[test]
fn the_controller_cannot_be_stopped_while_its_followers_cannot_reach_each_other() {
    scenario_with_nodes(3, async |cluster| {
        let _records = gray_failures::start(cluster).await;
        let controller = diagnose(cluster).await.controller_id.unwrap().0;
        let others: Vec<u16> = (1..=3).filter(|id| u64::from(*id) != controller).collect();
        cluster.partition(others[0], others[1]).await;
        let Diagnosis { problems, stops, .. } = cluster_diagnosis(cluster, controller).await;
        assert_eq!(problems.iter().map(|it| it.kind).collect::<Vec<_>>(), [ProblemKind::LinkBroken]);
        assert_eq!(stops.iter().find(|it| it.id == controller).unwrap().answer, StopAnswer::No);
    });
}

async fn cluster_diagnosis(cluster: &SimCluster, node: u64) -> Diagnosis {
    api::problems().send(&HttpClient::default(), &cluster.url(node.try_into().unwrap())).await.unwrap()
}

#[test]
fn slow_disks_on_all_brokers_explain_slow_writes() {
    scenario_with_nodes(3, async |cluster| {
        let _records = gray_failures::start(cluster).await;
        for broker in 101..=103 {
            cluster.impair(broker, GrayFailure::SlowSyncs(300), FOREVER_MS).await;
        }
        sleep_ms(14_000).await;
        let Diagnosis { answer, problems, .. } = diagnose(cluster).await;
        assert!(answer.text.starts_with("Writes are slow"), "{answer:?}");
        let [problem] = &problems[..] else { panic!("{problems:#?}") };
        assert!(problem.text.contains("a sync of the disk takes 30"), "{problem:?}");
    });
}

#[test]
fn blocked_writes_are_the_headline_while_all_databases_hang() {
    scenario_with_nodes(3, async |cluster| {
        let _records = gray_failures::start(cluster).await;
        cluster.set_database_fault(&[1, 2, 3], Some(MemoryFault::Hung)).await;
        sleep_ms(12_000).await;
        let Diagnosis { answer, problems, .. } = diagnose(cluster).await;
        assert!(answer.text.starts_with("There is no controller. Writes take"), "{answer:?}");
        assert!(problems[0].text.contains("database"), "{problems:#?}");
        cluster.crash(103).await;
        assert!(diagnose(cluster).await.answer.text.starts_with("Writes are blocked"));
    });
}

/// A member of the group `g` that reads partition 0 of `orders`.
struct Member {
    client: Client,
    joined: JoinGroupResponse,
}

impl Member {
    async fn join(broker: &BrokerFixture) -> Self {
        let mut client = Client::new(broker).await;
        client.start_join("").await;
        let joined = client.finish_join().await;
        Self::assign(client, joined).await
    }

    async fn assign(mut client: Client, joined: JoinGroupResponse) -> Self {
        let mut request = sync(&joined, &[(&joined.member_id, "")]);
        request.assignments[0].assignment = encode_assignment(0, &[("orders", vec![0])]);
        assert_eq!(client.call(5, &request).await.error_code, ErrorCode::NONE);
        Self { client, joined }
    }

    async fn commit(&mut self, offset: i64) {
        assert_eq!(self.client.commit(8, &commit("g", offset, Some(&self.joined))).await, ErrorCode::NONE);
    }

    /// Sends only heartbeats for this time.
    async fn stay(&mut self, seconds: u64) {
        for _ in 0..seconds {
            assert_eq!(self.client.call(4, &heartbeat(&self.joined)).await.error_code, ErrorCode::NONE);
            sleep_ms(1_000).await;
        }
    }

    async fn leave(mut self) {
        let members = vec![MemberIdentity { member_id: self.joined.member_id, ..Default::default() }];
        self.client.call(5, &LeaveGroupRequest { group_id: "g".into(), members, ..Default::default() }).await;
    }
}

async fn write(broker: &BrokerFixture, records: usize, age_ms: i64) -> ErrorCode {
    let mut builder = BatchBuilder::default();
    let time_ms = i64::try_from(runtime::clock::unix_ms()).unwrap() - age_ms;
    for _ in 0..records {
        builder.record(time_ms, None, Some(b"order"));
    }
    produce_batch(&mut Client::new(broker).await, builder.build(Offset(0)).unwrap().into()).await.error_code
}

async fn delete_before(broker: &BrokerFixture, offset: i64) {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: "orders".into(), partitions }];
    let response = broker.call(2, &DeleteRecordsRequest { topics, timeout_ms: 5_000 }).await;
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

async fn problems(cluster: &SimCluster) -> Vec<Problem> {
    cluster.call(api::problems()).await.problems
}

async fn only_problem(cluster: &SimCluster) -> Problem {
    let [problem] = problems(cluster).await.try_into().unwrap_or_else(|all| panic!("{all:#?}"));
    problem
}

async fn group(broker: &BrokerFixture) -> GroupInfo {
    broker.get("/api/v1/groups/g").await.json().unwrap()
}

#[test]
fn the_time_that_members_stay_shows_why_they_keep_leaving() {
    let poll_seconds = u64::try_from(join("").rebalance_timeout_ms).unwrap() / 1_000;
    for (seconds, cause, has_record) in [
        (1, "and never pass orders:0 at offset 3", true),
        (8, "they may never commit", false),
        (poll_seconds, "exceed max.poll.interval.ms (10 s)", false),
    ] {
        scenario(async move |cluster| {
            let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
            write(&broker, 10, 0).await;
            let time = Stopwatch::start();
            while time.elapsed_ms() < 70_000 {
                let mut member = Member::join(&broker).await;
                member.commit(3).await;
                member.stay(seconds).await;
                member.leave().await;
                sleep_ms(4_000).await;
            }
            let problem = only_problem(cluster).await;
            assert!(problem.text.contains(cause), "{problem:?}");
            assert_eq!(group(&broker).await.explanation.unwrap().record.is_some(), has_record);
        });
    }
}

#[test]
fn an_open_transaction_is_not_a_stuck_member() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        write(&broker, 3, 0).await;
        let options =
            TransactionOptions { timeout: Duration::from_secs(600), ..TransactionOptions::new("refund") };
        let kafka = broker.kafka_cluster(ClusterOptions::default());
        let mut producer =
            TransactionalProducer::init(kafka, ProducerOptions::default(), options).await.unwrap();
        producer.begin().await.unwrap();
        let timestamp_ms = runtime::clock::unix_ms().try_into().unwrap();
        let record = NewRecord { timestamp_ms, key: None, value: Some(b"x"), headers: &[] };
        producer.send("orders", Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
        let mut member = Member::join(&broker).await;
        member.commit(2).await;
        member.stay(70).await;
        let stuck = only_problem(cluster).await;
        assert!(stuck.text.contains("may be stuck"), "it has not read a committed record: {stuck:?}");
        member.commit(3).await;
        member.stay(50).await;
        let waiting = only_problem(cluster).await;
        assert_eq!(waiting.kind, ProblemKind::TransactionOpen, "{waiting:?}");
        let explanation = group(&broker).await.explanation.unwrap();
        assert_eq!((explanation.transactional_id.as_deref(), explanation.record), (Some("refund"), None));
    });
}

#[test]
fn transactions_that_keep_timing_out_are_a_problem() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        for attempt in 0..2 {
            assert_eq!(problems(cluster).await, [], "attempt {attempt}");
            let options =
                TransactionOptions { timeout: Duration::from_secs(10), ..TransactionOptions::new("refund") };
            let kafka = broker.kafka_cluster(ClusterOptions::default());
            let mut producer =
                TransactionalProducer::init(kafka, ProducerOptions::default(), options).await.unwrap();
            producer.begin().await.unwrap();
            let record = NewRecord { value: Some(b"x"), ..NewRecord::default() };
            producer.send("orders", Some(PartitionId(0)), &record).await.unwrap().acked().await.unwrap();
            sleep_ms(12_000).await;
        }
        let problem = only_problem(cluster).await;
        assert!(
            problem.text.starts_with("2 transactions of refund exceeded transaction.timeout.ms"),
            "{problem:?}"
        );
        sleep_ms(50_000).await;
        assert_eq!(problems(cluster).await, []);
    });
}

#[test]
fn a_client_that_crashes_faster_than_its_sessions_end_is_named() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        write(&broker, 10, 0).await;
        let request =
            JoinGroupRequest { session_timeout_ms: 45_000, rebalance_timeout_ms: 300_000, ..join("") };
        let mut client = Client::new(&broker).await;
        let joined = client.call(3, &request).await;
        Member::assign(client, joined).await.commit(3).await;
        for _ in 0..7 {
            let mut client = Client::new(&broker).await;
            let _ = tokio::time::timeout(Duration::from_secs(7), client.call(3, &request)).await;
            sleep_ms(8_000).await;
        }
        let problem = only_problem(cluster).await;
        assert!(problem.text.contains("it probably keeps crashing"), "{problem:?}");
    });
}

#[test]
fn a_member_with_a_long_session_is_named_when_its_heartbeats_end() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        write(&broker, 10, 0).await;
        let mut client = Client::new(&broker).await;
        let joined = client.call(3, &JoinGroupRequest { session_timeout_ms: 1_800_000, ..join("") }).await;
        let mut member = Member::assign(client, joined).await;
        member.commit(3).await;
        sleep_ms(70_000).await;
        let problem = only_problem(cluster).await;
        assert!(problem.text.contains("has sent no heartbeat for 70 s"), "{problem:?}");
    });
}

#[test]
fn a_replay_of_old_records_is_not_a_problem() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut member = Member::join(&broker).await;
        for offset in 0..30 {
            write(&broker, 1, 3_600_000).await;
            member.commit(offset).await;
            member.stay(1).await;
        }
        assert_eq!(problems(cluster).await, []);
    });
}

#[test]
fn skipped_records_stay_on_record_after_later_commits_and_a_restart() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        write(&broker, 100, 0).await;
        let mut member = Member::join(&broker).await;
        member.commit(5).await;
        member.stay(11).await;
        // The member has these records in its buffer.
        delete_before(&broker, 20).await;
        member.commit(25).await;
        member.stay(11).await;
        assert_eq!(problems(cluster).await, []);

        delete_before(&broker, 70).await;
        let fetched = fetch_partition(&mut member.client, &fetch_request(0, 30, 0)).await;
        assert_eq!(fetched.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
        member.commit(80).await;
        member.stay(11).await;
        member.commit(100).await;
        member.leave().await;
        cluster.restart(101).await;
        eventually("the problem is listed again", async || {
            problems(cluster)
                .await
                .iter()
                .map(|it| (it.kind, it.value))
                .eq([(ProblemKind::RecordsSkipped, Some(40))])
        })
        .await;
        assert_eq!(group(&broker).await.offsets[0].skipped, Some(40));
    });
}

#[test]
fn only_errors_that_last_are_a_problem() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        set_topic_config(cluster, "orders", "max.message.bytes", "200").await;
        for second in 1..=25 {
            sleep_ms(1_000).await;
            assert_eq!(write(&broker, 100, 0).await, ErrorCode::MESSAGE_TOO_LARGE);
            assert!(second > 15 || problems(cluster).await.is_empty());
        }
        let problem = only_problem(cluster).await;
        assert!(problem.text.contains("Produce on topic orders fails with MESSAGE_TOO_LARGE"), "{problem:?}");
        sleep_ms(6_000).await;
        assert_eq!(problems(cluster).await, []);
    });
}

#[test]
fn requests_that_arrive_in_part_name_the_broker_and_blame_no_client() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        for _ in 0..25 {
            Client::new(&broker).await.write_bytes(b"\0\0\x40\0part").await;
            sleep_ms(1_000).await;
        }
        let problem = only_problem(cluster).await;
        assert_eq!((problem.kind, problem.subject.as_str()), (ProblemKind::ConnectionsFail, "broker 101"));
    });
}

#[test]
fn refused_rest_clients_and_queues_without_workers_are_problems() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        broker.post("/api/v1/queues/mail/jobs?create=true", &json!({"jobs": [{"body": 1}]})).await;
        for _ in 0..70 {
            broker.post("/api/v1/topics/ordres/records", &json!({"records": [{"value": 1}]})).await;
            sleep_ms(1_000).await;
        }
        let [queue, client] = problems(cluster).await.try_into().unwrap();
        assert!(queue.text.contains("because no worker has taken a job"), "{queue:?}");
        assert!(client.text.contains("on topic ordres fails with UNKNOWN_TOPIC"), "{client:?}");
    });
}

#[test]
fn a_consumer_that_catches_up_at_long_intervals_is_not_behind_until_it_stops() {
    scenario(async |cluster| {
        let broker = start_coordinator(cluster, NO_REBALANCE_DELAY).await;
        let mut member = Member::join(&broker).await;
        for step in 1..=100 {
            write(&broker, 1, 0).await;
            member.stay(5).await;
            if step % 20 == 0 && step <= 60 {
                member.commit(step).await;
            }
            assert!(step != 79 || problems(cluster).await.is_empty());
        }
        assert_eq!(only_problem(cluster).await.kind, ProblemKind::GroupBehind);
    });
}
