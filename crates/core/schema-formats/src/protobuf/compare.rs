//! Compares two versions: messages by name, and fields by number.
//!
//! The errors are the changes that Confluent's registry refuses. They depend on which version
//! writes. The warnings are other changes that can harm a reader.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;
use common::schemas::{
    Direction,
    FindingSeverity::{self, Error, Warning},
    SchemaFinding,
};
use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::{
    model::{Enum, Field, Kind, Label, Message, Model, Ranges},
    qualified,
};
use crate::{Steps, steps::OutOfSteps};

/// The most findings of each severity. The caller reports even fewer.
const FINDINGS_MAX: usize = 200;

pub(super) fn findings(
    old: &Model,
    new: &Model,
    direction: Direction,
    steps: &mut Steps,
) -> Result<Vec<SchemaFinding>, OutOfSteps> {
    let mut comparer = Comparer {
        models: Pair { old, new },
        direction,
        steps,
        pending: Vec::new(),
        visited: BTreeSet::new(),
        findings: BTreeMap::new(),
    };
    comparer.files()?;
    while let Some(messages) = comparer.pending.pop() {
        comparer.messages(messages)?;
    }
    comparer.steps.take(1)?;
    Ok(comparer.findings.into_values().flatten().collect())
}

/// One part in both versions.
#[derive(Debug, Clone, Copy)]
struct Pair<T> {
    old: T,
    new: T,
}

impl<T> Pair<T> {
    fn writer_and_reader(self, direction: Direction) -> (T, T) {
        match direction {
            Direction::Backward => (self.old, self.new),
            Direction::Forward => (self.new, self.old),
        }
    }
}

/// The place of a finding, with its old and its new form.
#[derive(Debug, Clone)]
struct Change {
    path: String,
    old: Option<String>,
    new: Option<String>,
}

struct Comparer<'a> {
    models: Pair<&'a Model>,
    direction: Direction,
    steps: &'a mut Steps,
    /// A queue instead of recursion, because a chain of messages can be of any length.
    pending: Vec<Pair<&'a Message>>,
    /// The full names of the pairs of types that are already compared or queued.
    visited: BTreeSet<(&'a str, &'a str)>,
    findings: BTreeMap<FindingSeverity, Vec<SchemaFinding>>,
}

fn declaration(model: &Model, field: &Field) -> String {
    format!("{} {} = {}", model.declared_type(field), field.name, field.number)
}

fn field_path(message: &Message, field: &Field) -> String {
    qualified(message.shown_name(), &field.name)
}

fn is_required(field: &Field) -> bool {
    matches!(field.label, Label::Required(_))
}

/// Returns the full name that a type of the schema's own file has in the other version.
fn counterpart(shown_name: &str, other: &Model) -> String {
    qualified(&other.package, shown_name)
}

impl<'a> Comparer<'a> {
    fn report(&mut self, severity: FindingSeverity, code: &str, change: Change, reason: &str, fix: String) {
        // The texts are expensive. If they use up the steps, the next visit fails.
        self.steps.take(16).ok();
        let Change { path, old, new } = change;
        let findings = self.findings.entry(severity).or_default();
        if findings.len() < FINDINGS_MAX {
            let code = code.to_owned();
            let reason = reason.to_owned();
            findings.push(SchemaFinding { severity, code, path, old, new, reason, fix });
        }
    }

    /// Pays for one declaration, whose names are compared and may be printed.
    fn visit(&mut self, name: &str) -> Result<(), OutOfSteps> {
        self.steps.take(4 + name.len() as u64 / 16)
    }

    fn files(&mut self) -> Result<(), OutOfSteps> {
        let Pair { old, new } = self.models;
        if old.package != new.package {
            let shown = |package: &String| Some(package.clone()).filter(|package| !package.is_empty());
            let change =
                Change { path: "package".to_owned(), old: shown(&old.package), new: shown(&new.package) };
            let fix = shown(&old.package).map_or_else(
                || "remove the package".to_owned(),
                |package| format!("keep `package {package};`"),
            );
            self.report(Error, "PACKAGE_CHANGED", change, "the package is part of each message's name", fix);
        }
        let (writer, reader) = self.models.writer_and_reader(self.direction);
        self.steps.take((writer.messages.len() + old.enums.len()) as u64 / 8)?;
        for written in writer.messages.iter().filter(|it| it.is_own && !it.is_map_entry) {
            self.visit(&written.full_name)?;
            match reader.message_named(&counterpart(written.shown_name(), reader)) {
                Some(read) => {
                    let (old, new) = Pair { old: written, new: read }.writer_and_reader(self.direction);
                    self.enqueue(Pair { old, new });
                }
                None => self.missing_message(written.shown_name()),
            }
        }
        self.pending.reverse();
        for declared in old.enums.iter().filter(|it| it.is_own) {
            self.visit(&declared.full_name)?;
            if let Some(new) = new.enum_named(&counterpart(declared.shown_name(), new)) {
                self.enums(Pair { old: declared, new })?;
            }
        }
        Ok(())
    }

    fn enqueue(&mut self, messages: Pair<&'a Message>) {
        if self.visited.insert((&messages.old.full_name, &messages.new.full_name)) {
            self.pending.push(messages);
        }
    }

    fn missing_message(&mut self, name: &str) {
        let (old, new) =
            Pair { old: Some("message".to_owned()), new: None }.writer_and_reader(self.direction);
        let (reason, fix) = match self.direction {
            Direction::Backward => (
                "old records can have this message",
                format!("keep `message {name}`, and mark it with `option deprecated = true;`"),
            ),
            Direction::Forward => (
                "new records can have this message, and old consumers do not know it",
                format!("declare `message {name}` in another file, and import that file with a reference"),
            ),
        };
        self.report(Error, "MESSAGE_REMOVED", Change { path: name.to_owned(), old, new }, reason, fix);
    }

    fn messages(&mut self, messages: Pair<&'a Message>) -> Result<(), OutOfSteps> {
        let Pair { old, new } = messages;
        for field in &old.fields {
            self.visit(&old.full_name)?;
            match new.field(field.number) {
                Some(new) => self.fields(messages, Pair { old: field, new })?,
                None => self.removed_field(messages, field),
            }
        }
        for field in new.fields.iter().filter(|field| old.field(field.number).is_none()) {
            self.visit(&new.full_name)?;
            if is_required(field) {
                let change = self.field_change(messages, None, Some(field));
                let fix = format!("declare {} as `optional`", field.name);
                let code = self.code("REQUIRED_FIELD_ADDED", "REQUIRED_FIELD_REMOVED");
                self.report(Error, code, change, "only one of the versions has this required field", fix);
            }
        }
        self.reservations(new.shown_name(), Pair { old: &old.reserved, new: &new.reserved })?;
        self.oneofs(messages)
    }

    /// Confluent's codes describe the change from the writer to the reader.
    fn code(&self, backward: &'static str, forward: &'static str) -> &'static str {
        Pair { old: backward, new: forward }.writer_and_reader(self.direction).0
    }

    fn field_change(&self, messages: Pair<&Message>, old: Option<&Field>, new: Option<&Field>) -> Change {
        Change {
            path: new.or(old).map(|field| field_path(messages.new, field)).unwrap_or_default(),
            old: old.map(|field| declaration(self.models.old, field)),
            new: new.map(|field| declaration(self.models.new, field)),
        }
    }

    fn removed_field(&mut self, messages: Pair<&Message>, field: &Field) {
        let number = field.number;
        let change = self.field_change(messages, Some(field), None);
        if is_required(field) {
            let fix = format!("keep `{};`", declaration(self.models.old, field));
            let code = self.code("REQUIRED_FIELD_REMOVED", "REQUIRED_FIELD_ADDED");
            self.report(Error, code, change, "only one of the versions has this required field", fix);
        } else if !messages.new.reserved.cover(number.into(), number.into()) && !field.name.starts_with('[') {
            let reason = "a later field with this number would misread the stored records";
            let fix = format!("add `reserved {number};` to {}", messages.new.shown_name());
            self.report(Warning, "FIELD_REMOVED_WITHOUT_RESERVED", change, reason, fix);
        }
    }

    fn reservations(&mut self, name: &str, reserved: Pair<&Ranges>) -> Result<(), OutOfSteps> {
        for &(start, end) in &reserved.old.0 {
            self.visit(name)?;
            if !reserved.new.cover(start, end) {
                let range = if start == end { start.to_string() } else { format!("{start} to {end}") };
                let change =
                    Change { path: name.to_owned(), old: Some(format!("reserved {range}")), new: None };
                let reason = "stored records can use a reserved number with another meaning";
                let fix = format!("keep `reserved {range};`, and use other numbers");
                self.report(Warning, "RESERVED_NUMBER_REMOVED", change, reason, fix);
            }
        }
        Ok(())
    }

    fn fields(&mut self, messages: Pair<&Message>, fields: Pair<&'a Field>) -> Result<(), OutOfSteps> {
        let Pair { old, new } = fields;
        let entries = (self.models.old.map_entry(old), self.models.new.map_entry(new));
        let mut problems = match entries {
            (Some(old), Some(new)) => vec![
                self.types(Pair { old: old.0.kind, new: new.0.kind })?,
                self.types(Pair { old: old.1.kind, new: new.1.kind })?,
            ],
            (None, None) => vec![self.types(Pair { old: old.kind, new: new.kind })?, self.labels(fields)],
            _ => vec![Some((Error, "FIELD_KIND_CHANGED", "only one of the versions has a map"))],
        };
        if old.name != new.name {
            let reason = "the name in JSON changes, and stored values get the meaning of the new field";
            problems.push(Some((Warning, "FIELD_NAME_CHANGED", reason)));
        }
        if old.default != new.default {
            let reason = "the versions read different values from a record without this field";
            problems.push(Some((Warning, "FIELD_DEFAULT_CHANGED", reason)));
        }
        // One fix solves all problems of a field, so a warning next to an error adds nothing.
        let has_error = problems.iter().flatten().any(|problem| problem.0 == Error);
        for (severity, code, reason) in
            problems.into_iter().flatten().filter(|it| it.0 == Error || !has_error)
        {
            let mut change = self.field_change(messages, Some(old), Some(new));
            if code == "FIELD_DEFAULT_CHANGED" {
                for (form, field) in [(&mut change.old, old), (&mut change.new, new)] {
                    let default = field.default.as_deref().map(super::wire::excerpt);
                    form.iter_mut()
                        .for_each(|it| it.extend(default.iter().map(|it| format!(" [default = {it}]"))));
                }
            }
            let kept = change.old.as_deref().unwrap_or_default();
            let fix = format!("keep `{kept};`, and add a field with a new name and number if you need one");
            self.report(severity, code, change, reason, fix);
        }
        Ok(())
    }

    fn types(&mut self, kinds: Pair<Kind>) -> Result<Option<Problem>, OutOfSteps> {
        let Pair { old: old_model, new: new_model } = self.models;
        match (kinds.old, kinds.new) {
            (Kind::Message(old), Kind::Message(new)) | (Kind::Group(old), Kind::Group(new)) => {
                let old = old_model.message(old);
                let new = new_model.message(new);
                self.visit(&old.full_name)?;
                let is_same = old.full_name == new.full_name
                    || (old.is_own && new.is_own && old.shown_name() == new.shown_name());
                if is_same {
                    self.enqueue(Pair { old, new });
                }
                return Ok((!is_same).then_some((
                    Error,
                    "FIELD_NAMED_TYPE_CHANGED",
                    "the field has another message",
                )));
            }
            (Kind::Enum(old), Kind::Enum(new)) => {
                self.enums(Pair { old: old_model.enumeration(old), new: new_model.enumeration(new) })?;
                return Ok(None);
            }
            _ => {}
        }
        let (written, read) = kinds.writer_and_reader(self.direction);
        let unreadable = "the encodings differ, so values are lost or misread";
        Ok(match (written.scalar_group(), read.scalar_group()) {
            (None, _) | (_, None) => Some((Error, "FIELD_KIND_CHANGED", unreadable)),
            (old, new) if old != new => Some((Error, "FIELD_SCALAR_KIND_CHANGED", unreadable)),
            _ if (written, read) == (Kind::Scalar(Type::Bytes), Kind::Scalar(Type::String)) => {
                Some((Warning, "FIELD_TYPE_NARROWED", "a record fails if its bytes are not UTF-8"))
            }
            _ if matches!(read, Kind::Enum(_)) => {
                Some((Warning, "FIELD_TYPE_NARROWED", "the reader's enum may have no value for a number"))
            }
            _ => {
                written.range().zip(read.range()).filter(|(all, kept)| all.0 < kept.0 || all.1 > kept.1).map(
                    |_| {
                        (
                            Warning,
                            "FIELD_TYPE_NARROWED",
                            "a value outside of the reader's range is read as another value",
                        )
                    },
                )
            }
        })
    }

    fn labels(&self, fields: Pair<&Field>) -> Option<Problem> {
        let (written, read) = fields.writer_and_reader(self.direction);
        let is_changed = std::mem::discriminant(&written.label) != std::mem::discriminant(&read.label);
        let is_explicit = written.label != Label::Implicit && read.label != Label::Implicit;
        let is_number = written.kind.wire_type().is_number() && read.kind.wire_type().is_number();
        let reason = match (written.label, read.label) {
            _ if !is_changed => return None,
            (Label::Repeated, _) if is_number && written.is_packed => {
                "a single value cannot read a packed list"
            }
            (Label::Repeated, _) => "the reader keeps only one value of a list",
            (_, Label::Required(_)) => "a record without this field fails",
            (_, Label::Repeated) => "the version with the single value cannot read lists",
            (Label::Required(_), _) => "the version that requires the field fails on records without it",
            _ => return None,
        };
        Some(if is_explicit && is_number {
            (Error, "FIELD_NUMERIC_LABEL_CHANGED", reason)
        } else {
            (Warning, "FIELD_LABEL_CHANGED", reason)
        })
    }

    fn oneofs(&mut self, messages: Pair<&Message>) -> Result<(), OutOfSteps> {
        let (written, read) = messages.writer_and_reader(self.direction);
        let names = |message: &'_ Message| -> BTreeSet<String> {
            message.fields.iter().filter_map(|it| message.oneof_name(it)).map(str::to_owned).collect_tree()
        };
        let written_names = names(written);
        let read_names = names(read);
        // For each oneof of the reader, a field of the writer that the others must exclude.
        let mut anchors: BTreeMap<&str, &Field> = BTreeMap::new();
        let target = |field: &Field| read.field(field.number).and_then(|it| read.oneof_name(it));
        let stays = |field: &&Field| written.oneof_name(field) == target(field);
        for field in written.fields.iter().filter(stays).chain(written.fields.iter().filter(|it| !stays(it)))
        {
            self.visit(&field.name)?;
            let source = written.oneof_name(field);
            if let Some(oneof) = source.filter(|oneof| read_names.contains(*oneof) && !stays(&field)) {
                self.left_oneof(messages, field, oneof);
            }
            let Some(oneof) = target(field) else { continue };
            let anchor = *anchors.entry(oneof).or_insert(field);
            if anchor.number != field.number && (source.is_none() || field.oneof != anchor.oneof) {
                let exists = written_names.contains(oneof);
                let code =
                    if exists { "FIELD_MOVED_TO_EXISTING_ONEOF" } else { "MULTIPLE_FIELDS_MOVED_TO_ONEOF" };
                let name = &field.name;
                let other = &anchor.name;
                let reason =
                    format!("a record can have both {other} and {name}, but oneof {oneof} keeps only one");
                let fix = match self.direction {
                    Direction::Backward => format!("keep {name} outside of oneof {oneof}"),
                    Direction::Forward => format!("keep {other} and {name} in oneof {oneof}"),
                };
                self.report(Error, code, self.membership_change(messages, field.number), &reason, fix);
            }
        }
        Ok(())
    }

    fn left_oneof(&mut self, messages: Pair<&Message>, field: &Field, oneof: &str) {
        let name = &field.name;
        let reason = format!("for a record with {name}, the reader's oneof {oneof} appears to be empty");
        let fix = match self.direction {
            Direction::Backward => {
                format!("keep `{};` in oneof {oneof}", declaration(self.models.old, field))
            }
            Direction::Forward => format!("declare {name} outside of oneof {oneof}"),
        };
        self.report(
            Error,
            "ONEOF_FIELD_REMOVED",
            self.membership_change(messages, field.number),
            &reason,
            fix,
        );
    }

    fn membership_change(&self, messages: Pair<&Message>, number: u32) -> Change {
        let old = messages.old.field(number);
        let new = messages.new.field(number);
        let mut change = self.field_change(messages, old, new);
        for (form, message, field) in
            [(&mut change.old, messages.old, old), (&mut change.new, messages.new, new)]
        {
            if let (Some(form), Some(oneof)) = (form, field.and_then(|field| message.oneof_name(field))) {
                form.extend([" in oneof ", oneof]);
            }
        }
        change
    }

    fn enums(&mut self, Pair { old, new }: Pair<&'a Enum>) -> Result<(), OutOfSteps> {
        self.visit(&old.full_name)?;
        if !self.visited.insert((&old.full_name, &new.full_name)) {
            return Ok(());
        }
        for (number, name) in &old.values {
            self.visit(&old.full_name)?;
            let (code, reason, current) = match new.name_of(*number) {
                Some(_) if new.number_of(name) == Some(*number) => continue,
                Some(current) => (
                    "ENUM_CONST_CHANGED",
                    "the name in JSON changes, and stored values get the meaning of the new name",
                    Some(format!("{current} = {number}")),
                ),
                None => {
                    ("ENUM_CONST_REMOVED", "new consumers do not know this value in stored records", None)
                }
            };
            let path = qualified(new.shown_name(), name);
            let change = Change { path, old: Some(format!("{name} = {number}")), new: current };
            let fix = format!("keep `{name} = {number} [deprecated = true];` in {}", new.shown_name());
            self.report(Warning, code, change, reason, fix);
        }
        self.reservations(new.shown_name(), Pair { old: &old.reserved, new: &new.reserved })
    }
}

/// The severity, the code and the reason of a finding about a field that both versions have.
type Problem = (FindingSeverity, &'static str, &'static str);
