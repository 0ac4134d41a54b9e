//! The slow requests of one user do not delay those of another.

use http::{HeaderName, HeaderValue, Method, header};
use metadata_client::{HttpClient, HttpRequest};
use sim::{Stopwatch, scenario, sleep_ms};
use uuid::Uuid;

use super::add_alice;
use crate::support::metadata::create_topic;

#[test]
fn a_rest_write_that_waits_for_a_follower_delays_no_other_user() {
    scenario(async |cluster| {
        add_alice(cluster).await;
        cluster.start_brokers(&[101, 102], &[]).await;
        create_topic(cluster, "slow", 1, &[101, 102]).await;
        create_topic(cluster, "fast", 1, &[101]).await;
        let write = async |topic: &str, key: Option<u128>| {
            let mut request =
                HttpRequest::new(Method::POST, format!("{}/api/v1/topics/{topic}/records", cluster.url(101)));
            if topic == "fast" {
                request
                    .headers
                    .push((header::AUTHORIZATION, HeaderValue::from_static("Basic YWxpY2U6cGVuY2ls")));
            }
            let key = key.map(|key| HeaderValue::try_from(Uuid::from_u128(key).to_string()).unwrap());
            request.headers.extend(key.map(|key| (HeaderName::from_static("idempotency-key"), key)));
            request.body = Some(r#"{"records": [{"value": "v"}]}"#.into());
            let started = Stopwatch::start();
            let response = HttpClient::default().send(request).await.unwrap();
            assert_eq!(response.status, 200, "{:?}", response.body);
            started.elapsed_ms()
        };
        for key in [None, Some(1)] {
            write("slow", None).await;
            write("fast", None).await;
            let write_after = async |ms, topic| {
                sleep_ms(ms).await;
                write(topic, key).await
            };
            let ((), slow_ms, fast_ms) =
                tokio::join!(cluster.pause(102, 1_500), write_after(50, "slow"), write_after(200, "fast"));
            assert!(slow_ms > 1_000 && fast_ms < 200, "{key:?}: {slow_ms} and {fast_ms} ms");
        }
    });
}
