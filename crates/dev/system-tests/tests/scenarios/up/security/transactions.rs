//! Transactions in a secure cluster. Brokers confirm and end them over connections that identify
//! both sides with certificates.

use local_cluster::wait_for;

use crate::up::{DEADLINE, SecureCluster, stderr};

const RECORDS: &str = r#"{"topics": [
    {"topic": "orders", "records": [{"value": "x"}]},
    {"topic": "payments", "records": [{"value": "x"}]}]}"#;

pub(super) async fn write_to_several_topics(cluster: &SecureCluster) {
    for topic in ["orders", "payments"] {
        cluster.admin(&["topic", "create", topic, "--partitions", "1"]).await;
    }
    let added = cluster.admin(&["user", "add", "bob"]).await;
    let login = format!("bob:{}", added["password"].as_str().unwrap());
    let request = ["-u", login.as_str(), "-H", "content-type: application/json", "-d", RECORDS];
    // Brokers receive changes of users and permissions with a short delay.
    let expect = async |expected: &str| {
        let condition = format!("the response has the status {expected}");
        let responded = wait_for(&condition, DEADLINE, async || {
            let status = cluster.request("/api/v1/transactions", &request).await;
            if status == expected { Ok(()) } else { Err(status) }
        });
        responded.await.unwrap();
    };
    cluster.admin(&["allow", "bob", "produce", "orders"]).await;
    expect("403").await;
    cluster.admin(&["allow", "bob", "produce", "payments"]).await;
    expect("200").await;
    for topic in ["orders", "payments"] {
        let committed = wait_for("the record is visible", DEADLINE, async || {
            let args = ["consume", topic, "--read-committed"];
            let output = cluster.run(testkit::dmq(), &args, "").await;
            if output.stdout == b"x\n" { Ok(()) } else { Err(stderr(&output)) }
        });
        committed.await.unwrap();
    }
    let listed = cluster.admin(&["transaction", "list"]).await;
    assert!(listed[0]["transactionalId"].as_str().unwrap().starts_with("rest-"), "{listed}");
}
