//! Schemas that take far more memory in use than as text do not end a broker.

use lab::attack::MEMORY_LIMIT_BYTES;
use serde_json::{Value, json};
use testkit::MemoryLimit;

use super::{
    EXISTING,
    cluster::{SecureCluster, Sender},
};

#[tokio::test]
async fn patterns_and_rule_sets_stay_within_the_memory_limit_in_a_cgroup() {
    let limit = MemoryLimit::new(MEMORY_LIMIT_BYTES);
    let cluster = SecureCluster::start_with(|spec| spec.program = limit.dmq().to_owned()).await;
    let send = async |method, path: &str, body: Option<Value>, expected: u16| {
        let port = cluster.broker_port();
        let (status, text) = cluster.send(port, Sender::Administrator, method, path, body.as_ref()).await;
        assert_eq!(status, expected, "{path}: {text:.300}");
        text
    };

    // With many separate ranges, each pattern would fill a search cache of 2 MiB.
    let class = (1..128_u8).step_by(2).map(char::from).filter(|it| !r"a\]^-[".contains(*it));
    let class: String = class.collect();
    let patterns = (0..550).map(|number| json!({"pattern": format!("a[ab]{{12}}[{class}]{number}")}));
    let schema = json!({"properties": {"text": {"anyOf": patterns.collect::<Value>()}}}).to_string();
    let body = json!({"schemaType": "JSON", "schema": schema});
    send("POST", "/subjects/patterns/versions", Some(body), 200).await;
    let bits: Vec<_> = (0..160_u32).map(|it| format!("{:016b}", it * 40_503 % 65_536)).collect();
    let text = bits.concat().replace('0', "a").replace('1', "b");
    let record = json!({"value": {"text": text, "padding": "x".repeat(400_000)}});
    let body = json!({"valueSchema": "patterns", "records": [record]});
    let refusal = send("POST", &format!("/api/v1/topics/{}/records", EXISTING.topic), Some(body), 400).await;
    assert!(refusal.contains("INVALID_RECORD"), "{refusal}");

    // As a tree, each of these rule sets takes 4 MiB.
    let rule = json!({"name": "a", "type": "CEL", "padding": vec![json!({"a": 0}); 6_000]});
    let body = json!({"schema": "\"int\"", "ruleSet": {"domainRules": [rule]}});
    for number in 0..200 {
        send("POST", &format!("/subjects/rules-{number}/versions"), Some(body.clone()), 200).await;
    }
    let list = send("GET", "/schemas?subjectPrefix=rules-", None, 200).await;
    assert_eq!(list.matches("domainRules").count(), 200);
    limit.assert_respected("with large schemas");
}
