//! Checks a payload without building its values.

use std::collections::BTreeSet;

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::{
    model::{Field, Kind, Label, Message, Model},
    wire::{Fault, Reader, Value, WireType, check_depth},
};
use crate::Steps;

pub(super) fn message(
    model: &Model,
    message: &Message,
    bytes: &[u8],
    depth: usize,
    steps: &mut Steps,
) -> Result<(), Fault> {
    check_depth(depth)?;
    let mut required = RequiredFields::default();
    let mut reader = Reader(bytes);
    loop {
        let offset = bytes.len() - reader.0.len();
        let Some((number, wire_type)) = reader.tag()? else { return required.check(message) };
        let Some(field) = message.field(number) else {
            let value =
                reader.value(number, wire_type).map_err(|fault| fault.in_field(&number.to_string()))?;
            steps.take(value.steps())?;
            continue;
        };
        required.add(field);
        reader
            .value(number, wire_type)
            .and_then(|value| field_value(model, field, value, depth, steps))
            .map_err(|fault| locate(fault, field, bytes.get(..offset).unwrap_or_default()))?;
    }
}

#[inline]
fn field_value(
    model: &Model,
    field: &Field,
    value: Value<'_>,
    depth: usize,
    steps: &mut Steps,
) -> Result<(), Fault> {
    steps.take(value.steps())?;
    let expected = field.kind.wire_type();
    if field.is_packed_list(&value) {
        steps.take(value.bytes.len() as u64 / 16)?;
        let mut items = Reader(value.bytes);
        while items.item(expected)?.is_some() {}
        return Ok(());
    }
    match field.kind {
        // The text that the registry prints for a descriptor declares a group as a message.
        Kind::Message(id) if value.wire_type == WireType::Group && !field.is_proto3 => {
            message(model, model.message(id), value.bytes, depth + 1, steps)
        }
        _ if value.wire_type != expected => Err(Fault::new(format!(
            "the record has {}, but {} needs {}",
            value.wire_type.describe(),
            model.type_name(field.kind),
            expected.describe()
        ))),
        Kind::Message(id) | Kind::Group(id) => {
            message(model, model.message(id), value.bytes, depth + 1, steps)
        }
        Kind::Scalar(Type::String) if field.is_proto3 => text(value.bytes).map(drop),
        Kind::Scalar(_) | Kind::Enum(_) => Ok(()),
    }
}

#[inline]
pub(super) fn text(bytes: &[u8]) -> Result<&str, Fault> {
    str::from_utf8(bytes)
        .map_err(|it| Fault::new(format!("the string is not UTF-8 at byte {}", it.valid_up_to())))
}

/// Adds a field to the path, with its position in the list. `before` has the fields that precede
/// it.
#[cold]
pub(super) fn locate(fault: Fault, field: &Field, before: &[u8]) -> Fault {
    if field.label != Label::Repeated || field.kind.wire_type().is_number() {
        return fault.in_field(&field.name);
    }
    let mut reader = Reader(before);
    let earlier = std::iter::from_fn(|| reader.field().ok().flatten());
    fault.in_item(earlier.filter(|(number, _)| *number == field.number).count()).in_field(&field.name)
}

/// The required fields that one message has. It allocates only for more than 64 of them.
#[derive(Debug, Default)]
pub(super) struct RequiredFields {
    first: u64,
    others: BTreeSet<usize>,
}

impl RequiredFields {
    #[inline]
    pub(super) fn add(&mut self, field: &Field) {
        match field.label {
            Label::Required(position @ ..64) => self.first |= 1 << position,
            Label::Required(position) => drop(self.others.insert(position)),
            _ => {}
        }
    }

    #[inline]
    pub(super) fn check(&self, message: &Message) -> Result<(), Fault> {
        if self.first.count_ones() as usize + self.others.len() == message.required_count {
            return Ok(());
        }
        let missing = message.fields.iter().find(|field| match field.label {
            Label::Required(position @ ..64) => self.first & 1 << position == 0,
            Label::Required(position) => !self.others.contains(&position),
            _ => false,
        });
        Err(Fault::new("the required field is missing").in_field(missing.map_or("", |field| &field.name)))
    }
}
