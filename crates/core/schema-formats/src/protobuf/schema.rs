//! A parsed file with its imports.

use std::borrow::Cow;

use base64::{Engine, engine::general_purpose::STANDARD};
use common::schemas::{SCHEMA_BYTES_MAX, SchemaFinding};

use super::{
    builtin, compare, decode, encode,
    indexes::{self, MessageTree},
    limits::Budget,
    link::{Linked, Linker},
    model::{Message, Model},
    print::{self, Style},
    reads,
    source::{self, Source},
    validate,
};
use crate::{
    InvalidPayload, InvalidSchema, ReferencedSchema, Steps, TextForm, arguments::Comparison,
    steps::OutOfSteps,
};

#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    text: String,
    /// Only for a text that is a single line.
    indented: Option<String>,
    descriptor: Vec<u8>,
    normal_form: String,
    /// A fault that only new schemas must not have.
    flaw: Option<String>,
    model: Model,
    tree: MessageTree,
    /// In units of about 1 µs.
    pub(crate) parsing_work: usize,
}

pub(crate) fn imports(text: &str) -> Result<Vec<String>, InvalidSchema> {
    let mut names = Source::read(text, &mut Budget::new(usize::MAX)).map_err(InvalidSchema)?.file.dependency;
    names.retain(|name| !builtin::exists(name));
    Ok(names)
}

impl ProtobufSchema {
    pub(crate) fn parse(
        text: &str,
        references: &[ReferencedSchema<'_>],
        bytes_max: usize,
    ) -> Result<Self, InvalidSchema> {
        Self::build(text, references, bytes_max).map_err(InvalidSchema)
    }

    fn build(text: &str, references: &[ReferencedSchema<'_>], bytes_max: usize) -> Result<Self, String> {
        let mut linker = Linker::new(references, bytes_max);
        let linked = linker.link(text)?;
        if !source::is_descriptor(text) {
            return Self::of(text.to_owned(), &linked);
        }
        // The registry stores the text. Parsing it now proves that it can be loaded again.
        let text = print::file(&linked, Style::Text)?;
        if text.len() > SCHEMA_BYTES_MAX {
            return Err(format!(
                "as text, the schema has {} bytes; the maximum is {SCHEMA_BYTES_MAX}",
                text.len()
            ));
        }
        let printed =
            linker.link(&text).map_err(|error| format!("the descriptor is invalid as text: {error}"))?;
        if indexes::declared_names(&linked.file) != indexes::declared_names(&printed.file) {
            return Err(
                "no text has the messages in the order of the descriptor; register the text".to_owned()
            );
        }
        Self::of(text, &printed)
    }

    fn of(text: String, linked: &Linked) -> Result<Self, String> {
        let model = Model::of(&linked.file);
        let is_one_line = !text.trim().contains('\n');
        Ok(Self {
            indented: is_one_line.then(|| print::file(linked, Style::Text)).transpose()?,
            descriptor: linked.descriptor()?,
            normal_form: print::file(linked, Style::Normal)?,
            flaw: linked.used_reserved_name(),
            tree: MessageTree::of(linked, &model),
            parsing_work: linked.work,
            model,
            text,
        })
    }

    pub(crate) fn check_new(&self) -> Result<(), InvalidSchema> {
        self.flaw.clone().map_or(Ok(()), |flaw| Err(InvalidSchema(flaw)))
    }

    pub(crate) fn text(&self, form: TextForm) -> Cow<'_, str> {
        match form {
            TextForm::Stored | TextForm::Resolved => Cow::Borrowed(&self.text),
            TextForm::Indented => Cow::Borrowed(self.indented.as_ref().unwrap_or(&self.text)),
            TextForm::Serialized => Cow::Owned(STANDARD.encode(&self.descriptor)),
        }
    }

    pub(crate) fn normal_form(&self) -> Vec<u8> {
        self.normal_form.clone().into_bytes()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = self.text.capacity() + self.indented.as_ref().map_or(0, String::capacity);
        texts + self.descriptor.capacity() + self.normal_form.capacity() + self.model.memory_bytes()
    }

    pub(crate) fn record_name(&self, indexes: &[usize]) -> Option<String> {
        self.message_at(indexes).ok().map(|message| message.full_name.clone())
    }

    pub(crate) fn check_indexes(&self, indexes: &[usize]) -> Result<(), InvalidPayload> {
        self.message_at(indexes).map(drop)
    }

    pub(crate) fn validate(
        &self,
        indexes: &[usize],
        payload: &[u8],
        steps: &mut Steps,
    ) -> Result<(), InvalidPayload> {
        let message = self.message_at(indexes)?;
        validate::message(&self.model, message, payload, 0, steps)
            .map_err(|fault| fault.in_root(message.local_name()))
    }

    pub(crate) fn decode(
        &self,
        indexes: &[usize],
        payload: &[u8],
        steps: &mut Steps,
    ) -> Result<String, InvalidPayload> {
        let message = self.message_at(indexes)?;
        decode::to_json(&self.model, message, payload, steps)
            .map_err(|fault| fault.in_root(message.local_name()))
    }

    pub(crate) fn encode(
        &self,
        message: Option<&str>,
        json: &str,
        steps: &mut Steps,
    ) -> Result<(Vec<usize>, Vec<u8>), InvalidPayload> {
        let indexes = message.map_or_else(|| Ok(vec![0]), |name| self.tree.indexes_of(name, &self.model))?;
        let message = self.message_at(&indexes)?;
        let payload = encode::from_json(&self.model, message, json, steps)
            .map_err(|it| it.in_root(message.local_name()))?;
        Ok((indexes, payload))
    }

    pub(crate) fn check_reads(
        &self,
        writer: &Self,
        indexes: &[usize],
        payload: &[u8],
        steps: &mut Steps,
    ) -> Result<(), InvalidPayload> {
        writer.validate(indexes, payload, steps)?;
        let written = writer.message_at(indexes)?;
        reads::check(&writer.model, &self.model, written, payload, steps)
            .map_err(|it| it.in_root(written.local_name()))
    }

    pub(crate) fn compare(
        &self,
        new: &Self,
        comparison: Comparison,
        steps: &mut Steps,
    ) -> Result<Vec<SchemaFinding>, OutOfSteps> {
        compare::findings(&self.model, &new.model, comparison.direction, steps)
    }

    fn message_at(&self, indexes: &[usize]) -> Result<&Message, InvalidPayload> {
        self.tree.find(indexes).map(|id| self.model.message(id)).ok_or_else(|| {
            let indexes = if indexes.is_empty() { &[0] } else { indexes };
            InvalidPayload::whole(format!("the schema has no message with the indexes {indexes:?}"))
        })
    }
}
