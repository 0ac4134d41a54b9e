//! A broker that coordinates consumer groups.

use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeGroupsRequest, FindCoordinatorRequest, IncrementalAlterConfigsRequest,
        incremental_alter_configs::{AlterConfigsResource, AlterableConfig},
    },
};
use serde_json::Value;
use sim::{SimCluster, eventually};

use super::{
    BrokerFixture,
    kafka::{Client, start},
};

/// Settings of most tests: the first rebalance of a group starts without a delay.
pub(crate) const NO_REBALANCE_DELAY: &[&str] =
    &["group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=3"];

/// `ConfigResource.Type` of groups.
const GROUP: i8 = 32;

/// With this number of group ids, every partition of `__consumer_offsets` is likely to have at
/// least one group.
const GROUPS: usize = 40;

/// Starts a broker that coordinates all groups and has a topic `orders` with two partitions.
pub(crate) async fn start_coordinator(cluster: &SimCluster, config: &[&str]) -> BrokerFixture {
    let broker = start(cluster, config).await;
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    eventually("the broker coordinates all groups", async || {
        let mut client = Client::new(&broker).await;
        let found = client.call(6, &find).await;
        let groups = ["g".to_owned(), "h".to_owned()].into_iter();
        let groups = groups.chain((0..GROUPS).map(|n| format!("group-{n}"))).collect();
        let describe = DescribeGroupsRequest { groups, ..Default::default() };
        found.coordinators[0].node_id == 101
            && client.call(5, &describe).await.groups.iter().all(|group| group.error_code.is_none())
    })
    .await;
    broker
}

/// Sends a request about group `g` to the REST API. It must succeed.
pub(crate) async fn post_to_group(broker: &BrokerFixture, path: &str, request: Value) -> Value {
    let response = broker.post(&format!("/api/v1/groups/g/{path}"), &request).await;
    let body: Value = response.json().unwrap();
    assert_eq!(response.status, 200, "{body}");
    body
}

/// Changes a setting of group `g`.
pub(crate) async fn set_group_config(broker: &BrokerFixture, name: &str, value: &str) {
    set_group_config_with(&mut Client::new(broker).await, name, value).await;
}

/// Changes a setting of group `g` as the user of a connection.
pub(crate) async fn set_group_config_with(client: &mut Client, name: &str, value: &str) {
    let config =
        AlterableConfig { name: name.into(), value: Some(value.into()), ..AlterableConfig::default() };
    let resource =
        AlterConfigsResource { resource_type: GROUP, resource_name: "g".into(), configs: vec![config] };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        ..IncrementalAlterConfigsRequest::default()
    };
    let response = client.call(1, &request).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
}

/// Changes a bit in the first batch of a replica, such as `__jobs-0`. Broker 101 must not run.
pub(crate) async fn damage_log(cluster: &SimCluster, replica: &str) {
    cluster.damage_log(101, &format!("{replica}/00000000000000000000.log"), 70).await;
}

/// Waits until a readiness check reports a partition that cannot be loaded. Returns its detail.
pub(crate) async fn load_error(broker: &BrokerFixture, check: &str) -> String {
    let mut detail = String::new();
    eventually("the readiness check reports the error", async || {
        let readiness = broker.readiness().await;
        detail = readiness.checks.into_iter().find(|found| found.name == check).unwrap().detail;
        detail.contains("cannot be loaded")
    })
    .await;
    detail
}
