//! Builds the types from the JSON of a schema, by the rules of Java's parser.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    logical::Logical,
    types::{Enum, Field, Kind, NameIndex, Named, Record, Type, TypeId, Types, Union, split_name},
    value::{Members, Value, quoted},
};
use crate::InvalidSchema;

/// The longest name of a type, a field or a symbol, so that a comparison of names is one step.
const NAME_BYTES_MAX: usize = 1024;

/// The most bytes of all full names. Each use of a short name repeats the namespace.
const ALL_NAMES_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The members of a type that are not properties. Those without a meaning for the type are dropped.
const RESERVED: &[&str] =
    &["aliases", "doc", "fields", "items", "name", "namespace", "size", "symbols", "type", "values"];

type Parsed<T> = Result<T, InvalidSchema>;

/// Collects the types of several texts.
#[derive(Debug, Default)]
pub(super) struct Parser {
    types: Types,
    by_name: BTreeMap<String, TypeId>,
    /// The primitive types without properties, which all uses share.
    primitives: BTreeMap<&'static str, TypeId>,
    /// The types whose name was used before their definition was complete.
    used_early: Vec<TypeId>,
    name_bytes: usize,
    is_in_reference: bool,
}

impl Parser {
    /// Adds the types of a text, and returns the outermost one.
    pub(super) fn add(&mut self, text: &str, is_reference: bool) -> Parsed<TypeId> {
        self.is_in_reference = is_reference;
        self.parse(parse_json(text)?, "")
    }

    /// Returns the names without a definition that were added since the last call.
    pub(super) fn take_undefined(&mut self) -> Vec<String> {
        let used = self.used_early.drain(..).map(|id| self.types.get(id));
        used.filter(|it| matches!(it.kind, Kind::Undefined)).map(|it| it.full_name().to_owned()).collect()
    }

    pub(super) fn finish(mut self) -> Types {
        let shapes: Vec<_> = self.types.0.iter().map(Type::shape).collect();
        for it in &mut self.types.0 {
            let Kind::Union(union) = &mut it.kind else { continue };
            for &shape in union.branches.iter().filter_map(|id| shapes.get(id.0)) {
                if let Some(count) = union.shapes.get_mut(shape as usize) {
                    *count += 1;
                }
            }
        }
        self.types.0.shrink_to_fit();
        self.types
    }

    fn parse(&mut self, value: Value, namespace: &str) -> Parsed<TypeId> {
        match value {
            Value::String(name) => self.find(&name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(members) => self.object(members, namespace),
            other => invalid(format!("{} is not a type; use a name, an object or an array", other.summary())),
        }
    }

    fn push(&mut self, new: Type) -> TypeId {
        self.types.0.push(new);
        TypeId(self.types.0.len() - 1)
    }

    fn find(&mut self, name: &str, namespace: &str) -> Parsed<TypeId> {
        if let Some(kind) = Kind::primitive(name) {
            let (name, known) = (kind.name(), self.primitives.get(name).copied());
            let id = known.unwrap_or_else(|| self.push(Type::plain(kind)));
            self.primitives.insert(name, id);
            return Ok(id);
        }
        let full_name = self.full_name(name, namespace)?;
        let defined = |name: &str| {
            self.by_name.get(name).copied().filter(|&id| !matches!(self.types.get(id).kind, Kind::Undefined))
        };
        // A type without a namespace is visible in all namespaces.
        if let Some(id) = defined(&full_name).or_else(|| defined(name)) {
            return Ok(id);
        }
        Ok(self.by_name.get(&full_name).copied().unwrap_or_else(|| {
            let named = Named { full_name: full_name.clone(), ..Named::default() };
            let id = self.push(Type { named: Some(Box::new(named)), ..Type::plain(Kind::Undefined) });
            self.by_name.insert(full_name, id);
            self.used_early.push(id);
            id
        }))
    }

    fn full_name(&mut self, name: &str, namespace: &str) -> Parsed<String> {
        let (namespace, name) = name.rsplit_once('.').unwrap_or((namespace, name));
        let full_name = if namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") };
        self.name_bytes += full_name.len();
        if self.name_bytes > ALL_NAMES_BYTES_MAX {
            return invalid(format!(
                "the full names of all types and their uses have more than {ALL_NAMES_BYTES_MAX} bytes; \
                 use shorter namespaces"
            ));
        }
        checked_name(full_name)
    }

    fn union(&mut self, values: Vec<Value>, namespace: &str) -> Parsed<TypeId> {
        let mut branches = Vec::with_capacity(values.len());
        for value in values {
            if matches!(value, Value::Array(_)) {
                return invalid("a union contains another union; merge their branches");
            }
            branches.push(self.parse(value, namespace)?);
        }
        let by_name = NameIndex::new(branches.iter().map(|&id| self.types.get(id).full_name()))
            .or_else(|name| invalid(format!("a union has two branches of the type {}", quoted(name))))?;
        Ok(self.push(Type::plain(Kind::Union(Box::new(Union { branches, by_name, shapes: [0; 6] })))))
    }

    fn object(&mut self, mut members: Members, namespace: &str) -> Parsed<TypeId> {
        let word = required_text(&mut members, "type", "a type")?;
        let kind = match word.as_str() {
            "record" | "error" | "enum" | "fixed" => return self.named(&word, members, namespace),
            "array" => Kind::Array(self.parse(required(&mut members, "items", "an array")?, namespace)?),
            "map" => Kind::Map(self.parse(required(&mut members, "values", "a map")?, namespace)?),
            other => match Kind::primitive(other) {
                Some(kind) => kind,
                // Java before 1.12.2 takes the object for the name, and drops its other members.
                None => return self.find(other, namespace),
            },
        };
        Ok(self.push(with_properties(kind, None, members)))
    }

    fn named(&mut self, word: &str, mut members: Members, enclosing: &str) -> Parsed<TypeId> {
        let name = required_text(&mut members, "name", &format!("a type \"{word}\""))?;
        let namespace = optional_text(&mut members, "namespace");
        let full_name = self.full_name(&name, namespace.as_deref().unwrap_or(enclosing))?;
        if Kind::primitive(&full_name).is_some() {
            return invalid(format!("\"{full_name}\" is a primitive type; choose another name"));
        }
        let namespace = split_name(&full_name).0;
        let owner = format!("{word} {}", quoted(&full_name));
        let kind = match word {
            "enum" => enumeration(&mut members, &owner)?,
            "fixed" => fixed(&mut members, &owner)?,
            _ => self.record(&mut members, &full_name, &owner, word == "error")?,
        };
        let aliases = aliases(&mut members, &owner)?.into_iter().map(|it| self.full_name(&it, namespace));
        let aliases = without_repetitions(aliases.collect::<Parsed<_>>()?);
        let doc = optional_text(&mut members, "doc");
        let named = Named { full_name, aliases, doc, is_referenced: self.is_in_reference };
        self.define(with_properties(kind, Some(Box::new(named)), members))
    }

    fn define(&mut self, new: Type) -> Parsed<TypeId> {
        let Some(&id) = self.by_name.get(new.full_name()) else {
            self.by_name.insert(new.full_name().to_owned(), TypeId(self.types.0.len()));
            return Ok(self.push(new));
        };
        match self.types.0.get_mut(id.0) {
            Some(slot) if matches!(slot.kind, Kind::Undefined) => *slot = new,
            _ => {
                if !self.is_same(self.types.get(id), &new) {
                    let name = quoted(new.full_name());
                    return invalid(format!("the type {name} has two different definitions; rename one"));
                }
            }
        }
        Ok(id)
    }

    /// Whether a second definition repeats the first. Java ignores `doc` and aliases here.
    fn is_same(&self, a: &Type, b: &Type) -> bool {
        let same_child = |(x, y): (TypeId, TypeId)| {
            let a = self.types.get(x);
            let b = self.types.get(y);
            x == y || (a.named.is_none() && b.named.is_none() && self.is_same(a, b))
        };
        let same_field = |(a, b): (&Field, &Field)| {
            (&a.name, a.order, a.default.clone().map(normalized))
                == (&b.name, b.order, b.default.clone().map(normalized))
                && same_properties(&a.properties, &b.properties)
        };
        let same_parts = match (&a.kind, &b.kind) {
            (Kind::Fixed(a), Kind::Fixed(b)) => a == b,
            (Kind::Enum(a), Kind::Enum(b)) => a.symbols == b.symbols,
            (Kind::Record(a), Kind::Record(b)) => a.fields.iter().zip(&b.fields).all(same_field),
            (a, b) => a.is_like(b),
        };
        let first = a.kind.children();
        let second = b.kind.children();
        same_parts
            && same_properties(&a.properties, &b.properties)
            && first.len() == second.len()
            && first.into_iter().zip(second).all(same_child)
    }

    fn record(
        &mut self,
        members: &mut Members,
        full_name: &str,
        owner: &str,
        is_error: bool,
    ) -> Parsed<Kind> {
        let Some(Value::Array(values)) = take(members, "fields") else {
            return invalid(format!("{owner} needs \"fields\" with an array"));
        };
        let mut fields = Vec::with_capacity(values.len());
        for value in values {
            let Value::Object(mut members) = value else {
                return invalid(format!("a field of {owner} is {}, but must be an object", value.summary()));
            };
            let name = optional_text(&mut members, "name")
                .ok_or_else(|| InvalidSchema(format!("a field of {owner} needs \"name\" with a string")))?;
            let name = checked_name(name)?;
            let (namespace, record) = split_name(full_name);
            let field = self.field(members, namespace);
            let field = field.or_else(|error| invalid(format!("{record}.{name}: {error}")))?;
            fields.push(Field { name, ..field });
        }
        let by_name = NameIndex::new(fields.iter().map(|field| field.name.as_str()))
            .or_else(|name| invalid(format!("{owner} has two fields named {}", quoted(name))))?;
        Ok(Kind::Record(Box::new(Record { fields, by_name, is_error })))
    }

    /// Returns a field without its name.
    fn field(&mut self, mut members: Members, namespace: &str) -> Parsed<Field> {
        let type_id = self.parse(required(&mut members, "type", "the field")?, namespace)?;
        let order = take(&mut members, "order").map(|it| it.as_str().unwrap_or_default().to_lowercase());
        let order = match order.as_deref() {
            None | Some("ascending") => None,
            Some("descending") => Some("descending"),
            Some("ignore") => Some("ignore"),
            Some(_) => return invalid("\"order\" must be \"ascending\", \"descending\" or \"ignore\""),
        };
        let default = match (take(&mut members, "default"), &self.types.get(type_id).kind) {
            (Some(Value::String(text)), Kind::Float | Kind::Double) => match text.trim().parse::<f64>() {
                Ok(number) if number.is_finite() => Some(Value::float(number)),
                _ => Some(Value::String(text)),
            },
            (default, _) => default,
        };
        let aliases = without_repetitions(aliases(&mut members, "the field")?);
        let doc = optional_text(&mut members, "doc");
        members.shrink_to_fit();
        Ok(Field { name: String::new(), type_id, doc, default, order, aliases, properties: members })
    }
}

pub(super) fn parse_json(text: &str) -> Parsed<Value> {
    Value::parse(text).or_else(|error| match error.to_string() {
        reason if reason.starts_with("recursion limit") => {
            invalid("the schema has more than 127 levels of nested JSON; use references for the inner types")
        }
        reason => invalid(format!("the schema is not valid JSON: {reason}")),
    })
}

fn enumeration(members: &mut Members, owner: &str) -> Parsed<Kind> {
    let symbols = names(required(members, "symbols", owner)?, "symbols", owner)?;
    let by_name = NameIndex::new(symbols.iter().map(String::as_str))
        .or_else(|symbol| invalid(format!("{owner} has the symbol {} twice", quoted(symbol))))?;
    match optional_text(members, "default") {
        Some(default) if !symbols.contains(&default) => {
            invalid(format!("the default {} of {owner} is not one of its symbols", quoted(&default)))
        }
        default => Ok(Kind::Enum(Box::new(Enum { symbols, default, by_name }))),
    }
}

fn fixed(members: &mut Members, owner: &str) -> Parsed<Kind> {
    const SIZE_MAX: i64 = i32::MAX as i64 - 8;
    match take(members, "size") {
        Some(Value::Integer(size @ 0..=SIZE_MAX)) => Ok(Kind::Fixed(size as usize)),
        _ => invalid(format!("{owner} needs \"size\" with a whole number from 0 to {SIZE_MAX}")),
    }
}

fn with_properties(kind: Kind, named: Option<Box<Named>>, mut properties: Members) -> Type {
    properties.retain(|(key, _)| !RESERVED.contains(&key.as_str()));
    properties.shrink_to_fit();
    Type { logical: Logical::of(&kind, &properties), kind, named, properties }
}

fn normalized(mut value: Value) -> Value {
    value.normalize();
    value
}

fn same_properties(a: &Members, b: &Members) -> bool {
    normalized(Value::Object(a.clone())) == normalized(Value::Object(b.clone()))
}

fn aliases(members: &mut Members, owner: &str) -> Parsed<Vec<String>> {
    take(members, "aliases").map_or(Ok(Vec::new()), |value| names(value, "aliases", owner))
}

fn names(value: Value, key: &str, owner: &str) -> Parsed<Vec<String>> {
    let error = || InvalidSchema(format!("\"{key}\" of {owner} must be an array of strings"));
    let Value::Array(items) = value else { return Err(error()) };
    let name = |item| if let Value::String(name) = item { checked_name(name) } else { Err(error()) };
    items.into_iter().map(name).collect()
}

fn without_repetitions(mut names: Vec<String>) -> Vec<String> {
    let mut known = BTreeSet::new();
    names.retain(|name| known.insert(name.clone()));
    names
}

fn checked_name(name: String) -> Parsed<String> {
    if name.len() > NAME_BYTES_MAX {
        let start = quoted(&name);
        let length = name.len();
        return invalid(format!("the name {start} has {length} bytes; the maximum is {NAME_BYTES_MAX}"));
    }
    Ok(name)
}

fn take(members: &mut Members, key: &str) -> Option<Value> {
    let position = members.iter().position(|(name, _)| name == key)?;
    Some(members.remove(position).1)
}

/// Like Java, this ignores a member that is not a string.
fn optional_text(members: &mut Members, key: &str) -> Option<String> {
    if let Value::String(text) = take(members, key)? { Some(text) } else { None }
}

fn required(members: &mut Members, key: &str, owner: &str) -> Parsed<Value> {
    take(members, key).ok_or_else(|| InvalidSchema(format!("{owner} needs \"{key}\"")))
}

fn required_text(members: &mut Members, key: &str, owner: &str) -> Parsed<String> {
    optional_text(members, key).ok_or_else(|| InvalidSchema(format!("{owner} needs \"{key}\" with a string")))
}

fn invalid<T>(reason: impl Into<String>) -> Parsed<T> {
    Err(InvalidSchema(reason.into()))
}
