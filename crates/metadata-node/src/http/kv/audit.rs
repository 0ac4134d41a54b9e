//! Records the deletions of keys and the changes of mirrors in the audit log.

use auth::{Authorizer, ClientSession};
use http_api::kv::MIRROR_KEYS;
use metadata_core::kv::{JsonText, KvCommand, KvOperation, KvOutcome};
use serde_json::Value;

/// The fields of a mirror's definition that decide which records it copies, and where to.
const DEFINITION_FIELDS: [&str; 4] = ["stopped", "source", "prefix", "topics"];

/// Returns the current value of a key.
type ReadKey<'a> = &'a dyn Fn(&str) -> Option<JsonText>;

/// The audited changes in a command. They are recorded when this is dropped, so that a client
/// cannot avoid the entries by disconnecting.
pub(super) struct AuditedChanges<'a> {
    authorizer: &'a Authorizer,
    session: &'a ClientSession,
    /// The changes if all conditions hold.
    then: Vec<String>,
    otherwise: Vec<String>,
    is_confirmed: bool,
}

impl<'a> AuditedChanges<'a> {
    /// Returns `None` if the command needs no entry.
    pub(super) fn begin(
        authorizer: &'a Authorizer,
        session: &'a ClientSession,
        command: &KvCommand,
        read: ReadKey<'_>,
    ) -> Option<Self> {
        if !authorizer.audits(session) {
            return None;
        }
        let (then, otherwise) = match command {
            KvCommand::Batch(batch) => (describe(&batch.operations, read), describe(&batch.otherwise, read)),
            KvCommand::EndSession { session } => {
                (vec![format!("DELETE keys of session {session}")], Vec::new())
            }
            KvCommand::StartSession { .. } | KvCommand::Expire { .. } | KvCommand::RaiseRevision { .. } => {
                return None;
            }
        };
        Some(Self { authorizer, session, then, otherwise, is_confirmed: false })
    }

    /// Keeps the changes that have taken effect. `outcome` is `None` after a rejection.
    pub(super) fn confirm(&mut self, outcome: Option<&KvOutcome>) {
        self.is_confirmed = true;
        match outcome {
            Some(KvOutcome::Otherwise { .. } | KvOutcome::Forgotten { succeeded: false }) => {
                self.then.clear()
            }
            Some(_) => self.otherwise.clear(),
            None => {
                self.then.clear();
                self.otherwise.clear();
            }
        }
    }
}

impl Drop for AuditedChanges<'_> {
    fn drop(&mut self) {
        for change in self.then.iter().chain(&self.otherwise) {
            self.authorizer.record_change(self.session, change, self.is_confirmed);
        }
    }
}

fn describe(operations: &[KvOperation], read: ReadKey<'_>) -> Vec<String> {
    let changes = operations.iter().filter_map(|operation| match operation {
        KvOperation::Delete { key } => Some(format!("DELETE key {key}")),
        KvOperation::Put { key, value, .. } => describe_mirror(key.as_str(), value, read),
        KvOperation::Get { .. } | KvOperation::Add { .. } => None,
    });
    changes.collect()
}

/// Describes a write that defines a mirror, or changes the direction of a mirrored topic. Returns
/// `None` for progress reports and other keys. The `mirror` crate defines the keys and their
/// fields.
fn describe_mirror(key: &str, value: &JsonText, read: ReadKey<'_>) -> Option<String> {
    let parse = |text: &JsonText| serde_json::from_str::<Value>(text.get()).unwrap_or_default();
    match key.strip_prefix(MIRROR_KEYS)?.split_once('/')? {
        ("definitions", mirror) => {
            Some(format!("PUT mirror {mirror}{}", list_fields(&parse(value), &DEFINITION_FIELDS)))
        }
        ("topics", path) => {
            let (mirror, topic) = path.split_once('/')?;
            let after = topic_phase(&parse(value));
            if read(key).is_some_and(|before| topic_phase(&parse(&before)) == after) {
                return None;
            }
            let definition = read(&format!("{MIRROR_KEYS}definitions/{mirror}"));
            let source = list_fields(&definition.as_ref().map(parse).unwrap_or_default(), &["source"]);
            Some(format!("PUT mirror {mirror}; topic: {topic}; phase: {after}{source}"))
        }
        _ => None,
    }
}

fn topic_phase(state: &Value) -> String {
    if state.get("returnedAt").is_some() {
        return "copying back".to_owned();
    }
    state.get("phase").and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn list_fields(object: &Value, names: &[&str]) -> String {
    names.iter().filter_map(|name| Some(format!("; {name}: {}", object.get(name)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFINITION: &str = r#"{"source":["old:9092"],"topics":["*"],"configs":{"a":"b"},"stopped":false}"#;

    fn entry(key: &str, before: &str, after: &str) -> Option<String> {
        let read = |name: &str| JsonText::new(if name == key { before } else { DEFINITION }).ok();
        describe_mirror(key, &JsonText::new(after).unwrap(), &read)
    }

    #[test]
    fn a_definition_has_an_entry_with_its_source() {
        assert_eq!(
            entry("_mirrors/definitions/m", "", DEFINITION).unwrap(),
            r#"PUT mirror m; stopped: false; source: ["old:9092"]; topics: ["*"]"#
        );
        assert_eq!(entry("definitions/m", "", DEFINITION), None);
    }

    #[test]
    fn a_mirrored_topic_has_entries_for_its_phases_but_not_for_its_progress() {
        let key = "_mirrors/topics/m/orders";
        let copying = r#"{"phase":"copying"}"#;
        let promoted = r#"{"phase":"promoted"}"#;
        let back = r#"{"phase":"promoted","returnedAt":[5]}"#;
        assert_eq!(
            entry(key, copying, promoted).unwrap(),
            r#"PUT mirror m; topic: orders; phase: promoted; source: ["old:9092"]"#
        );
        assert!(entry(key, promoted, back).unwrap().contains("phase: copying back"));
        assert_eq!(entry(key, copying, r#"{"phase":"copying","caughtUpMs":7}"#), None);
        assert_eq!(entry(key, back, r#"{"phase":"promoted","returnedAt":[5],"returnedTo":[[6,6]]}"#), None);
        assert_eq!(entry("_mirrors/runners/m", "", r#""host""#), None);
    }
}
