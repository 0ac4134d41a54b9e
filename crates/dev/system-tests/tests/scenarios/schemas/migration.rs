//! Schemas move between two clusters with their ids. `tests/registries.rs` in `feature-state`
//! tests the peculiarities of other registries.

use metadata_client::{HttpClient, RegistryCallError, RegistryClient};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    mirrors::addresses,
    shell::{Shell, produce, run},
};

/// A cluster with one broker.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) shell: Shell,
    url: String,
    registry: RegistryClient,
}

/// Returns the body that registers a record without fields.
pub(super) fn record(name: &str) -> Value {
    json!({"schema": format!(r#"{{"type":"record","name":"{name}","fields":[]}}"#)})
}

impl Site {
    pub(super) async fn start() -> Self {
        let mut cluster =
            Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
        let shell = Shell::new(&mut cluster);
        let url = cluster.config().brokers[0].url.clone();
        let registry = RegistryClient::new(HttpClient::default(), [url.clone()]).with_retry_time(DEADLINE);
        Self { cluster, shell, url, registry }
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        self.registry.get(path).await.unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    pub(super) async fn put(&self, path: &str, body: Value) {
        self.registry.send::<Value>(Method::PUT, path, &body).await.unwrap();
    }

    pub(super) async fn delete(&self, path: &str) {
        self.registry.delete::<Value>(path).await.unwrap();
    }

    async fn try_register(&self, subject: &str, body: &Value) -> Result<i64, RegistryCallError> {
        let path = format!("/subjects/{subject}/versions");
        Ok(self.registry.send::<Value>(Method::POST, &path, body).await?["id"].as_i64().unwrap())
    }

    pub(super) async fn register(&self, subject: &str, body: &Value) -> i64 {
        self.try_register(subject, body).await.unwrap()
    }

    /// Returns all versions, and the live ones. It omits the times, which an export cannot set.
    pub(super) async fn versions(&self) -> [Value; 2] {
        let mut lists = [
            self.get("/schemas?deleted=true&subjectPrefix=:*:").await,
            self.get("/schemas?subjectPrefix=:*:").await,
        ];
        for version in lists.iter_mut().flat_map(|list| list.as_array_mut().unwrap()) {
            version["ts"].take();
        }
        lists
    }

    /// Registers the ids 1 to 3 in five versions, with a reference, a deletion and a context.
    pub(super) async fn fill(&self) {
        self.put("/config/orders-value", json!({"compatibility": "NONE"})).await;
        assert_eq!(self.register("z-money", &record("Money")).await, 1);
        self.register("orders-value", &record("First")).await;
        let order = r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}"#;
        let references = json!([{"name": "Money", "subject": "z-money", "version": 1}]);
        self.register("orders-value", &json!({"schema": order, "references": references})).await;
        self.delete("/subjects/orders-value/versions/1").await;
        assert_eq!(self.register("copy", &record("Money")).await, 1);
        assert_eq!(self.register(":.eu:orders-value", &record("Euro")).await, 1);
    }

    /// Runs a command that must fail, and returns all of its output.
    pub(super) async fn refuse(&self, args: &[&str]) -> String {
        let output = self.shell.run(args).await;
        assert_ne!(output.exit, 0, "{args:?}: {}", output.stderr);
        output.stdout + &output.stderr
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_and_an_export_keep_ids_and_write_nothing_after_a_conflict() {
    let (old, new) = tokio::join!(Site::start(), Site::start());
    old.fill().await;
    // Other registries have duplicates, and schemas that this one cannot parse.
    let duplicate = json!({"subject": "twin", "version": 4, "id": 7, "schema": record("Money")["schema"]});
    let broken = json!({"subject": "broken", "version": 1, "id": 8, "schema": "{"});
    let request = json!({"versions": [duplicate, broken]});
    old.registry.send::<Value>(Method::POST, "/api/v1/schemas/import", &request).await.unwrap();
    old.put("/mode", json!({"mode": "READONLY"})).await;

    let import = ["schema", "import", &old.url, "-o", "json"];
    assert_eq!(run(&new.shell, &[&import[..], &["--dry-run"]].concat()).await.json()["added"], 7);
    assert_eq!(new.get("/subjects").await, json!([]));
    let report = run(&new.shell, &import).await.json();
    assert_eq!((&report["added"], &report["unparsable"][0]["id"]), (&json!(7), &json!(8)), "{report}");
    assert_eq!(new.versions().await, old.versions().await);
    assert_eq!(new.get("/schemas/ids/8").await["schema"], "{");
    assert_eq!(new.get("/config/orders-value").await["compatibilityLevel"], "NONE");
    assert_eq!(run(&new.shell, &import).await.json()["unchanged"], 7);

    // The way back works although the old registry is read-only.
    assert_eq!(new.register("new", &record("New")).await, 9);
    new.register("orders-value", &record("Third")).await;
    new.delete("/subjects/orders-value/versions/3").await;
    new.put("/mode/new", json!({"mode": "READONLY"})).await;
    assert_eq!(run(&new.shell, &["schema", "export", &old.url, "-o", "json"]).await.json()["added"], 2);
    assert_eq!(old.versions().await, new.versions().await);
    assert_eq!(old.get("/mode/new?defaultToGlobal=true").await["mode"], "READONLY");
    old.put("/mode", json!({"mode": "READWRITE"})).await;
    assert_eq!(old.get("/mode/new?defaultToGlobal=true").await["mode"], "READWRITE");

    // Both registries assign the same two ids to different schemas.
    for name in ["A", "B"] {
        let id = old.register(&format!("old-{name}"), &record(&format!("Old{name}"))).await;
        assert_eq!(new.register(&format!("new-{name}"), &record(&format!("New{name}"))).await, id);
    }
    old.register("harmless", &record("Harmless")).await;
    let before = new.versions().await;
    let output = new.refuse(&["schema", "import", &old.url]).await;
    assert!(output.contains("conflict: `old-A`") && output.contains("conflict: `old-B`"), "{output}");
    assert_eq!(new.versions().await, before);
    run(&new.shell, &["schema", "import", &old.url, "--into-context", "old"]).await;
    let id = &old.get("/subjects/old-A/versions/1").await["id"];
    assert_eq!(
        new.get(&format!("/contexts/.old/schemas/ids/{id}")).await["schema"],
        record("OldA")["schema"]
    );

    let output = new.refuse(&["schema", "import", "http://user:secret@localhost:1"]).await;
    assert!(output.contains("basic.auth.user.info") && !output.contains("secret"), "{output}");
}

async fn start_mirror(old: &Site, new: &Site) {
    run(&old.shell, &["topic", "create", "orders", "-p", "1"]).await;
    produce(&old.shell, "orders", "a\n").await;
    run(&new.shell, &["mirror", "start", "old", "--from", &addresses(&old.cluster), "--schemas", &old.url])
        .await;
    assert_eq!(new.versions().await, old.versions().await);
    let refused = new.try_register("early", &record("Early")).await.unwrap_err();
    assert!(refused.code().is_some_and(|code| code.0 == 42205), "{refused}");
}

/// Waits until the state of the mirror's schemas meets a condition.
async fn wait_for_schemas(site: &Site, condition: impl Fn(&Value) -> bool) {
    eventually("the mirror reports its schemas", 4 * DEADLINE, async || {
        let status = run(&site.shell, &["mirror", "status", "old", "-o", "json"]).await.json();
        if condition(&status[0]["schemas"]) { Ok(()) } else { Err(status) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirrored_registry_follows_its_source_until_the_promotion() {
    let (old, new) = tokio::join!(Site::start(), Site::start());
    old.fill().await;
    start_mirror(&old, &new).await;
    assert_eq!(new.register("copy", &record("Money")).await, 1, "producers find their schemas");
    old.register("later", &record("Later")).await;
    wait_for_schemas(&new, |schemas| schemas["versions"] == 6).await;
    assert_eq!(new.versions().await, old.versions().await);

    // The promotion itself copies the last changes, apart from permanent deletions.
    run(&new.shell, &["mirror", "stop", "old"]).await;
    let promote = ["mirror", "promote", "old", "--schemas"];
    assert!(new.refuse(&promote).await.contains("READONLY"));
    let last = old.register("last", &record("Last")).await;
    old.delete("/subjects/later").await;
    old.delete("/subjects/orders-value/versions/1?permanent=true").await;
    old.put("/mode", json!({"mode": "READONLY"})).await;
    assert!(new.refuse(&promote).await.contains("/mode/:.eu:"), "each context has its own mode");
    old.put("/mode/:.eu:", json!({"mode": "READONLY"})).await;
    run(&new.shell, &promote).await;
    assert_eq!(new.versions().await[1], old.versions().await[1]);
    assert_eq!(new.get("/schemas/ids/2").await["schema"], record("First")["schema"]);
    assert_eq!(new.register("first", &record("Own")).await, last + 100_001);
    assert_eq!(new.register(":.eu:first", &record("Own")).await, 100_002);
    wait_for_schemas(&new, |schemas| schemas["promoted"] == true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mirror_reports_conflicts_and_releases_the_registry_when_it_is_deleted() {
    let (old, new) = tokio::join!(Site::start(), Site::start());
    old.register("reused", &record("First")).await;
    start_mirror(&old, &new).await;
    old.delete("/subjects/reused").await;
    old.delete("/subjects/reused?permanent=true").await;
    old.register("reused", &record("Second")).await;
    wait_for_schemas(&new, |schemas| schemas["error"].as_str().is_some_and(|it| it.contains("`reused`")))
        .await;
    assert_eq!(new.get("/schemas/ids/1").await["schema"], record("First")["schema"]);

    run(&new.shell, &["mirror", "stop", "old", "--delete"]).await;
    assert_eq!(new.register("own", &record("Own")).await, 100_002);

    // An interrupted start leaves only the name in the registry.
    new.put("/api/v1/schemas/mirror", json!({"mirror": "lost"})).await;
    run(&new.shell, &["mirror", "stop", "lost", "--delete"]).await;
    assert_eq!(new.get("/api/v1/schemas/mirror").await["mirror"], Value::Null);
}
