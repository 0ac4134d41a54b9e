//! Compares a reader's schema with a writer's. The verdict is that of Java's `SchemaCompatibility`.

use std::collections::BTreeSet;

use common::schemas::{Direction, FindingSeverity, SchemaFinding};

use super::{
    AvroSchema,
    encode::{Notation, encode},
    findings::{Change, Place, Problem},
    matching::{Source, candidates, lookup_steps, matches, source_of},
    schema::RESOLVED_NESTING_MAX,
    types::{Enum, Field, Kind, Record, TypeId, Types},
};
use crate::{Steps, steps::OutOfSteps};

/// The most errors, and the most warnings. Reports show no more.
const FINDINGS_MAX: usize = 50;

/// The cost of the texts of one finding.
const STEPS_PER_FINDING: u64 = 100;

/// The reader's type and the writer's type.
pub(super) type Pair = (TypeId, TypeId);

pub(super) fn compare(
    old: &AvroSchema,
    new: &AvroSchema,
    direction: Direction,
    steps: &mut Steps,
) -> Result<Vec<SchemaFinding>, OutOfSteps> {
    let (reader, writer) = if direction == Direction::Backward { (new, old) } else { (old, new) };
    let mut comparer = Comparer {
        change: Change { reader: &reader.types, writer: &writer.types, direction },
        steps,
        visited: BTreeSet::new(),
        visit_order: Vec::new(),
        errors: Vec::new(),
        warnings: Vec::new(),
        depth: 0,
    };
    let roots = (reader.root, writer.root);
    let place = Place::root(new.types.get(new.root));
    comparer.types(roots, place)?;
    if old.is_raw_bytes() != new.is_raw_bytes() && comparer.errors.is_empty() {
        comparer.report(Problem::RawBytes(roots), place)?;
    }
    comparer.errors.append(&mut comparer.warnings);
    Ok(comparer.errors)
}

struct Comparer<'a> {
    change: Change<'a>,
    steps: &'a mut Steps,
    /// Named types are compared once. For a recursive type, this assumes success.
    visited: BTreeSet<Pair>,
    visit_order: Vec<Pair>,
    errors: Vec<SchemaFinding>,
    warnings: Vec<SchemaFinding>,
    depth: usize,
}

impl<'a> Comparer<'a> {
    fn report(&mut self, problem: Problem<'_>, place: Place<'_>) -> Result<(), OutOfSteps> {
        let is_error = problem.severity() == FindingSeverity::Error;
        let findings = if is_error { &mut self.errors } else { &mut self.warnings };
        if findings.len() < FINDINGS_MAX {
            self.steps.take(STEPS_PER_FINDING)?;
            let finding = self.change.finding(problem, place);
            if is_error || findings.last() != Some(&finding) {
                findings.push(finding);
            }
        }
        Ok(())
    }

    fn types(&mut self, pair: Pair, place: Place<'a>) -> Result<(), OutOfSteps> {
        // Cycles of different lengths can nest deeper than either schema.
        if self.depth > RESOLVED_NESTING_MAX {
            return Err(OutOfSteps);
        }
        self.depth += 1;
        let reader = self.change.reader.get(pair.0);
        let writer = self.change.writer.get(pair.1);
        match (&reader.kind, &writer.kind) {
            _ if self.errors.len() >= FINDINGS_MAX => {}
            (_, Kind::Union(union)) => self.branches(pair, &union.branches, place)?,
            (Kind::Union(_), _) => self.branches(pair, &[pair.1], place)?,
            _ if matches(reader, writer, self.steps)? => self.contents(pair, place)?,
            (a, b) if a.is_like(b) => {
                self.report(Problem::Name(pair), place)?;
                self.contents(pair, place)?;
            }
            _ => self.report(Problem::Type(pair), place)?,
        }
        self.depth -= 1;
        Ok(())
    }

    /// Finds a reader for each type that the writer can choose.
    fn branches(&mut self, pair: Pair, branches: &[TypeId], place: Place<'a>) -> Result<(), OutOfSteps> {
        let mut missing = Vec::new();
        for &branch in branches {
            self.steps.take(1)?;
            let found = candidates(self.change.reader, pair.0, self.change.writer.get(branch), self.steps)?;
            let Some(&preferred) = found.first() else {
                missing.push(branch);
                continue;
            };
            let chosen = if found.len() > 1 { self.first_compatible(&found, branch, place)? } else { None };
            if chosen.is_none() {
                self.contents((preferred, branch), place)?;
            }
            if preferred != pair.0 {
                self.namespace((chosen.unwrap_or(preferred), branch), place)?;
            }
        }
        match self.change.reader.get(pair.0).kind {
            _ if missing.is_empty() => Ok(()),
            Kind::Union(_) => self.report(Problem::Branches(pair, &missing), place),
            _ => self.report(Problem::Type(pair), place),
        }
    }

    /// Warns if two types match only by their short name.
    fn namespace(&mut self, pair: Pair, place: Place<'a>) -> Result<(), OutOfSteps> {
        let reader = self.change.reader.get(pair.0);
        let writer = self.change.writer.get(pair.1);
        let is_known = |name: &str| name == writer.full_name();
        if reader.short_name() != writer.short_name()
            || is_known(reader.full_name())
            || reader.aliases().iter().any(|alias| is_known(alias))
        {
            return Ok(());
        }
        self.report(Problem::Namespace(pair), place)
    }

    /// Compares with each candidate, and forgets all results of those that fail.
    fn first_compatible(
        &mut self,
        candidates: &[TypeId],
        writer: TypeId,
        place: Place<'a>,
    ) -> Result<Option<TypeId>, OutOfSteps> {
        for &reader in candidates {
            let errors = self.errors.len();
            let warnings = self.warnings.len();
            let visits = self.visit_order.len();
            self.contents((reader, writer), place)?;
            if self.errors.len() == errors {
                return Ok(Some(reader));
            }
            self.errors.truncate(errors);
            self.warnings.truncate(warnings);
            for pair in self.visit_order.drain(visits..) {
                self.visited.remove(&pair);
            }
        }
        Ok(None)
    }

    /// Compares two types that match.
    fn contents(&mut self, pair: Pair, place: Place<'a>) -> Result<(), OutOfSteps> {
        let reader = self.change.reader.get(pair.0);
        let writer = self.change.writer.get(pair.1);
        if reader.named.is_some() {
            self.steps.take(4)?;
            if !self.visited.insert(pair) {
                return Ok(());
            }
            self.visit_order.push(pair);
        }
        match (&reader.kind, &writer.kind) {
            (Kind::Array(r), Kind::Array(w)) | (Kind::Map(r), Kind::Map(w)) => {
                self.types((*r, *w), place.inner())
            }
            (Kind::Record(r), Kind::Record(w)) => {
                self.record(r, w, self.change.old_and_new(reader, writer).1.short_name())?;
                let uses_alias = |field: &Field| field.aliases.iter().any(|alias| w.field(alias).is_some());
                if r.fields.iter().any(uses_alias) { self.namespace(pair, place) } else { Ok(()) }
            }
            (Kind::Enum(r), Kind::Enum(w)) => self.symbols(pair, r, w, place),
            (&Kind::Fixed(r), &Kind::Fixed(w)) if r != w => self.report(Problem::Size(r, w), place),
            _ if reader.logical != writer.logical => match Problem::of_logical_types(pair, reader, writer) {
                Some(problem) => self.report(problem, place),
                None => Ok(()),
            },
            (Kind::Float, Kind::Int | Kind::Long)
            | (Kind::Double, Kind::Long)
            | (Kind::String, Kind::Bytes) => self.report(Problem::LossyPromotion(pair), place),
            _ => Ok(()),
        }
    }

    fn symbols(
        &mut self,
        pair: Pair,
        reader: &Enum,
        writer: &Enum,
        place: Place<'a>,
    ) -> Result<(), OutOfSteps> {
        self.steps.take(writer.symbols.iter().map(|symbol| lookup_steps(symbol)).sum())?;
        let symbols = writer.symbols.iter().map(String::as_str);
        let missing: Vec<_> = symbols.filter(|symbol| reader.position(symbol).is_none()).collect();
        match &reader.default {
            _ if missing.is_empty() => Ok(()),
            Some(default) => self.report(Problem::SymbolsAsDefault(&missing, default), place),
            None => self.report(Problem::Symbols(pair, &missing), place),
        }
    }

    fn record(&mut self, reader: &'a Record, writer: &'a Record, name: &'a str) -> Result<(), OutOfSteps> {
        self.steps.take(writer.fields.len() as u64)?;
        let mut unread: Vec<_> = writer.fields.iter().map(Some).collect();
        let mut unwritten = Vec::new();
        for field in &reader.fields {
            match source_of(field, writer, self.steps)? {
                Source::None => unwritten.push(field),
                Source::One(position, source) => {
                    unread.get_mut(position).map(Option::take);
                    let place = Place::field(name, self.change.old_and_new(field, source).1);
                    self.types((field.type_id, source.type_id), place)?;
                }
                Source::Several(_, other) => {
                    self.report(Problem::Alias(field, other), Place::field(name, field))?
                }
            }
        }
        self.unwritten_fields(&unwritten, unread.into_iter().flatten().collect(), name)?;
        self.union_defaults(self.change.old_and_new(reader, writer), name)
    }

    /// Checks the reader's fields that the writer does not have. `unread` are the reverse.
    fn unwritten_fields(
        &mut self,
        fields: &[&Field],
        mut unread: Vec<&Field>,
        name: &str,
    ) -> Result<(), OutOfSteps> {
        // The search for renamed fields is quadratic, and only improves the messages.
        unread.truncate(FINDINGS_MAX);
        for (index, &field) in fields.iter().enumerate() {
            let twin = if index < FINDINGS_MAX { self.take_twin(field, &mut unread)? } else { None };
            let place = Place::field(name, field);
            let Some(default) = &field.default else {
                self.report(Problem::NoDefault(field, twin), place)?;
                continue;
            };
            if encode(self.change.reader, field.type_id, default, Notation::Default, self.steps).is_err() {
                self.steps.take(STEPS_PER_FINDING)?;
                self.report(Problem::UnusableDefault(field), place)?;
            } else if let Some(twin) = twin {
                let place = Place::field(name, self.change.old_and_new(field, twin).1);
                self.report(Problem::Renamed(field, twin), place)?;
            }
        }
        Ok(())
    }

    /// Removes and returns the first field in `unread` that has the type of `field`.
    fn take_twin<'f>(
        &mut self,
        field: &Field,
        unread: &mut Vec<&'f Field>,
    ) -> Result<Option<&'f Field>, OutOfSteps> {
        for (position, other) in unread.iter().enumerate() {
            if self.is_similar((field.type_id, other.type_id))? {
                return Ok(Some(unread.remove(position)));
            }
        }
        Ok(None)
    }

    /// Whether two types are equal, apart from the contents of named types.
    fn is_similar(&mut self, pair: Pair) -> Result<bool, OutOfSteps> {
        let a = self.change.reader.get(pair.0);
        let b = self.change.writer.get(pair.1);
        self.steps.take(1)?;
        Ok(match (&a.kind, &b.kind) {
            (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => self.is_similar((*a, *b))?,
            (Kind::Union(a), Kind::Union(b)) => {
                for (&a, &b) in a.branches.iter().zip(&b.branches) {
                    if !self.is_similar((a, b))? {
                        return Ok(false);
                    }
                }
                a.branches.len() == b.branches.len()
            }
            _ => a.kind.is_like(&b.kind) && a.logical == b.logical && a.full_name() == b.full_name(),
        })
    }

    /// Reports the defaults that the new schema introduces for another branch than the first.
    fn union_defaults(&mut self, (old, new): (&Record, &Record), name: &str) -> Result<(), OutOfSteps> {
        let (old_types, new_types) = self.change.old_and_new(self.change.reader, self.change.writer);
        for field in &new.fields {
            if let Some(branch) = self.later_default_branch(new_types, field)? {
                let before = old.field(&field.name).map(|(_, it)| self.later_default_branch(old_types, it));
                if before.transpose()?.flatten().is_none() {
                    self.report(Problem::UnionDefault(branch), Place::field(name, field))?;
                }
            }
        }
        Ok(())
    }

    /// Returns the branch that the default of a field belongs to, unless that is the first one.
    fn later_default_branch(&mut self, types: &Types, field: &Field) -> Result<Option<TypeId>, OutOfSteps> {
        let (Kind::Union(union), Some(default)) = (&types.get(field.type_id).kind, &field.default) else {
            return Ok(None);
        };
        for (index, &branch) in union.branches.iter().enumerate() {
            if encode(types, branch, default, Notation::Default, self.steps).is_ok() {
                return Ok((index > 0).then_some(branch));
            }
            self.steps.take(16)?;
        }
        Ok(None)
    }
}
