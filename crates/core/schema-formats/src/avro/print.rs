//! Prints a schema as Java's `Schema.toString` does, or in a normal form.

use super::{
    AvroSchema,
    logical::Logical,
    normalize,
    types::{Field, Kind, Named, Type, TypeId, Types, split_name},
    value::{Members, Value, member},
};
use crate::Steps;

/// The property that Java's code generator adds to strings and maps.
const JAVA_STRING: &str = "avro.java.string";

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Style {
    pub(super) spelling: Spelling,
    pub(super) inlining: Inlining,
    pub(super) omits_java_string: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Spelling {
    #[default]
    Java,
    /// Full names, sorted keys and sorted aliases.
    Normal,
    /// The text that Confluent's normalization parses again. It has full names, so a type without
    /// a namespace moves into the namespace around it.
    Confluent,
}

/// The referenced types whose definition is printed.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Inlining {
    #[default]
    None,
    /// All except the outermost type of each reference, as in Confluent's registry.
    Inner,
    All,
}

impl Inlining {
    /// Returns for each type whether its name suffices.
    fn known_types(self, schema: &AvroSchema) -> Vec<bool> {
        let is_known = |(position, it): (usize, &Type)| {
            it.is_referenced()
                && match self {
                    Self::None => true,
                    Self::Inner => schema.referenced_roots.binary_search(&TypeId(position)).is_ok(),
                    Self::All => false,
                }
        };
        schema.types.0.iter().enumerate().map(is_known).collect()
    }
}

/// Returns the JSON of a schema. Each named type is defined at its first use.
pub(super) fn print(schema: &AvroSchema, style: Style) -> Value {
    let is_known = style.inlining.known_types(schema);
    let mut printer = Printer { types: &schema.types, style, is_known, steps: Steps::for_comparisons() };
    let mut value = printer.print(schema.root, "");
    if style.spelling == Spelling::Normal {
        value.normalize();
    }
    value
}

/// Whether [`print`] would nest more than `levels` records, arrays, maps and unions.
pub(super) fn is_deeper_than(schema: &AvroSchema, levels: usize, inlining: Inlining) -> bool {
    let mut is_known = inlining.known_types(schema);
    let mut pending = vec![(schema.root, 0)];
    while let Some((id, depth)) = pending.pop() {
        if depth > levels {
            return true;
        }
        if is_first_use(&mut is_known, id) {
            pending.extend(schema.types.get(id).kind.children().into_iter().rev().map(|id| (id, depth + 1)));
        }
    }
    false
}

fn is_first_use(is_known: &mut [bool], id: TypeId) -> bool {
    is_known.get_mut(id.0).is_some_and(|is_known| !std::mem::replace(is_known, true))
}

struct Printer<'a> {
    types: &'a Types,
    style: Style,
    is_known: Vec<bool>,
    /// Bounds the checks of defaults in a normalization.
    steps: Steps,
}

impl Printer<'_> {
    fn print(&mut self, id: TypeId, namespace: &str) -> Value {
        let printed = self.types.get(id);
        if printed.named.is_some() && !is_first_use(&mut self.is_known, id) {
            return self.relative(printed.full_name(), namespace).into();
        }
        let content = match &printed.kind {
            Kind::Union(union) => {
                return Value::Array(union.branches.iter().map(|&id| self.print(id, namespace)).collect());
            }
            Kind::Array(items) => Some(("items", self.print(*items, namespace))),
            Kind::Map(values) => Some(("values", self.print(*values, namespace))),
            Kind::Record(record) => {
                let mut fields = Vec::with_capacity(record.fields.len());
                for field in &record.fields {
                    let field_type = self.print(field.type_id, split_name(printed.full_name()).0);
                    fields.push(self.field(field, field_type));
                }
                Some(("fields", Value::Array(fields)))
            }
            Kind::Enum(it) => Some(("symbols", strings(it.symbols.iter().cloned()))),
            Kind::Fixed(size) => Some(("size", Value::Integer(*size as i64))),
            _ => None,
        };
        self.object(printed, content, namespace)
    }

    fn object(&self, printed: &Type, content: Option<(&str, Value)>, enclosing: &str) -> Value {
        let is_confluent = self.style.spelling == Spelling::Confluent;
        let is_error = matches!(&printed.kind, Kind::Record(record) if record.is_error);
        let word = if is_error && !is_confluent { "error" } else { printed.kind.name() };
        let mut members = Members::new();
        add(&mut members, "type", Some(word));
        if let Some(Named { full_name, doc, .. }) = printed.named.as_deref() {
            let (namespace, name) =
                if self.is_java() { split_name(full_name) } else { (enclosing, &**full_name) };
            add(&mut members, "name", Some(name));
            add(&mut members, "namespace", Some(namespace).filter(|&it| it != enclosing));
            add(&mut members, "doc", doc.as_deref().filter(|doc| !is_confluent || !doc.is_empty()));
        }
        members.extend(content.map(|(key, value)| (key.to_owned(), value)));
        if let Kind::Enum(it) = &printed.kind {
            add(&mut members, "default", it.default.as_deref());
        }
        // Confluent registers two more logical types. Java moves their name before the properties.
        let logical = member(&printed.properties, "logicalType").and_then(Value::as_str);
        let is_moved = matches!((word, logical), ("array", Some("map")) | ("record", Some("variant")));
        let start = members.len();
        self.add_properties(&mut members, &printed.properties, printed.logical);
        if is_moved && let Some(properties) = members.get_mut(start..) {
            properties.sort_by_key(|(key, _)| key != "logicalType");
        }
        let namespace = split_name(printed.full_name()).0;
        // Java omits the leading dot, which moves the alias into the namespace of the type.
        let aliases =
            printed.aliases().iter().map(|alias| match alias.contains('.') || namespace.is_empty() {
                true => self.relative(alias, namespace).to_owned(),
                false => format!(".{alias}"),
            });
        self.add_aliases(&mut members, aliases.collect());
        if members.len() == 1 { word.into() } else { Value::Object(members) }
    }

    fn field(&mut self, field: &Field, field_type: Value) -> Value {
        let mut members = Members::new();
        add(&mut members, "name", Some(field.name.as_str()));
        add(&mut members, "type", Some(field_type));
        add(&mut members, "doc", field.doc.as_deref());
        let default = match self.style.spelling {
            Spelling::Confluent => normalize::default(self.types, field, &mut self.steps),
            Spelling::Java | Spelling::Normal => field.default.clone(),
        };
        add(&mut members, "default", default);
        add(&mut members, "order", field.order);
        self.add_aliases(&mut members, field.aliases.clone());
        self.add_properties(&mut members, &field.properties, None);
        Value::Object(members)
    }

    fn add_properties(&self, members: &mut Members, properties: &Members, logical: Option<Logical>) {
        if self.style.spelling == Spelling::Confluent {
            // Java ignores a logical type next to this property.
            let logical = logical.filter(|_| member(properties, JAVA_STRING).is_none());
            return members.extend(normalize::properties(properties, logical));
        }
        let is_kept = |key: &str| !self.style.omits_java_string || key != JAVA_STRING;
        members.extend(properties.iter().filter(|(key, _)| is_kept(key)).cloned());
    }

    fn add_aliases(&self, members: &mut Members, mut aliases: Vec<String>) {
        if !self.is_java() {
            aliases.sort_unstable();
        }
        add(members, "aliases", (!aliases.is_empty()).then(|| strings(aliases.into_iter())));
    }

    fn relative<'a>(&self, full_name: &'a str, enclosing: &str) -> &'a str {
        let (namespace, name) = split_name(full_name);
        let is_keyword = Kind::primitive(name).is_some()
            || ["record", "enum", "array", "map", "union", "fixed"].contains(&name);
        if namespace == enclosing && !is_keyword && self.is_java() { name } else { full_name }
    }

    fn is_java(&self) -> bool {
        self.style.spelling == Spelling::Java
    }
}

fn add(members: &mut Members, key: &str, value: Option<impl Into<Value>>) {
    members.extend(value.map(|value| (key.to_owned(), value.into())));
}

fn strings(texts: impl Iterator<Item = String>) -> Value {
    Value::Array(texts.map(Value::String).collect())
}
