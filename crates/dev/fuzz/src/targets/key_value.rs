//! Key-value store batches, from a client's JSON through to the replicated state.

use common::Revision;
use http_api::kv::BatchRequest;
use metadata_core::kv::{KeyValueStore, KvBatch, KvCommand, KvProposal};

use super::fingerprint::Fingerprint;
use crate::{Limits, Target, nothing_to_repair};

pub(super) const KEY_VALUE: Target = Target {
    name: "key_value",
    about: "applies batches to a key-value store, one in each line, and checks its invariants",
    seeds,
    repair: nothing_to_repair,
    run,
    // Validating a value allocates a map for each JSON object in it.
    limits: Limits { heap_per_input_byte: 256, ..Limits::DECODE },
};

fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        r#"{"do": [{"put": {"key": "a/b", "value": {"x": [1, null]}}}, {"add": {"key": "n", "by": 5}}]}
{"if": [{"key": "a/b", "revision": 1}], "do": [{"delete": {"key": "a/b"}}], "else": [{"get": {"key": "n"}}]}
{"do": [{"add": {"key": "n", "by": 9007199254740986}}, {"get": {"key": "n"}}]}"#,
        r#"{"if": [{"key": "a", "value": null}], "do": [{"put": {"key": "a", "value": "\u00e4"}}]}"#,
        r#"{"do": [{"put": {"key": "a", "value": 1, "session": "00000000-0000-0000-0000-000000000001"}}]}"#,
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

fn run(input: &[u8]) -> u64 {
    let mut fingerprint = Fingerprint::default();
    let mut store = KeyValueStore::default();
    for (index, line) in (1..).zip(input.split(|byte| *byte == b'\n')) {
        let request = match serde_json::from_slice::<BatchRequest>(line) {
            Ok(request) => request,
            Err(error) => {
                fingerprint.add(format!("{:?}", error.classify()));
                continue;
            }
        };
        let batch = match KvBatch::try_from(request) {
            Ok(batch) => batch,
            Err(problem) => {
                fingerprint.add(format!("{:?}", problem.code));
                continue;
            }
        };
        let proposal = KvProposal {
            time_ms: index,
            author: String::new(),
            principal: None,
            sender: None,
            request_id: None,
            is_final: false,
            kv: KvCommand::Batch(batch),
        };
        match store.apply(Revision(index), &proposal).result.result {
            Ok(_) => fingerprint.add_count(store.len()),
            Err(rejection) => fingerprint.add(std::mem::discriminant(&rejection)),
        }
    }
    assert_eq!(store.check_invariants(), Ok(()));
    fingerprint.finish()
}
