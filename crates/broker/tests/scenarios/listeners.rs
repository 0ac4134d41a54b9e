//! A broker with several listeners.

use std::net::TcpStream;

use broker::Settings;
use common::ListenerName;
use kafka_wire::messages::{DescribeClusterRequest, MetadataRequest};
use settings::services_json::ListenerEntry;

use crate::support::{BrokerFixture, Quorum, eventually, kafka::Client};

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
async fn each_listener_advertises_its_own_address() {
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
    let quorum = Quorum::start(1).await;
    let dir = tempfile::tempdir().unwrap();
    let settings = Settings { listeners, ..BrokerFixture::settings(quorum.urls(), dir.path()) };
    let broker = BrokerFixture::start_ready(settings).await;
    let [internal, external] = broker.kafka_addresses().try_into().unwrap();
    eventually("the second listener is open", async || TcpStream::connect(&external).is_ok()).await;
    assert_eq!(broker_addresses(&external), ["example.com:443"]);
    assert_eq!(broker_addresses(&internal), [internal]);
    broker.stop().await.unwrap();
}
