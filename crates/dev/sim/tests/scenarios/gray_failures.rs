//! The cluster goes around a broker that is slow or half connected, and only around such a broker.

use std::time::Duration;

use common::{BrokerId, Demotion, DemotionCause, ListenerName};
use drill::{RecordLoad, RecordWorkload};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest, FindCoordinatorRequest, MetadataRequest, OffsetCommitRequest,
        offset_commit::OffsetCommitRequestTopic,
    },
};
use metadata_client::api;
use metadata_node::simulation::MemoryFault;
use serde_json::json;
use sim::{GrayFailure, SimCluster, Stopwatch, eventually, scenario, scenario_with_nodes, sleep_ms};
use tokio::time::Instant;

use crate::support::{
    BrokerFixture, WAIT_TIMEOUT,
    kafka::{Client, batch, fetch_partition, fetch_request, produce_request},
    metadata::{create_topic, set_demotion, set_topic_config},
};

const BROKERS: [u16; 3] = [101, 102, 103];
const SICK: u16 = 103;
const FOREVER_MS: u64 = 3_600_000;

/// Starts three brokers that each lead a partition of `orders`, and writes to it for a while.
pub(crate) async fn start(cluster: &SimCluster) -> RecordWorkload {
    cluster.start_brokers(&BROKERS, &[]).await;
    write(cluster).await
}

async fn write(cluster: &SimCluster) -> RecordWorkload {
    let request = http_api::CreateTopicRequest {
        topic_name: "orders".to_owned(),
        num_partitions: Some(3),
        replication_factor: Some(3),
        ..Default::default()
    };
    cluster.call(api::create_topic(&request)).await;
    let bootstrap = BROKERS.map(|id| cluster.kafka_address(id)).to_vec();
    let load = RecordLoad::LIGHT.with_pause(Some(Duration::from_millis(50)));
    let mut records = RecordWorkload::start(bootstrap, "orders".to_owned(), 3, load);
    records.add_rest_writers(2, &[cluster.url(102)]);
    assert!(records.wait_for_progress(WAIT_TIMEOUT).await);
    sleep_ms(4_000).await;
    records
}

async fn demotions(cluster: &SimCluster) -> Vec<(u16, Demotion)> {
    let brokers = cluster.call(api::brokers()).await.into_iter();
    brokers.filter_map(|it| Some((u16::try_from(it.broker_id.0).unwrap(), *it.demotion?))).collect()
}

async fn causes(cluster: &SimCluster) -> Vec<(u16, DemotionCause)> {
    demotions(cluster).await.into_iter().map(|(id, it)| (id, it.cause)).collect()
}

/// Returns the number of partitions of `orders` that a broker leads, and in whose ISR it is.
async fn roles(cluster: &SimCluster, broker: u16) -> (usize, usize) {
    let id = BrokerId(broker.into());
    let partitions = cluster.call(api::topic("orders")).await.partitions;
    let led = partitions.iter().filter(|it| it.leader == Some(id)).count();
    (led, partitions.iter().filter(|it| it.isr.contains(&id)).count())
}

async fn assert_nothing_lost(records: RecordWorkload) {
    let verdicts = records.finish(WAIT_TIMEOUT).await.unwrap();
    assert!(verdicts.values().all(|it| it.is_pass()), "{verdicts:?}");
}

/// Checks the targets for one fault, from its start until the broker leads again.
fn goes_around(failure: GrayFailure, cause: DemotionCause, wait_max_ms: u64) {
    scenario(async move |cluster| {
        let records = start(cluster).await;
        let began = Instant::now();
        cluster.impair(SICK, failure, 16_000).await;
        sleep_ms(15_000).await;
        assert_eq!((causes(cluster).await, roles(cluster, SICK).await), (vec![(SICK, cause)], (0, 0)));
        let normal = records.history().latency(..began, 90).unwrap();
        let late = records.history().latency(began + Duration::from_secs(10).., 90).unwrap();
        assert!(late <= 2 * normal, "{late:?} instead of {normal:?}");
        let longest = records.history().latency(began.., 100).unwrap();
        assert!(longest <= Duration::from_millis(wait_max_ms), "{longest:?}");
        sleep_ms(1_000).await;
        let repaired = Stopwatch::start();
        assert_nothing_lost(records).await;
        eventually("the broker leads again", async || roles(cluster, SICK).await == (1, 3)).await;
        repaired.assert_ms(30_000..=42_000);
    });
}

#[test]
fn a_stalled_disk_delays_writes_for_less_than_3_seconds() {
    goes_around(GrayFailure::StalledSyncs, DemotionCause::StalledDisk, 3_000);
}

#[test]
fn a_slow_disk_is_avoided_within_10_seconds() {
    goes_around(GrayFailure::SlowSyncs(50), DemotionCause::SlowDisk, 1_000);
}

#[test]
fn a_process_with_a_cpu_limit_is_avoided_within_10_seconds() {
    goes_around(GrayFailure::Starved(100), DemotionCause::Starved, 1_000);
}

#[test]
fn a_process_with_long_pauses_is_avoided_within_10_seconds() {
    goes_around(GrayFailure::Starved(1_000), DemotionCause::Starved, 3_000);
}

#[test]
fn a_process_whose_pauses_outlast_its_session_is_demoted() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        cluster.impair(SICK, GrayFailure::Starved(4_000), FOREVER_MS).await;
        sleep_ms(13_000).await;
        assert_eq!(causes(cluster).await, [(SICK, DemotionCause::Starved)]);
    });
}

#[test]
fn a_lossy_link_is_avoided_within_10_seconds() {
    goes_around(GrayFailure::LostPackets, DemotionCause::SlowLink, 3_000);
}

#[test]
fn a_leader_that_its_peers_cannot_reach_delays_writes_for_less_than_5_seconds() {
    goes_around(GrayFailure::UnreachableFrom(None), DemotionCause::BrokenLink, 5_000);
}

#[test]
fn a_one_way_link_delays_writes_for_less_than_5_seconds() {
    goes_around(GrayFailure::UnreachableFrom(Some(101)), DemotionCause::BrokenLink, 5_000);
}

#[test]
fn a_rest_write_does_not_wait_for_a_leader_that_is_lost_or_cut_off() {
    for is_lost in [false, true] {
        scenario(async move |cluster| {
            start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
            let records: Vec<_> =
                (0..3).map(|partition| json!({"partition": partition, "value": "x"})).collect();
            let (gateway, body) = (BrokerFixture::of(cluster, 101), json!({"records": records}));
            let write =
                async || assert_eq!(gateway.post("/api/v1/topics/orders/records", &body).await.status, 200);
            write().await;
            if is_lost {
                cluster.isolate(SICK).await;
            } else {
                cluster.impair(SICK, GrayFailure::SeparatedFrom(101), FOREVER_MS).await;
                cluster.impair(SICK, GrayFailure::SeparatedFrom(102), FOREVER_MS).await;
            }
            let began = Stopwatch::start();
            write().await;
            began.assert_ms(0..=5_000);
        });
    }
}

#[test]
fn a_demoted_broker_keeps_no_rest_request_waiting_for_a_leader_that_it_cannot_reach() {
    const RECORDS: &str = "/api/v1/topics/orders/records";
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        let records: Vec<_> = (0..3).map(|partition| json!({"partition": partition, "value": "x"})).collect();
        let body = json!({"records": records});
        cluster.impair(SICK, GrayFailure::SeparatedFrom(101), FOREVER_MS).await;
        let began = Stopwatch::start();
        let ends = [101, SICK].map(|id| BrokerFixture::of(cluster, id));
        tokio::join!(ends[0].post_once(RECORDS, 1, &body), ends[1].post_once(RECORDS, 2, &body));
        began.assert_ms(0..=5_000);

        let [(demoted, _)] = causes(cluster).await[..] else { panic!("one end is demoted") };
        let other = BrokerId((101 + SICK - demoted).into());
        let partitions = cluster.call(api::topic("orders")).await.partitions;
        let lost = partitions.iter().find(|it| it.leader == Some(other)).unwrap().id;
        let gateway = BrokerFixture::of(cluster, demoted);
        let began = Stopwatch::start();
        let body = json!({"records": [{"partition": lost, "value": "x"}]});
        for response in [
            gateway.post(RECORDS, &body).await,
            gateway.post_once(RECORDS, 3, &body).await,
            gateway.get(&format!("/api/v1/topics/orders/partitions/{lost}/records?offset=0")).await,
        ] {
            assert_eq!(response.json::<serde_json::Value>().unwrap()["code"], "LEADER_UNREACHABLE");
        }
        began.assert_ms(0..=500);
        for _ in 0..10 {
            assert_eq!(gateway.post(RECORDS, &json!({"records": [{"value": "x"}]})).await.status, 200);
        }
    });
}

#[test]
fn a_demoted_broker_that_receives_no_metadata_stops_leading() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        create_topic(cluster, "wide", 50, &[103, 101, 102]).await;
        let partitions = cluster.call(api::topic("orders")).await.partitions;
        let led = partitions.iter().find(|it| it.leader == Some(BrokerId(SICK.into()))).unwrap().id.0;
        let mut client = Client::at(&cluster.kafka_address(SICK)).await;
        let mut write = async || {
            let response = client.call(9, &produce_request(1, led, batch(&["x"]))).await;
            response.responses[0].partition_responses[0].error_code
        };
        assert_eq!(write().await, ErrorCode::NONE);
        cluster.impair(SICK, GrayFailure::LostLargePackets, FOREVER_MS).await;
        cluster.impair(SICK, GrayFailure::UnreachableFrom(None), FOREVER_MS).await;
        eventually("other brokers lead", async || roles(cluster, SICK).await == (0, 0)).await;
        assert_eq!(write().await, ErrorCode::NONE, "the broker has not received that change");
        sleep_ms(3_500).await;
        assert_eq!(write().await, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    });
}

#[test]
fn a_broker_that_is_cut_off_sends_its_clients_elsewhere() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        let find = FindCoordinatorRequest { key: "billing".into(), ..Default::default() };
        let mut any = Client::at(&cluster.kafka_address(101)).await;
        eventually("a coordinator exists", async || any.call(3, &find).await.node_id > 0).await;
        let coordinator = u16::try_from(any.call(3, &find).await.node_id).unwrap();
        let mut client = Client::at(&cluster.kafka_address(coordinator)).await;
        let topic = OffsetCommitRequestTopic {
            name: "orders".into(),
            partitions: vec![Default::default()],
            ..Default::default()
        };
        let request =
            OffsetCommitRequest { group_id: "billing".into(), topics: vec![topic], ..Default::default() };
        let mut commit = async || client.call(8, &request).await.topics[0].partitions[0].error_code;
        eventually("it has loaded", async || commit().await == ErrorCode::NONE).await;
        for other in [1, 101, 102, 103].into_iter().filter(|id| *id != coordinator) {
            cluster.partition(coordinator, other).await;
        }
        // This commit waits for the followers, and makes the coordinator discard its state.
        assert_ne!(commit().await, ErrorCode::NONE);
        for _ in 0..10 {
            sleep_ms(1_000).await;
            assert_eq!(commit().await, ErrorCode::COORDINATOR_NOT_AVAILABLE);
        }
        assert_eq!(client.call(3, &find).await.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
        assert!(client.is_closed().await);
        let mut client = Client::at(&cluster.kafka_address(coordinator)).await;
        let metadata = client.call(9, &MetadataRequest { topics: None, ..Default::default() }).await;
        assert!(
            metadata
                .topics
                .iter()
                .flat_map(|it| &it.partitions)
                .all(|it| it.leader_id != i32::from(coordinator))
        );
        assert!(client.is_closed().await);
    });
}

#[test]
fn a_broker_that_cannot_fetch_leads_the_partitions_that_need_it() {
    scenario(async |cluster| {
        let records = start(cluster).await;
        for (name, replicas) in [("led", [103, 101]), ("followed", [101, 103])] {
            create_topic(cluster, name, 1, &replicas).await;
            set_topic_config(cluster, name, "min.insync.replicas", "2").await;
        }
        for other in [101, 102] {
            cluster.impair(other, GrayFailure::UnreachableFrom(Some(SICK)), FOREVER_MS).await;
        }
        let mut client = Client::at(&cluster.kafka_address(SICK)).await;
        for pause_ms in [5_000, 60_000] {
            sleep_ms(pause_ms).await;
            let expected = (vec![(SICK, DemotionCause::CannotFetch)], (0, 0));
            assert_eq!((causes(cluster).await, roles(cluster, SICK).await), expected);
            for name in ["led", "followed"] {
                let mut request = produce_request(-1, 0, batch(&["x"]));
                request.topic_data[0].name = name.into();
                let response = client.call(9, &request).await;
                assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
            }
        }
        assert_nothing_lost(records).await;
    });
}

#[test]
fn a_sick_follower_of_the_only_leader_is_demoted_first() {
    scenario(async |cluster| {
        cluster.start_brokers(&BROKERS, &[]).await;
        create_topic(cluster, "orders", 1, &[101, 102, 103]).await;
        sleep_ms(4_000).await;
        for other in [101, 102] {
            cluster.impair(other, GrayFailure::UnreachableFrom(Some(SICK)), FOREVER_MS).await;
        }
        sleep_ms(4_500).await;
        assert_eq!((roles(cluster, 101).await, roles(cluster, SICK).await), ((1, 1), (0, 0)));
    });
}

#[test]
fn a_broker_with_a_broken_link_is_not_ready_for_a_load_balancer() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        let broker = BrokerFixture::of(cluster, SICK);
        for (failure, status) in [(GrayFailure::SlowSyncs(200), 200), (GrayFailure::SeparatedFrom(101), 503)]
        {
            cluster.impair(SICK, failure, FOREVER_MS).await;
            sleep_ms(8_000).await;
            assert_eq!(
                (causes(cluster).await[0].0, broker.get("/readyz").await.status.as_u16()),
                (SICK, status)
            );
        }
    });
}

#[test]
fn consumers_leave_a_demoted_follower() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        let partitions = cluster.call(api::topic("orders")).await.partitions;
        let followed = partitions.iter().find(|it| it.leader == Some(BrokerId(101))).unwrap();
        let request = FetchRequest { rack_id: "any".into(), ..fetch_request(followed.id.0, 0, 0) };
        let mut client = Client::at(&cluster.kafka_address(SICK)).await;
        assert_eq!(fetch_partition(&mut client, &request).await.error_code, ErrorCode::NONE);
        cluster.impair(SICK, GrayFailure::StalledSyncs, FOREVER_MS).await;
        sleep_ms(3_000).await;
        assert_eq!(
            fetch_partition(&mut client, &request).await.error_code,
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        );
    });
}

#[test]
fn a_repaired_broker_replaces_the_next_sick_one_without_its_probation() {
    for (failure, wait_max_ms) in
        [(GrayFailure::UnreachableFrom(None), 5_000), (GrayFailure::SlowSyncs(200), 1_000)]
    {
        scenario(async move |cluster| {
            let records = start(cluster).await;
            cluster.impair(SICK, GrayFailure::StalledSyncs, 2_500).await;
            sleep_ms(6_000).await;
            let began = Instant::now();
            cluster.impair(102, failure, FOREVER_MS).await;
            sleep_ms(10_000).await;
            assert_eq!((roles(cluster, 102).await, roles(cluster, SICK).await.1), ((0, 0), 3));
            let longest = records.history().latency(began.., 100).unwrap();
            assert!(longest <= Duration::from_millis(wait_max_ms), "{longest:?}");
            assert_nothing_lost(records).await;
        });
    }
}

#[test]
fn a_listener_that_fails_after_the_start_is_noticed() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        cluster.impair(SICK, GrayFailure::UnreachableFrom(Some(1)), FOREVER_MS).await;
        sleep_ms(20_000).await;
        assert_eq!(causes(cluster).await, [(SICK, DemotionCause::UnreachableListener)]);
    });
}

#[test]
fn a_broker_that_leads_nothing_stays_demoted_while_it_is_unreachable() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        cluster.impair(SICK, GrayFailure::UnreachableFrom(None), FOREVER_MS).await;
        sleep_ms(50_000).await;
        let [(SICK, demotion)] = &demotions(cluster).await[..] else { panic!("one broker is demoted") };
        assert_eq!(demotion.probation_ms, 30_000, "it was not restored in between");
        assert!(demotion.evidence.contains("cannot fetch from broker 103"), "{demotion:?}");
    });
}

#[test]
fn a_slow_broker_joins_again_when_another_one_crashes() {
    scenario(async |cluster| {
        let records = start(cluster).await;
        cluster.impair(SICK, GrayFailure::SlowSyncs(200), FOREVER_MS).await;
        eventually("the slow broker has left", async || roles(cluster, SICK).await == (0, 0)).await;
        let crashed = Instant::now();
        cluster.crash(101).await;
        sleep_ms(5_000).await;
        assert_eq!((roles(cluster, SICK).await, roles(cluster, 102).await), ((0, 3), (3, 3)));
        assert!(records.wait_for_progress(Duration::from_secs(2)).await);
        assert!(records.history().latency(crashed.., 100) < Some(Duration::from_secs(3)));
        cluster.start(101).await;
        eventually("the slow broker has left again", async || roles(cluster, SICK).await == (0, 0)).await;
        assert_nothing_lost(records).await;
    });
}

#[test]
fn a_slow_broker_replaces_one_whose_disk_stalls() {
    scenario(async |cluster| {
        let records = start(cluster).await;
        cluster.impair(SICK, GrayFailure::SlowSyncs(200), FOREVER_MS).await;
        eventually("the slow broker has left", async || roles(cluster, SICK).await == (0, 0)).await;
        cluster.impair(101, GrayFailure::StalledSyncs, FOREVER_MS).await;
        sleep_ms(4_000).await;
        assert_eq!((roles(cluster, 101).await, roles(cluster, SICK).await), ((0, 0), (0, 3)));
        assert!(records.wait_for_progress(Duration::from_secs(2)).await);
        assert_nothing_lost(records).await;
    });
}

#[test]
fn overload_a_pause_a_distant_rack_and_restarts_demote_no_broker() {
    scenario(async |cluster| {
        let records = start(cluster).await;
        for failure in [GrayFailure::SlowSyncs(300), GrayFailure::StalledSyncs, GrayFailure::LostPackets] {
            for broker in BROKERS {
                cluster.impair(broker, failure, 7_000).await;
            }
            sleep_ms(11_000).await;
            assert_eq!(causes(cluster).await, [], "{failure:?}");
        }
        cluster.pause(SICK, 2_400).await;
        cluster.impair(102, GrayFailure::SlowLinks(60), 10_000).await;
        sleep_ms(10_000).await;
        for broker in BROKERS {
            assert_eq!(causes(cluster).await, []);
            cluster.restart(broker).await;
            eventually("the broker is in sync", async || roles(cluster, broker).await.1 == 3).await;
        }
        assert_nothing_lost(records).await;
    });
}

#[test]
fn the_setting_selects_whether_a_slow_broker_is_reported_or_demoted() {
    scenario(async |cluster| {
        start(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        set_demotion(cluster, "report").await;
        cluster.impair(SICK, GrayFailure::SlowSyncs(200), FOREVER_MS).await;
        eventually("the broker is reported", async || !demotions(cluster).await.is_empty()).await;
        assert_eq!(roles(cluster, SICK).await, (1, 3));
        set_demotion(cluster, "on").await;
        eventually("the broker has left", async || roles(cluster, SICK).await == (0, 0)).await;
        create_topic(cluster, "new", 1, &[103, 101, 102]).await;
        assert_eq!(cluster.call(api::topic("new")).await.partitions[0].isr, [BrokerId(101), BrokerId(102)]);
        set_demotion(cluster, "off").await;
        eventually("the broker leads again", async || roles(cluster, SICK).await == (1, 3)).await;
        assert_eq!(causes(cluster).await, []);
    });
}

#[test]
fn leadership_does_not_return_to_a_broker_with_a_wrong_address() {
    scenario(async |cluster| {
        let settings = |id, advertised_port: Option<u16>| {
            let mut settings = cluster.broker_settings(id, &[]);
            let mut external = settings.listeners[0].clone();
            external.name = ListenerName::new("EXTERNAL").unwrap();
            external.port += 1;
            external.advertised_port = advertised_port.unwrap_or(external.port);
            settings.listeners.push(external);
            settings
        };
        for id in BROKERS {
            cluster.launch_broker(settings(id, None)).await;
            cluster.wait_until_ready(id).await;
        }
        write(cluster).await.finish(WAIT_TIMEOUT).await.unwrap();
        cluster.stop(SICK).await;
        cluster.launch_broker(settings(SICK, Some(29_999))).await;
        sleep_ms(35_000).await;
        assert_eq!(roles(cluster, SICK).await, (0, 3));
        let [(SICK, demotion)] = &demotions(cluster).await[..] else { panic!("one broker is demoted") };
        assert!(demotion.evidence.contains("EXTERNAL at 10.0.0.103:29999"), "{demotion:?}");
        cluster.stop(SICK).await;
        cluster.launch_broker(settings(SICK, None)).await;
        eventually("the broker leads again", async || roles(cluster, SICK).await == (1, 3)).await;
    });
}

async fn controller(cluster: &SimCluster) -> u16 {
    u16::try_from(cluster.call(api::controller()).await.controller_id.0).unwrap()
}

#[test]
fn a_controller_with_a_slow_database_hands_over() {
    for commit_ms in [200, 1_500] {
        scenario_with_nodes(3, async move |cluster| {
            let slow = controller(cluster).await;
            cluster.slow_down_database(slow, commit_ms, FOREVER_MS).await;
            let began = Stopwatch::start();
            eventually("another node leads", async || controller(cluster).await != slow).await;
            began.assert_ms(4_000..=10_000);
        });
    }
}

#[test]
fn a_stalled_disk_that_a_broker_shares_with_the_controller_delays_writes_for_less_than_3_seconds() {
    scenario_with_nodes(3, async |cluster| {
        let records = start(cluster).await;
        let began = Instant::now();
        cluster.set_database_fault(&[controller(cluster).await], Some(MemoryFault::Hung)).await;
        cluster.impair(SICK, GrayFailure::StalledSyncs, FOREVER_MS).await;
        sleep_ms(8_000).await;
        assert_eq!(causes(cluster).await, [(SICK, DemotionCause::StalledDisk)]);
        assert!(records.wait_for_progress(Duration::from_secs(1)).await);
        let longest = records.history().latency(began.., 100).unwrap();
        assert!(longest <= Duration::from_secs(3), "{longest:?}");
        assert_nothing_lost(records).await;
    });
}

#[test]
fn a_new_controller_counts_the_time_for_which_a_broker_has_already_been_slow() {
    scenario_with_nodes(3, async |cluster| {
        let records = start(cluster).await;
        let first = controller(cluster).await;
        cluster.slow_down_database(first, 200, FOREVER_MS).await;
        sleep_ms(1_500).await;
        cluster.impair(SICK, GrayFailure::SlowSyncs(200), FOREVER_MS).await;
        let began = Stopwatch::start();
        eventually("another node leads", async || controller(cluster).await != first).await;
        assert_eq!(causes(cluster).await, [], "the first controller has not decided");
        eventually("the broker is demoted", async || !causes(cluster).await.is_empty()).await;
        began.assert_ms(4_000..=7_000);
        assert_nothing_lost(records).await;
    });
}
