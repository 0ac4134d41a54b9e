//! Starts the clients of a plan.

use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    altered_files::replicas,
    cleanup, cluster, diagnosis,
    durability::SyncedRecords,
    features::Feature,
    groups, intruder, jobs, keys, operator,
    plan::Plan,
    quorum, records, schemas, streams,
    topic_client::TopicClient,
    topics,
    waiting::{dead_letters, delay_topic, schedule},
    workload::{Client, History},
};

/// Runs all clients. Some of them never end.
pub(crate) async fn run(plan: Plan, history: History, synced: SyncedRecords) {
    let urls: Vec<String> = (1..=plan.nodes).chain(plan.spare_node()).map(cluster::url).collect();
    // Each client has its own connections.
    let metadata =
        || MetadataClient::new(HttpClient::default(), urls.clone(), MetadataClientOptions::default());
    let brokers = || plan.broker_ids().collect::<Vec<u16>>();
    let mut clients = JoinSet::new();
    let client = || Client::new(metadata(), history.clone(), plan.pause_ms);
    (1..=plan.writers).for_each(|writer| drop(clients.spawn(client().write(writer))));
    (0..plan.readers).for_each(|_| drop(clients.spawn(client().read())));
    if plan.brokers > 0 {
        clients.spawn_local(records::write_and_read(metadata(), plan.clone(), history.clone(), synced));
        clients.spawn(topics::create_and_use(metadata(), brokers(), history.add_client("topics")));
    } else {
        let (plan, history) = (plan.clone(), history.clone());
        clients.spawn_local(async move { diagnosis::judge(&plan, &history, Instant::now(), None).await });
    }
    if plan.intruder {
        clients.spawn(intruder::attack(cluster::config(&plan).cluster_id, plan.nodes, brokers()));
    }
    if plan.operator {
        clients.spawn(operator::operate(metadata(), brokers(), history.add_client("operator")));
    }
    if let Some(nodes) = plan.replaced_node.zip(plan.spare_node()) {
        let voters = plan.final_nodes().collect();
        clients.spawn(quorum::replace_node(metadata(), nodes, voters, history.add_client("quorum")));
    }
    if plan.keys {
        let servers = plan.final_nodes().chain(brokers()).collect();
        clients.spawn(keys::read_and_write(servers, history.add_client("keys")));
    }
    if plan.jobs {
        clients.spawn(jobs::enqueue_and_work(brokers(), history.add_client("jobs"), plan.has_wrong_clocks()));
    }
    if plan.share_group {
        clients.spawn(groups::share(metadata(), brokers(), history.add_client("share group")));
    }
    if plan.groups {
        let group_history = history.add_client("consumer group");
        clients.spawn(groups::consume(metadata(), brokers(), group_history, plan.rolling_update));
        clients.spawn(groups::copy(metadata(), brokers(), history.add_client("transactions")));
    }
    let topic_client = |name| TopicClient::new(&plan, metadata(), history.add_client(name));
    if plan.has(Feature::Cleanup) {
        clients.spawn_local(topic_client("cleanup").run(cleanup::run));
    }
    if plan.has(Feature::DelayTopic) {
        clients.spawn_local(topic_client("delay topic").run(delay_topic::run));
    }
    if plan.has(Feature::DeadLetters) {
        clients.spawn_local(topic_client("dead letters").run(dead_letters::run));
    }
    if plan.has(Feature::Schedule) {
        clients.spawn_local(topic_client("schedule").run(schedule::run));
    }
    if plan.has(Feature::Schemas) {
        clients.spawn_local(topic_client("schemas").run(schemas::run));
    }
    if plan.has(Feature::Streams) {
        clients.spawn_local(topic_client("streams group").run(streams::run));
    }
    if plan.has(Feature::AlteredFiles) {
        clients.spawn_local(topic_client("replicas").run(replicas::run));
    }
    clients.join_all().await;
}
