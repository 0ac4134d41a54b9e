//! Backups include the schemas, and ids keep their meaning after a restoration.

use backup::{
    Controllers,
    create::{CreateOptions, create},
    cut::Source,
};
use common::topic_name::SCHEMA_REGISTRY_TOPIC;
use feature_state::BACKUP_FEATURES;
use metadata_client::HttpClient;
use object_storage::ObjectStorage;
use serde_json::json;

use super::migration::{Site, record};
use crate::shell::{produce, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_ids_keep_their_meaning_and_later_ones_are_not_reused() {
    let (old, new) = tokio::join!(Site::start(), Site::start());
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    run(&old.shell, &["topic", "create", "orders", "-p", "1"]).await;
    produce(&old.shell, "orders", "a\n").await;
    old.fill().await;
    run(&old.shell, &["backup", "create", url]).await;
    // The second backup continues the first. Its highest id is known only as the next one.
    assert_eq!(old.register("purged", &record("Purged")).await, 4);
    old.delete("/subjects/purged").await;
    old.delete("/subjects/purged?permanent=true").await;
    run(&old.shell, &["backup", "create", url]).await;
    run(&old.shell, &["backup", "verify", url]).await;
    let backed_up = old.versions().await;
    assert_eq!(old.register("late", &record("Late")).await, 5);

    run(&new.shell, &["backup", "restore", url]).await;
    assert_eq!(new.versions().await, backed_up);
    assert_eq!(new.get("/config/orders-value").await["compatibilityLevel"], "NONE");
    assert_eq!(new.register("next", &record("Next")).await, 100_005);
    assert_eq!(new.register(":.eu:next", &record("Next")).await, 100_002);

    // In both clusters, a version that was deleted on purpose returns only for its records.
    for (site, next_id) in [(&old, 6), (&new, 100_006)] {
        site.delete("/subjects/orders-value").await;
        site.delete("/subjects/orders-value?permanent=true").await;
        let live = site.get("/subjects").await;
        run(&site.shell, &["backup", "restore", url, "--topic", "orders", "--as", "orders-old"]).await;
        assert_eq!(site.get("/subjects").await, live);
        assert_eq!(site.get("/subjects/orders-value/versions?deleted=true").await, json!([1, 2]));
        assert_eq!(site.register("again", &record("Again")).await, next_id);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_topic_brings_its_schemas_unless_their_ids_are_taken() {
    let (old, new) = tokio::join!(Site::start(), Site::start());
    let directory = tempfile::tempdir().unwrap();
    let url = directory.path().to_str().unwrap();
    run(&old.shell, &["topic", "create", "orders", "-p", "1"]).await;
    old.register("orders-value", &record("Order")).await;
    old.put("/config", json!({"compatibility": "NONE"})).await;
    run(&old.shell, &["backup", "create", url, "--topic", "orders"]).await;

    new.register("other", &record("Other")).await;
    new.register("kept", &record("Kept")).await;
    let restore = ["backup", "restore", url, "--topic", "orders"];
    let output = new.refuse(&restore).await;
    assert!(output.contains("`orders-value` version 1 (id 1)"), "{output}");
    new.refuse(&["topic", "describe", "orders"]).await;
    run(&new.shell, &[&restore[..], &["--as", "raw", "--no-schemas"]].concat()).await;
    assert_eq!(new.get("/subjects").await, json!(["kept", "other"]));

    new.delete("/subjects/other").await;
    new.delete("/subjects/other?permanent=true").await;
    run(&new.shell, &restore).await;
    assert_eq!(new.get("/subjects").await, json!(["kept", "orders-value"]));
    assert_eq!(new.get("/config").await["compatibilityLevel"], "BACKWARD", "it applies to `kept`");
}

/// The first registration creates the topic of the registry, and races with the backups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_record_in_a_backup_has_its_schema() {
    let site = Site::start().await;
    run(&site.shell, &["topic", "create", "orders", "-p", "1"]).await;
    let controllers = Controllers { metadata: site.cluster.client().clone(), http: HttpClient::default() };
    let source = Source::find(controllers).await.unwrap();
    let storage = ObjectStorage::from(testkit::simulated_storage());
    let write = async {
        for number in 0..10 {
            site.register(&format!("s{number}"), &record(&format!("R{number}"))).await;
            produce(&site.shell, "orders", "a\n").await;
        }
    };
    let back_up = async {
        loop {
            let manifest =
                create(BACKUP_FEATURES, &source, &storage, &CreateOptions::default()).await.unwrap().manifest;
            let end = |topic| manifest.topic(topic).map_or(0, |topic| topic.partitions[0].end.0);
            // A registration writes the next id, the schema and the version.
            assert!(end(SCHEMA_REGISTRY_TOPIC) >= 3 * end("orders"), "{manifest:?}");
            if end("orders") == 10 {
                return;
            }
        }
    };
    tokio::join!(write, back_up);
}
