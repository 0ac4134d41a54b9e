//! The GUID of a schema, which records can carry in place of its id.
//!
//! Confluent's registry derives it from the schema, also in an import. So ours is the same hash, or
//! records could not move there. That hash is ambiguous: it joins its parts without separators, and
//! has the names of the references in place of their content. If it has ever named other content,
//! the schema gets a hash of its content instead.

use std::{collections::BTreeSet, sync::Arc};

use common::{CollectTree, SchemaGuid, schemas::SchemaReference};
use md5::Md5;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use crate::{
    Attachment, Attachments, ContextId, ContextName, JsonText, Record, RegisteredSchema, Registry,
    SchemaText, StoredSchema, references::version_of,
};

/// The most GUIDs of deleted schemas that the registry remembers. From then on, it cannot know that
/// a GUID is unused, so each new schema gets the hash of its content.
pub(crate) const RETIRED_GUIDS_MAX: usize = 100_000;

/// Stands for the hash of a schema with a missing reference, or of two schemas with one GUID.
const UNKNOWN_CONTENT: SchemaGuid = SchemaGuid(Uuid::nil());

/// The members of a rule in the order of Confluent's hash, with their defaults.
const RULE_MEMBERS: [(&str, Option<&str>); 10] = [
    ("name", None),
    ("doc", None),
    ("kind", Some("TRANSFORM")),
    ("mode", Some("WRITEREAD")),
    ("type", None),
    ("tags", None),
    ("params", None),
    ("expr", None),
    ("onSuccess", None),
    ("onFailure", None),
];

/// Returns the GUID that Confluent's registry gives to a schema.
pub(crate) fn confluent_guid(
    text: &SchemaText,
    references: &[SchemaReference],
    attachments: &Attachments,
) -> SchemaGuid {
    let mut hash = Md5::new();
    hash.update(text.unescape());
    for reference in references {
        hash.update(&reference.name);
        hash.update(&reference.subject);
        hash.update(reference.version.to_be_bytes());
    }
    visit_attachments(attachments, &mut |_, text| hash.update(text));
    SchemaGuid(Uuid::from_bytes(hash.finalize().into()))
}

impl RegisteredSchema {
    /// Whether Confluent's registry derives the GUID of this schema from `text`.
    pub fn has_guid_of(&self, text: &str) -> bool {
        let read = |json: &Option<JsonText>| {
            json.as_ref().map(|it| Attachment::new(it.to_value())).unwrap_or_default()
        };
        let attachments = Attachments { metadata: read(&self.metadata), rule_set: read(&self.rule_set) };
        self.guid == Some(confluent_guid(&SchemaText::new(text), &self.references, &attachments))
    }
}

/// Receives a text, and the name of the member that has it.
type Visit<'a> = dyn FnMut(&str, &str) + 'a;

/// Visits all that clients read from the attachments, in the order of Confluent's hash.
fn visit_attachments(attachments: &Attachments, visit: &mut Visit<'_>) {
    const PRESENT: &str = "\x01";
    let tree = |attachment: &Attachment| attachment.to_text().map(|text| text.to_value());
    if let Some(metadata) = tree(&attachments.metadata) {
        visit("metadata", PRESENT);
        for name in ["tags", "properties", "sensitive"] {
            metadata.get(name).into_iter().for_each(|value| visit_value(name, value, visit));
        }
    }
    let Some(rule_set) = tree(&attachments.rule_set) else { return };
    visit("ruleSet", PRESENT);
    for list in ["migrationRules", "domainRules", "encodingRules"] {
        for rule in rule_set.get(list).and_then(Value::as_array).into_iter().flatten() {
            visit(list, "");
            for (name, default) in RULE_MEMBERS {
                match rule.get(name) {
                    Some(value) => visit_value(name, value, visit),
                    None => default.into_iter().for_each(|text| visit(name, text)),
                }
            }
            if rule.get("disabled") == Some(&Value::Bool(true)) {
                visit("disabled", PRESENT);
            }
        }
    }
    rule_set.get("enableAt").into_iter().for_each(|value| visit_value("enableAt", value, visit));
}

/// Lists are sets, and the keys of objects are already sorted.
fn visit_value(name: &str, value: &Value, visit: &mut Visit<'_>) {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    match value {
        Value::Array(items) => {
            items.iter().map(text).collect_tree::<BTreeSet<_>>().iter().for_each(|item| visit(name, item));
        }
        Value::Object(members) => members.iter().for_each(|(key, member)| {
            visit("key", key);
            visit_value(name, member, visit);
        }),
        _ => visit(name, &text(value)),
    }
}

/// The GUIDs of a registry, and of the versions that a decision is about to add.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Guids<'a>(pub(crate) &'a [&'a Registry]);

impl Guids<'_> {
    /// Returns an unambiguous hash of a schema and of all that it references, or `None` if a
    /// reference is missing.
    fn content_hash(self, context: &ContextName, schema: &StoredSchema) -> Option<SchemaGuid> {
        let mut hash = Sha256::new();
        let mut add = |name: &str, text: &str| {
            for part in [name, text] {
                hash.update((part.len() as u64).to_be_bytes());
                hash.update(part);
            }
        };
        add(schema.format.as_str(), &schema.text.unescape());
        visit_attachments(&schema.attachments, &mut add);
        for reference in &schema.references {
            let key = version_of(reference, context)?;
            let referenced = self.0.iter().find_map(|it| it.get(&key.subject, key.version))?;
            add("reference", &reference.name);
            add("guid", &referenced.schema.guid.to_string());
        }
        Some(SchemaGuid(Uuid::from_bytes(*hash.finalize().first_chunk()?)))
    }

    /// Returns one of the schemas that have a GUID.
    fn holder(&self, guid: SchemaGuid) -> Option<(&ContextId, &Arc<StoredSchema>)> {
        self.0.iter().find_map(|it| it.schemas.get_key_value(it.by_guid.get(&guid).next()?))
    }

    /// Returns the hash of the content that a GUID names, or has named.
    fn meaning(self, guid: SchemaGuid) -> Option<SchemaGuid> {
        match self.holder(guid) {
            Some((key, schema)) => Some(self.content_hash(&key.context, schema).unwrap_or(UNKNOWN_CONTENT)),
            None => self.0.iter().find_map(|it| it.retired_guids.get(&guid).copied()),
        }
    }

    /// Replaces the GUID that was derived for a new schema, unless it has had no other meaning.
    pub(crate) fn settle(self, context: &ContextName, schema: Arc<StoredSchema>) -> Arc<StoredSchema> {
        let meaning = self.meaning(schema.guid);
        if meaning.is_none() && self.0.iter().all(|it| it.retired_guids.len() < RETIRED_GUIDS_MAX) {
            return schema;
        }
        match self.content_hash(context, &schema).filter(|hash| Some(*hash) != meaning) {
            Some(guid) => Arc::new(StoredSchema { guid, ..Arc::unwrap_or_clone(schema) }),
            None => schema,
        }
    }

    /// Returns the reason why a new schema cannot have the GUID that another registry gave it. As
    /// for ids, an import can reuse the GUID of a deleted schema.
    pub(crate) fn conflict(self, context: &ContextName, schema: &StoredSchema) -> Option<String> {
        let guid = schema.guid;
        let (ContextId { context: other, id }, known) = self.holder(guid)?;
        let differs =
            !known.is_same(schema) && self.meaning(guid) != Some(self.content_hash(context, schema)?);
        differs.then(|| format!("GUID {guid} already has another schema, id {id} in context '{other}'"))
    }
}

impl Registry {
    /// Returns the records that keep the meaning of these schemas' GUIDs after their deletion.
    pub(crate) fn retire_guids_of<'a>(&self, ids: impl Iterator<Item = &'a ContextId>) -> Vec<Record> {
        let guids = ids.filter_map(|id| Some(self.schemas.get(id)?.guid));
        self.retire_guids(guids.filter_map(|guid| Some((guid, Guids(&[self]).meaning(guid)?))))
    }

    /// Takes pairs of a GUID and the hash of its content.
    pub(crate) fn retire_guids(&self, guids: impl Iterator<Item = (SchemaGuid, SchemaGuid)>) -> Vec<Record> {
        let mut room = 0..RETIRED_GUIDS_MAX.saturating_sub(self.retired_guids.len());
        let records = guids.filter(|(guid, hash)| guid != hash).filter_map(|(guid, hash)| {
            let hash = match self.retired_guids.get(&guid) {
                Some(known) => (*known != hash).then_some(UNKNOWN_CONTENT),
                None => room.next().map(|_| hash),
            };
            Some(Record::RetiredGuid(guid, hash?))
        });
        records.collect()
    }
}
