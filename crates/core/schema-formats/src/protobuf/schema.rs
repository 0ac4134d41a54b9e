//! A parsed file with its imports.

use std::borrow::Cow;

use base64::{Engine, engine::general_purpose::STANDARD};
use common::schemas::SchemaFinding;
use prost::Message as _;
use prost_reflect::prost_types::FileDescriptorProto;

use super::{
    builtin, compare, decode, encode,
    indexes::{CountsEntries, MessageTree, Numbering},
    limits::Budget,
    link::{Rules, link},
    model::{Message, Model},
    normal_form, reads,
    source::{Source, descriptor_bytes, is_descriptor},
    syntax, validate,
};
use crate::{
    InvalidPayload, InvalidSchema, ReferencedSchema, Steps, TextForm, arguments::Comparison,
    steps::OutOfSteps,
};

#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    text: String,
    pub(crate) hashed_text: Option<String>,
    descriptor: Vec<u8>,
    normal_form: String,
    /// A fault that only new schemas must not have.
    flaw: Option<String>,
    model: Model,
    tree: MessageTree,
    counts_entries: CountsEntries,
    /// In units of about 1 µs.
    pub(crate) parsing_work: usize,
}

pub(crate) fn imports(text: &str) -> Result<Vec<String>, InvalidSchema> {
    let mut budget = Budget::new(usize::MAX);
    let mut names = match Source::read(text, &mut budget) {
        Ok(source) => source.file.dependency,
        Err(refusal) if budget.is_exhausted() || is_descriptor(text) => return Err(InvalidSchema(refusal)),
        Err(refusal) => syntax::File::read(text).map_err(|_| InvalidSchema(refusal))?.into_imports(),
    };
    names.retain(|name| !builtin::exists(name));
    Ok(names)
}

/// Returns a stored Protobuf text with a declared entry for each `map<>`, or `None` without maps.
/// If the text came from a descriptor, Confluent's registry prints and hashes this one.
pub fn with_map_entries(text: &str) -> Option<String> {
    Budget::new(usize::MAX).check_text(Some(text).filter(|text| text.contains("map<"))?).ok()?;
    syntax::File::read(text).and_then(syntax::File::print_with_entries).ok()
}

impl ProtobufSchema {
    pub(crate) fn parse(
        text: &str,
        references: &[ReferencedSchema<'_>],
        numbering: Numbering,
        bytes_max: usize,
    ) -> Result<Self, InvalidSchema> {
        Self::build(text, references, numbering, bytes_max).map_err(InvalidSchema)
    }

    fn build(
        received: &str,
        references: &[ReferencedSchema<'_>],
        numbering: Numbering,
        bytes_max: usize,
    ) -> Result<Self, String> {
        let linked = link(received, references, bytes_max)?;
        let print = |numbering| match (syntax::File::read(received)?, numbering) {
            (file, Numbering::AsDeclared) if is_descriptor(received) => file.print_descriptor(),
            (file, Numbering::AsDeclared) => file.print_text(),
            (file, Numbering::Normalized) => file.normalize(linked.file.parent_pool()).print_text(),
        };
        let mut normal_form = normal_form::of(&linked, numbering)?;
        if linked.rules == Rules::Confluent {
            // The linked file lacks the options.
            let (stored, hashed) = print(Numbering::Normalized)?;
            normal_form.extend(["\n", &hashed.unwrap_or(stored)]);
        }
        let ((text, hashed_text), flaw) = match print(numbering) {
            Ok(printed) => (printed, None),
            Err(reason) if is_descriptor(received) || numbering == Numbering::Normalized => {
                return Err(reason);
            }
            // The registry may already have this text.
            Err(reason) => ((received.to_owned(), None), Some(reason)),
        };
        let model = Model::of(&linked.file);
        Ok(Self {
            descriptor: linked.descriptor()?,
            tree: MessageTree::of(&linked, numbering, &model),
            counts_entries: CountsEntries::of(&linked, || {
                FileDescriptorProto::decode(descriptor_bytes(received).ok()?.as_slice()).ok()
            }),
            parsing_work: linked.work,
            normal_form,
            flaw,
            model,
            text,
            hashed_text,
        })
    }

    pub(crate) fn needs_declared_indexes(&self, client_normalizes: bool) -> bool {
        match self.counts_entries {
            CountsEntries::Never => false,
            CountsEntries::UnlessItNormalizes => !client_normalizes,
            CountsEntries::Always => true,
        }
    }

    pub(crate) fn check_new(&self) -> Result<(), InvalidSchema> {
        self.flaw.clone().map_or(Ok(()), |flaw| Err(InvalidSchema(flaw)))
    }

    pub(crate) fn text(&self, form: TextForm) -> Cow<'_, str> {
        match form {
            TextForm::Serialized => Cow::Owned(STANDARD.encode(&self.descriptor)),
            _ => Cow::Borrowed(&self.text),
        }
    }

    pub(crate) fn normal_form(&self) -> Vec<u8> {
        self.normal_form.clone().into_bytes()
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let texts = self.text.capacity() + self.hashed_text.as_ref().map_or(0, String::capacity);
        texts + self.normal_form.capacity() + self.descriptor.capacity() + self.model.memory_bytes()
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
