//! 400 days without a restart, for timers and for times that need more than 32 bits.
//!
//! The clocks of all hosts advance in steps of `DMQ_SIM_STEP_DAYS`, with a second or more of real
//! work in between. `cargo xtask long uptime` uses steps of one day. Sessions, leases and the
//! timers of coordinators use `RunningClock`, which sees only the time in between.

use std::{collections::BTreeMap, time::Duration};

use common::{Offset, PartitionId};
use drill::{RecordLoad, RecordWorkload};
use http_api::{
    CreateTopicRequest,
    broker_configs::AlterBrokerConfigsRequest,
    queues::{AckJobsRequest, TakeRequest},
};
use kafka_client::{
    Cluster, ClusterOptions, GroupView, NewRecord, OffsetSpec, Producer, ProducerOptions, TopicPartition,
};
use kafka_wire::messages::ApiVersionsRequest;
use lab::{CopyWorkload, GroupWorkload, ShareGroupWorkload};
use metadata_client::{
    HttpClient,
    api::{self, kv, queues},
};
use runtime::clock::timestamp_ms;
use serde_json::json;
use sim::{SimCluster, Stopwatch, eventually, report, scenario_with_nodes, sleep_ms};

use crate::support::{BrokerFixture, WAIT_TIMEOUT, kafka::Client, variable};

const BROKERS: [u16; 3] = [101, 102, 103];

const DAY_MS: u64 = 86_400_000;

/// The clocks pass these times without a step. They are 24.8 and 49.7 days.
const BOUNDARIES_MS: [u64; 2] = [1 << 31, 1 << 32];

/// All processes start within this time, so each passes a boundary within this time of the script.
const START_MS: u64 = 3_000;

/// The delays of jobs, and the retentions of topics and of deleted topics.
const PERIODS_DAYS: [u64; 4] = [24, 25, 50, 366];

const QUEUE: &str = "reminders";

const SETTINGS: &[&str] = &[
    // These exceed the longest step.
    "connections.max.idle.ms=2000000000",
    "transactional.id.expiration.ms=2000000000",
    "offsets.retention.minutes=86400",
    // A check right after a step can find a broker without a session, so it must be repeated soon.
    "log.retention.check.interval.ms=1000",
    "offsets.retention.check.interval.ms=1000",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "share.coordinator.state.topic.num.partitions=3",
];

async fn create(cluster: &SimCluster, name: &str, partitions: i64, setting: &str, value: String) {
    let request = CreateTopicRequest {
        topic_name: name.to_owned(),
        num_partitions: Some(partitions),
        replication_factor: Some(3),
        configs: [(setting.to_owned(), value)].into(),
        ..CreateTopicRequest::default()
    };
    cluster.call(api::create_topic(&request)).await;
}

/// Something that must last for its period, and then disappear.
#[derive(Debug, Clone)]
enum Expiring {
    /// The only record of this topic.
    Record(String),
    DeletedTopic(String),
    OffsetsOfIdleGroup,
}

impl Expiring {
    /// Creates each kind. Returns them with their periods in ms.
    async fn create_all(cluster: &SimCluster, kafka: &Cluster) -> Vec<(Self, u64)> {
        let mut all = vec![(Self::OffsetsOfIdleGroup, 60 * DAY_MS)];
        let producer = Producer::new(kafka.clone(), ProducerOptions::default());
        for days in PERIODS_DAYS {
            let (kept, deleted, ms) = (format!("kept-{days}"), format!("deleted-{days}"), days * DAY_MS);
            create(cluster, &kept, 1, "retention.ms", ms.to_string()).await;
            let record = NewRecord { timestamp_ms: timestamp_ms(), ..NewRecord::default() };
            producer.send(&kept, None, &record).await.unwrap().acked().await.unwrap();
            create(cluster, &deleted, 1, "deletion.retention.ms", ms.to_string()).await;
            cluster.call(api::delete_topic(&deleted)).await;
            all.extend([(Self::Record(kept), ms), (Self::DeletedTopic(deleted), ms)]);
        }
        let group = GroupView::new(kafka.clone(), "idle");
        let offsets = [(TopicPartition::new("orders", PartitionId(0)), Offset(0))].into();
        eventually("the group commits", async || group.commit(&offsets).await.is_ok()).await;
        all
    }

    async fn exists(&self, cluster: &SimCluster, kafka: &Cluster) -> bool {
        match self {
            Self::Record(topic) => {
                let partition = TopicPartition::new(topic, PartitionId(0));
                let starts = kafka.offsets([(partition.clone(), OffsetSpec::Earliest)]).await.unwrap();
                starts[&partition] == Some(Offset(0))
            }
            Self::DeletedTopic(name) => cluster
                .call(api::deleted_topics())
                .await
                .iter()
                .any(|it| it.topic.topic_name.as_str() == name),
            Self::OffsetsOfIdleGroup => {
                let partitions = [TopicPartition::new("orders", PartitionId(0))].into();
                !GroupView::new(kafka.clone(), "idle").await_committed(&partitions).await.unwrap().is_empty()
            }
        }
    }
}

/// The worker of a queue with delayed jobs and a daily schedule.
struct Worker {
    http: HttpClient,
    url: String,
    /// The due times of the jobs that have not arrived yet, by id.
    expected: BTreeMap<String, i64>,
}

impl Worker {
    async fn start(broker: &BrokerFixture) -> Self {
        let mut expected = BTreeMap::new();
        let queue = format!("/api/v1/queues/{QUEUE}");
        for delay_ms in PERIODS_DAYS.map(|days| days * DAY_MS).into_iter().chain(BOUNDARIES_MS) {
            let id = format!("after-{delay_ms}");
            let jobs = json!({"jobs": [{"id": id, "body": 1, "delayMs": delay_ms}]});
            let outcomes: serde_json::Value =
                broker.post(&format!("{queue}/jobs?create=true"), &jobs).await.json().unwrap();
            expected.insert(id, outcomes[0]["runAt"].as_i64().unwrap_or_else(|| panic!("{outcomes}")));
        }
        let schedule = json!({"cron": "0 12 * * *", "body": 1}).to_string();
        let created = broker.put(&format!("{queue}/schedules/daily"), schedule.into_bytes()).await;
        let next_ms = created.json::<serde_json::Value>().unwrap()["nextAt"].as_i64().unwrap();
        expected.insert(format!("daily@{next_ms}"), next_ms);
        Self { http: HttpClient::default(), url: broker.url(), expected }
    }

    /// Receives all jobs that are due, and no other.
    async fn work(&mut self) {
        let take =
            queues::take(QUEUE, &TakeRequest { max_jobs: 10, max_wait_ms: 0, lease_ms: 5_000, lease: None });
        eventually("the due jobs arrive", async || {
            let Ok(taken) = take.send(&self.http, &self.url).await else { return false };
            for job in taken.jobs {
                let due_ms = self.expected.remove(&job.id).unwrap_or_else(|| panic!("unexpected: {job:?}"));
                assert!(due_ms <= timestamp_ms(), "job {} is early", job.id);
                if job.id.starts_with("daily@") {
                    // One job stands for all occurrences in a step.
                    let day_ms = DAY_MS.cast_signed();
                    let next_ms = due_ms + ((job.enqueued_at - due_ms) / day_ms + 1) * day_ms;
                    self.expected.insert(format!("daily@{next_ms}"), next_ms);
                }
            }
            if let Some(lease) = taken.lease {
                let ack = AckJobsRequest { lease, jobs: None, release: false, lease_ms: None };
                queues::ack(QUEUE, &ack).send(&self.http, &self.url).await.unwrap();
            }
            self.expected.values().all(|due_ms| *due_ms > timestamp_ms())
        })
        .await;
    }
}

/// Returns the times at which the cluster works, since the start of the script.
fn stops_ms(step_days: u64) -> Vec<u64> {
    let steps = (1..).map(|step| step * step_days).take_while(|day| *day < 400).chain([400]);
    // The additional hour keeps the stops away from the ends of the periods.
    let steps = steps.map(|day| day * DAY_MS + DAY_MS / 24);
    let mut stops: Vec<u64> = steps.chain(BOUNDARIES_MS.map(|ms| ms - START_MS)).collect();
    stops.sort_unstable();
    stops
}

#[test]
fn a_cluster_runs_for_400_days_and_then_survives_a_failover() {
    let step_days = variable("DMQ_SIM_STEP_DAYS").unwrap_or(20).into();
    scenario_with_nodes(3, async move |cluster| {
        let age = Stopwatch::start();
        let sessions = lab::short_group_sessions();
        let settings: Vec<&str> =
            sessions.iter().map(String::as_str).chain(SETTINGS.iter().copied()).collect();
        cluster.start_brokers(&BROKERS, &settings).await;
        age.assert_ms(0..=START_MS / 2);
        // The controller takes over again after each step, and would then delay purges by an hour.
        let configs = [("clock.jump.pause.ms".to_owned(), Some("0".to_owned()))].into();
        cluster.call(api::alter_broker_configs(None, &AlterBrokerConfigsRequest { configs })).await;
        let addresses = BROKERS.map(|id| cluster.kafka_address(id)).to_vec();
        let kafka = Cluster::new(addresses.clone(), ClusterOptions::default());
        for topic in ["orders", "copies"] {
            create(cluster, topic, 3, "retention.ms", "-1".to_owned()).await;
        }
        let mut expiring = Expiring::create_all(cluster, &kafka).await;
        let mut worker = Worker::start(&BrokerFixture::of(cluster, 101)).await;
        let mut connection = Client::at(&addresses[0]).await;
        let session = cluster.call(kv::start_session(60_000)).await.session;
        let load = RecordLoad::LIGHT.with_pause(Some(Duration::from_millis(200)));
        let records = RecordWorkload::start(addresses.clone(), "orders".to_owned(), 3, load);
        let group = GroupWorkload::start(addresses.clone(), "orders", 3);
        let shares =
            ShareGroupWorkload::start(addresses.clone(), &BROKERS.map(|id| cluster.url(id)), "orders", 3);
        let copies = CopyWorkload::start(addresses, "orders", "copies", 3);
        sleep_ms(5_000).await;
        let registrations = cluster.observe_controller().await.unwrap().1.registrations;

        for stop_ms in stops_ms(step_days) {
            cluster.extend_deadline(5_000);
            cluster.skip_time(stop_ms - age.elapsed_ms()).await;
            let is_boundary = BOUNDARIES_MS.contains(&(stop_ms + START_MS));
            sleep_ms(if is_boundary { 2 * START_MS } else { 500 }).await;
            assert!(records.wait_for_progress(WAIT_TIMEOUT).await, "no progress on day {}", stop_ms / DAY_MS);
            worker.work().await;
            cluster.call(kv::renew_session(session)).await;
            // The correlation ids of a busy connection wrap.
            for id in [i32::MAX, i32::MIN, -1, 0] {
                connection.send(id, 0, &ApiVersionsRequest::default()).await;
                assert_eq!(connection.receive::<ApiVersionsRequest>(0).await.0, id);
            }
            for (thing, _) in expiring.extract_if(.., |(_, period_ms)| *period_ms < stop_ms) {
                eventually(&format!("{thing:?} expires"), async || !thing.exists(cluster, &kafka).await)
                    .await;
            }
            for (thing, _) in &expiring {
                assert!(thing.exists(cluster, &kafka).await, "{thing:?} is gone on day {}", stop_ms / DAY_MS);
            }
        }
        assert!(worker.expected.len() == 1, "only the next daily job remains: {:?}", worker.expected);
        let (controller, state) = cluster.observe_controller().await.unwrap();
        assert_eq!(state.registrations, registrations, "no broker has registered again");
        wait_until_healthy(cluster).await;

        for server in [controller, 102] {
            cluster.cut_power(server).await;
        }
        assert!(records.wait_for_progress(Duration::from_secs(6)).await, "the failover takes too long");
        cluster.call(kv::renew_session(session)).await;
        for server in [controller, 102] {
            cluster.start(server).await;
        }
        wait_until_healthy(cluster).await;

        let verdicts = records.finish(WAIT_TIMEOUT).await.unwrap();
        assert!(verdicts.values().all(|verdict| verdict.is_pass()), "{verdicts:?}");
        group.finish(WAIT_TIMEOUT).await.unwrap();
        shares.finish(WAIT_TIMEOUT).await.unwrap();
        copies.finish(WAIT_TIMEOUT).await.unwrap();
        let acknowledged: usize = verdicts.values().map(|verdict| verdict.acknowledged).sum();
        report(&format!(
            "{} days, {acknowledged} records, Raft term {}",
            age.elapsed_ms() / DAY_MS,
            state.term
        ));
    });
}

async fn wait_until_healthy(cluster: &SimCluster) {
    let waited = Stopwatch::start();
    while let diagnosis = cluster.call(api::problems()).await
        && !diagnosis.answer.healthy
    {
        assert!(waited.elapsed_ms() < 60_000, "{:#?}", diagnosis.problems);
        sleep_ms(1_000).await;
    }
}
