//! Requests that wait for the key-value store through a broker.

use serde_json::Value;
use sim::{Stopwatch, scenario, sleep_ms};

use crate::support::{BrokerFixture, kafka::Client};

#[test]
fn streams_and_waits_do_not_delay_the_shutdown_of_a_broker() {
    scenario(async |cluster| {
        let broker = BrokerFixture::start(cluster, &[]).await;
        let key = "/api/v1/kv/keys/lock";
        let written: Value = broker.put(key, br#"{"value": 1}"#.to_vec()).await.json().unwrap();
        let mut stream = Client::at(&broker.rest_address()).await;
        stream.write_bytes(b"GET /api/v1/kv/stream HTTP/1.1\r\nhost: localhost\r\n\r\n").await;
        let poll = format!("{key}?afterRevision={}&maxWaitMs=30000", written["revision"]);
        let lock = br#"{"value": 2, "ifRevision": 0, "maxWaitMs": 30000}"#.to_vec();
        let stop = async {
            sleep_ms(500).await;
            let stopping = Stopwatch::start();
            broker.stop().await;
            stopping.assert_ms(0..=2_000);
        };
        let (polled, locked, ()) = tokio::join!(broker.get(&poll), broker.put(key, lock), stop);
        assert_eq!([polled.status, locked.status], [503, 504]);
        assert!(stream.read_text().await.contains("event: complete"));
    });
}
