//! Tasks of application developers that involve several topics, jobs or keys.

use serde_json::{Value, json};

use crate::shell::{CommandOutput, Shell, produce, run};

pub(super) async fn run_tasks(shell: &Shell) {
    topics_like_another(shell).await;
    several_topics(shell).await;
    deleted_offsets(shell).await;
    limited_workers(shell).await;
    deleted_prefix(shell).await;
    client_settings(shell).await;
}

/// Runs a command that succeeds.
async fn succeed(shell: &Shell, command: &str) -> CommandOutput {
    run(shell, &command.split(' ').collect::<Vec<_>>()).await
}

/// Runs a command that fails with this exit code and message.
async fn fail(shell: &Shell, command: &str, exit: i32, message: &str) {
    let output = shell.run(&command.split(' ').collect::<Vec<_>>()).await;
    assert!(output.exit == exit && output.stderr.contains(message), "{command}: {}", output.stderr);
}

/// Creates the topics `eu` and `eu-2`.
async fn topics_like_another(shell: &Shell) {
    succeed(shell, "topic create eu -p 2 --retention 1h -c segment.ms=1d").await;
    let topic = succeed(shell, "topic create eu-2 --like eu --retention 2h -o json").await.json();
    assert_eq!(topic["numPartitions"], 2);
    assert_eq!(topic["configs"], json!({"retention.ms": "7200000", "segment.ms": "86400000"}));
}

async fn several_topics(shell: &Shell) {
    produce(shell, "eu", "a\n").await;
    produce(shell, "eu-2", "b\n").await;
    for topics in
        ["eu,eu-2,eu", "--regex eu.*", "eu,eu-2 --tail 2", "eu,eu-2 -f -n 2", "eu,eu-2 --group both"]
    {
        let read = succeed(shell, &format!("consume {topics} --format %t:%s\\n")).await;
        assert_eq!(read.sorted(), ["eu-2:b", "eu:a"], "{topics}");
    }
    assert_eq!(succeed(shell, "consume eu,eu-2 --group both").await.stdout, "");
    assert_eq!(succeed(shell, "consume --regex e.").await.stdout, "a\n", "the whole name must match");
    fail(shell, "consume --regex .*consumer_offsets", 1, "no topic matches").await;
}

/// The group `both` reads a topic again when it has lost its offsets there.
async fn deleted_offsets(shell: &Shell) {
    succeed(shell, "group delete-offsets both --topic eu").await;
    assert_eq!(succeed(shell, "consume eu,eu-2 --group both").await.stdout, "");
    succeed(shell, "group delete-offsets both --topic eu --execute").await;
    fail(shell, "group delete-offsets both --topic eu", 1, "has no offsets").await;
    assert_eq!(succeed(shell, "consume eu,eu-2 --group both").await.stdout, "a\n");
}

async fn limited_workers(shell: &Shell) {
    succeed(shell, "job queue mail --create --max-attempts 1").await;
    for id in ["a", "b", "c", "d"] {
        succeed(shell, &format!("job add mail x --id {id}")).await;
    }
    succeed(shell, "job work mail --once -- true").await;
    succeed(shell, "job wait mail a").await;
    assert_eq!(succeed(shell, "job work mail --max-jobs 2 -j 4 -- cat").await.stdout, "xx");
    fail(shell, "job wait mail --timeout 3s", 1, "1 ready, 0 scheduled, 0 taken").await;
    succeed(shell, "job work mail --once -- false").await;
    fail(shell, "job wait mail d", 1, "job `d` is dead").await;
    assert!(succeed(shell, "job wait mail").await.stderr.contains("except 1 dead job"));
}

/// There are more keys than fit into one batch.
async fn deleted_prefix(shell: &Shell) {
    for numbers in [0..100, 100..200] {
        let puts: Vec<Value> =
            numbers.map(|n| json!({"put": {"key": format!("app/{n}"), "value": n}})).collect();
        let written = shell.run_with_input(&["kv", "batch"], &json!({"do": puts}).to_string()).await;
        assert_eq!(written.exit, 0, "{}", written.stderr);
    }
    succeed(shell, "kv put apple 1").await;
    fail(shell, "kv delete apple --dry-run", 2, "needs --prefix").await;
    assert_eq!(shell.run(&["kv", "delete", "--prefix", "", "--execute"]).await.exit, 2);
    succeed(shell, "kv delete --prefix app/").await;
    for (prefix, message) in [("app/", "deleted 200 keys"), ("app", "deleted 1 key")] {
        let deleted = succeed(shell, &format!("kv delete --prefix {prefix} --execute")).await;
        assert!(deleted.stderr.contains(message), "{}", deleted.stderr);
    }
}

async fn client_settings(shell: &Shell) {
    let properties = succeed(shell, "client-config").await.stdout;
    let (brokers, registry) = properties.trim().split_once("\nschema.registry.url=").unwrap();
    let brokers = brokers.strip_prefix("bootstrap.servers=").unwrap();
    let types = reqwest::get(format!("{}/schemas/types", registry.split(',').next().unwrap())).await.unwrap();
    assert_eq!(types.status(), 200);
    assert_eq!(succeed(shell, &format!("consume eu --bootstrap {brokers}")).await.stdout, "a\n");
    let variables = succeed(shell, "client-config env --user ann -o json").await.json();
    assert_eq!(variables["KAFKA_BOOTSTRAP_SERVERS"], brokers);
    assert_eq!(variables["SCHEMA_REGISTRY_URL"], registry);
    assert_eq!(variables["KAFKA_SASL_USERNAME"], "ann");
}
