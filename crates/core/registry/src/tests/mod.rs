//! Tests of the registry. Their schemas are plain words: case is not significant, and a lookup also
//! ignores `!`.

mod deletions;
mod guids;
mod import;
mod registration;
mod replay;
mod settings;

use std::sync::Arc;

use common::{
    SchemaId,
    schemas::{RegistryMode, SchemaKey, SchemaReference},
};
use serde_json::json;

use super::*;
use crate::VersionSelector::{Latest, Number};

type EncodedRecord = (Vec<u8>, Option<Vec<u8>>);

/// A registry with its log.
#[derive(Debug, Default)]
struct Owner {
    registry: Registry,
    log: Vec<EncodedRecord>,
}

fn subject(name: &str) -> Subject {
    name.parse().unwrap()
}

fn scope(name: &str) -> Scope {
    name.parse().unwrap()
}

fn schema(text: &str) -> SchemaRequest {
    SchemaRequest { schema: text.to_owned(), ..SchemaRequest::default() }
}

/// Returns a schema whose references have the names of their subjects.
fn referencing(text: &str, references: &[(&str, i32)]) -> SchemaRequest {
    let reference = |&(subject, version): &(&str, i32)| SchemaReference {
        name: subject.to_owned(),
        subject: subject.to_owned(),
        version,
    };
    SchemaRequest { references: references.iter().map(reference).collect(), ..schema(text) }
}

fn with_major(text: &str, major: &str) -> SchemaRequest {
    SchemaRequest { metadata: Some(json!({"properties": {"major": major}}).into()), ..schema(text) }
}

fn with_id(text: &str, id: i32, version: Option<i32>) -> SchemaRequest {
    SchemaRequest { id: Some(SchemaId(id)), version, ..schema(text) }
}

fn parse(draft: &mut SchemaDraft) -> Result<(), String> {
    let text = draft.received.unescape();
    if text == "invalid" {
        return Err("it is invalid".to_owned());
    }
    let loose = text.to_lowercase().replace('!', "").into_bytes();
    draft.set_parsed(text.trim(), text.trim().to_lowercase().as_bytes(), &[loose]).map_err(|it| it.message)
}

fn check(basis: Basis, draft: &SchemaDraft) -> CheckedSchema {
    let schema =
        if basis.is_import { draft.to_imported() } else { draft.to_stored(basis.attachments.clone()) };
    CheckedSchema { basis, schema: Ok(Arc::new(schema)) }
}

#[track_caller]
fn code<T: std::fmt::Debug>(result: Result<T, RegistryError>) -> u32 {
    result.unwrap_err().code.0
}

impl Owner {
    fn replay(log: impl IntoIterator<Item = EncodedRecord>) -> Self {
        let mut owner = Self { registry: Registry::default(), log: log.into_iter().collect() };
        for (key, value) in &owner.log {
            owner.registry.apply(decode(key, value.as_deref()).unwrap());
        }
        let records = owner.registry.activate();
        owner.append(records);
        owner
    }

    /// Returns the last record of each key, without tombstones.
    fn compacted(&self) -> Vec<EncodedRecord> {
        let last: std::collections::BTreeMap<_, _> = self.log.iter().cloned().collect();
        last.into_iter().filter(|(_, value)| value.is_some()).collect()
    }

    fn append(&mut self, records: Vec<Record>) {
        self.log.extend(records.iter().map(encode));
        records.into_iter().for_each(|record| self.registry.apply(record));
    }

    fn write<T>(&mut self, decide: impl FnOnce(&Registry) -> Decided<T>) -> Result<T, RegistryError> {
        let (result, records) = decide(&self.registry)?;
        self.append(records);
        Ok(result)
    }

    fn draft(&self, name: &str, request: &SchemaRequest) -> Result<SchemaDraft, RegistryError> {
        let context = subject(name).context().clone();
        let references = self.registry.resolve(&context, &request.references)?;
        let mut draft = SchemaDraft::new(&context, request, references)?;
        let _ = parse(&mut draft);
        Ok(draft)
    }

    /// Returns the id and the version.
    fn try_register(&mut self, name: &str, request: &SchemaRequest) -> Result<(i32, i32), RegistryError> {
        let draft = self.draft(name, request)?;
        let name = subject(name);
        let checked = self.registry.basis(&name, &draft).ok().map(|basis| check(basis, &draft));
        match self.write(|it| it.register(&name, &draft, checked, 7, Some("User:ann".into())))? {
            Registration::Existing(it) | Registration::Added(it) => Ok((it.state.id.0, it.number)),
            Registration::Outdated => panic!("nothing has changed"),
        }
    }

    #[track_caller]
    fn register(&mut self, name: &str, text: &str) -> (i32, i32) {
        self.try_register(name, &schema(text)).unwrap()
    }

    fn look_up(&self, name: &str, request: &SchemaRequest, deleted: bool) -> Result<i32, RegistryError> {
        Ok(self.registry.look_up(&subject(name), &self.draft(name, request)?, deleted)?.number)
    }

    fn delete(&mut self, name: &str, is_permanent: bool) -> Result<Vec<i32>, RegistryError> {
        self.write(|it| it.delete_subject(&subject(name), is_permanent))
    }

    fn delete_version(
        &mut self,
        name: &str,
        version: VersionSelector,
        is_permanent: bool,
    ) -> Result<i32, RegistryError> {
        self.write(|it| it.delete_version(&subject(name), version, is_permanent))
    }

    fn purge(&mut self, name: &str) {
        self.delete(name, false).unwrap();
        self.delete(name, true).unwrap();
    }

    fn configure(&mut self, name: &str, config: serde_json::Value) -> Result<(), RegistryError> {
        let change = ConfigChange::from_json(config.to_string().as_bytes()).unwrap();
        self.write(|it| it.set_config(&scope(name), change))
    }

    fn set_mode(&mut self, name: &str, mode: RegistryMode) {
        self.write(|it| it.set_mode(&scope(name), mode, true)).unwrap();
    }

    fn details(&self, id: i32, hint: &str) -> Result<SchemaDetails, RegistryError> {
        Ok(self.registry.schema(SchemaKey::Id(SchemaId(id)), &scope(hint))?.into_details())
    }

    fn text(&self, id: i32, hint: &str) -> Result<String, RegistryError> {
        Ok(self.details(id, hint)?.schema.schema)
    }
}
