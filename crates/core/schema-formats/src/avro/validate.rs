//! Checks a payload without building its value. This runs for each produced record.

use super::{
    fault::{Fault, deeper},
    input::{Blocks, Input},
    types::{Kind, TypeId, Types},
};
use crate::Steps;

pub(super) struct Validator<'a> {
    pub(super) types: &'a Types,
    pub(super) input: Input<'a>,
    pub(super) steps: &'a mut Steps,
}

impl Validator<'_> {
    /// Reads past one value. It is inlined into the loops of `container`, so that a scalar or an
    /// optional scalar needs no call.
    #[inline(always)]
    pub(super) fn value(&mut self, id: TypeId, depth: usize) -> Result<(), Fault> {
        self.steps.take(1)?;
        let mut kind = &self.types.get(id).kind;
        if let Kind::Union(union) = kind {
            kind = &self.types.get(*self.input.choice(&union.branches, "branches")?).kind;
        }
        match kind {
            Kind::Null => Ok(()),
            Kind::Boolean => self.input.boolean().map(drop),
            Kind::Int => self.input.int().map(drop),
            Kind::Long => self.input.long().map(drop),
            Kind::Float => self.input.take(4).map(drop),
            Kind::Double => self.input.take(8).map(drop),
            Kind::Bytes => self.input.bytes().map(drop),
            Kind::String => self.string(),
            Kind::Fixed(size) => self.input.take(*size).map(drop),
            Kind::Enum(it) => self.input.choice(&it.symbols, "symbols").map(drop),
            _ => self.container(kind, deeper(depth)?),
        }
    }

    #[inline]
    fn string(&mut self) -> Result<(), Fault> {
        let mut start = self.input;
        // For short texts, this test is several times faster than that for UTF-8.
        if self.input.bytes()?.is_ascii() { Ok(()) } else { start.string().map(drop) }
    }

    fn container(&mut self, kind: &Kind, depth: usize) -> Result<(), Fault> {
        let mut blocks = Blocks::default();
        match kind {
            Kind::Record(record) => {
                for field in &record.fields {
                    self.value(field.type_id, depth).map_err(|fault| fault.in_field(&field.name))?;
                }
            }
            Kind::Array(items) => {
                while let Some(index) = blocks.next(&mut self.input)? {
                    self.value(*items, depth).map_err(|fault| fault.at_index(index))?;
                }
            }
            Kind::Map(values) => {
                while blocks.next(&mut self.input)?.is_some() {
                    let key = self.input.string()?;
                    self.value(*values, depth).map_err(|fault| fault.at_key(key))?;
                }
            }
            _ => return Err(Fault::new("the type is not defined")),
        }
        Ok(())
    }
}
