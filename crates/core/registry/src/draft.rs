//! [`SchemaDraft`]: the schema of a request, with its fingerprints and its GUID.

use std::collections::BTreeSet;

use common::{
    CollectTree, SchemaGuid, SchemaId,
    schemas::{SCHEMA_BYTES_MAX, SchemaFormat, SchemaReference},
};
use sha2::{Digest as _, Sha256};

use crate::{
    Attachment, Attachments, ContextName, JsonText, References, RegistryError, SchemaRequest, SchemaText,
    StoredSchema, Subject, guids::confluent_guid,
};

/// A schema that a request registers, looks up or tests.
#[derive(Debug, Clone)]
pub struct SchemaDraft {
    pub format: SchemaFormat,
    /// The text in the request.
    pub received: SchemaText,
    pub references: References,
    pub(crate) context: ContextName,
    /// The text as the registry prints it.
    pub(crate) text: SchemaText,
    /// The text that Confluent's registry prints, if it differs. The GUID is derived from it.
    pub hashed_text: Option<SchemaText>,
    pub(crate) fingerprints: Vec<String>,
    /// `None` inherits that of the latest version.
    pub(crate) metadata: Option<Attachment>,
    pub(crate) rule_set: Option<Attachment>,
    pub(crate) id: Option<SchemaId>,
    pub(crate) version: Option<i32>,
    pub(crate) guid: Option<SchemaGuid>,
}

impl SchemaDraft {
    /// Creates a draft that matches only an equal text. `references` replace those of the request.
    ///
    /// # Errors
    /// Returns an error if a part of the request exceeds its limit.
    pub fn new(
        context: &ContextName,
        request: &SchemaRequest,
        references: References,
    ) -> Result<Self, RegistryError> {
        check_size(&request.schema)?;
        let attachment = |name, text: &Option<JsonText>| {
            text.as_ref().map(|text| Attachment::from_request(name, text.to_value())).transpose()
        };
        let received = SchemaText::new(&request.schema);
        Ok(Self {
            format: request.schema_type,
            text: received.clone(),
            received,
            references,
            context: context.clone(),
            hashed_text: None,
            fingerprints: Vec::new(),
            metadata: attachment("metadata", &request.metadata)?,
            rule_set: attachment("ruleSet", &request.rule_set)?,
            id: request.id,
            version: request.version,
            guid: request.guid,
        })
    }

    /// Adds the results of parsing. The last of the `lookup_forms` contains the referenced schemas.
    ///
    /// # Errors
    /// Returns an error if the printed text is too large.
    pub fn set_parsed(
        &mut self,
        text: &str,
        normal_form: &[u8],
        lookup_forms: &[Vec<u8>],
    ) -> Result<(), RegistryError> {
        check_size(text)?;
        self.text = SchemaText::new(text);
        let references = self.references.direct.as_slice();
        self.fingerprints = vec![self.fingerprint(normal_form, references)];
        for (index, form) in lookup_forms.iter().enumerate() {
            let references = if index + 1 < lookup_forms.len() { references } else { &[] };
            self.fingerprints.push(self.fingerprint(form, references));
        }
        Ok(())
    }

    /// The order of the references does not matter, nor whether they name their own context.
    fn fingerprint(&self, form: &[u8], references: &[SchemaReference]) -> String {
        let mut hash = Sha256::new();
        let mut add = |part: &[u8]| {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        };
        add(self.format.as_str().as_bytes());
        add(form);
        let relative = |reference: &SchemaReference| match self.subject_of(reference) {
            Some(subject) if *subject.context() == self.context => subject.name().to_owned(),
            _ => reference.subject.clone(),
        };
        let sorted: BTreeSet<_> =
            references.iter().map(|it| (&it.name, relative(it), it.version)).collect_tree();
        for (name, subject, version) in sorted {
            add(name.as_bytes());
            add(subject.as_bytes());
            add(&version.to_be_bytes());
        }
        hex::encode(hash.finalize())
    }

    fn subject_of(&self, reference: &SchemaReference) -> Option<Subject> {
        Subject::parse_in(&reference.subject, &self.context).ok()
    }

    /// Returns the attachments without inheritance.
    pub(crate) fn own_attachments(&self) -> Attachments {
        self.attachments_or(&Attachments::default())
    }

    pub(crate) fn attachments_or(&self, inherited: &Attachments) -> Attachments {
        Attachments {
            metadata: self.metadata.as_ref().unwrap_or(&inherited.metadata).clone(),
            rule_set: self.rule_set.as_ref().unwrap_or(&inherited.rule_set).clone(),
        }
    }

    /// Returns the text as the registry prints it.
    pub fn text(&self) -> &SchemaText {
        &self.text
    }

    /// Returns the schema to store for a registration.
    pub fn to_stored(&self, attachments: Attachments) -> StoredSchema {
        self.store(&self.text, attachments, None)
    }

    /// Whether the request has a Protobuf descriptor, which is base64, in place of a text.
    fn is_descriptor(&self) -> bool {
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"\"+/=\\".contains(byte);
        self.format == SchemaFormat::Protobuf && self.received.json.iter().all(is_base64)
    }

    /// Returns the schema to store for an import, which keeps its text and its GUID.
    pub fn to_imported(&self) -> StoredSchema {
        let text = if self.is_descriptor() { &self.text } else { &self.received };
        self.store(text, self.own_attachments(), self.guid)
    }

    fn store(&self, text: &SchemaText, attachments: Attachments, guid: Option<SchemaGuid>) -> StoredSchema {
        let hashed = self.hashed_text.as_ref().unwrap_or(&self.text);
        StoredSchema {
            guid: guid.unwrap_or_else(|| confluent_guid(hashed, &self.references.direct, &attachments)),
            format: self.format,
            text: text.clone(),
            references: self.references.direct.clone(),
            attachments,
            fingerprints: self.fingerprints.clone(),
        }
    }
}

fn check_size(text: &str) -> Result<(), RegistryError> {
    if text.len() <= SCHEMA_BYTES_MAX {
        return Ok(());
    }
    Err(RegistryError::too_large(format!(
        "The schema has {} bytes; the maximum is {SCHEMA_BYTES_MAX}. Move parts of it into references.",
        text.len()
    )))
}
