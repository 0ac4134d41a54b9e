//! The types of a schema and of its references. They form a graph, which can have cycles.

use super::{
    logical::Logical,
    value::{Members, Value, members_bytes},
};

/// The most branches or symbols that a message lists.
const LISTED_MAX: usize = 8;

/// The position of a type in [`Types`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TypeId(pub(super) usize);

/// Each named type is here once. Other types are here once for each use.
#[derive(Debug, Default)]
pub(super) struct Types(pub(super) Vec<Type>);

#[derive(Debug)]
pub(super) struct Type {
    pub(super) kind: Kind,
    pub(super) named: Option<Box<Named>>,
    pub(super) logical: Option<Logical>,
    /// The members that Avro does not reserve, including those of the logical type.
    pub(super) properties: Members,
}

#[derive(Debug)]
pub(super) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(usize),
    Enum(Box<Enum>),
    Array(TypeId),
    Map(TypeId),
    Union(Box<Union>),
    Record(Box<Record>),
    /// A name without a definition so far. A parsed schema has none.
    Undefined,
}

/// The parts that records, enums and fixed types have in common.
#[derive(Debug, Default)]
pub(super) struct Named {
    pub(super) full_name: String,
    /// Full names.
    pub(super) aliases: Vec<String>,
    pub(super) doc: Option<String>,
    /// Whether a referenced schema defines the type.
    pub(super) is_referenced: bool,
}

#[derive(Debug)]
pub(super) struct Enum {
    pub(super) symbols: Vec<String>,
    pub(super) default: Option<String>,
    pub(super) by_name: NameIndex,
}

#[derive(Debug)]
pub(super) struct Union {
    pub(super) branches: Vec<TypeId>,
    pub(super) by_name: NameIndex,
    /// The number of branches for each [`Shape`].
    pub(super) shapes: [usize; 6],
}

#[derive(Debug)]
pub(super) struct Record {
    pub(super) fields: Vec<Field>,
    pub(super) by_name: NameIndex,
    pub(super) is_error: bool,
}

#[derive(Debug)]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) type_id: TypeId,
    pub(super) doc: Option<String>,
    pub(super) default: Option<Value>,
    /// `None` for the default, which is ascending.
    pub(super) order: Option<&'static str>,
    pub(super) aliases: Vec<String>,
    pub(super) properties: Members,
}

/// The kind of a JSON value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Null,
    Bool,
    Number,
    String,
    Array,
    Object,
}

/// The positions of a list, sorted by the names of its items.
#[derive(Debug)]
pub(super) struct NameIndex(Vec<usize>);

impl NameIndex {
    /// Fails with a name that occurs twice.
    pub(super) fn new<'a>(names: impl Iterator<Item = &'a str>) -> Result<Self, &'a str> {
        let mut sorted: Vec<(&str, usize)> = names.zip(0..).collect();
        sorted.sort_unstable();
        match sorted.iter().zip(sorted.iter().skip(1)).find(|(a, b)| a.0 == b.0) {
            Some((repeated, _)) => Err(repeated.0),
            None => Ok(Self(sorted.into_iter().map(|(_, position)| position).collect())),
        }
    }

    fn find<'a, T>(
        &self,
        items: &'a [T],
        name: &str,
        name_of: impl Fn(&'a T) -> &'a str,
    ) -> Option<(usize, &'a T)> {
        let found = self.0.binary_search_by(|&position| items.get(position).map(&name_of).cmp(&Some(name)));
        let position = *self.0.get(found.ok()?)?;
        Some((position, items.get(position)?))
    }
}

impl Enum {
    pub(super) fn position(&self, symbol: &str) -> Option<usize> {
        self.by_name.find(&self.symbols, symbol, String::as_str).map(|(position, _)| position)
    }
}

impl Record {
    pub(super) fn field(&self, name: &str) -> Option<(usize, &Field)> {
        self.by_name.find(&self.fields, name, |field| &field.name)
    }
}

impl Union {
    /// Finds a branch by the name that Avro's JSON encoding uses.
    pub(super) fn branch(&self, types: &Types, name: &str) -> Option<(usize, TypeId)> {
        let found = self.by_name.find(&self.branches, name, |&id| types.get(id).full_name());
        found.map(|(position, &id)| (position, id))
    }

    pub(super) fn branches_with(&self, shape: Shape) -> usize {
        self.shapes.get(shape as usize).copied().unwrap_or_default()
    }
}

impl Kind {
    pub(super) fn primitive(name: &str) -> Option<Self> {
        Some(match name {
            "null" => Self::Null,
            "boolean" => Self::Boolean,
            "int" => Self::Int,
            "long" => Self::Long,
            "float" => Self::Float,
            "double" => Self::Double,
            "bytes" => Self::Bytes,
            "string" => Self::String,
            _ => return None,
        })
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Fixed(_) => "fixed",
            Self::Enum(_) => "enum",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record(_) => "record",
            Self::Undefined => "undefined",
        }
    }

    pub(super) fn is_like(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other)
    }

    /// Returns the types that this one contains directly.
    pub(super) fn children(&self) -> Vec<TypeId> {
        match self {
            Self::Array(id) | Self::Map(id) => vec![*id],
            Self::Union(union) => union.branches.clone(),
            Self::Record(record) => record.fields.iter().map(|field| field.type_id).collect(),
            _ => Vec::new(),
        }
    }
}

impl Type {
    pub(super) const fn plain(kind: Kind) -> Self {
        Self { kind, named: None, logical: None, properties: Vec::new() }
    }

    /// Returns the full name of a named type, and otherwise a word such as `int` or `array`.
    pub(super) fn full_name(&self) -> &str {
        self.named.as_ref().map_or_else(|| self.kind.name(), |named| &named.full_name)
    }

    pub(super) fn short_name(&self) -> &str {
        split_name(self.full_name()).1
    }

    pub(super) fn aliases(&self) -> &[String] {
        self.named.as_ref().map_or(&[], |named| &named.aliases)
    }

    pub(super) fn is_referenced(&self) -> bool {
        self.named.as_ref().is_some_and(|named| named.is_referenced)
    }

    /// Returns the usual shape of the values in plain JSON.
    pub(super) fn shape(&self) -> Shape {
        match self.kind {
            Kind::Null | Kind::Union(_) | Kind::Undefined => Shape::Null,
            Kind::Boolean => Shape::Bool,
            Kind::Int | Kind::Long if self.logical.is_some() => Shape::String,
            Kind::Int | Kind::Long | Kind::Float | Kind::Double => Shape::Number,
            Kind::Bytes | Kind::String | Kind::Fixed(_) | Kind::Enum(_) => Shape::String,
            Kind::Array(_) => Shape::Array,
            Kind::Map(_) | Kind::Record(_) => Shape::Object,
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let names =
            |names: &[String]| names.iter().map(|it| 2 * size_of::<String>() + it.len()).sum::<usize>();
        let doc = |doc: &Option<String>| doc.as_ref().map_or(0, String::len);
        let field = |it: &Field| {
            let default = it.default.as_ref().map_or(0, Value::memory_bytes);
            let texts = it.name.len() + doc(&it.doc) + names(&it.aliases);
            size_of::<(Field, usize)>() + default + texts + members_bytes(&it.properties)
        };
        let named = |it: &Named| size_of::<Named>() + it.full_name.len() + names(&it.aliases) + doc(&it.doc);
        let parts = match &self.kind {
            Kind::Enum(it) => size_of::<Enum>() + names(&it.symbols),
            Kind::Union(it) => size_of::<Union>() + it.branches.len() * 2 * size_of::<usize>(),
            Kind::Record(it) => size_of::<Record>() + it.fields.iter().map(field).sum::<usize>(),
            _ => 0,
        };
        size_of::<Self>() + parts + self.named.as_deref().map_or(0, named) + members_bytes(&self.properties)
    }
}

impl Types {
    #[inline]
    pub(super) fn get(&self, id: TypeId) -> &Type {
        static UNDEFINED: Type = Type::plain(Kind::Undefined);
        self.0.get(id.0).unwrap_or(&UNDEFINED)
    }

    /// Returns a short form for messages, such as `[null, array<Line>]` or `decimal(9,2)`.
    pub(super) fn describe(&self, id: TypeId) -> String {
        let described = self.get(id);
        match (&described.kind, described.logical) {
            (Kind::Array(items), _) => format!("array<{}>", self.describe(*items)),
            (Kind::Map(values), _) => format!("map<{}>", self.describe(*values)),
            (Kind::Union(union), _) => {
                // The contents of the branches are omitted, which bounds the length.
                let branch = |&id: &TypeId| match self.get(id) {
                    Type { logical: Some(logical), named: None, .. } => logical.to_string(),
                    other => other.full_name().to_owned(),
                };
                let branches: Vec<_> = union.branches.iter().take(LISTED_MAX + 1).map(branch).collect();
                format!("[{}]", list(branches.iter().map(String::as_str)))
            }
            (_, Some(logical)) => logical.to_string(),
            _ => described.short_name().to_owned(),
        }
    }
}

/// Returns the namespace, which is empty if there is none, and the short name.
pub(super) fn split_name(full_name: &str) -> (&str, &str) {
    full_name.rsplit_once('.').unwrap_or(("", full_name))
}

/// Joins the first few names for a message.
pub(super) fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let shown = names.take(LISTED_MAX + 1).enumerate();
    shown.map(|(index, name)| if index < LISTED_MAX { name } else { "..." }).collect::<Vec<_>>().join(", ")
}
