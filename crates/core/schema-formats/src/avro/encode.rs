//! Converts plain JSON, or the default of a field, to a payload.

use std::str::FromStr;

use base64::{Engine, engine::general_purpose::STANDARD};
use uuid::Uuid;

use super::{
    fault::{Fault, deeper},
    logical::Logical,
    types::{Kind, Record, Shape, Type, TypeId, Types, Union, list},
    value::{Members, Value},
};
use crate::Steps;

/// The bytes that one step reads or writes.
const BYTES_PER_STEP: usize = 8;

/// The cost of the message for a branch that does not match.
const STEPS_PER_FAULT: u64 = 16;

/// The ways to write a value in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Notation {
    /// As the decoder prints it.
    Plain,
    /// As in a schema: bytes are characters up to U+00FF, and logical types have no effect.
    Default,
    /// As Java's parser checks a default: any string passes for bytes, a fixed type and an enum.
    Declared,
}

pub(super) struct Encoder<'a> {
    types: &'a Types,
    steps: &'a mut Steps,
    notation: Notation,
    out: Vec<u8>,
}

/// Returns the binary encoding of a value.
pub(super) fn encode(
    types: &Types,
    id: TypeId,
    value: &Value,
    notation: Notation,
    steps: &mut Steps,
) -> Result<Vec<u8>, Fault> {
    let mut encoder = Encoder { types, steps, notation, out: Vec::new() };
    encoder.value(id, value, 0)?;
    Ok(encoder.out)
}

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, value: &Value, depth: usize) -> Result<(), Fault> {
        let length = match value {
            Value::String(text) => text.len(),
            Value::Number(text) => text.len(),
            _ => 0,
        };
        self.steps.take(1 + (length / BYTES_PER_STEP) as u64)?;
        let encoded = self.types.get(id);
        match (&encoded.kind, value) {
            (Kind::Union(union), _) => self.union(id, union, value, depth),
            (Kind::Record(record), Value::Object(members)) => self.record(record, members, deeper(depth)?),
            (Kind::Array(item_type), Value::Array(items)) => {
                let depth = deeper(depth)?;
                self.begin_block(items.len());
                for (index, item) in items.iter().enumerate() {
                    self.value(*item_type, item, depth).map_err(|fault| fault.at_index(index))?;
                }
                self.long(0);
                Ok(())
            }
            (Kind::Map(value_type), Value::Object(members)) => {
                let depth = deeper(depth)?;
                self.begin_block(members.len());
                for (key, value) in members {
                    self.steps.take((key.len() / BYTES_PER_STEP) as u64)?;
                    self.with_length(key.as_bytes());
                    self.value(*value_type, value, depth).map_err(|fault| fault.at_key(key))?;
                }
                self.long(0);
                Ok(())
            }
            _ => self.scalar(encoded, value).ok_or_else(|| self.mismatch(id, value)),
        }
    }

    fn scalar(&mut self, encoded: &Type, value: &Value) -> Option<()> {
        let logical = encoded.logical.filter(|_| self.notation == Notation::Plain);
        match (&encoded.kind, value) {
            (Kind::Null, Value::Null) => {}
            (Kind::Boolean, Value::Bool(value)) => self.out.push(u8::from(*value)),
            (Kind::Int, _) => self.long(i32::try_from(integer(logical, value)?).ok()?.into()),
            (Kind::Long, _) => self.long(integer(logical, value)?),
            (Kind::Float, _) => self.out.extend(float::<f32>(value, self.notation)?.to_le_bytes()),
            (Kind::Double, _) => self.out.extend(float::<f64>(value, self.notation)?.to_le_bytes()),
            (Kind::String, Value::String(text)) => self.with_length(text.as_bytes()),
            (Kind::Bytes | Kind::Fixed(_) | Kind::Enum(_), Value::String(_))
                if self.notation == Notation::Declared => {}
            (Kind::Enum(it), Value::String(symbol)) => self.long(it.position(symbol)? as i64),
            (Kind::Bytes, _) => self.bytes(logical, value).map(|bytes| self.with_length(&bytes))?,
            (&Kind::Fixed(size), _) => {
                let bytes = self.bytes(logical, value)?;
                let padding = size.checked_sub(bytes.len())?;
                if padding > 0 && !matches!(logical, Some(Logical::Decimal(it)) if it.has_text()) {
                    return None;
                }
                self.steps.take((padding / BYTES_PER_STEP) as u64).ok()?;
                let sign = if bytes.first().is_some_and(|&byte| byte >= 0x80) { 0xff } else { 0 };
                self.out.resize(self.out.len() + padding, sign);
                self.out.extend(bytes);
            }
            _ => return None,
        }
        Some(())
    }

    fn bytes(&mut self, logical: Option<Logical>, value: &Value) -> Option<Vec<u8>> {
        match (logical, value) {
            (Some(Logical::Decimal(decimal)), _) if decimal.has_text() => {
                let bytes = match value {
                    Value::String(text) => decimal.parse(text),
                    Value::Number(text) => decimal.parse(text),
                    Value::Integer(number) => decimal.parse(&number.to_string()),
                    _ => None,
                }?;
                self.steps.take(4 + (bytes.len() / 4) as u64).ok().map(|()| bytes)
            }
            (Some(Logical::Uuid), Value::String(text)) => {
                Some(Uuid::try_parse(text).ok()?.as_bytes().to_vec())
            }
            (_, Value::String(text)) if self.notation == Notation::Plain => STANDARD.decode(text).ok(),
            (_, Value::String(text)) => text.chars().map(|it| u8::try_from(it).ok()).collect(),
            _ => None,
        }
    }

    fn record(&mut self, record: &Record, members: &Members, depth: usize) -> Result<(), Fault> {
        self.steps.take((2 * members.len() + record.fields.len() / BYTES_PER_STEP) as u64)?;
        let mut given = vec![None; record.fields.len()];
        for (key, value) in members {
            match record.field(key).and_then(|(position, _)| given.get_mut(position)) {
                Some(slot) => *slot = Some(value),
                None if self.notation != Notation::Plain => {}
                None => {
                    let names = list(record.fields.iter().map(|field| field.name.as_str()));
                    return Err(Fault::new(format_args!("the field is unknown; the record has {names}"))
                        .in_field(key));
                }
            }
        }
        for (field, value) in record.fields.iter().zip(given) {
            let result = match (value, &field.default) {
                (Some(value), _) => self.value(field.type_id, value, depth),
                (None, Some(default)) => self.default(field.type_id, default, depth),
                (None, None) => Err(Fault::new("the field is missing and has no default")),
            };
            result.map_err(|fault| fault.in_field(&field.name))?;
        }
        Ok(())
    }

    fn default(&mut self, id: TypeId, default: &Value, depth: usize) -> Result<(), Fault> {
        let notation = self.notation;
        if notation == Notation::Plain || is_special_float(self.types.get(id), default) {
            self.notation = Notation::Default;
        }
        let result = self.value(id, default, depth);
        self.notation = notation;
        result
    }

    /// Tries Avro's wrapper, then the branches with the shape of the value, then all others.
    fn union(&mut self, id: TypeId, union: &Union, value: &Value, depth: usize) -> Result<(), Fault> {
        let mut wrapper_fault = None;
        if let (Notation::Plain, Value::Object(members)) = (self.notation, value)
            && let [(name, inner)] = members.as_slice()
            && let Some((index, branch)) = union.branch(self.types, name)
        {
            wrapper_fault = self.try_branch(index, branch, inner, depth)?;
            if wrapper_fault.is_none() {
                return Ok(());
            }
        }
        self.steps.take((union.branches.len() / BYTES_PER_STEP) as u64)?;
        let shape = shape_of(value);
        let is_plain = self.notation == Notation::Plain;
        let mut faults = Vec::new();
        for is_usual in [true, false] {
            for (index, &branch) in union.branches.iter().enumerate() {
                let usual = self.types.get(branch).shape();
                let is_scalar = |shape| matches!(shape, Shape::Number | Shape::String);
                let is_possible = usual == shape || (is_scalar(usual) && is_scalar(shape));
                if is_possible && is_usual == (usual == shape || !is_plain) {
                    let Some(fault) = self.try_branch(index, branch, value, depth)? else { return Ok(()) };
                    faults.push(fault);
                }
            }
        }
        let only_fault = faults.pop().filter(|_| faults.is_empty());
        Err(wrapper_fault.or(only_fault).unwrap_or_else(|| self.mismatch(id, value)))
    }

    /// Returns the reason if the value does not match. Fails only if the steps are used up.
    fn try_branch(
        &mut self,
        index: usize,
        id: TypeId,
        value: &Value,
        depth: usize,
    ) -> Result<Option<Fault>, Fault> {
        let start = self.out.len();
        self.long(index as i64);
        let Err(fault) = self.value(id, value, depth) else { return Ok(None) };
        self.steps.take(STEPS_PER_FAULT)?;
        self.out.truncate(start);
        Ok(Some(fault))
    }

    fn mismatch(&mut self, id: TypeId, value: &Value) -> Fault {
        let expected = self.types.get(id);
        let is_plain = self.notation == Notation::Plain;
        let hint = match (&expected.kind, expected.logical.filter(|_| is_plain)) {
            (_, Some(Logical::Temporal(it))) => {
                format!(" such as \"{}\"", it.format(it.example()).unwrap_or_default())
            }
            (_, Some(Logical::Decimal(it))) if it.has_text() => {
                format!(
                    " with at most {} digits before the point and {} after it",
                    it.precision - it.scale,
                    it.scale
                )
            }
            (_, Some(Logical::Uuid)) => String::new(),
            (Kind::Enum(it), _) => format!(" (one of {})", list(it.symbols.iter().map(String::as_str))),
            (Kind::Fixed(size), _) => format!(" ({size} bytes{})", if is_plain { " in base64" } else { "" }),
            (Kind::Bytes, _) if is_plain => " in base64".to_owned(),
            _ => String::new(),
        };
        let reason = format!("expected {}{hint}, found {}", self.types.describe(id), value.summary());
        self.steps.take((reason.len() / 32) as u64).map_or_else(Fault::from, |()| Fault::new(reason))
    }

    fn begin_block(&mut self, count: usize) {
        if count > 0 {
            self.long(count as i64);
        }
    }

    fn with_length(&mut self, bytes: &[u8]) {
        self.long(bytes.len() as i64);
        self.out.extend_from_slice(bytes);
    }

    /// Avro's numbers are Protobuf's `sint64`.
    fn long(&mut self, number: i64) {
        prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), &mut self.out);
    }
}

/// Whether a default is one of the strings for a number that JSON cannot express. Java accepts them
/// only directly in a field.
pub(super) fn is_special_float(field_type: &Type, default: &Value) -> bool {
    matches!(field_type.kind, Kind::Float | Kind::Double)
        && float::<f64>(default, Notation::Default).is_some()
}

fn integer(logical: Option<Logical>, value: &Value) -> Option<i64> {
    match (logical, value) {
        (_, Value::Integer(number)) => Some(*number),
        (Some(Logical::Temporal(temporal)), Value::String(text)) => temporal.parse(text),
        _ => None,
    }
}

fn float<T: FromStr + Into<f64> + Copy>(value: &Value, notation: Notation) -> Option<T> {
    match value {
        Value::Integer(number) => number.to_string().parse().ok(),
        Value::Number(text) => {
            text.parse().ok().filter(|&it: &T| notation != Notation::Plain || it.into().is_finite())
        }
        Value::String(text) if notation != Notation::Declared => {
            ["NaN", "Infinity", "-Infinity"].contains(&text.as_str()).then(|| text.parse().ok())?
        }
        _ => None,
    }
}

fn shape_of(value: &Value) -> Shape {
    match value {
        Value::Null => Shape::Null,
        Value::Bool(_) => Shape::Bool,
        Value::Integer(_) | Value::Number(_) => Shape::Number,
        Value::String(_) => Shape::String,
        Value::Array(_) => Shape::Array,
        Value::Object(_) => Shape::Object,
    }
}
