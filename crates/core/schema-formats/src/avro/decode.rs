//! Converts a payload to plain JSON.

use std::fmt::{self, Write};

use base64::{Engine, engine::general_purpose::STANDARD};
use uuid::Uuid;

use super::{
    fault::{Fault, deeper},
    input::{Blocks, Input},
    logical::Logical,
    types::{Kind, Record, Shape, Type, TypeId, Types, Union},
    value::write_string,
};
use crate::Steps;

/// Names of fields and symbols make the output much larger than the payload, so it takes steps.
const OUTPUT_BYTES_PER_STEP: usize = 8;

pub(super) struct Decoder<'a> {
    types: &'a Types,
    input: Input<'a>,
    steps: &'a mut Steps,
    out: String,
    /// The steps that the output has taken so far.
    charged: usize,
}

/// The facts about a printed value that decide whether a union needs a wrapper.
struct Printed<'a> {
    shape: Shape,
    /// The key of an object that has exactly one.
    only_key: Option<&'a str>,
}

impl From<Shape> for Printed<'_> {
    fn from(shape: Shape) -> Self {
        Self { shape, only_key: None }
    }
}

impl From<fmt::Error> for Fault {
    fn from(_: fmt::Error) -> Self {
        Self::new("the value cannot be printed")
    }
}

impl<'a> Decoder<'a> {
    pub(super) fn new(types: &'a Types, payload: &'a [u8], steps: &'a mut Steps) -> Self {
        Self { types, input: Input(payload), steps, out: String::new(), charged: 0 }
    }

    pub(super) fn decode(mut self, root: TypeId) -> Result<String, Fault> {
        let root_type = self.types.get(root);
        if matches!(root_type.kind, Kind::Bytes) {
            self.bytes(root_type, self.input.0)?;
        } else {
            self.value(root, 0)?;
            self.input.finish()?;
        }
        Ok(self.out)
    }

    fn value(&mut self, id: TypeId, depth: usize) -> Result<Printed<'a>, Fault> {
        let due = self.out.len() / OUTPUT_BYTES_PER_STEP;
        self.steps.take((1 + due - self.charged) as u64)?;
        self.charged = due;
        let decoded = self.types.get(id);
        match &decoded.kind {
            Kind::Record(record) => self.record(record, deeper(depth)?),
            Kind::Array(items) => self.array(*items, deeper(depth)?),
            Kind::Map(values) => self.map(*values, deeper(depth)?),
            Kind::Union(union) => self.union(union, depth),
            _ => self.scalar(decoded).map(Printed::from),
        }
    }

    fn scalar(&mut self, decoded: &Type) -> Result<Shape, Fault> {
        match &decoded.kind {
            Kind::Boolean => write!(self.out, "{}", self.input.boolean()?)?,
            Kind::Int => return self.input.int().and_then(|number| self.integer(decoded, number.into())),
            Kind::Long => return self.input.long().and_then(|number| self.integer(decoded, number)),
            Kind::Float => return self.input.array().and_then(|bytes| self.float(f32::from_le_bytes(bytes))),
            Kind::Double => {
                return self.input.array().and_then(|bytes| self.float(f64::from_le_bytes(bytes)));
            }
            Kind::Bytes => self.input.bytes().and_then(|bytes| self.bytes(decoded, bytes))?,
            Kind::Fixed(size) => self.input.take(*size).and_then(|bytes| self.bytes(decoded, bytes))?,
            Kind::String => write_string(&mut self.out, self.input.string()?)?,
            Kind::Enum(it) => write_string(&mut self.out, self.input.choice(&it.symbols, "symbols")?)?,
            _ => self.out.push_str("null"),
        }
        Ok(decoded.shape())
    }

    fn integer(&mut self, decoded: &Type, number: i64) -> Result<Shape, Fault> {
        if let Some(Logical::Temporal(temporal)) = decoded.logical
            && let Some(text) = temporal.format(number)
        {
            write_string(&mut self.out, &text)?;
            return Ok(Shape::String);
        }
        write!(self.out, "{number}")?;
        Ok(Shape::Number)
    }

    fn float(&mut self, number: impl Into<f64> + Copy + fmt::Debug) -> Result<Shape, Fault> {
        let word = match number.into() {
            wide if wide.is_finite() => return Ok(write!(self.out, "{number:?}").map(|()| Shape::Number)?),
            f64::INFINITY => "Infinity",
            f64::NEG_INFINITY => "-Infinity",
            _ => "NaN",
        };
        write_string(&mut self.out, word)?;
        Ok(Shape::String)
    }

    fn bytes(&mut self, decoded: &Type, bytes: &[u8]) -> Result<(), Fault> {
        let text = match (decoded.logical, Uuid::from_slice(bytes)) {
            (Some(logical @ Logical::Decimal(decimal)), _) if decimal.has_text() => {
                self.steps.take(2)?;
                let text = decimal.format(bytes);
                text.ok_or_else(|| Fault::new(format_args!("the number has too many digits for {logical}")))?
            }
            (Some(Logical::Uuid), Ok(uuid)) => uuid.to_string(),
            _ => STANDARD.encode(bytes),
        };
        Ok(write!(self.out, "\"{text}\"")?)
    }

    fn key(&mut self, index: usize, key: &str) -> Result<(), Fault> {
        if index > 0 {
            self.out.push(',');
        }
        write_string(&mut self.out, key)?;
        self.out.push(':');
        Ok(())
    }

    fn record(&mut self, record: &'a Record, depth: usize) -> Result<Printed<'a>, Fault> {
        self.out.push('{');
        for (index, field) in record.fields.iter().enumerate() {
            self.key(index, &field.name)?;
            self.value(field.type_id, depth).map_err(|fault| fault.in_field(&field.name))?;
        }
        self.out.push('}');
        let only_key = if let [field] = record.fields.as_slice() { Some(field.name.as_str()) } else { None };
        Ok(Printed { shape: Shape::Object, only_key })
    }

    fn array(&mut self, items: TypeId, depth: usize) -> Result<Printed<'a>, Fault> {
        let mut blocks = Blocks::default();
        self.out.push('[');
        while let Some(index) = blocks.next(&mut self.input)? {
            if index > 0 {
                self.out.push(',');
            }
            self.value(items, depth).map_err(|fault| fault.at_index(index))?;
        }
        self.out.push(']');
        Ok(Shape::Array.into())
    }

    fn map(&mut self, values: TypeId, depth: usize) -> Result<Printed<'a>, Fault> {
        let mut blocks = Blocks::default();
        let mut only_key = None;
        self.out.push('{');
        while let Some(index) = blocks.next(&mut self.input)? {
            let key = self.input.string()?;
            only_key = (index == 0 || only_key == Some(key)).then_some(key);
            self.key(index, key)?;
            self.value(values, depth).map_err(|fault| fault.at_key(key))?;
        }
        self.out.push('}');
        Ok(Printed { shape: Shape::Object, only_key })
    }

    /// Adds Avro's wrapper if the encoder could choose another branch without it.
    fn union(&mut self, union: &Union, depth: usize) -> Result<Printed<'a>, Fault> {
        let id = *self.input.choice(&union.branches, "branches")?;
        let branch = self.types.get(id);
        let start = self.out.len();
        let printed = self.value(id, depth)?;
        let rivals = match printed.shape == branch.shape() {
            true => union.branches_with(printed.shape),
            false => union.branches.len() - union.branches_with(Shape::Null),
        };
        if rivals > 1 || printed.only_key.is_some_and(|key| union.branch(self.types, key).is_some()) {
            let value = self.out.split_off(start);
            self.steps.take(value.len() as u64 / 256)?;
            self.out.push('{');
            self.key(0, branch.full_name())?;
            write!(self.out, "{value}}}")?;
        }
        // A union is never the branch of another union, so no caller reads this.
        Ok(printed)
    }
}
