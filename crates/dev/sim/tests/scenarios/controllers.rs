//! Metadata nodes that are paused or cut off.

use common::BrokerStatus;
use metadata_client::api;
use sim::{SimCluster, eventually, scenario_with_nodes, sleep_ms};

const NODES: [u16; 3] = [1, 2, 3];

async fn controller(cluster: &SimCluster) -> u16 {
    u16::try_from(cluster.call(api::controller()).await.controller_id.0).unwrap()
}

/// Raises the election timeout to 4.8 s with a pause of the followers. Returns the leader.
async fn slow_down(cluster: &SimCluster) -> u16 {
    let leader = controller(cluster).await;
    for follower in NODES.into_iter().filter(|node| *node != leader) {
        cluster.pause(follower, 1_100).await;
    }
    sleep_ms(1_500).await;
    assert_eq!(controller(cluster).await, leader);
    leader
}

/// A broken connection does not prove that the leader has ended, and neither does the silence that
/// a paused follower has caused itself.
#[test]
fn a_paused_or_crashed_follower_does_not_depose_the_leader() {
    scenario_with_nodes(3, async |cluster| {
        let leadership = async || {
            let controller = cluster.call(api::controller()).await;
            (controller.controller_id, controller.controller_term)
        };
        let before = leadership().await;
        let follower = u16::try_from(before.0.0 % 3 + 1).unwrap();
        for pause_ms in [250, 700, 12_000] {
            cluster.pause(follower, pause_ms).await;
            sleep_ms(pause_ms + 2_000).await;
            assert_eq!(leadership().await, before, "after a pause of {pause_ms} ms");
            cluster.crash(follower).await;
            sleep_ms(pause_ms).await;
            cluster.start(follower).await;
            cluster.wait_until_ready(follower).await;
            sleep_ms(2_000).await;
            assert_eq!(leadership().await, before, "after an absence of {pause_ms} ms");
        }
    });
}

#[test]
fn a_slow_leader_that_is_cut_off_fences_no_live_broker() {
    scenario_with_nodes(3, async |cluster| {
        cluster.start_brokers(&[101], &[]).await;
        let leader = slow_down(cluster).await;
        let version = cluster.call(api::latest_cluster()).await.version;
        cluster.isolate(leader).await;
        sleep_ms(3_600).await;
        cluster.heal().await;
        sleep_ms(5_000).await;
        assert_eq!(controller(cluster).await, leader, "the lease is longer than the session");
        assert_eq!(cluster.call(api::latest_cluster()).await.version, version);

        // Sessions still expire.
        cluster.isolate(101).await;
        eventually("the broker is OFFLINE", async || {
            cluster.call(api::brokers()).await[0].status == BrokerStatus::Offline
        })
        .await;
    });
}

#[test]
fn a_slow_leader_that_is_cut_off_ends_no_session_of_keys() {
    scenario_with_nodes(3, async |cluster| {
        let leader = slow_down(cluster).await;
        let session = cluster.call(api::kv::start_session(2_000)).await.session;
        cluster.isolate(leader).await;
        sleep_ms(3_000).await;
        cluster.heal().await;
        sleep_ms(500).await;
        assert_eq!(controller(cluster).await, leader, "the lease is longer than the session");
        cluster.call(api::kv::renew_session(session)).await;
    });
}

#[test]
fn healthy_followers_replace_a_leader_that_hardly_runs() {
    scenario_with_nodes(3, async |cluster| {
        let leader = slow_down(cluster).await;
        // The followers still wait for the leader during its first stall.
        cluster.pause(leader, 4_000).await;
        sleep_ms(4_020).await;
        cluster.pause(leader, 4_000).await;
        sleep_ms(1_000).await;
        assert_ne!(controller(cluster).await, leader);
    });
}
