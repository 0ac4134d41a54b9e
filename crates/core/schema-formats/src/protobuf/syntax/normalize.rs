//! The normalization of Confluent's registry: full names, sorted declarations, and `map<>` in place
//! of declared entries. The last step changes the indexes of the messages behind an entry.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::{DescriptorPool, Kind};

use super::{Block, Field, File, Setting, Span, Value, parse::integer};
use crate::protobuf::{aliases, model::scalar_name, qualified};

impl File {
    /// `pool` has the linked file and its imports.
    pub(in crate::protobuf) fn normalize(mut self, pool: &DescriptorPool) -> Self {
        self.syntax.take_if(|syntax| syntax != "proto3");
        for imports in [&mut self.imports, &mut self.public_imports] {
            imports.sort();
            imports.dedup();
        }
        Scope { pool, name: &aliases::of_path(self.package.as_deref().unwrap_or_default()) }
            .block(&mut self.body);
        self
    }
}

/// A package or a message, in which relative names are resolved.
#[derive(Debug, Clone, Copy)]
struct Scope<'a> {
    pool: &'a DescriptorPool,
    /// As the pool has it, which can be an alias.
    name: &'a str,
}

impl Scope<'_> {
    fn block(self, block: &mut Block) {
        self.options(&mut block.options);
        block.fields.iter_mut().for_each(|field| self.field(field));
        block.fields.sort_by(|one, other| (one.number, &one.name).cmp(&(other.number, &other.name)));
        block.groups.sort_by_key(|(field, _)| field.number);
        block.messages.retain(|message| !message.is_map_entry());
        self.merge_extends(&mut block.extends);
        for it in block.messages.iter_mut().chain(&mut block.enums) {
            Scope { pool: self.pool, name: &qualified(self.name, &it.name) }.block(it);
        }
        let groups = block.groups.iter_mut().map(|(_, body)| body);
        for it in groups.chain(&mut block.oneofs).chain(&mut block.extends).chain(&mut block.services) {
            self.block(it);
        }
        block.oneofs.retain(|oneof| !(oneof.fields.is_empty() && oneof.groups.is_empty()));
        block.oneofs.sort_by_key(|oneof| oneof.fields.first().map(|field| field.number));
        for method in &mut block.methods {
            method.types.iter_mut().for_each(|(_, name)| self.qualify(name));
            self.options(&mut method.options);
        }
        block.reserved = block.reserved.drain(..).flatten().map(|span| vec![span.shortened()]).collect();
        block.reserved.sort_by_cached_key(|spans| spans.first().map(Span::position));
        for (spans, mut options) in std::mem::take(&mut block.extensions) {
            self.options(&mut options);
            block.extensions.extend(spans.into_iter().map(|span| (vec![span.shortened()], options.clone())));
        }
        block.extensions.sort_by_cached_key(|(spans, _)| spans.first().map(Span::position));
    }

    /// Leaves one block for each extended message, in the position of its first one.
    fn merge_extends(self, extends: &mut Vec<Block>) {
        let mut positions = BTreeMap::new();
        for mut extend in std::mem::take(extends) {
            self.qualify(&mut extend.name);
            let position = *positions.entry(extend.name.clone()).or_insert(extends.len());
            match extends.get_mut(position) {
                Some(first) => {
                    first.fields.append(&mut extend.fields);
                    first.groups.append(&mut extend.groups);
                }
                None => extends.push(extend),
            }
        }
    }

    fn field(self, field: &mut Field) {
        self.options(&mut field.options);
        self.qualify(&mut field.type_name);
        let message = field
            .type_name
            .strip_prefix('.')
            .and_then(|name| self.pool.get_message_by_name(&aliases::of_path(name)));
        if let Some(entry) = message.filter(|it| it.is_map_entry() && field.key_type.is_none()) {
            let [key, value] =
                [entry.map_entry_key_field(), entry.map_entry_value_field()].map(|it| match it.kind() {
                    Kind::Message(message) => format!(".{}", aliases::original(message.full_name())),
                    Kind::Enum(declared) => format!(".{}", aliases::original(declared.full_name())),
                    _ => scalar_name(it.field_descriptor_proto().r#type()),
                });
            (field.label, field.key_type, field.type_name) = (None, Some(key), value);
        }
    }

    /// Makes the name of a message or an enum absolute.
    fn qualify(self, name: &mut String) {
        let exists = |name: &str| {
            self.pool.get_message_by_name(name).is_some() || self.pool.get_enum_by_name(name).is_some()
        };
        if !is_scalar(name)
            && let Some(found) = self.find(name, exists)
        {
            *name = format!(".{found}");
        }
    }

    fn extension(self, name: &str) -> Option<String> {
        self.find(name, |name| self.pool.get_extension_by_name(name).is_some())
    }

    /// Returns the full name, from the innermost scope that has it.
    fn find(self, name: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
        let (mut scope, name) = name.strip_prefix('.').map_or((self.name, name), |name| ("", name));
        let name = aliases::of_path(name);
        loop {
            let candidate = qualified(scope, &name);
            if exists(&candidate) {
                return Some(aliases::original(&candidate).into_owned());
            }
            scope = Some(scope).filter(|it| !it.is_empty())?.rsplit_once('.').map_or("", |(outer, _)| outer);
        }
    }

    fn options(self, options: &mut Vec<Setting>) {
        let mut by_name: BTreeMap<String, Vec<Setting>> = BTreeMap::new();
        for mut option in options.drain(..) {
            if let Some(name) = option.is_extension.then(|| self.extension(&option.name)).flatten() {
                let path = option.path.drain(..).map(|it| it.trim_matches(['(', ')']).to_owned());
                (option.name, option.value) = (name, option.value.below(path));
            }
            by_name.entry(option.name.clone()).or_default().push(option);
        }
        for (name, mut same) in by_name {
            if self.pool.get_extension_by_name(&aliases::of_path(&name)).is_some_and(|it| !it.is_list()) {
                let value = merged(same.drain(..).map(|it| it.value));
                same.push(Setting { name, is_extension: true, path: Vec::new(), value });
            }
            options.extend(same);
        }
        for option in options {
            match &mut option.value {
                Value::List(items) => items.iter_mut().for_each(|item| self.value(item)),
                value => self.value(value),
            }
        }
    }

    fn value(self, value: &mut Value) {
        match value {
            Value::Text(_) => {}
            Value::Word(word) => *word = number(word).unwrap_or_else(|| std::mem::take(word)),
            Value::List(items) => {
                items.iter_mut().for_each(|item| self.value(item));
                if let [only] = items.as_mut_slice() {
                    *value = std::mem::replace(only, Value::List(Vec::new()));
                }
            }
            Value::Message(fields) => {
                fields.retain(|(_, value)| *value != Value::List(Vec::new()));
                for (name, value) in fields.iter_mut() {
                    let extension =
                        name.strip_prefix('[').and_then(|it| self.extension(it.strip_suffix(']')?));
                    *name = extension.map_or_else(|| std::mem::take(name), |it| format!("[{it}]"));
                    self.value(value);
                }
                fields.sort_by(|(one, _), (other, _)| one.cmp(other));
                fields.dedup_by(|(one, _), (other, _)| one == other);
            }
        }
    }
}

impl Span {
    fn shortened(self) -> Self {
        match self {
            Self::Range(start, end) if start == end => Self::Number(start),
            other => other,
        }
    }

    fn position(&self) -> (i64, String) {
        match self {
            Self::Number(start) | Self::Range(start, _) => (*start, String::new()),
            Self::Name(name) => (i64::MAX, name.clone()),
        }
    }
}

fn is_scalar(name: &str) -> bool {
    let kind = name.strip_suffix("32").or_else(|| name.strip_suffix("64"));
    matches!(kind, Some("int" | "uint" | "sint" | "fixed" | "sfixed"))
        || matches!(name, "" | "string" | "bytes" | "bool" | "float" | "double")
}

/// Joins the values of an option that is set several times. Only their outer fields are merged:
/// several values of one field become a list.
fn merged(values: impl Iterator<Item = Value>) -> Value {
    let mut fields: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for value in values {
        let Value::Message(more) = value else { return value };
        more.into_iter().for_each(|(name, value)| fields.entry(name).or_default().push(value));
    }
    let joined = |values: Vec<Value>| match <[Value; 1]>::try_from(values) {
        Ok([only]) => only,
        Err(values) => {
            let mut seen = BTreeSet::new();
            let items = values.into_iter().flat_map(Value::into_items);
            Value::List(items.filter(|item| seen.insert(item.clone())).collect())
        }
    };
    Value::Message(fields.into_iter().map(|(name, values)| (name, joined(values))).collect())
}

/// Prints a number as Java's `DecimalFormat` does: without an exponent, and with at most three
/// decimals. Returns `None` for another word.
fn number(word: &str) -> Option<String> {
    if let Some(integer) = integer(word) {
        return Some(integer.to_string());
    }
    let digits = word.trim_end_matches(['f', 'F']);
    let is_float = digits.contains(['.', 'e', 'E']) || digits.len() < word.len();
    let double = digits.parse::<f64>().ok().filter(|it| is_float && it.is_finite())?;
    // Java reads a number as a float if that keeps all of its digits.
    let float = digits.parse::<f32>().ok().filter(|float| format!("{float:e}") == format!("{double:e}"));
    let value = float.map_or(double, f64::from);
    let shortest = value.to_string();
    if shortest.split_once('.').is_none_or(|(_, decimals)| decimals.len() <= 3) {
        return Some(shortest);
    }
    Some(format!("{value:.3}").trim_end_matches('0').trim_end_matches('.').to_owned())
}
