//! Reads a payload as a consumer with another schema would, without building its value.

use std::{collections::BTreeMap, rc::Rc};

use super::{
    encode::{Notation, encode},
    fault::{Fault, deeper},
    input::Blocks,
    matching::{Source, candidates, lookup_steps, source_of},
    types::{Kind, Record, TypeId, Types},
    validate::Validator,
};

/// The reader's type and the writer's type.
type Pair = (TypeId, TypeId);

pub(super) struct Resolver<'a> {
    reader: &'a Types,
    /// Has the writer's types and the payload.
    writer: Validator<'a>,
    candidates: BTreeMap<Pair, Rc<[TypeId]>>,
    /// For each field of the writer's record, the types of the reader's fields that receive it.
    targets: BTreeMap<Pair, Rc<[Vec<TypeId>]>>,
}

impl<'a> Resolver<'a> {
    pub(super) fn check(reader: &'a Types, writer: Validator<'a>, roots: Pair) -> Result<(), Fault> {
        let mut resolver = Self { reader, writer, candidates: BTreeMap::new(), targets: BTreeMap::new() };
        resolver.value(roots, 0)?;
        resolver.writer.input.finish()
    }

    fn value(&mut self, (reader, mut writer): Pair, depth: usize) -> Result<(), Fault> {
        let types = self.writer.types;
        if let Kind::Union(union) = &types.get(writer).kind {
            writer = *self.writer.input.choice(&union.branches, "branches")?;
        }
        self.writer.steps.take(1)?;
        let found = match self.candidates.get(&(reader, writer)) {
            Some(found) => Rc::clone(found),
            None => {
                let found = candidates(self.reader, reader, types.get(writer), self.writer.steps)?;
                Rc::clone(self.candidates.entry((reader, writer)).or_insert_with(|| found.into()))
            }
        };
        let start = self.writer.input;
        let mut first_fault = None;
        for &candidate in found.iter() {
            let Err(fault) = self.matched((candidate, writer), depth) else { return Ok(()) };
            let repeated = start.0.len() - self.writer.input.0.len();
            self.writer.steps.take(8 + repeated as u64 / 64)?;
            self.writer.input = start;
            first_fault.get_or_insert(fault);
        }
        Err(first_fault.unwrap_or_else(|| {
            let written = types.describe(writer);
            let expected = self.reader.describe(reader);
            Fault::new(format_args!("the record has {written}, which cannot be read as {expected}"))
        }))
    }

    fn matched(&mut self, pair @ (reader, writer): Pair, depth: usize) -> Result<(), Fault> {
        let mut blocks = Blocks::default();
        match (&self.reader.get(reader).kind, &self.writer.types.get(writer).kind) {
            (Kind::Record(reader), Kind::Record(writer)) => {
                let targets = self.targets(pair, reader, writer)?;
                let depth = deeper(depth)?;
                for (field, targets) in writer.fields.iter().zip(targets.iter()) {
                    self.field(targets, field.type_id, depth).map_err(|fault| fault.in_field(&field.name))?;
                }
            }
            (Kind::Array(reader), Kind::Array(writer)) => {
                while let Some(index) = blocks.next(&mut self.writer.input)? {
                    self.value((*reader, *writer), deeper(depth)?).map_err(|fault| fault.at_index(index))?;
                }
            }
            (Kind::Map(reader), Kind::Map(writer)) => {
                while blocks.next(&mut self.writer.input)?.is_some() {
                    let key = self.writer.input.string()?;
                    self.value((*reader, *writer), deeper(depth)?).map_err(|fault| fault.at_key(key))?;
                }
            }
            (Kind::Enum(reader), Kind::Enum(writer)) => {
                let symbol = self.writer.input.choice(&writer.symbols, "symbols")?;
                self.writer.steps.take(lookup_steps(symbol))?;
                if reader.default.is_none() && reader.position(symbol).is_none() {
                    return Err(Fault::new(format_args!(
                        "the enum has neither the symbol {symbol} nor a default"
                    )));
                }
            }
            (Kind::Fixed(reader), Kind::Fixed(writer)) if reader != writer => {
                return Err(Fault::new(format_args!("the record has {writer} bytes instead of {reader}")));
            }
            (Kind::String, Kind::Bytes) => self.writer.input.string().map(drop)?,
            _ => self.writer.value(writer, depth)?,
        }
        Ok(())
    }

    fn field(&mut self, targets: &[TypeId], writer: TypeId, depth: usize) -> Result<(), Fault> {
        if targets.is_empty() {
            return self.writer.value(writer, depth);
        }
        let start = self.writer.input;
        for &reader in targets {
            self.writer.steps.take((start.0.len() - self.writer.input.0.len()) as u64 / 64)?;
            self.writer.input = start;
            self.value((reader, writer), depth)?;
        }
        Ok(())
    }

    fn targets(&mut self, pair: Pair, reader: &Record, writer: &Record) -> Result<Rc<[Vec<TypeId>]>, Fault> {
        if let Some(targets) = self.targets.get(&pair) {
            return Ok(Rc::clone(targets));
        }
        let steps = &mut *self.writer.steps;
        steps.take(writer.fields.len() as u64)?;
        let mut targets = vec![Vec::new(); writer.fields.len()];
        for field in &reader.fields {
            let result = match (source_of(field, writer, steps)?, &field.default) {
                (Source::Several(_, other), _) if other.name != field.name => {
                    Err(Fault::new("the name and the aliases match several fields"))
                }
                (Source::One(position, _) | Source::Several(position, _), _) => {
                    targets.get_mut(position).into_iter().for_each(|it| it.push(field.type_id));
                    Ok(())
                }
                (Source::None, Some(default)) => {
                    encode(self.reader, field.type_id, default, Notation::Default, steps).map(drop)
                }
                (Source::None, None) => {
                    Err(Fault::new("the record does not have this field, and it has no default"))
                }
            };
            result.map_err(|fault| fault.in_field(&field.name))?;
        }
        Ok(Rc::clone(self.targets.entry(pair).or_insert_with(|| targets.into())))
    }
}
