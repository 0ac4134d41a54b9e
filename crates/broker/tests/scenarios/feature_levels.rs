//! A broker in a cluster that an older version has created.

use std::net::TcpStream;

use broker::Settings;
use common::{ListenerName, MetadataVersion};
use kafka_wire::{
    ErrorCode,
    messages::{
        DescribeClusterRequest, FindCoordinatorRequest, IncrementalAlterConfigsRequest, MetadataRequest,
        incremental_alter_configs::{AlterConfigsResource, AlterableConfig},
    },
};
use metadata_core::{
    Command, Event,
    command::{GROUP_CONFIGS_LEVEL, LISTENERS_LEVEL, TRANSACTIONS_LEVEL},
};
use settings::services_json::ListenerEntry;
use tempfile::TempDir;

use crate::support::{BrokerFixture, Quorum, eventually, kafka::Client};

/// The values of `ConfigResource.Type`.
const BROKER: i8 = 4;
const GROUP: i8 = 32;

/// Starts a cluster with this feature level.
async fn start(level: u16, listeners: Vec<ListenerEntry>) -> (Quorum, TempDir, BrokerFixture) {
    let quorum = Quorum::start(1).await;
    quorum.state().metadata.evolve(MetadataVersion(0), &Event::FeatureLevelChanged { level });
    let dir = tempfile::tempdir().unwrap();
    let settings = Settings { listeners, ..BrokerFixture::settings(quorum.urls(), dir.path()) };
    let broker = BrokerFixture::start_ready(settings).await;
    (quorum, dir, broker)
}

fn raise_level(quorum: &Quorum, level: u16) {
    quorum.apply(Command::SetFeatureLevel { level, level_max: level }).result.unwrap();
}

/// The addresses of the brokers in the responses to a client of `address`.
fn broker_addresses(address: &str) -> Vec<String> {
    let mut client = Client::at(address);
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    let listed = client.call(12, &request).brokers.into_iter();
    let listed: Vec<String> = listed.map(|it| format!("{}:{}", it.host, it.port)).collect();
    let described = client.call(0, &DescribeClusterRequest::default()).brokers.into_iter();
    assert_eq!(described.map(|it| format!("{}:{}", it.host, it.port)).collect::<Vec<_>>(), listed);
    listed
}

#[tokio::test(flavor = "multi_thread")]
async fn further_listeners_open_when_the_feature_level_allows_them() {
    let name = |name| ListenerName::new(name).unwrap();
    let listeners = vec![
        ListenerEntry { name: name("INTERNAL"), ..BrokerFixture::listener() },
        ListenerEntry {
            name: name("EXTERNAL"),
            advertised_host: "example.com".to_owned(),
            advertised_port: 443,
            ..BrokerFixture::listener()
        },
    ];
    let (quorum, _dir, broker) = start(LISTENERS_LEVEL - 1, listeners).await;
    let [internal, external] = broker.kafka_addresses().try_into().unwrap();
    assert_eq!(broker_addresses(&internal), std::slice::from_ref(&internal));
    assert!(TcpStream::connect(&external).is_err());

    raise_level(&quorum, LISTENERS_LEVEL);
    eventually("the second listener is open", async || TcpStream::connect(&external).is_ok()).await;
    assert_eq!(broker_addresses(&external), ["example.com:443"]);
    assert_eq!(broker_addresses(&internal), [internal]);
    broker.stop().await.unwrap();
}

/// In a cluster with older brokers, clients fail immediately instead of waiting for a coordinator.
#[tokio::test(flavor = "multi_thread")]
async fn transactions_need_a_feature_level() {
    let (_quorum, _dir, broker) = start(TRANSACTIONS_LEVEL - 1, vec![BrokerFixture::listener()]).await;
    let mut client = Client::new(&broker);
    let several =
        FindCoordinatorRequest { key_type: 1, coordinator_keys: vec!["t".into()], ..Default::default() };
    let one = FindCoordinatorRequest { key_type: 1, key: "t".into(), ..Default::default() };
    let refused = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    assert_eq!(client.call(6, &several).coordinators[0].error_code, refused);
    assert_eq!(client.call(2, &one).error_code, refused);
    broker.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn group_settings_require_a_feature_level() {
    let (quorum, _dir, broker) = start(1, vec![BrokerFixture::listener()]).await;
    let set = |resource_type, resource: &str, name: &str, value: &str| {
        let config = AlterableConfig { name: name.into(), value: Some(value.into()), ..Default::default() };
        let resource =
            AlterConfigsResource { resource_type, resource_name: resource.into(), configs: vec![config] };
        let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false };
        let result = Client::new(&broker).call(1, &request).responses.remove(0);
        (result.error_code, result.error_message.unwrap_or_default())
    };
    let set_session = || set(GROUP, "billing", "consumer.session.timeout.ms", "50000");
    let (code, message) = set_session();
    assert_eq!(code, ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(message, "group settings require `dmq.feature.level` 2; the current level is 1");
    let (code, message) = set(BROKER, "", "group.consumer.min.session.timeout.ms", "6000");
    assert!(code == ErrorCode::INVALID_REQUEST && message.contains("unknown broker setting"), "{message}");

    raise_level(&quorum, GROUP_CONFIGS_LEVEL);
    eventually("the broker knows the new level", async || set_session().0.is_none()).await;
    broker.stop().await.unwrap();
}
