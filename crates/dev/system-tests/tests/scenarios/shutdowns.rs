//! Brokers that receive SIGTERM at the same time stop one after the other. The scenarios of the
//! simulator check the times.

use std::collections::BTreeSet;

use common::BrokerId;
use metadata_client::{HttpClient, api};
use nix::sys::signal::Signal;
use testkit::{Cluster, DEADLINE, Storage, cluster::broker_name, eventually};

use crate::{commands::run, dmq, topic};

const PAIR: [BrokerId; 2] = [BrokerId(101), BrokerId(102)];

fn send_sigterm(cluster: &mut Cluster, broker: BrokerId) {
    cluster.local().process(&broker_name(broker)).unwrap().signal(Signal::SIGTERM).unwrap();
}

/// Waits until a process has ended without an error. Returns its name.
async fn next_exit(cluster: &mut Cluster) -> String {
    let (name, status) = tokio::time::timeout(DEADLINE, cluster.local().next_exit()).await.unwrap();
    assert!(status.success(), "{name}: {status}");
    name
}

/// Waits until a broker is ready and reports that its shutdown waits for `other`.
async fn wait_until_delayed(cluster: &Cluster, broker: BrokerId, other: BrokerId) {
    let url = &cluster.config().brokers.iter().find(|entry| entry.id == broker).unwrap().url;
    let reason = format!("wait until broker {other} is in sync");
    eventually("the broker delays its shutdown", DEADLINE, async || {
        let readiness = api::readyz().send(&HttpClient::default(), url).await.map_err(|it| it.to_string())?;
        let is_delayed = readiness.checks.iter().any(|check| check.detail.ends_with(&reason));
        if is_delayed { Ok(()) } else { Err(format!("{readiness:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_brokers_that_receive_sigterm_at_once_stop_one_after_the_other() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| {
        spec.nodes = 1;
        spec.variables.push(("DMQ_SHUTDOWN_WAIT_MS".to_owned(), "600000".to_owned()));
    })
    .await;
    cluster.client().call(&api::create_topic(&topic("orders", 3, 3))).await.unwrap();
    cluster.wait_until_in_sync("orders").await;
    for broker in PAIR {
        send_sigterm(&mut cluster, broker);
    }
    let is_in_order = next_exit(&mut cluster).await == broker_name(PAIR[0]);
    let [first, second] = if is_in_order { PAIR } else { [PAIR[1], PAIR[0]] };
    wait_until_delayed(&cluster, second, first).await;

    cluster.restart(&broker_name(first)).await;
    assert_eq!(next_exit(&mut cluster).await, broker_name(second));
    let partitions = cluster.client().call(&api::topic("orders")).await.unwrap().partitions;
    assert!(partitions.iter().all(|partition| partition.isr.contains(&first)), "{partitions:?}");

    // `can-stop --wait` returns when the second broker is back.
    let metadata = cluster.observer().urls().join(",");
    assert_eq!(run(&metadata, &["node", "can-stop", "103"]).await.exit, 1);
    let name = broker_name(second);
    let (output, ()) =
        tokio::join!(run(&metadata, &["node", "can-stop", "103", "--wait"]), cluster.restart(&name));
    assert!(output.exit == 0 && output.stdout.starts_with("broker 103 can be stopped"), "{}", output.stdout);

    // Another signal ends the wait, and the shutdown is still orderly.
    cluster.terminate(&broker_name(first)).await;
    send_sigterm(&mut cluster, second);
    wait_until_delayed(&cluster, second, first).await;
    // A signal right after the first one would count as a duplicate.
    let mut heartbeats = BTreeSet::new();
    eventually("a heartbeat interval has passed", DEADLINE, async || {
        heartbeats.insert(cluster.client().call(&api::broker(second)).await.unwrap().last_heartbeat);
        if heartbeats.len() > 2 { Ok(()) } else { Err(format!("{heartbeats:?}")) }
    })
    .await;
    send_sigterm(&mut cluster, second);
    assert_eq!(next_exit(&mut cluster).await, name);
}
