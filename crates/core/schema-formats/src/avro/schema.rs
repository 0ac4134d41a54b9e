//! A parsed Avro schema, its limits and its operations.

use std::borrow::Cow;

use common::schemas::{REFERENCES_MAX, SCHEMA_BYTES_MAX, SchemaFinding};

use super::{
    check, compare,
    decode::Decoder,
    encode,
    encode::Notation,
    fault::Fault,
    input::Input,
    parse,
    parse::Parser,
    print::{Inlining, Spelling, Style, is_deeper_than, print},
    resolve::Resolver,
    types::{Kind, Type, TypeId, Types},
    validate::Validator,
    value::{Value, quoted},
};
use crate::{
    InvalidPayload, InvalidSchema, NESTING_MAX, ReferencedSchema, Steps, TextForm, arguments::Comparison,
    steps::OutOfSteps,
};

/// The deepest nesting of types with all references inlined. It bounds the recursion.
pub(super) const RESOLVED_NESTING_MAX: usize = NESTING_MAX + REFERENCES_MAX;

/// The most JSON values in all references. Each schema parses its references again.
const REFERENCED_VALUES_MAX: usize = 250_000;

const NORMAL: Style =
    Style { spelling: Spelling::Normal, inlining: Inlining::None, omits_java_string: false };

#[derive(Debug)]
pub(crate) struct AvroSchema {
    pub(super) types: Types,
    pub(super) root: TypeId,
    /// The outermost type of each reference, sorted.
    pub(super) referenced_roots: Vec<TypeId>,
    stored_text: String,
    /// The JSON values of the text and its references. Each takes about a microsecond to parse.
    pub(crate) values: usize,
}

/// Estimates the number of JSON values in a text.
fn count_values(text: &str) -> usize {
    text.bytes().filter(|byte| matches!(byte, b'{' | b'[' | b',')).count()
}

pub(crate) fn imports(text: &str) -> Result<Vec<String>, InvalidSchema> {
    let mut parser = Parser::default();
    parser.add(text, false)?;
    Ok(parser.take_undefined())
}

impl AvroSchema {
    pub(crate) fn parse(text: &str, references: &[ReferencedSchema<'_>]) -> Result<Self, InvalidSchema> {
        let mut schema = Self::without_text(text, references)?;
        // Confluent's text repeats the inner types of references, which can exceed a limit.
        if references.is_empty()
            || is_deeper_than(&schema, NESTING_MAX, Inlining::Inner)
            || schema.print_stored_text(Inlining::Inner, text, references).is_err()
        {
            schema.print_stored_text(Inlining::None, text, references)?;
        }
        Ok(schema)
    }

    /// Returns the schema that Confluent's normalization makes of a text. It can lack defaults.
    pub(crate) fn parse_normalized(
        text: &str,
        references: &[ReferencedSchema<'_>],
    ) -> Result<Self, InvalidSchema> {
        let received = Self::without_text(text, references)?;
        let text = print(&received, Style { spelling: Spelling::Confluent, ..Style::default() }).to_string();
        drop(received);
        Self::parse(&text, references).map_err(|error| InvalidSchema(format!("after normalization, {error}")))
    }

    fn print_stored_text(
        &mut self,
        inlining: Inlining,
        received: &str,
        references: &[ReferencedSchema<'_>],
    ) -> Result<(), InvalidSchema> {
        self.stored_text = print(self, Style { inlining, ..Style::default() }).to_string();
        if self.stored_text == received { Ok(()) } else { self.check_stored_text(references) }
    }

    fn without_text(text: &str, references: &[ReferencedSchema<'_>]) -> Result<Self, InvalidSchema> {
        let referenced: usize = references.iter().map(|it| count_values(it.text)).sum();
        if referenced > REFERENCED_VALUES_MAX {
            return Err(InvalidSchema(format!(
                "the references have about {referenced} JSON values; the maximum is {REFERENCED_VALUES_MAX}"
            )));
        }
        let mut parser = Parser::default();
        let mut add = |text: &str, is_reference: bool| {
            let root = parser.add(text, is_reference)?;
            parser.take_undefined().first().map_or(Ok(root), |name| {
                let name = quoted(name);
                Err(InvalidSchema(format!(
                    "the type {name} is not defined; define it or add a reference to it"
                )))
            })
        };
        let mut referenced_roots = Vec::with_capacity(references.len());
        for ReferencedSchema { name, text } in references {
            let in_reference = |error| InvalidSchema(format!("reference {}: {error}", quoted(name)));
            referenced_roots.push(add(text, true).map_err(in_reference)?);
        }
        referenced_roots.sort_unstable();
        let root = add(text, false)?;
        let values = referenced + count_values(text);
        let schema =
            Self { types: parser.finish(), root, referenced_roots, stored_text: String::new(), values };
        for (levels, inlining, scope) in
            [(NESTING_MAX, Inlining::None, ""), (RESOLVED_NESTING_MAX, Inlining::All, " with its references")]
        {
            if is_deeper_than(&schema, levels, inlining) {
                return Err(InvalidSchema(format!(
                    "the schema{scope} has more than {levels} levels of nesting"
                )));
            }
        }
        Ok(schema)
    }

    /// Checks that the stored text can be parsed, and means the same. Java's form can be longer
    /// and deeper than the original, and its short names can be ambiguous.
    fn check_stored_text(&self, references: &[ReferencedSchema<'_>]) -> Result<(), InvalidSchema> {
        let bytes = self.stored_text.len();
        if bytes > SCHEMA_BYTES_MAX {
            let reason =
                format!("the schema has {bytes} bytes in its stored form; the maximum is {SCHEMA_BYTES_MAX}");
            return Err(InvalidSchema(reason));
        }
        parse::parse_json(&self.stored_text)?;
        let names = || self.types.0.iter().filter(|it| it.named.is_some()).map(Type::full_name);
        if names().any(|name| name.contains('.')) && names().any(|name| !name.contains('.')) {
            let again = Self::without_text(&self.stored_text, references);
            if !again.is_ok_and(|again| again.normal_form() == self.normal_form()) {
                return Err(InvalidSchema(
                    "the name of a type without a namespace is ambiguous; give each type a namespace"
                        .to_owned(),
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn check_new(&self) -> Result<(), InvalidSchema> {
        check::check_new(&self.types)
    }

    pub(crate) fn text(&self, form: TextForm) -> Cow<'_, str> {
        match form {
            TextForm::Stored | TextForm::Normalized | TextForm::Serialized => {
                Cow::Borrowed(&self.stored_text)
            }
            TextForm::Resolved => {
                print(self, Style { inlining: Inlining::All, ..Style::default() }).to_string().into()
            }
            TextForm::Indented => format!("{:#}", print(self, Style::default())).into(),
        }
    }

    pub(crate) fn normal_form(&self) -> Vec<u8> {
        print(self, NORMAL).to_string().into_bytes()
    }

    pub(crate) fn lookup_forms(&self) -> Vec<Vec<u8>> {
        let form = |inlining| Style { inlining, omits_java_string: true, ..NORMAL };
        let printed = |inlining| print(self, form(inlining)).to_string().into_bytes();
        let own = printed(Inlining::None);
        let inlined = if self.referenced_roots.is_empty() { own.clone() } else { printed(Inlining::All) };
        vec![own, inlined]
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.stored_text.capacity()
            + self.types.0.iter().map(Type::memory_bytes).sum::<usize>()
    }

    pub(crate) fn record_name(&self) -> Option<String> {
        self.types.get(self.root).named.as_ref().map(|named| named.full_name.clone())
    }

    /// Confluent's serializers write the values of the schema `"bytes"` without their length.
    pub(super) fn is_raw_bytes(&self) -> bool {
        matches!(self.types.get(self.root).kind, Kind::Bytes)
    }

    fn locate(&self, fault: Fault) -> InvalidPayload {
        let root = self.types.get(self.root);
        fault.below(if root.named.is_some() { root.short_name() } else { "" })
    }

    pub(crate) fn validate(&self, payload: &[u8], steps: &mut Steps) -> Result<(), InvalidPayload> {
        if self.is_raw_bytes() {
            return Ok(());
        }
        let mut validator = Validator { types: &self.types, input: Input(payload), steps };
        validator
            .value(self.root, 0)
            .and_then(|()| validator.input.finish())
            .map_err(|fault| self.locate(fault))
    }

    pub(crate) fn decode(&self, payload: &[u8], steps: &mut Steps) -> Result<String, InvalidPayload> {
        Decoder::new(&self.types, payload, steps).decode(self.root).map_err(|fault| self.locate(fault))
    }

    pub(crate) fn encode(&self, json: &str, steps: &mut Steps) -> Result<Vec<u8>, InvalidPayload> {
        let value =
            Value::parse(json).map_err(|error| InvalidPayload::whole(format!("invalid JSON: {error}")))?;
        let encoded = encode::encode(&self.types, self.root, &value, Notation::Plain, steps);
        match encoded {
            Ok(payload) if self.is_raw_bytes() => Input(&payload).bytes().map(<[u8]>::to_vec),
            other => other,
        }
        .map_err(|fault| self.locate(fault))
    }

    pub(crate) fn check_reads(
        &self,
        writer: &Self,
        payload: &[u8],
        steps: &mut Steps,
    ) -> Result<(), InvalidPayload> {
        match (self.is_raw_bytes(), writer.is_raw_bytes()) {
            (true, true) => Ok(()),
            (false, false) => {
                let written = Validator { types: &writer.types, input: Input(payload), steps };
                Resolver::check(&self.types, written, (self.root, writer.root))
                    .map_err(|fault| self.locate(fault))
            }
            _ => Err(InvalidPayload::whole(
                "only one of the schemas is \"bytes\", whose records have no length",
            )),
        }
    }

    pub(crate) fn compare(
        &self,
        new: &Self,
        comparison: Comparison,
        steps: &mut Steps,
    ) -> Result<Vec<SchemaFinding>, OutOfSteps> {
        compare::compare(self, new, comparison.direction, steps)
    }
}
