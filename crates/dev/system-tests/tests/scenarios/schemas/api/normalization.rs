//! Normalization never gives a producer an id whose messages have other indexes than it writes.

use serde_json::{Value, json};

use super::Brokers;

/// The file `message A { map<bool, bool> m = 1; message B {} }` as two serializers send it.
const OF_JAVA: &str = "syntax = 'proto3'; message A { repeated .A.MEntry m = 1;
    message MEntry { option map_entry = true; bool key = 1; bool value = 2; } message B {} }";
const OF_PYTHON: &str = "CgdhLnByb3RvIkgKAUESFAoBbRgBIAMoCzIJLkEuTUVudHJ5GigKBk1FbnRyeRILCgNrZXkYASABKAgSDQoFdmFsdWUYAiABKAg6AjgBGgMKAUJiBnByb3RvMw==";

fn protobuf(text: &str) -> Value {
    json!({"schemaType": "PROTOBUF", "schema": text})
}

pub(super) async fn check(brokers: &Brokers) {
    brokers.succeed("PUT /config/:.n:set", &json!({"normalize": true})).await;
    for (path, text, counts_entry) in [
        ("java/versions", OF_JAVA, true),
        ("java/versions?normalize=true", OF_JAVA, false),
        ("java", OF_JAVA, true),
        ("java?normalize=true", OF_JAVA, false),
        ("python/versions?normalize=true", OF_PYTHON, true),
        ("python?normalize=true", OF_PYTHON, true),
        ("set/versions", OF_JAVA, true),
        ("set/versions?normalize=true", OF_JAVA, false),
        ("set", OF_JAVA, true),
        // Without a better version, a lookup finds the one that Confluent's would.
        ("file/versions?normalize=true", OF_JAVA, false),
        ("file?normalize=true", OF_PYTHON, false),
    ] {
        let version = brokers.succeed(&format!("POST /subjects/:.n:{path}"), &protobuf(text)).await;
        assert_eq!(version["schema"].as_str().unwrap().contains("map_entry"), counts_entry, "{path}");
    }

    // Normalization rounds the default, which must not reach a producer that does not ask for it.
    let rate = protobuf("message R { optional double rate = 1 [default = 0.0001]; }");
    for (subject, default) in [("set", "[default = 0]"), ("plain", "[default = 0.0001]")] {
        brokers.succeed(&format!("PUT /config/:.n:{subject}"), &json!({"compatibility": "NONE"})).await;
        let version = brokers.register(&format!(":.n:{subject}"), &rate).await;
        assert!(version["schema"].as_str().unwrap().contains(default), "{version}");
    }

    let field = json!({"name": "a", "type": ["null", "string"], "default": "dropped"});
    let avro = super::record("R", &json!([field]));
    let id = brokers.register(":.n:avro", &avro).await["id"].take();
    assert_eq!(brokers.succeed("POST /subjects/:.n:avro?normalize=true", &avro).await["id"], id);
}
