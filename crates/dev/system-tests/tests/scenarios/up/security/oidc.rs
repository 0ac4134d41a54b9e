//! Users log in with the tokens of an identity provider, over REST and with Kafka's OAUTHBEARER.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use kafka_wire::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use serde_json::json;
use settings::services_json::{ClusterConfig, OidcConfig};
use testkit::identity_provider::{AUDIENCE, IdentityProvider};
use transport::WebConnector;

use super::audit::wait_for_entry;
use crate::{
    kafka_connection::KafkaConnection,
    up::{SecureCluster, TestDirectory, stderr},
};

fn directory_for(provider: &IdentityProvider) -> TestDirectory {
    let directory = TestDirectory::new();
    let text = std::fs::read_to_string(directory.services()).unwrap();
    let mut config = ClusterConfig::parse(&text).unwrap();
    config.security.oidc = Some(OidcConfig {
        issuer: provider.url().to_owned(),
        audience: AUDIENCE.to_owned(),
        user_claim: "sub".to_owned(),
        groups_claim: "realm_access.roles".to_owned(),
    });
    std::fs::write(directory.services(), config.to_json()).unwrap();
    directory
}

/// Starts a secure cluster that accepts the tokens of `provider`.
pub(super) async fn start(provider: &IdentityProvider, args: &[&str]) -> SecureCluster {
    let directory = directory_for(provider);
    let ca_file = directory.path().join("data/security/oidc-ca.crt");
    let authority = std::fs::read_to_string(provider.server().ca_file()).unwrap();
    certificates::write(&ca_file, &authority, 0o644).unwrap();
    SecureCluster::start_in(directory, args).await
}

#[tokio::test]
async fn keys_are_fetched_through_a_proxy_with_the_cas_of_the_system() {
    let provider = IdentityProvider::start_behind_proxy();
    let mut directory = directory_for(&provider);
    directory.variables = vec![
        ("HTTPS_PROXY", provider.server().proxy_url()),
        ("NO_PROXY", "localhost".to_owned()),
        ("SSL_CERT_FILE", provider.server().ca_file().display().to_string()),
    ];
    let cluster = SecureCluster::start_in(directory, &[]).await;
    cluster.admin(&["topic", "create", "orders", "--partitions", "1"]).await;
    cluster.admin(&["allow", "alice", "produce", "orders"]).await;
    let header = format!("Authorization: Bearer {}", provider.token("alice", &json!({})));
    cluster.expect_write("orders", &["-H", &header], "200").await;
}

#[tokio::test]
async fn tokens_of_an_identity_provider_log_in_over_rest() {
    let provider = IdentityProvider::start();
    let cluster = start(&provider, &[]).await;
    cluster.admin(&["topic", "create", "orders", "--partitions", "1"]).await;
    let expect = async |token: &str, status: &str| {
        let header = format!("Authorization: Bearer {token}");
        cluster.expect_write("orders", &["-H", &header], status).await;
    };
    let write = async |token: &str| {
        let header = format!("Authorization: Bearer {token}");
        cluster.write("orders", &["-H", &header]).await
    };
    let staff = json!({"realm_access": {"roles": ["staff"]}});
    expect(&provider.token("alice", &staff), "403").await;
    // The permission of a role, which is a group of the provider.
    cluster.admin(&["allow", "Role:staff", "produce", "orders"]).await;
    expect(&provider.token("alice", &staff), "200").await;
    expect(&provider.token("alice", &json!({})), "403").await;
    // A role that is stored in the cluster.
    cluster.admin(&["role", "add", "staff", "bob"]).await;
    expect(&provider.token("bob", &json!({})), "200").await;
    assert_eq!(cluster.admin(&["role", "list"]).await, json!({"Role:staff": ["bob"]}));
    cluster.admin(&["role", "remove", "staff", "bob"]).await;
    expect(&provider.token("bob", &json!({})), "403").await;

    for changes in [
        json!({"aud": "other"}),
        json!({"iss": "https://localhost"}),
        json!({"exp": 1_700_000_000}),
        json!({"exp": null}),
        json!({"sub": ""}),
    ] {
        let mut claims = staff.clone();
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        assert_eq!(write(&provider.token("alice", &claims)).await, "401", "{claims}");
    }
    // `{"alg":"none"}` and `{"sub":"admin"}`, without a signature.
    assert_eq!(write("eyJhbGciOiJub25lIn0.eyJzdWIiOiJhZG1pbiJ9.").await, "401");
    provider.replace_key("key-2");
    expect(&provider.token("alice", &staff), "200").await;
    assert_eq!(cluster.up.interrupt().await.0.code(), Some(0));
}

#[tokio::test]
async fn kafka_clients_log_in_with_oauthbearer() {
    let provider = IdentityProvider::start();
    let cluster = start(&provider, &[]).await;
    let address = cluster.up.view["brokers"][0]["kafka"].as_str().unwrap().to_owned();
    let mut client = connect(&cluster).await;
    let (error, lifetime_ms) = log_in(&mut client, &provider.token("alice", &json!({}))).await;
    assert_eq!(error, 0);
    assert!((200_000..=330_000).contains(&lifetime_ms), "{lifetime_ms}");
    // A client logs in again before its session ends (KIP-368), but only as the same user.
    assert_eq!(log_in(&mut client, &provider.token("alice", &json!({"exp": 4_000_000_000_u64}))).await.0, 0);
    // The server refuses a second repeated login within one second, so this needs a new connection.
    let mut client = connect(&cluster).await;
    assert_eq!(log_in(&mut client, &provider.token("alice", &json!({}))).await.0, 0);
    assert_eq!(log_in(&mut client, &provider.token("bob", &json!({}))).await.0, 58);

    wait_for_entry(&cluster, "LOGIN", "User:alice", "with an OIDC token").await;
    wait_for_entry(&cluster, "LOGIN_REFUSED", "unknown", "").await;

    // Tokens are accepted for 30 s after their expiry, so this one ends in 10 s.
    let mut client = connect(&cluster).await;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let (error, lifetime_ms) = log_in(&mut client, &provider.token("alice", &json!({"exp": now - 20}))).await;
    assert!(error == 0 && (1..=11_000).contains(&lifetime_ms), "{error} {lifetime_ms}");
    client.wait_for_end().await;

    // librdkafka creates an unsigned token for the administrator.
    let settings = [
        "security.protocol=sasl_ssl",
        "sasl.mechanisms=OAUTHBEARER",
        "enable.sasl.oauthbearer.unsecure.jwt=true",
        "sasl.oauthbearer.config=principal=admin",
        "ssl.ca.location=data/security/ca.crt",
    ];
    let settings = settings.iter().flat_map(|setting| ["-X", *setting]);
    let args: Vec<&str> = ["-b", &address, "-L", "-m", "5"].into_iter().chain(settings).collect();
    let refused = cluster.run("kcat", &args, "").await;
    assert!(!refused.status.success());
    assert!(stderr(&refused).to_lowercase().contains("authentication"), "{}", stderr(&refused));
    assert_eq!(cluster.up.interrupt().await.0.code(), Some(0));
}

pub(super) async fn connect(cluster: &SecureCluster) -> KafkaConnection {
    let (host, port) = cluster.kafka_address();
    let connector = WebConnector::new(&cluster.security_directory().join("ca.crt")).unwrap();
    KafkaConnection(connector.connect(&host, port).await.unwrap())
}

/// Logs in with a token. Returns the error code and the lifetime of the session.
pub(super) async fn log_in(client: &mut KafkaConnection, token: &str) -> (i16, i64) {
    let handshake = client.call(1, &SaslHandshakeRequest { mechanism: "OAUTHBEARER".into() }).await;
    assert_eq!(handshake.error_code, ErrorCode::NONE);
    let auth_bytes = format!("n,,\u{1}auth=Bearer {token}\u{1}\u{1}").into();
    let mut response = client.call(1, &SaslAuthenticateRequest { auth_bytes }).await;
    // After an invalid token, the server sends a reason and waits for another message.
    if String::from_utf8_lossy(&response.auth_bytes).contains("invalid_token") {
        let auth_bytes = Bytes::from_static(b"\x01");
        response = client.call(1, &SaslAuthenticateRequest { auth_bytes }).await;
    }
    (response.error_code.0, response.session_lifetime_ms)
}
