//! A schema without references, in the terms of draft 2020-12.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Index,
    sync::Arc,
};

use serde_json::{Number, Value};

use super::pattern::Pattern;

pub(super) type NodeId = usize;

/// The schema `{}`, which stands for each absent subschema.
pub(super) const ANY: NodeId = 0;
pub(super) const ROOT: NodeId = 1;

/// The memory of a node in a growing vector, with its path and the first block of some maps.
pub(super) const NODE_BYTES: usize = 2 * size_of::<Node>() + 1500;

/// A set of JSON types.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Types(u8);

impl Types {
    pub(super) const NONE: Self = Self(0);
    pub(super) const NULL: Self = Self(1);
    pub(super) const BOOLEAN: Self = Self(2);
    pub(super) const INTEGER: Self = Self(4);
    pub(super) const NUMBER: Self = Self(4 | 8);
    pub(super) const STRING: Self = Self(16);
    pub(super) const ARRAY: Self = Self(32);
    pub(super) const OBJECT: Self = Self(64);
    pub(super) const ALL: Self = Self(127);

    pub(super) const NAMED: [(&'static str, Self); 7] = [
        ("object", Self::OBJECT),
        ("array", Self::ARRAY),
        ("string", Self::STRING),
        ("number", Self::NUMBER),
        ("integer", Self::INTEGER),
        ("boolean", Self::BOOLEAN),
        ("null", Self::NULL),
    ];

    pub(super) fn of(value: &Value) -> Self {
        match value {
            Value::Null => Self::NULL,
            Value::Bool(_) => Self::BOOLEAN,
            Value::Number(number) if float(number).fract() == 0.0 => Self::INTEGER,
            Value::Number(_) => Self::NUMBER,
            Value::String(_) => Self::STRING,
            Value::Array(_) => Self::ARRAY,
            Value::Object(_) => Self::OBJECT,
        }
    }

    pub(super) fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(super) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(super) fn contains(self, other: Self) -> bool {
        self.intersection(other) == other
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        self.intersection(other) != Self::NONE
    }

    /// Returns the fewest named types that form the set.
    pub(super) fn members(self) -> impl Iterator<Item = (&'static str, Self)> {
        let is_implied = move |types| types == Self::INTEGER && self.contains(Self::NUMBER);
        Self::NAMED.into_iter().filter(move |&(_, types)| self.contains(types) && !is_implied(types))
    }

    /// Returns the value of the keyword `type`.
    pub(super) fn to_json(self) -> Value {
        let names: Vec<_> = self.members().map(|(name, _)| name).collect();
        if let [name] = names[..] { name.into() } else { names.into() }
    }
}

/// The keywords that bound a value: the name, the type that it bounds, and the code in findings.
pub(super) const LIMITS: [(&str, Types, &str); 13] = [
    ("maximum", Types::NUMBER, "MAXIMUM"),
    ("minimum", Types::NUMBER, "MINIMUM"),
    ("exclusiveMaximum", Types::NUMBER, "EXCLUSIVE_MAXIMUM"),
    ("exclusiveMinimum", Types::NUMBER, "EXCLUSIVE_MINIMUM"),
    ("multipleOf", Types::NUMBER, "MULTIPLE_OF"),
    ("maxLength", Types::STRING, "MAX_LENGTH"),
    ("minLength", Types::STRING, "MIN_LENGTH"),
    ("maxItems", Types::ARRAY, "MAX_ITEMS"),
    ("minItems", Types::ARRAY, "MIN_ITEMS"),
    ("maxContains", Types::ARRAY, "MAX_CONTAINS"),
    ("minContains", Types::ARRAY, "MIN_CONTAINS"),
    ("maxProperties", Types::OBJECT, "MAX_PROPERTIES"),
    ("minProperties", Types::OBJECT, "MIN_PROPERTIES"),
];

/// One subschema.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// The place in the text, such as `#/properties/total`. Long ones are shortened.
    pub(super) path: String,
    /// `Types::NONE` for the schema `false`.
    pub(super) types: Option<Types>,
    /// The values of `enum` and `const`, by a text that is equal for equal values.
    pub(super) values: Option<BTreeMap<String, Value>>,
    /// The cost of comparing a value with all `values`.
    pub(super) values_steps: u64,
    pub(super) limits: BTreeMap<&'static str, Number>,
    pub(super) pattern: Option<Arc<Pattern>>,
    pub(super) format: Option<String>,
    pub(super) has_unique_items: bool,
    pub(super) has_default: bool,
    pub(super) required: BTreeSet<String>,
    pub(super) dependent_required: BTreeMap<String, BTreeSet<String>>,
    /// The cost of looking for all names that `required` and the dependencies list.
    pub(super) names_steps: u64,
    pub(super) properties: BTreeMap<String, NodeId>,
    pub(super) pattern_properties: Vec<(Arc<Pattern>, NodeId)>,
    pub(super) dependent_schemas: BTreeMap<String, NodeId>,
    pub(super) prefix_items: Vec<NodeId>,
    /// Includes the targets of references.
    pub(super) all_of: Vec<NodeId>,
    pub(super) any_of: Vec<NodeId>,
    pub(super) one_of: Vec<NodeId>,
    /// The keywords that have one subschema, such as `items` and `not`.
    pub(super) subschemas: BTreeMap<&'static str, NodeId>,
    /// For a node that is only a reference, the end of the chain of references.
    pub(super) alias: Option<NodeId>,
    /// A node that accepts the same values as `any_of` and `one_of`, with less work.
    pub(super) decision_tree: Option<NodeId>,
}

impl Node {
    pub(super) fn types(&self) -> Types {
        self.types.unwrap_or(Types::ALL)
    }

    pub(super) fn subschema(&self, keyword: &str) -> Option<NodeId> {
        self.subschemas.get(keyword).copied()
    }

    /// Returns the branches of `anyOf` and of `oneOf` that validation applies.
    pub(super) fn applied_unions(&self) -> (&[NodeId], &[NodeId]) {
        match &self.decision_tree {
            Some(tree) => (std::slice::from_ref(tree), &[]),
            None => (&self.any_of, &self.one_of),
        }
    }

    /// Returns all subschemas that the text gives this node.
    pub(super) fn children(&self) -> impl Iterator<Item = NodeId> {
        let lists = [&self.prefix_items, &self.all_of, &self.any_of, &self.one_of].into_iter().flatten();
        let named = self.properties.values().chain(self.dependent_schemas.values());
        let patterns = self.pattern_properties.iter().map(|it| &it.1);
        lists.chain(named).chain(patterns).chain(self.subschemas.values()).copied()
    }

    pub(super) fn has_branches(&self) -> bool {
        !(self.all_of.is_empty() && self.any_of.is_empty() && self.one_of.is_empty())
    }

    /// Whether a keyword other than `type`, `allOf`, `anyOf` and `oneOf` can refuse a value.
    pub(super) fn has_constraints(&self) -> bool {
        self.values.is_some()
            || self.pattern.is_some()
            || self.has_unique_items
            || !(self.limits.is_empty() && self.subschemas.is_empty() && self.prefix_items.is_empty())
            || !(self.required.is_empty() && self.properties.is_empty() && self.pattern_properties.is_empty())
            || !(self.dependent_required.is_empty() && self.dependent_schemas.is_empty())
    }

    /// Whether the node checks at most the type.
    pub(super) fn is_simple(&self) -> bool {
        !self.has_constraints() && !self.has_branches()
    }

    pub(super) fn is_any(&self) -> bool {
        self.is_simple() && self.types() == Types::ALL
    }

    pub(super) fn is_false(&self) -> bool {
        self.types() == Types::NONE
    }
}

/// All subschemas that the root can reach. It can have cycles.
#[derive(Debug, Default)]
pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    pub(super) memory_bytes: usize,
    any: Node,
}

impl Graph {
    /// Follows references.
    pub(super) fn target(&self, id: NodeId) -> NodeId {
        self[id].alias.unwrap_or(id)
    }

    pub(super) fn resolved(&self, id: NodeId) -> &Node {
        &self[self.target(id)]
    }
}

impl Index<NodeId> for Graph {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        self.nodes.get(id).unwrap_or(&self.any)
    }
}

pub(super) fn float(number: &Number) -> f64 {
    number.as_f64().unwrap_or_default()
}

/// Returns a text that is equal for equal values, such as `1` and `1.0`.
pub(super) fn value_key(value: &Value) -> String {
    fn unify(value: &Value) -> Value {
        match value {
            Value::Number(it) if it.is_f64() && float(it).fract() == 0.0 && float(it).abs() < 9e18 => {
                (float(it) as i64).into()
            }
            Value::Array(items) => items.iter().map(unify).collect(),
            Value::Object(members) => members.iter().map(|(key, it)| (key.clone(), unify(it))).collect(),
            other => other.clone(),
        }
    }
    unify(value).to_string()
}
