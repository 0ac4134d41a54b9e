//! Each parameter and field of Confluent's Schema Registry 8.3 works, is refused by name, or cannot
//! change a result.

use serde_json::{Value, json};

use super::{Brokers, empty, record};

/// Runs in the context `.in`.
pub(super) async fn check(brokers: &Brokers) {
    add_versions(brokers).await;
    parameters_of_reads_change_the_response(brokers).await;
    other_parameters_are_refused_or_change_nothing(brokers).await;
    refused_fields_change_nothing(brokers).await;
    a_read_by_id_names_the_version(brokers).await;
    a_request_without_a_schema_uses_the_latest(brokers).await;
    null_removes_a_setting(brokers).await;
    a_recursive_deletion_removes_the_modes_in_its_context(brokers).await;
}

/// Ids 1 to 3 are the versions of `a`, of which the first is soft-deleted. They reference id 4.
async fn add_versions(brokers: &Brokers) {
    let mut base = empty("Base");
    base["id"] = 4.into();
    brokers.succeed("PUT /mode/:.in:", &json!({"mode": "IMPORT"})).await;
    for subject in [":.in:base", ":.in:copy", ":.in:gone"] {
        brokers.register(subject, &base).await;
    }
    for id in 1..=3 {
        let mut schema = record("A", &json!([{"name": "a", "type": "Base", "doc": id.to_string()}]));
        schema["references"] = json!([{"name": "Base", "subject": "base", "version": 1}]);
        schema["metadata"] = json!({"properties": {"n": id.to_string()}});
        schema["id"] = id.into();
        brokers.register(":.in:a", &schema).await;
    }
    for path in ["mode/:.in:", "subjects/:.in:a/versions/1", "subjects/:.in:gone"] {
        brokers.succeed(&format!("DELETE /{path}"), &Value::Null).await;
    }
}

async fn parameters_of_reads_change_the_response(brokers: &Brokers) {
    let page = "offset=1 limit=1";
    let routes = [
        ("/contexts?", "contextPrefix=.in", page),
        ("/contexts/.in/schemas?", "subjectPrefix=a deleted=true latestOnly=true", page),
        (
            "/contexts/.in/schemas/ids/2?",
            "subject=a format=resolved fetchMaxId=true includeSubjects=True",
            "",
        ),
        ("/contexts/.in/schemas/ids/2/schema?", "subject=:.eu: format=resolved", ""),
        ("/contexts/.in/schemas/ids/4/subjects?", "deleted=true", page),
        ("/contexts/.in/schemas/ids/4/versions?", "deleted=true", page),
        ("/contexts/.in/subjects?", "subjectPrefix=a deleted=true deletedOnly=true deleted_only=True", page),
        ("/subjects/:.in:a/versions?", "deleted=true deletedOnly=true", page),
        ("/subjects/:.in:a/versions/1?", "deleted=true", ""),
        ("/subjects/:.in:a/versions/2?", "format=resolved", ""),
        ("/subjects/:.in:a/versions/1/schema?", "deleted=true", ""),
        ("/subjects/:.in:a/versions/2/schema?", "format=resolved", ""),
        ("/subjects/:.in:a/metadata?", "key=n&value=2 format=resolved", ""),
        ("/subjects/:.in:a/metadata?key=n&value=1&", "deleted=true", ""),
        ("/subjects/:.in:base/versions/1/referencedby?", "deleted=true", page),
        ("/config/:.in:a?", "defaultToGlobal=true", ""),
        ("/mode/:.in:a?", "defaultToGlobal=true", ""),
    ];
    for (path, own, page) in routes {
        let without = brokers.send(&format!("GET {path}"), &Value::Null).await.1;
        for parameter in own.split(' ').chain(page.split_whitespace()) {
            assert_ne!(brokers.get(&format!("{path}{parameter}")).await, without, "{path}{parameter}");
        }
    }
    assert_eq!(brokers.get("/contexts?contextPrefix=.in").await, json!([".in"]));
    assert_eq!(
        brokers.get("/subjects/:.in:base/versions/1/referencedby?deleted=true").await,
        json!([1, 2, 3])
    );
}

async fn other_parameters_are_refused_or_change_nothing(brokers: &Brokers) {
    for (request, parameters) in [
        ("GET /schemas", "ruleType=CEL resourceType=topic associationType=value lifecycle=STRONG"),
        ("GET /schemas/ids/1", "findTags=* referenceFormat=qualified format=ignore_extensions"),
        ("GET /subjects/:.in:a/versions/2", "findTags=PII referenceFormat=qualified format=bound_generics"),
        ("GET /subjects/:.in:a/versions", "deletedAsNegative=true deleted=1"),
        ("DELETE /subjects/:.in:a", "dryRun=true permanent=yes"),
    ] {
        for parameter in parameters.split(' ') {
            let phrase = format!("The parameter `{}`", parameter.split_once('=').unwrap().0);
            brokers.refuse(&format!("{request}?{parameter}"), &Value::Null, 400, &phrase).await;
        }
    }
    assert_eq!(brokers.get("/subjects/:.in:a/versions").await, json!([2, 3]));
    // Clients send unset options, and franz-go sends the parameters of a call with each request.
    let unset = "aliases=true&_=17&ruleType=&format=default&deleted=None&future=false&limit=0&verbose=true";
    assert_eq!(
        brokers.get(&format!("/contexts/.in/schemas?{unset}")).await,
        brokers.get("/contexts/.in/schemas").await
    );
}

async fn refused_fields_change_nothing(brokers: &Brokers) {
    let properties = json!({"properties": {"a": "b"}});
    let rules = json!({"domainRules": [{"name": "a", "type": "CEL"}]});
    let settings = json!({"alias": "a", "aliasForDeks": "a", "validateFields": true, "validateRules": true,
        "validateNewSchemas": false, "defaultMetadata": properties, "overrideMetadata": properties,
        "defaultRuleSet": rules, "overrideRuleSet": rules, "compatability": "FULL"});
    for (name, value) in settings.as_object().unwrap() {
        let body = json!({"compatibility": "NONE", name: value});
        brokers.refuse("PUT /config/:.in:new", &body, 42205, &format!("The setting `{name}`")).await;
    }
    for mode in ["READONLY_OVERRIDE", "FORWARD"] {
        let phrase = format!("Invalid mode: `{mode}`");
        brokers.refuse("PUT /mode/:.in:new", &json!({"mode": mode}), 42204, &phrase).await;
    }
    let body = json!({"mode": "IMPORT", "force": true});
    brokers.refuse("PUT /mode/:.in:new", &body, 42204, "Invalid mode: the field `force`").await;
    brokers.refuse("POST /api/v1/schemas/import", &json!({"dryrun": true}), 400, "The field `dryrun`").await;

    let register = "POST /subjects/:.in:new/versions";
    let tags = json!([{"schemaEntity": {"entityPath": "A", "entityType": "sr_record"}, "tags": ["PII"]}]);
    let fields = json!({"schemaTagsToAdd": tags, "schemaTagsToRemove": tags, "propagateSchemaTags": true,
        "type": "JSON"});
    for (name, value) in fields.as_object().unwrap() {
        let body = json!({"schema": "\"int\"", name: value});
        brokers.refuse(register, &body, 42201, &format!("Invalid schema: the field `{name}`")).await;
    }
    let body = json!({"schema": "\"int\"", "ruleSet": {"domainRules": [{"name": "a"}]}});
    brokers.refuse(register, &body, 42210, "Invalid rule set: `ruleSet.domainRules[0].type`").await;
    for (path, code) in
        [("config/:.in:new", 40408), ("mode/:.in:new", 40409), ("subjects/:.in:new/versions", 40401)]
    {
        brokers.refuse(&format!("GET /{path}"), &Value::Null, code, "Subject").await;
    }
}

async fn a_read_by_id_names_the_version(brokers: &Brokers) {
    let mut version = brokers.get("/subjects/:.in:a/versions/1?deleted=true").await;
    assert!(version["deleted"] == true && version["ts"].is_u64(), "{version}");
    // Tools send a response as their next request.
    assert_eq!(brokers.succeed("POST /subjects/:.in:a?deleted=true", &version).await, version);
    version.as_object_mut().unwrap().remove("id");
    for _ in &brokers.urls {
        assert_eq!(brokers.get("/schemas/ids/1?subject=:.in:a").await, version);
    }
    let shared = brokers.get("/schemas/ids/4?subject=:.in:copy&includeSubjects=True").await;
    assert_eq!(shared["subject"], ":.in:copy");
    assert_eq!(shared["subjects"], json!([":.in:base", ":.in:copy"]));
}

async fn a_request_without_a_schema_uses_the_latest(brokers: &Brokers) {
    let latest = brokers.get("/subjects/:.in:a/versions/latest").await;
    // The latest version has an imported text, whose keys are in another order.
    let tree = |version: &Value| version["schema"].as_str().unwrap().parse::<Value>().unwrap();
    let body = json!({"metadata": {"properties": {"owner": "ann"}}});
    for _ in &brokers.urls {
        let added = brokers.register(":.in:a", &body).await;
        assert_eq!((&added["version"], &added["metadata"]), (&json!(4), &body["metadata"]));
        assert_eq!((tree(&added), &added["references"]), (tree(&latest), &latest["references"]));
    }
    brokers.refuse("POST /subjects/:.in:new/versions", &body, 42201, "Invalid schema").await;
}

async fn null_removes_a_setting(brokers: &Brokers) {
    let settings = json!({"compatibility": "FULL", "compatibilityGroup": "n", "normalize": true});
    brokers.succeed("PUT /config/:.in:a", &settings).await;
    brokers.succeed("PUT /config/:.in:a", &json!({"compatibilityGroup": null, "normalize": null})).await;
    assert_eq!(brokers.get("/config/:.in:a").await, json!({"compatibilityLevel": "FULL"}));
}

async fn a_recursive_deletion_removes_the_modes_in_its_context(brokers: &Brokers) {
    let read_only = json!({"mode": "READONLY"});
    for scope in [":.in:", ":.in:a", ":.inner:a"] {
        brokers.succeed(&format!("PUT /mode/{scope}"), &read_only).await;
    }
    brokers.succeed("DELETE /contexts/.in/mode", &Value::Null).await;
    assert_eq!(brokers.get("/mode/:.in:a").await, read_only);
    brokers.succeed("DELETE /contexts/.in/mode?recursive=true", &Value::Null).await;
    brokers.refuse("GET /mode/:.in:a", &Value::Null, 40409, "Subject").await;
    assert_eq!(brokers.get("/mode/:.inner:a").await, read_only);
}
