//! Reads and writes a server with the peculiarities of other schema registries.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "an error in a helper fails the test")]

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    extract::Query,
    http::{Method, StatusCode, Uri},
};
use feature_state::schemas::{ID_MARGIN, RegistryContent, SchemaRegistry, export};
use registry::ImportRequest;
use serde_json::{Value, from_value, json};
use tokio::net::TcpListener;

#[derive(Default)]
struct OtherRegistry {
    versions: Vec<Value>,
    /// Whether `/schemas` and `/contexts` exist. The first one never has deleted versions.
    has_lists: bool,
    /// The longest page. Without one, the server ignores `offset` and `limit`.
    page: Option<usize>,
    modes: BTreeMap<String, Value>,
    /// The id of a schema that the server refuses.
    refused_id: Option<i32>,
    /// A subject whose paths a proxy does not pass on.
    blocked: Option<&'static str>,
    requests: Vec<String>,
}

fn version(subject: &str, version: i32, id: i32) -> Value {
    json!({"subject": subject, "version": version, "id": id, "schema": format!("schema {id}")})
}

fn with(mut version: Value, field: &str, value: Value) -> Value {
    version[field] = value;
    version
}

fn reference(subject: &str, version: i32) -> Value {
    json!([{"name": "r", "subject": subject, "version": version}])
}

fn content(versions: &[Value]) -> RegistryContent {
    from_value::<ImportRequest>(json!({"versions": versions})).unwrap().into()
}

impl OtherRegistry {
    fn get(&self, path: &[&str], query: &BTreeMap<String, String>) -> Option<Value> {
        let is_set = |name: &str| query.get(name).is_some_and(|value| value == "true");
        let visible = self.versions.iter().filter(|it| is_set("deleted") || it["deleted"] != true);
        // Without a prefix, lists have only the default context.
        let is_listed = |it: &&Value| {
            let subject = it["subject"].as_str().unwrap();
            query.get("subjectPrefix").map_or_else(|| !subject.starts_with(':'), |it| subject.starts_with(it))
        };
        let page = |mut all: Vec<Value>| {
            all.dedup();
            let offset = self.page.map_or(0, |_| query["offset"].parse().unwrap());
            Some(all.into_iter().skip(offset).take(self.page.unwrap_or(usize::MAX)).collect())
        };
        match *path {
            ["subjects", subject, ..] if self.blocked == Some(subject) => None,
            ["contexts"] if self.has_lists => Some(json!([".", ".eu"])),
            ["schemas"] if self.has_lists => {
                page(visible.filter(is_listed).filter(|it| it["deleted"] != true).cloned().collect())
            }
            ["subjects"] => page(visible.filter(is_listed).map(|it| it["subject"].clone()).collect()),
            ["subjects", subject, "versions"] => {
                let numbers = visible.filter(|it| it["subject"] == subject).map(|it| it["version"].clone());
                Some(numbers.collect::<Value>()).filter(|numbers| *numbers != json!([]))
            }
            ["subjects", subject, "versions", number] => {
                let mut found = visible.filter(|it| it["subject"] == subject);
                let found = found.find(|it| it["version"] == number.parse::<i32>().unwrap());
                found.map(|it| with(it.clone(), "deleted", Value::Null))
            }
            ["config"] => Some(json!({"compatibilityLevel": "FULL", "defaultMetadata": {"a": 1}})),
            ["config", "normalized"] => Some(json!({"normalize": true})),
            ["mode", subject] => self.modes.get(subject).cloned(),
            _ => None,
        }
    }

    fn change(&mut self, method: &Method, path: &[&str], body: Value) -> Option<Value> {
        let is_importing = |subject| self.modes.get(subject).is_some_and(|it| it["mode"] == "IMPORT");
        match (method.as_str(), path) {
            ("PUT", ["mode", subject]) => drop(self.modes.insert((*subject).to_owned(), body)),
            ("DELETE", ["mode", subject]) => drop(self.modes.remove(*subject)),
            ("POST", ["subjects", subject, "versions"]) if is_importing(*subject) => {
                if self.refused_id.is_some_and(|id| body["id"] == id) {
                    return None;
                }
                self.versions.push(with(with(body, "subject", json!(subject)), "guid", Value::Null));
            }
            ("DELETE", ["subjects", subject, "versions", number]) => {
                let mut found = self.versions.iter_mut().filter(|it| it["subject"] == *subject);
                found.find(|it| it["version"] == number.parse::<i32>().unwrap())?["deleted"] = json!(true);
            }
            _ => return None,
        }
        Some(json!({}))
    }
}

/// Runs `test` with a client of the server.
async fn serve(other: OtherRegistry, test: impl AsyncFnOnce(&SchemaRegistry, &Mutex<OtherRegistry>)) {
    let other = Arc::new(Mutex::new(other));
    let state = Arc::clone(&other);
    let respond =
        move |method: Method, uri: Uri, Query(query): Query<BTreeMap<String, String>>, body: String| {
            let mut other = state.lock().unwrap();
            let path = uri.path().strip_prefix("/registry/").unwrap().replace("%3A", ":");
            other.requests.push(format!("{method} {path}"));
            let path: Vec<&str> = path.split('/').collect();
            let found = match method {
                Method::GET => other.get(&path, &query),
                _ => other.change(&method, &path, serde_json::from_str(&body).unwrap_or_default()),
            };
            let missing = json!({"error_code": 40401, "message": "not found"});
            std::future::ready(found.map(Json).ok_or((StatusCode::NOT_FOUND, Json(missing))))
        };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/registry/", listener.local_addr().unwrap());
    let client = SchemaRegistry::foreign(&url, None).await.unwrap();
    tokio::select! {
        result = axum::serve(listener, Router::new().fallback(respond)) => panic!("{result:?}"),
        () = test(&client, &other) => {}
    }
}

fn versions() -> Vec<Value> {
    vec![
        with(version("a", 1, 4), "references", reference("z", 2)),
        with(version("b", 1, 1), "deleted", json!(true)),
        version("b", 3, 1),
        with(version("b", 4, 5), "deleted", json!(true)),
        with(version("gone", 1, 6), "deleted", json!(true)),
        version("z", 1, 2),
        version("z", 2, 3),
    ]
}

#[tokio::test]
async fn all_versions_are_read_despite_short_pages_and_missing_routes() {
    for (has_lists, page) in [(true, Some(2)), (true, None), (false, Some(1)), (false, None)] {
        let mut versions = versions();
        versions.extend(has_lists.then(|| version(":.eu:a", 1, 1)));
        let expected = content(&versions);
        serve(
            OtherRegistry { versions, has_lists, page, ..OtherRegistry::default() },
            async |client, other| {
                let found = client.read_all().await.unwrap();
                assert_eq!(found.versions, expected.versions, "{has_lists} {page:?}");
                assert_eq!(
                    json!(found.settings[0]),
                    json!({"scope": ":.:", "config": {"compatibility": "FULL"}})
                );
                assert_eq!(found.warnings, ["`:.:`: setting `defaultMetadata` is not supported"]);
                let is_walked =
                    other.lock().unwrap().requests.contains(&"GET subjects/z/versions/1".to_owned());
                assert_eq!(is_walked, !has_lists);
            },
        )
        .await;
    }
}

#[tokio::test]
async fn a_mirror_reads_only_new_versions() {
    for has_lists in [true, false] {
        let mut versions = versions();
        let known = content(&versions).ids();
        // No list of live versions shows the referenced one.
        let new = [
            with(version("z", 3, 8), "references", reference("y", 1)),
            with(version("y", 1, 7), "deleted", json!(true)),
        ];
        versions.extend(new.clone());
        serve(OtherRegistry { versions, has_lists, ..OtherRegistry::default() }, async |client, other| {
            assert_eq!(client.read_new_versions(&known).await.unwrap().versions, content(&new).versions);
            let requests = &other.lock().unwrap().requests;
            assert!(!requests.contains(&"GET subjects/z/versions/1".to_owned()), "{requests:?}");
            assert_eq!(requests.contains(&"GET subjects/a/versions".to_owned()), !has_lists);
        })
        .await;
    }
}

#[tokio::test]
async fn an_export_writes_references_first_and_restores_the_modes_after_a_failure() {
    let modes = BTreeMap::from([("b".to_owned(), json!({"mode": "READONLY"}))]);
    let other = OtherRegistry { modes: modes.clone(), refused_id: Some(5), ..OtherRegistry::default() };
    serve(other, async |client, other| {
        let mut source = content(&versions());
        assert_eq!(export(client, &mut source, true).await.unwrap().added, 7);
        assert!(other.lock().unwrap().requests.iter().all(|request| request.starts_with("GET")));
        export(client, &mut source, false).await.unwrap_err();
        assert_eq!(other.lock().unwrap().modes, modes);

        other.lock().unwrap().refused_id = None;
        let report = export(client, &mut source, false).await.unwrap();
        assert_eq!((report.added, report.unchanged), (2, 5));
        assert_eq!(client.read_versions().await.unwrap().versions, source.versions);
        let other = other.lock().unwrap();
        assert_eq!(other.modes, modes);
        assert_eq!(
            other.versions.iter().map(|it| it["id"].clone()).collect::<Vec<_>>(),
            [2, 3, 4, 1, 1, 5, 6]
        );
    })
    .await;
}

#[tokio::test]
async fn an_export_with_conflicts_reports_all_and_writes_nothing() {
    let existing = vec![with(version("other", 1, 4), "schema", json!("another")), version("z", 1, 9)];
    serve(OtherRegistry { versions: existing.clone(), ..OtherRegistry::default() }, async |client, other| {
        let report = export(client, &mut content(&versions()), false).await.unwrap();
        assert_eq!(report.conflicts.iter().map(|it| it.id.0).collect::<Vec<_>>(), [4, 2]);
        assert_eq!(other.lock().unwrap().versions, existing);
    })
    .await;
}

#[tokio::test]
async fn an_export_lists_the_guids_that_the_target_has_not_kept() {
    let guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d";
    let mut source = content(&[with(version("a", 1, 1), "guid", json!(guid))]);
    serve(OtherRegistry::default(), async |client, _| {
        for added in [1, 0] {
            let report = export(client, &mut source, false).await.unwrap();
            assert_eq!(report.added, added);
            assert_eq!(report.changed_guids[0].reason, format!("the target has no GUID in place of {guid}"));
        }
    })
    .await;
}

#[tokio::test]
async fn an_export_sends_the_text_from_which_the_target_derives_the_guid() {
    let stored = |id, guid| {
        let text = "syntax = \"proto3\";\n\nmessage M {\n  map<bool, bool> m = 1;\n}\n";
        let protobuf = with(version("a", id, id), "schemaType", json!("PROTOBUF"));
        with(with(protobuf, "schema", json!(text)), "guid", json!(guid))
    };
    let mut source = content(&[
        stored(1, "b3b26330-92e3-7365-84f0-820c6a0092ed"),
        stored(2, "ae924350-6afa-2412-90bd-6d393d7c0a20"),
    ]);
    serve(OtherRegistry::default(), async |client, other| {
        export(client, &mut source, false).await.unwrap();
        let has_entry = |version: &Value| version["schema"].as_str().unwrap().contains("message MEntry");
        assert_eq!(other.lock().unwrap().versions.iter().map(has_entry).collect::<Vec<_>>(), [false, true]);
    })
    .await;
}

#[tokio::test]
async fn an_export_refuses_a_target_that_would_change_message_indexes() {
    let with_entry = |subject, id| {
        let protobuf = with(version(subject, 2, id), "schemaType", json!("PROTOBUF"));
        with(protobuf, "schema", json!("message M { message E { option map_entry = true; } }"))
    };
    let other = OtherRegistry { versions: vec![version("normalized", 1, 1)], ..OtherRegistry::default() };
    serve(other, async |client, _| {
        let mut source = content(&[with_entry("normalized", 2), with_entry("plain", 3)]);
        let report = export(client, &mut source, false).await.unwrap();
        assert_eq!(report.conflicts.iter().map(|it| it.id.0).collect::<Vec<_>>(), [2]);
    })
    .await;
}

#[test]
fn a_move_to_a_context_keeps_references_and_separates_ids() {
    let eu = with(version(":.eu:a", 1, 7), "references", reference(":.:z", 1));
    let source =
        content(&[with(version("a", 1, 2), "references", reference("z", 1)), version("z", 1, 1), eu]);
    let moved = source.into_context(&"old".parse().unwrap()).unwrap();
    let eu = with(version(":.old.eu:a", 1, 7), "references", reference(":.old:z", 1));
    let expected =
        [with(version(":.old:a", 1, 2), "references", reference("z", 1)), version(":.old:z", 1, 1), eu];
    assert_eq!(moved.versions, content(&expected).versions);
    assert_eq!(
        json!(moved.next_ids_after(ID_MARGIN)),
        json!({".": 100_001, ".old": 100_003, ".old.eu": 100_008})
    );
}

/// rp#24782
#[test]
fn raised_ids_end_at_the_largest_one() {
    let next_ids = content(&[version("a", 1, i32::MAX - 5)]).next_ids_after(ID_MARGIN);
    assert_eq!(json!(next_ids), json!({".": i32::MAX}));
}

#[tokio::test]
async fn a_listed_subject_that_cannot_be_read_is_an_error() {
    let versions = vec![version("a", 1, 1), version("b", 1, 2)];
    serve(OtherRegistry { versions, blocked: Some("b"), ..OtherRegistry::default() }, async |client, _| {
        let error = client.read_versions().await.map(drop).unwrap_err().to_string();
        assert!(error.contains("/subjects/b/versions") && error.contains("is listed"), "{error}");
    })
    .await;
}
