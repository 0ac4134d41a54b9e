//! Settings files, and brokers that misbehave. `scripts/compat/mirror-secured` tests successful
//! logins.

use std::{fs, future::ready};

use kafka_wire::{
    ApiKey,
    messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeResponse},
};
use proptest::proptest;
use tempfile::NamedTempFile;

use super::*;
use crate::mock_broker::{MockBroker, MockResponse, ReceivedRequest};

const LOGIN: &str = "security.protocol=SASL_PLAINTEXT\nsasl.username=a\nsasl.password=hunter2\n";

fn cluster(address: &Address, settings: &str) -> (Arc<ForeignCluster>, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, format!("bootstrap.servers={address}\n{LOGIN}{settings}")).unwrap();
    (ForeignCluster::new(vec![address.clone()], Some(file.path().to_owned())), file)
}

#[test]
fn files_of_java_clients_are_read() {
    let text =
        "# note\r\n jaas = a.Module required \\\n  username='\\u00fc' \\\n password = \"a=;\\\\\" b\" id=7;";
    let options = properties::jaas_options(&properties::parse(text).unwrap()["jaas"]).unwrap();
    assert_eq!(options.into_values().collect::<Vec<_>>(), ["7", "a=;\" b", "ü"]);
    assert_eq!(properties::jaas_options("a.Module required;"), Some([].into()));
}

proptest! {
    #[test]
    fn no_text_causes_a_panic(text in "[au0ü=;'\"\\\\ \n]{0,30}") {
        drop(properties::parse(&text));
        drop(properties::jaas_options(&format!("a required {text};")));
    }
}

#[tokio::test]
async fn errors_name_the_problem_but_no_secret() {
    for (settings, expected) in [
        ("bootstrap.servers=other:1", "does not list source:9092"),
        ("sasl.password hunter2=", "line 5"),
        ("sasl.mechanism=GSSAPI", "set `sasl.mechanism`"),
        ("sasl.jaas.config=a required password=\"hunter2;", "does not have the form"),
        ("sasl.mechanism=PLAIN\nssl.ca.location=ca.crt", "has no effect with SASL_PLAINTEXT"),
        ("security.protocol=SSL\nssl.ca.location=/dev/zero", "not a regular file"),
        ("security.protocol=SSL\nssl.ca.location=missing.crt", "cannot read"),
        ("sasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=http://a", "https://"),
    ] {
        let (cluster, _file) = cluster(&Address::new("source", 9092), settings);
        let error = cluster.check().await.unwrap_err();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

/// Accepts each login for one millisecond, without knowing the password.
fn accept_all(request: &ReceivedRequest) -> MockResponse {
    match request.header.key {
        ApiKey::ApiVersions => {
            request.respond_versions(&[(ApiKey::SaslHandshake, 1), (ApiKey::SaslAuthenticate, 2)])
        }
        ApiKey::SaslHandshake => request.respond(&SaslHandshakeResponse::default()),
        _ => {
            let message = request.read::<SaslAuthenticateRequest>().auth_bytes;
            let nonce = std::str::from_utf8(&message).unwrap().strip_prefix("n,,n=a,r=");
            let reply =
                nonce.map_or_else(|| "v=AAAA".to_owned(), |nonce| format!("r={nonce}x,s=AAAA,i=4096"));
            request.respond(&SaslAuthenticateResponse {
                auth_bytes: reply.into(),
                session_lifetime_ms: 1,
                ..Default::default()
            })
        }
    }
}

#[tokio::test]
async fn a_broker_must_prove_that_it_knows_the_scram_password() {
    let broker = MockBroker::start(|request| ready(accept_all(&request))).await;
    let (cluster, _file) = cluster(&broker.address, "sasl.mechanism=SCRAM-SHA-512");
    let error = cluster.client(ClusterOptions::default()).any().await.unwrap_err().to_string();
    assert!(error.contains("has not proven"), "{error}");
}

#[tokio::test]
async fn a_connection_is_replaced_before_its_session_ends() {
    let broker = MockBroker::start(|request| ready(accept_all(&request))).await;
    let (cluster, _file) = cluster(&broker.address, "sasl.mechanism=PLAIN");
    let client = cluster.client(ClusterOptions::default());
    let first = client.any().await.unwrap();
    let is_replaced = async || !Arc::ptr_eq(&first, &client.any().await.unwrap());
    testkit::wait_until("the client logs in again", testkit::DEADLINE, is_replaced).await;
    assert!(!format!("{client:?}").contains("hunter2"));
}
