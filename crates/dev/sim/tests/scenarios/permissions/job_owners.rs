//! Schedules and delay topics need the permissions and quotas of their owners.

use access::{
    Operation, ResourceType,
    quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue},
};
use http::{HeaderValue, Method, header};
use http_api::quotas::AlterQuotasRequest;
use metadata_client::{HttpClient, HttpRequest, api};
use serde_json::{Value, json};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use super::{add_alice, alter_acls, rule, start};
use crate::support::BrokerFixture;

const MAIL: &str = "/api/v1/queues/mail";
const SCHEDULE: &str = "/api/v1/queues/mail/schedules/s";
const DELAY_QUEUE: &str = "/api/v1/queues/orders";

/// Starts a broker whose clients may do everything with topics.
async fn start_open(cluster: &SimCluster) -> BrokerFixture {
    add_alice(cluster).await;
    alter_acls(cluster, vec![rule("*", Operation::All, ResourceType::Topic, "*")], None).await;
    start(cluster).await
}

async fn put_as_alice(broker: &BrokerFixture, path: &str, body: &Value) {
    send_as_alice(broker, Method::PUT, path, body).await;
}

pub(super) async fn send_as_alice(broker: &BrokerFixture, method: Method, path: &str, body: &Value) -> Value {
    let mut request = HttpRequest::new(method, format!("{}{path}", broker.url()));
    request.headers.push((header::AUTHORIZATION, HeaderValue::from_static("Basic YWxpY2U6cGVuY2ls")));
    request.body = Some(body.to_string().into());
    let response = HttpClient::default().send(request).await.unwrap();
    assert_eq!(response.status, 200, "{:?}", response.body);
    response.json().unwrap()
}

async fn get(broker: &BrokerFixture, path: &str) -> Value {
    broker.get(path).await.json().unwrap()
}

fn is_paused(work: &Value, reason: &str) -> bool {
    work["pauseReason"].as_str().is_some_and(|found| found.contains(reason))
}

#[test]
fn a_schedule_follows_the_quota_of_its_owner_and_pauses_when_she_is_deleted() {
    scenario(async |cluster| {
        let entity =
            QuotaEntity { user: Some(QuotaTarget::Named("alice".to_owned())), ..QuotaEntity::default() };
        let limits = [(QuotaKey::ProducerByteRate, Some(QuotaValue::new(1_024.0).unwrap()))].into();
        cluster.call(api::alter_quotas(&AlterQuotasRequest { entity, limits })).await;
        let broker = start_open(cluster).await;
        let schedule = json!({"everyMs": 1_000, "body": "x".repeat(5_000)});
        put_as_alice(&broker, MAIL, &json!({})).await;
        put_as_alice(&broker, SCHEDULE, &schedule).await;
        let ready = async || get(&broker, MAIL).await["ready"].as_u64().unwrap();
        let listed = async || get(&broker, &format!("{MAIL}/schedules")).await[0].clone();
        sleep_ms(20_000).await;
        assert_eq!(ready().await, 2, "each run writes 10 kB");
        assert!(is_paused(&listed().await, "producer_byte_rate"));

        cluster.call(api::delete_user("alice")).await;
        eventually("the schedule pauses", async || is_paused(&listed().await, "User:alice was deleted"))
            .await;
        let before = ready().await;
        sleep_ms(30_000).await;
        assert_eq!(ready().await, before);
        assert_eq!(broker.put(SCHEDULE, schedule.to_string().into_bytes()).await.status, 200);
        eventually("the schedule continues", async || ready().await > before + 2).await;
    });
}

#[test]
fn a_delay_topic_keeps_its_records_while_its_owner_lacks_a_permission() {
    scenario(async |cluster| {
        let broker = start_open(cluster).await;
        put_as_alice(&broker, DELAY_QUEUE, &json!({"deliverTo": "payroll"})).await;
        let write = async |delay_ms: &str| {
            let record = json!({"value": "v", "headers": [{"key": "dmq-delay-ms", "value": delay_ms}]});
            let written = broker.post("/api/v1/topics/orders/records", &json!({"records": [record]})).await;
            assert_eq!(written.status, 200);
        };
        let queue = async || get(&broker, DELAY_QUEUE).await;
        write("30000").await;
        eventually("the record waits", async || queue().await["scheduled"] == 1).await;
        let mut denial = rule("alice", Operation::Write, ResourceType::Topic, "payroll");
        denial.permission = access::Permission::Deny;
        alter_acls(cluster, vec![denial], None).await;
        eventually("the queue pauses", async || is_paused(&queue().await, "lacks Write on topic `payroll`"))
            .await;
        write("0").await;
        sleep_ms(100_000).await;
        let target = "/api/v1/topics/payroll/partitions/0/records?offset=earliest";
        let delivered = async || get(&broker, target).await["highWatermark"].as_u64().unwrap();
        assert_eq!(delivered().await, 0);

        alter_acls(cluster, Vec::new(), Some(Operation::Write)).await;
        eventually("both records are delivered", async || queue().await["lastMinute"]["done"] == 2).await;
        assert_eq!((delivered().await, &queue().await["owner"]), (2, &json!("User:alice")));
    });
}
