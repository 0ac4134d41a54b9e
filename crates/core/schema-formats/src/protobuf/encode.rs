//! Converts JSON to a payload, with Protobuf's mapping.
//!
//! Values stay text until their type is known, so that no number is rounded twice.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::{
    model::{Enum, Field, Kind, Label, Message, Model},
    source::BASE64,
    validate::RequiredFields,
    well_known::{self, WellKnown},
    wire::{Fault, Value, WireType, check_depth, excerpt},
};
use crate::Steps;

type Object<'a> = BTreeMap<String, &'a RawValue>;

pub(super) fn from_json(
    model: &Model,
    message: &Message,
    json: &str,
    steps: &mut Steps,
) -> Result<Vec<u8>, Fault> {
    let json: &RawValue =
        serde_json::from_str(json).map_err(|error| Fault::new(format!("the text is not JSON: {error}")))?;
    Encoder { model, steps }.message(message, json.get(), 0)
}

struct Encoder<'a> {
    model: &'a Model,
    steps: &'a mut Steps,
}

fn unexpected(expected: &str, json: &str) -> Fault {
    Fault::new(format!("expected {expected}, but found {}", excerpt(json)))
}

fn string(json: &str) -> Result<String, Fault> {
    serde_json::from_str(json).map_err(|_| unexpected("a string", json))
}

fn bytes(json: &str) -> Result<Vec<u8>, Fault> {
    let standard = string(json)?.replace('-', "+").replace('_', "/");
    BASE64.decode(standard).map_err(|_| unexpected("bytes in base64", json))
}

/// Any number can be in quotes.
fn unquoted(json: &str) -> &str {
    json.strip_prefix('"').and_then(|json| json.strip_suffix('"')).unwrap_or(json)
}

/// Also accepts `1.0` and `1e3`, as long as a double represents them exactly.
fn integer(kind: Kind, json: &str) -> Result<u64, Fault> {
    let (min, max) = kind.range().unwrap_or_default();
    let text = unquoted(json);
    let whole = || text.parse::<f64>().ok().filter(|it| it.fract() == 0.0 && it.abs() < 2_f64.powi(53));
    let number = text.parse::<i128>().ok().or_else(|| whole().map(|it| it as i128));
    match number.filter(|number| (min..=max).contains(number)) {
        Some(number) if kind.scalar_group() == Some(Type::Sint32) => Ok((number << 1 ^ number >> 127) as u64),
        Some(number) => Ok(number as u64),
        None => Err(unexpected(&format!("an integer from {min} to {max}"), json)),
    }
}

fn float(scalar: Type, json: &str) -> Result<u64, Fault> {
    let text = unquoted(json);
    let parsed = match scalar {
        Type::Float => text.parse::<f32>().ok().map(|it| (it.to_bits().into(), it.is_finite())),
        _ => text.parse::<f64>().ok().map(|it| (it.to_bits(), it.is_finite())),
    };
    match parsed {
        Some((bits, is_finite)) if is_finite || matches!(text, "NaN" | "Infinity" | "-Infinity") => Ok(bits),
        _ => Err(unexpected(if scalar == Type::Float { "a float" } else { "a double" }, json)),
    }
}

fn enum_number(declared: &Enum, kind: Kind, json: &str) -> Result<u64, Fault> {
    if json == "null" && declared.is_null_value() {
        return Ok(0);
    }
    match serde_json::from_str::<String>(json).ok().and_then(|name| declared.number_of(&name)) {
        Some(number) => Ok(number as u64),
        None => integer(kind, json).map_err(|_| {
            let names: Vec<_> = declared.values.iter().take(10).map(|(_, name)| name.as_str()).collect();
            let more = if declared.values.len() > names.len() { ", ..." } else { "" };
            unexpected(&format!("one of {}{more}", names.join(", ")), json)
        }),
    }
}

impl Encoder<'_> {
    /// Splits an object or an array. Each level of nesting reads its text again.
    fn split<'j, T: Deserialize<'j>>(&mut self, json: &'j str, expected: &str) -> Result<T, Fault> {
        self.steps.take(2 + json.len() as u64 / 16)?;
        serde_json::from_str(json).map_err(|_| unexpected(expected, json))
    }

    fn message(&mut self, message: &Message, json: &str, depth: usize) -> Result<Vec<u8>, Fault> {
        check_depth(depth)?;
        let mut out = Vec::new();
        let number = match message.well_known {
            None => {
                let object = self.split(json, "an object")?;
                return self.members(message, &object, depth);
            }
            Some(WellKnown::Any) => return self.any(json, depth),
            Some(WellKnown::FieldMask) => {
                for path in string(json)?.split(',').filter(|path| !path.is_empty()) {
                    self.steps.take(1)?;
                    Value::delimited(well_known::mask_path_from_json(path).as_bytes())
                        .write_field(1, &mut out);
                }
                return Ok(out);
            }
            Some(time @ (WellKnown::Timestamp | WellKnown::Duration)) => {
                let (seconds, nanos) = time.parse_time(&string(json)?)?;
                for (number, bits) in
                    [(1, seconds as u64), (2, nanos as u64)].into_iter().filter(|it| it.1 != 0)
                {
                    Value::number(WireType::Varint, bits).write_field(number, &mut out);
                }
                return Ok(out);
            }
            Some(WellKnown::Wrapper) => 1,
            Some(WellKnown::Value) => match json.as_bytes().first() {
                Some(b'n') => 1,
                Some(b'"') => 3,
                Some(b't' | b'f') => 4,
                Some(b'{') => 5,
                Some(b'[') => 6,
                _ => 2,
            },
        };
        message.field(number).into_iter().try_for_each(|field| self.field(field, json, depth, &mut out))?;
        Ok(out)
    }

    fn members(&mut self, message: &Message, object: &Object<'_>, depth: usize) -> Result<Vec<u8>, Fault> {
        let mut fields = BTreeMap::new();
        for (name, json) in object {
            self.steps.take(4)?;
            let Some(field) = message.field_named(name) else {
                let fault = Fault::new(format!("{} has no such field", message.local_name()));
                return Err(fault.in_field(&excerpt(name)));
            };
            let is_absent = json.get() == "null" && !self.has_null(field);
            if !is_absent && fields.insert(field.number, (field, json.get())).is_some() {
                return Err(Fault::new("the field is given under both of its names").in_field(&field.name));
            }
        }
        let mut out = Vec::new();
        let mut required = RequiredFields::default();
        let mut oneofs = BTreeSet::new();
        for (field, json) in fields.into_values() {
            if let Some(oneof) = message.oneof_name(field).filter(|oneof| !oneofs.insert(*oneof)) {
                let fault = Fault::new(format!("another field of oneof {oneof} is already set"));
                return Err(fault.in_field(&field.name));
            }
            required.add(field);
            self.field(field, json, depth, &mut out).map_err(|fault| fault.in_field(&field.name))?;
        }
        required.check(message).map(|()| out)
    }

    /// Whether `null` is a value of the field. Otherwise it means that the field is absent.
    fn has_null(&self, field: &Field) -> bool {
        match field.kind {
            _ if field.label == Label::Repeated => false,
            Kind::Message(id) => self.model.message(id).well_known == Some(WellKnown::Value),
            Kind::Enum(id) => self.model.enumeration(id).is_null_value(),
            Kind::Scalar(_) | Kind::Group(_) => false,
        }
    }

    fn any(&mut self, json: &str, depth: usize) -> Result<Vec<u8>, Fault> {
        let mut object: Object<'_> = self.split(json, "an object")?;
        let mut out = Vec::new();
        if object.is_empty() {
            return Ok(out);
        }
        let type_url = string(object.remove("@type").ok_or_else(|| unexpected("`@type`", json))?.get())?;
        let value = object.get("value").filter(|_| object.len() == 1).map(|json| json.get());
        let packed = match (well_known::packed_message(self.model, &type_url), value) {
            (Some(packed), _) if packed.well_known.is_none() => {
                check_depth(depth + 1)?;
                self.members(packed, &object, depth + 1)?
            }
            (Some(packed), Some(value)) => self.message(packed, value, depth + 1)?,
            (Some(_), None) => return Err(unexpected("only `@type` and `value`", json)),
            (None, value) => value.and_then(|value| bytes(value).ok()).ok_or_else(|| {
                let type_url = excerpt(&type_url);
                Fault::new(format!(
                    "the schema does not import `{type_url}`; give its bytes in base64 as `value`"
                ))
            })?,
        };
        Value::delimited(type_url.as_bytes()).write_field(1, &mut out);
        if !packed.is_empty() {
            Value::delimited(&packed).write_field(2, &mut out);
        }
        Ok(out)
    }

    fn field(&mut self, field: &Field, json: &str, depth: usize, out: &mut Vec<u8>) -> Result<(), Fault> {
        if let Some((key, value)) = self.model.map_entry(field) {
            for (name, json) in self.split::<Object<'_>>(json, "an object")? {
                let entry = self.map_entry((key, &name), (value, json.get()), depth + 1);
                Value::delimited(&entry.map_err(|fault| fault.in_item(&name))?)
                    .write_field(field.number, out);
            }
            return Ok(());
        }
        if field.label != Label::Repeated {
            return self.value(field.kind, json, depth, |value| {
                if field.has_presence || !value.is_zero() {
                    value.write_field(field.number, out);
                }
            });
        }
        let mut packed = Vec::new();
        for (index, item) in self.split::<Vec<&RawValue>>(json, "an array")?.into_iter().enumerate() {
            let write = |value: Value<'_>| {
                if field.is_packed { value.write(&mut packed) } else { value.write_field(field.number, out) }
            };
            self.value(field.kind, item.get(), depth, write).map_err(|fault| fault.in_item(index))?;
        }
        if !packed.is_empty() {
            Value::delimited(&packed).write_field(field.number, out);
        }
        Ok(())
    }

    fn map_entry(
        &mut self,
        (key, name): (&Field, &str),
        (value, json): (&Field, &str),
        depth: usize,
    ) -> Result<Vec<u8>, Fault> {
        check_depth(depth)?;
        self.steps.take(4)?;
        let mut entry = Vec::new();
        if key.kind == Kind::Scalar(Type::String) {
            Value::delimited(name.as_bytes()).write_field(1, &mut entry);
        } else {
            self.value(key.kind, name, depth, |it| it.write_field(1, &mut entry))?;
        }
        self.value(value.kind, json, depth, |it| it.write_field(2, &mut entry))?;
        Ok(entry)
    }

    fn value(
        &mut self,
        kind: Kind,
        json: &str,
        depth: usize,
        write: impl FnOnce(Value<'_>),
    ) -> Result<(), Fault> {
        self.steps.take(2)?;
        let (bits, bytes) = match kind {
            Kind::Message(id) | Kind::Group(id) => {
                (0, self.message(self.model.message(id), json, depth + 1)?)
            }
            Kind::Scalar(Type::String) => (0, string(json)?.into_bytes()),
            Kind::Scalar(Type::Bytes) => (0, bytes(json)?),
            Kind::Scalar(Type::Bool) => {
                (json.parse::<bool>().map_err(|_| unexpected("true or false", json))?.into(), Vec::new())
            }
            Kind::Scalar(scalar @ (Type::Float | Type::Double)) => (float(scalar, json)?, Vec::new()),
            Kind::Enum(id) => (enum_number(self.model.enumeration(id), kind, json)?, Vec::new()),
            Kind::Scalar(_) => (integer(kind, json)?, Vec::new()),
        };
        write(Value { wire_type: kind.wire_type(), bits, bytes: &bytes });
        Ok(())
    }
}
