//! Checks whether another schema reads the fields that one record really has.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::{
    model::{Field, Kind, Label, Message, Model},
    validate::{self, RequiredFields},
    wire::{Fault, Reader, Value},
};
use crate::Steps;

/// `bytes` must be valid for `written`, which also bounds the recursion.
pub(super) fn check(
    writer: &Model,
    reader: &Model,
    written: &Message,
    bytes: &[u8],
    steps: &mut Steps,
) -> Result<(), Fault> {
    let missing = || Fault::new(format!("the schema has no message {}", written.full_name));
    let read = reader.message_named(&written.full_name).ok_or_else(missing)?;
    Check { writer, reader, steps }.message(written, read, bytes)
}

struct Check<'a> {
    writer: &'a Model,
    reader: &'a Model,
    steps: &'a mut Steps,
}

impl Check<'_> {
    fn message(&mut self, written: &Message, read: &Message, bytes: &[u8]) -> Result<(), Fault> {
        let mut required = RequiredFields::default();
        let mut seen = BTreeSet::new();
        let mut oneofs = BTreeMap::new();
        let mut rest = Reader(bytes);
        loop {
            let before = bytes.get(..bytes.len() - rest.0.len()).unwrap_or_default();
            let Some((number, value)) = rest.field()? else { return required.check(read) };
            self.steps.take(1 + value.steps())?;
            let Some(old) = written.field(number) else { continue };
            let at_field = |reason: String| Fault::new(reason).in_field(&old.name);
            let Some(new) = read.field(number) else {
                let Some(oneof) = written.oneof_name(old) else { continue };
                self.steps.take(read.oneofs.len() as u64 / 8)?;
                if read.oneofs.iter().any(|name| name == oneof) {
                    return Err(at_field(format!(
                        "oneof {oneof} lacks this field, and would appear to be empty"
                    )));
                }
                continue;
            };
            required.add(new);
            if let Some(oneof) = read.oneof_name(new)
                && let Some(other) = oneofs.insert(oneof, old)
                && other.number != number
                && (old.oneof.is_none() || old.oneof != other.oneof)
            {
                return Err(at_field(format!(
                    "{} is also set, and oneof {oneof} keeps only one",
                    other.name
                )));
            }
            if old.label == Label::Repeated && new.label != Label::Repeated {
                if old.is_packed_list(&value) {
                    return Err(at_field(
                        "a field that is not repeated cannot read a packed list".to_owned(),
                    ));
                }
                if !seen.insert(number) {
                    return Err(at_field(
                        "the record has several values, but the field keeps one".to_owned(),
                    ));
                }
            }
            self.field(old, new, value).map_err(|fault| validate::locate(fault, old, before))?;
        }
    }

    fn field(&mut self, old: &Field, new: &Field, value: Value<'_>) -> Result<(), Fault> {
        match (old.kind, new.kind) {
            (Kind::Message(written), Kind::Message(read)) | (Kind::Group(written), Kind::Group(read)) => {
                self.message(self.writer.message(written), self.reader.message(read), value.bytes)
            }
            (written, read)
                if written.scalar_group().is_none() || written.scalar_group() != read.scalar_group() =>
            {
                let written = self.writer.type_name(written);
                let read = self.reader.type_name(read);
                Err(Fault::new(format!("the record has {written}, which cannot be read as {read}")))
            }
            (Kind::Scalar(Type::Bytes), Kind::Scalar(Type::String)) => validate::text(value.bytes).map(drop),
            (_, Kind::Scalar(Type::String)) if new.is_proto3 => validate::text(value.bytes).map(drop),
            _ if old.is_packed_list(&value) => {
                let mut items = Reader(value.bytes);
                while let Some(item) = items.item(old.kind.wire_type())? {
                    self.steps.take(1)?;
                    self.number(old.kind, new.kind, item.bits)?;
                }
                Ok(())
            }
            _ => self.number(old.kind, new.kind, value.bits),
        }
    }

    fn number(&self, written: Kind, read: Kind, bits: u64) -> Result<(), Fault> {
        let old = written.integer(bits);
        let new = read.integer(bits);
        if old != new {
            let shown = if read == Kind::Scalar(Type::Bool) { "true".to_owned() } else { new.to_string() };
            return Err(Fault::new(format!(
                "{old} would be read as {shown} ({})",
                self.reader.type_name(read)
            )));
        }
        let Kind::Enum(id) = read else { return Ok(()) };
        let declared = self.reader.enumeration(id);
        let name = match written {
            _ if declared.name_of(new as i32).is_some() => return Ok(()),
            Kind::Enum(id) => match self.writer.enumeration(id).name_of(old as i32) {
                Some(name) => format!(" ({name})"),
                // The writer's schema did not know the value either.
                None => return Ok(()),
            },
            _ => String::new(),
        };
        Err(Fault::new(format!("{} has no value {old}{name}", declared.shown_name())))
    }
}
