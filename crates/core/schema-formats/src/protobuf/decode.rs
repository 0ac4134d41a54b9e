//! Converts a payload to JSON, with Protobuf's mapping.

use std::collections::BTreeMap;

use base64::{Engine, engine::general_purpose::STANDARD};
use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::{
    model::{Field, Kind, Label, Message, Model},
    validate,
    well_known::{self, WellKnown},
    wire::{Fault, Reader, Value, check_depth},
};
use crate::Steps;

pub(super) fn to_json(
    model: &Model,
    message: &Message,
    bytes: &[u8],
    steps: &mut Steps,
) -> Result<String, Fault> {
    validate::message(model, message, bytes, 0, steps)?;
    let mut decoder = Decoder { model, steps, out: String::new() };
    decoder.message(message, bytes, 0)?;
    Ok(decoder.out)
}

/// Prints messages that are already validated.
struct Decoder<'a> {
    model: &'a Model,
    steps: &'a mut Steps,
    out: String,
}

/// The values of the known fields of one message, sorted by number.
struct Occurrences<'a>(Vec<(&'a Field, Value<'a>)>);

type Values<'a> = [(&'a Field, Value<'a>)];

impl<'a> Occurrences<'a> {
    fn of(message: &'a Message, bytes: &'a [u8], steps: &mut Steps) -> Result<Self, Fault> {
        let mut all = Vec::new();
        // Of each oneof, only the last member counts, and only since another member was set.
        let mut chosen = BTreeMap::new();
        let mut reader = Reader(bytes);
        while let Some((number, value)) = reader.field()? {
            steps.take(1 + value.steps())?;
            let Some(field) = message.field(number) else { continue };
            if let Some(oneof) = field.oneof
                && chosen.get(&oneof).is_none_or(|(member, _)| *member != number)
            {
                chosen.insert(oneof, (number, all.len()));
            }
            all.push((field, value));
        }
        let mut position = 0;
        all.retain(|(field, _)| {
            position += 1;
            field.oneof.and_then(|oneof| chosen.get(&oneof)).is_none_or(|(_, since)| position > *since)
        });
        all.sort_by_key(|(field, _)| field.number);
        Ok(Self(all))
    }

    fn by_field(&self) -> impl Iterator<Item = (&'a Field, &Values<'a>)> {
        self.0
            .chunk_by(|a, b| a.0.number == b.0.number)
            .filter_map(|values| Some((values.first()?.0, values)))
    }

    fn of_number(&self, number: u32) -> &Values<'a> {
        self.by_field().find(|(field, _)| field.number == number).map_or(&[], |(_, values)| values)
    }
}

/// Returns the value of a scalar that is not repeated.
fn last<'a>(values: &Values<'a>) -> Value<'a> {
    values.last().map_or_else(|| Value::delimited(&[]), |(_, value)| *value)
}

/// Whether JSON omits a field that the payload has.
fn is_unset(field: &Field, values: &Values<'_>) -> bool {
    let value = last(values);
    match field.label {
        Label::Repeated => values.iter().all(|(_, value)| field.is_packed_list(value) && value.is_zero()),
        _ if field.has_presence => false,
        _ => field.kind.integer(value.bits) == 0 && value.bytes.is_empty(),
    }
}

impl<'a> Decoder<'a> {
    fn push(&mut self, text: &str) -> Result<(), Fault> {
        self.steps.take(1 + text.len() as u64 / 8)?;
        self.out.push_str(text);
        Ok(())
    }

    fn string(&mut self, text: &str) -> Result<(), Fault> {
        self.push(&serde_json::Value::from(text).to_string())
    }

    fn separate(&mut self) {
        if !self.out.ends_with(['{', '[']) {
            self.out.push(',');
        }
    }

    fn key(&mut self, name: &str) -> Result<(), Fault> {
        self.separate();
        self.string(name)?;
        self.out.push(':');
        Ok(())
    }

    fn message(&mut self, message: &Message, bytes: &[u8], depth: usize) -> Result<(), Fault> {
        check_depth(depth)?;
        let fields = Occurrences::of(message, bytes, self.steps)?;
        match message.well_known {
            None => {
                self.out.push('{');
                self.members(&fields, depth)?;
                self.push("}")
            }
            Some(WellKnown::Wrapper) => {
                message.fields.iter().try_for_each(|field| self.field(field, &fields.0, depth))
            }
            Some(WellKnown::Value) => match fields.by_field().last() {
                Some((field, values))
                    if field.number == 2 && !f64::from_bits(last(values).bits).is_finite() =>
                {
                    Err(Fault::new("a google.protobuf.Value cannot be NaN or infinite"))
                }
                Some((field, values)) if field.number > 1 => self.field(field, values, depth),
                _ => self.push("null"),
            },
            Some(WellKnown::FieldMask) => {
                let paths =
                    fields.0.iter().map(|(_, it)| well_known::mask_path_to_json(validate::text(it.bytes)?));
                self.string(&paths.collect::<Result<Vec<_>, _>>()?.join(","))
            }
            Some(WellKnown::Any) => {
                self.any(last(fields.of_number(1)).bytes, last(fields.of_number(2)).bytes, depth)
            }
            Some(time @ (WellKnown::Timestamp | WellKnown::Duration)) => {
                let seconds = last(fields.of_number(1)).bits;
                let nanos = last(fields.of_number(2)).bits;
                self.string(&time.print_time(seconds as i64, nanos as i32)?)
            }
        }
    }

    fn members(&mut self, fields: &Occurrences<'_>, depth: usize) -> Result<(), Fault> {
        for (field, values) in fields.by_field().filter(|(field, values)| !is_unset(field, values)) {
            self.key(&field.json_name)?;
            self.field(field, values, depth).map_err(|fault| fault.in_field(&field.name))?;
        }
        Ok(())
    }

    fn any(&mut self, type_url: &[u8], bytes: &[u8], depth: usize) -> Result<(), Fault> {
        if type_url.is_empty() && bytes.is_empty() {
            return self.push("{}");
        }
        let type_url = validate::text(type_url)?;
        self.push("{\"@type\":")?;
        self.string(type_url)?;
        match well_known::packed_message(self.model, type_url) {
            Some(packed) => {
                validate::message(self.model, packed, bytes, depth + 1, self.steps)?;
                if packed.well_known.is_some() {
                    self.key("value")?;
                    self.message(packed, bytes, depth + 1)?;
                } else {
                    let fields = Occurrences::of(packed, bytes, self.steps)?;
                    self.members(&fields, depth + 1)?;
                }
            }
            // The standard mapping fails here, which would hide the rest of the record.
            None => {
                self.key("value")?;
                self.string(&STANDARD.encode(bytes))?;
            }
        }
        self.push("}")
    }

    fn field(&mut self, field: &Field, values: &Values<'_>, depth: usize) -> Result<(), Fault> {
        if let (Some((key, value)), Kind::Message(entry)) = (self.model.map_entry(field), field.kind) {
            return self.map(self.model.message(entry), (key, value), values, depth + 1);
        }
        if field.label != Label::Repeated {
            return self.single(field, values, depth);
        }
        self.out.push('[');
        for (index, (_, value)) in values.iter().enumerate() {
            if field.is_packed_list(value) {
                let mut items = Reader(value.bytes);
                while let Some(item) = items.item(field.kind.wire_type())? {
                    self.separate();
                    self.value(field.kind, item, depth)?;
                }
            } else {
                self.separate();
                self.value(field.kind, *value, depth).map_err(|fault| fault.in_item(index))?;
            }
        }
        self.push("]")
    }

    /// The last scalar counts, and the parts of a message are merged.
    fn single(&mut self, field: &Field, values: &Values<'_>, depth: usize) -> Result<(), Fault> {
        match field.kind {
            Kind::Message(id) | Kind::Group(id) if values.len() != 1 => {
                let merged = values.iter().map(|(_, value)| value.bytes).collect::<Vec<_>>().concat();
                let message = self.model.message(id);
                // An absent value of a map has not been checked for required fields.
                validate::message(self.model, message, &merged, depth + 1, self.steps)?;
                self.message(message, &merged, depth + 1)
            }
            Kind::Enum(id) if values.is_empty() => {
                let default = self.model.enumeration(id).default;
                self.value(field.kind, Value::number(field.kind.wire_type(), default as u64), depth)
            }
            kind => self.value(kind, last(values), depth),
        }
    }

    fn map(
        &mut self,
        entry: &'a Message,
        (key, value): (&Field, &Field),
        entries: &Values<'_>,
        depth: usize,
    ) -> Result<(), Fault> {
        let mut sorted = BTreeMap::new();
        for (_, encoded) in entries {
            self.steps.take(4)?;
            let name = last(Occurrences::of(entry, encoded.bytes, self.steps)?.of_number(1));
            sorted.insert((key.kind.integer(name.bits), name.bytes), encoded.bytes);
        }
        self.out.push('{');
        for ((number, text), bytes) in sorted {
            let name = match key.kind {
                Kind::Scalar(Type::String) => validate::text(text)?.to_owned(),
                Kind::Scalar(Type::Bool) => (number != 0).to_string(),
                _ => number.to_string(),
            };
            self.key(&name)?;
            let fields = Occurrences::of(entry, bytes, self.steps)?;
            self.single(value, fields.of_number(2), depth).map_err(|fault| fault.in_item(&name))?;
        }
        self.push("}")
    }

    fn value(&mut self, kind: Kind, value: Value<'_>, depth: usize) -> Result<(), Fault> {
        let integer = kind.integer(value.bits);
        match kind {
            Kind::Message(id) | Kind::Group(id) => {
                self.message(self.model.message(id), value.bytes, depth + 1)
            }
            Kind::Enum(id) => match (self.model.enumeration(id), integer as i32) {
                (declared, 0) if declared.is_null_value() => self.push("null"),
                (declared, number) => match declared.name_of(number) {
                    Some(name) => self.string(name),
                    None => self.push(&number.to_string()),
                },
            },
            Kind::Scalar(Type::String) => self.string(validate::text(value.bytes)?),
            Kind::Scalar(Type::Bytes) => self.string(&STANDARD.encode(value.bytes)),
            Kind::Scalar(Type::Bool) => self.push(if integer == 0 { "false" } else { "true" }),
            Kind::Scalar(Type::Float) => self.float(&format!("{:?}", f32::from_bits(value.bits as u32))),
            Kind::Scalar(Type::Double) => self.float(&format!("{:?}", f64::from_bits(value.bits))),
            Kind::Scalar(Type::Int64 | Type::Uint64 | Type::Sint64 | Type::Fixed64 | Type::Sfixed64) => {
                self.push(&format!("\"{integer}\""))
            }
            Kind::Scalar(_) => self.push(&integer.to_string()),
        }
    }

    fn float(&mut self, printed: &str) -> Result<(), Fault> {
        self.push(match printed {
            "NaN" => "\"NaN\"",
            "inf" => "\"Infinity\"",
            "-inf" => "\"-Infinity\"",
            finite => finite.strip_suffix(".0").unwrap_or(finite),
        })
    }
}
