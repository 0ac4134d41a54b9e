//! Builds the graph of a schema, and checks the value of each keyword.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use serde_json::{Map, Value};

use super::{
    graph::{Graph, LIMITS, NODE_BYTES, Node, NodeId, ROOT, Types, float, value_key},
    pattern::Pattern,
    resources::{Draft, Place, Resources, address, is_metaschema, split},
    text::{escape, excerpt, parsing_steps, quote},
};
use crate::{InvalidSchema, NESTING_MAX};

/// The most subschemas, including each use of a referenced one.
const SUBSCHEMAS_MAX: usize = 10_000;

/// The most memory for the names and values in a graph.
const COPIED_BYTES_MAX: usize = 64 * 1024 * 1024;

const DYNAMIC_ANCHORS_MAX: usize = 8;
const PATH_BYTES_MAX: usize = 300;

/// The keywords with one subschema that mean the same in all drafts since the given one.
const SUBSCHEMAS: [(&str, Draft); 9] = [
    ("additionalProperties", Draft::V4),
    ("not", Draft::V4),
    ("contains", Draft::V6),
    ("propertyNames", Draft::V6),
    ("if", Draft::V7),
    ("then", Draft::V7),
    ("else", Draft::V7),
    ("unevaluatedItems", Draft::V2019),
    ("unevaluatedProperties", Draft::V2019),
];

/// The outermost definition of each dynamic anchor on the way to a subschema. A subschema gets one
/// node for each scope, so that dynamic references become ordinary ones.
type DynamicScope<'a> = BTreeMap<&'a str, Place<'a>>;

/// The subschema that is being read.
struct Position<'a> {
    place: Place<'a>,
    path: String,
    scope: DynamicScope<'a>,
    draft: Draft,
}

struct Reader<'a, 'r> {
    resources: &'r Resources<'a>,
    /// By the addresses of the subschema and of its dynamic scope.
    ids: BTreeMap<(usize, Vec<usize>), NodeId>,
    /// In the order of the ids.
    unread: VecDeque<Position<'a>>,
    uses: usize,
    copied_bytes: usize,
    /// Generators repeat one pattern for each field of a type.
    patterns: BTreeMap<&'a str, Arc<Pattern>>,
    pattern_units: u64,
}

pub(super) fn read(resources: &Resources<'_>) -> Result<Graph, InvalidSchema> {
    let (ids, unread, patterns) = Default::default();
    let mut reader = Reader { resources, ids, unread, uses: 0, copied_bytes: 0, patterns, pattern_units: 0 };
    let mut graph = Graph::default();
    graph.nodes.push(Node::default());
    reader.enqueue(resources.root(), "#".to_owned(), &DynamicScope::new()).map_err(InvalidSchema)?;
    while let Some(at) = reader.unread.pop_front() {
        let node = reader.read_node(&at).map_err(|reason| InvalidSchema(format!("{}: {reason}", at.path)))?;
        graph.nodes.push(Node { path: at.path, ..node });
    }
    let aliases = (0..graph.nodes.len()).map(|id| find_alias(&graph, id)).collect::<Result<Vec<_>, _>>()?;
    graph.nodes.iter_mut().zip(aliases).for_each(|(node, alias)| node.alias = alias);
    let patterns = usize::try_from(reader.pattern_units).unwrap_or_default() * 96;
    graph.memory_bytes = graph.nodes.len() * NODE_BYTES + reader.copied_bytes + patterns;
    Ok(graph)
}

fn find_alias(graph: &Graph, start: NodeId) -> Result<Option<NodeId>, InvalidSchema> {
    let mut id = start;
    for _ in 0..=NESTING_MAX {
        let node = &graph[id];
        let has_more = node.types.is_some() || node.format.is_some() || node.has_constraints();
        match node.all_of[..] {
            [next] if !has_more && node.any_of.is_empty() && node.one_of.is_empty() => id = next,
            _ => return Ok((id != start).then_some(id)),
        }
    }
    let path = &graph[start].path;
    Err(InvalidSchema(format!("{path}: the references form a cycle, or a chain of more than {NESTING_MAX}")))
}

impl<'a> Reader<'a, '_> {
    fn enqueue(
        &mut self,
        place: Place<'a>,
        path: String,
        outer: &DynamicScope<'a>,
    ) -> Result<NodeId, String> {
        self.uses += 1;
        if self.uses > SUBSCHEMAS_MAX {
            return Err(format!("the schema has more than {SUBSCHEMAS_MAX} subschemas"));
        }
        let resource = self.resources.get(place.resource);
        let mut scope = outer.clone();
        for (&name, &schema) in resource.iter().flat_map(|it| &it.dynamic_anchors) {
            self.copy(name.len() / 16)?;
            scope.entry(name).or_insert(Place { schema, resource: place.resource });
            if scope.len() > DYNAMIC_ANCHORS_MAX {
                return Err(format!("the schema has more than {DYNAMIC_ANCHORS_MAX} dynamic anchors"));
            }
        }
        let key = (address(place.schema), scope.values().map(|it| address(it.schema)).collect());
        let next = ROOT + self.ids.len();
        let id = *self.ids.entry(key).or_insert(next);
        if id == next {
            let path = match path.get(path.ceil_char_boundary(path.len().saturating_sub(PATH_BYTES_MAX))..) {
                Some(end) if end.len() < path.len() => format!("...{end}"),
                _ => path,
            };
            self.unread.push_back(Position {
                place,
                path,
                scope,
                draft: resource.map_or(Draft::V7, |it| it.draft),
            });
        }
        Ok(id)
    }

    /// Counts memory. One part of the text can be read for several nodes.
    fn copy(&mut self, bytes: usize) -> Result<(), String> {
        self.copied_bytes += bytes;
        if self.copied_bytes > COPIED_BYTES_MAX {
            return Err(format!("the names and values need more than {COPIED_BYTES_MAX} bytes of memory"));
        }
        Ok(())
    }

    fn name(&mut self, name: &str) -> Result<String, String> {
        self.copy(128 + 8 * name.len())?;
        Ok(name.to_owned())
    }

    fn child(&mut self, at: &Position<'a>, suffix: &str, schema: &'a Value) -> Result<NodeId, String> {
        self.enqueue(
            self.resources.place(schema, at.place.resource),
            format!("{}/{suffix}", at.path),
            &at.scope,
        )
    }

    fn list(&mut self, at: &Position<'a>, keyword: &str) -> Result<Vec<NodeId>, String> {
        let items = typed(at.place.schema, keyword, "an array of schemas", Value::as_array)?;
        let items = items.into_iter().flatten().enumerate();
        items.map(|(index, it)| self.child(at, &format!("{keyword}/{index}"), it)).collect()
    }

    fn named(&mut self, at: &Position<'a>, keyword: &str, name: &str, schema: &'a Value) -> NamedResult {
        Ok((self.name(name)?, self.child(at, &format!("{keyword}/{}", escape(&excerpt(name))), schema)?))
    }

    fn names(&mut self, keyword: &str, value: &Value) -> Result<BTreeSet<String>, String> {
        let invalid = || format!("`{keyword}` must have an array of names");
        let names = value.as_array().ok_or_else(invalid)?;
        names.iter().map(|it| self.name(it.as_str().ok_or_else(invalid)?)).collect()
    }

    fn pattern(&mut self, source: &'a str) -> Result<Arc<Pattern>, String> {
        self.copy(source.len())?;
        let compile = || Arc::new(Pattern::compile(source, &mut self.pattern_units));
        Ok(Arc::clone(self.patterns.entry(source).or_insert_with(compile)))
    }

    fn read_node(&mut self, at: &Position<'a>) -> Result<Node, String> {
        let schema = at.place.schema;
        let mut node = Node { has_default: schema.get("default").is_some(), ..Node::default() };
        match schema {
            Value::Object(_) => {}
            Value::Bool(is_open) => return Ok(Node { types: (!is_open).then_some(Types::NONE), ..node }),
            _ => return Err("a schema must be an object or a boolean".to_owned()),
        }
        self.read_references(at, &mut node)?;
        if at.draft < Draft::V2019 && schema.get("$ref").is_some() {
            return Ok(node);
        }
        node.types = schema.get("type").map(read_types).transpose()?.or(node.types);
        read_limits(schema, at.draft, &mut node)?;
        self.read_values(at, &mut node)?;
        self.read_object(at, &mut node)?;
        self.read_array(at, &mut node)?;
        node.pattern =
            typed(schema, "pattern", "a string", Value::as_str)?.map(|it| self.pattern(it)).transpose()?;
        node.format = schema.get("format").and_then(Value::as_str).map(excerpt);
        node.all_of.extend(self.list(at, "allOf")?);
        node.any_of = self.list(at, "anyOf")?;
        node.one_of = self.list(at, "oneOf")?;
        if ["anyOf", "oneOf"]
            .iter()
            .any(|it| schema.get(it).and_then(Value::as_array).is_some_and(Vec::is_empty))
        {
            node.types = Some(Types::NONE);
        }
        for (keyword, since) in SUBSCHEMAS {
            if let Some(subschema) = schema.get(keyword).filter(|_| at.draft >= since) {
                node.subschemas.insert(keyword, self.child(at, keyword, subschema)?);
            }
        }
        Ok(node)
    }

    fn read_references(&mut self, at: &Position<'a>, node: &mut Node) -> Result<(), String> {
        let keywords = [
            ("$ref", true),
            ("$recursiveRef", at.draft == Draft::V2019),
            ("$dynamicRef", at.draft == Draft::V2020),
        ];
        for (keyword, _) in keywords.into_iter().filter(|it| it.1) {
            let Some(reference) = typed(at.place.schema, keyword, "a string", Value::as_str)? else {
                continue;
            };
            self.copy(8 * reference.len())?;
            let mut place = match self.resources.resolve(reference, at.place.resource) {
                Err(_) if is_metaschema(reference) => {
                    node.types = split(reference).1.is_empty().then(|| Types::OBJECT.union(Types::BOOLEAN));
                    continue;
                }
                result => result?,
            };
            let (document, anchor) = split(reference);
            let is_dynamic =
                self.resources.get(place.resource).is_some_and(|it| it.dynamic_anchors.contains_key(anchor));
            if keyword != "$ref" && is_dynamic {
                place = at.scope.get(anchor).copied().unwrap_or(place);
            }
            let document =
                if document.is_empty() && place.resource != 0 { split(&at.path).0 } else { document };
            node.all_of.push(self.enqueue(place, format!("{document}#{anchor}"), &at.scope)?);
        }
        Ok(())
    }

    fn read_values(&mut self, at: &Position<'a>, node: &mut Node) -> Result<(), String> {
        let listed = typed(at.place.schema, "enum", "an array", Value::as_array)?.map(Vec::as_slice);
        let constant =
            at.place.schema.get("const").filter(|_| at.draft >= Draft::V6).map(std::slice::from_ref);
        for list in [listed, constant].into_iter().flatten() {
            let mut values = BTreeMap::new();
            let mut sixteenths = 0;
            for value in list {
                let key = value_key(value);
                let size = parsing_steps(&key);
                self.copy(256 + 128 * usize::try_from(size).unwrap_or_default())?;
                sixteenths += if value.is_object() || value.is_array() { 8 * size } else { 1 + size / 16 };
                if node.values.as_ref().is_none_or(|others| others.contains_key(&key)) {
                    values.insert(key, value.clone());
                }
            }
            (node.values, node.values_steps) = (Some(values), sixteenths / 16);
        }
        Ok(())
    }

    fn read_object(&mut self, at: &Position<'a>, node: &mut Node) -> Result<(), String> {
        let members = |keyword| {
            typed(at.place.schema, keyword, "an object", Value::as_object)
                .map(|it| it.into_iter().flat_map(Map::iter))
        };
        for (name, schema) in members("properties")? {
            node.properties.extend([self.named(at, "properties", name, schema)?]);
        }
        for (source, schema) in members("patternProperties")? {
            let (_, id) = self.named(at, "patternProperties", source, schema)?;
            node.pattern_properties.push((self.pattern(source)?, id));
        }
        if let Some(names) = at.place.schema.get("required") {
            node.required = self.names("required", names)?;
        }
        let keywords: &[_] = if at.draft < Draft::V2019 {
            &["dependencies"]
        } else {
            &["dependentRequired", "dependentSchemas"]
        };
        for &keyword in keywords {
            for (name, value) in members(keyword)? {
                if value.is_array() {
                    node.dependent_required.insert(self.name(name)?, self.names(keyword, value)?);
                } else {
                    node.dependent_schemas.extend([self.named(at, keyword, name, value)?]);
                }
            }
        }
        let dependent = node.dependent_required.iter().flat_map(|(name, others)| others.iter().chain([name]));
        let names = node.required.iter().chain(dependent).chain(node.dependent_schemas.keys());
        node.names_steps = names.map(|name| 1 + name.len() as u64 / 64).sum();
        Ok(())
    }

    fn read_array(&mut self, at: &Position<'a>, node: &mut Node) -> Result<(), String> {
        let schema = at.place.schema;
        node.has_unique_items =
            typed(schema, "uniqueItems", "a boolean", Value::as_bool)?.unwrap_or_default();
        let mut rest = "items";
        if schema.get("items").is_some_and(Value::is_array) {
            (node.prefix_items, rest) = (self.list(at, "items")?, "additionalItems");
        } else if at.draft >= Draft::V2020 {
            node.prefix_items = self.list(at, "prefixItems")?;
        }
        if let Some(subschema) = schema.get(rest) {
            node.subschemas.insert("items", self.child(at, rest, subschema)?);
        }
        Ok(())
    }
}

type NamedResult = Result<(String, NodeId), String>;

/// Returns the value of a keyword, or an error if it has another type.
fn typed<'a, T>(
    schema: &'a Value,
    keyword: &str,
    expected: &str,
    convert: impl Fn(&'a Value) -> Option<T>,
) -> Result<Option<T>, String> {
    schema
        .get(keyword)
        .map(|it| convert(it).ok_or_else(|| format!("`{keyword}` must be {expected}")))
        .transpose()
}

fn read_types(value: &Value) -> Result<Types, String> {
    let names = value.as_array().map_or_else(|| std::slice::from_ref(value), Vec::as_slice);
    if names.len() > 2 * Types::NAMED.len() {
        return Err("`type` repeats its names".to_owned());
    }
    names.iter().try_fold(Types::NONE, |types, name| {
        let name = name.as_str().ok_or("`type` must be a name or an array of names")?;
        let known = Types::NAMED.iter().find(|it| it.0 == name);
        known.map(|it| types.union(it.1)).ok_or_else(|| {
            format!("the type {} is not one of {}", quote(name), Types::NAMED.map(|it| it.0).join(", "))
        })
    })
}

fn read_limits(schema: &Value, draft: Draft, node: &mut Node) -> Result<(), String> {
    for (keyword, types, _) in LIMITS {
        let is_ignored =
            keyword.ends_with("Contains") && (draft < Draft::V2019 || schema.get("contains").is_none());
        match (schema.get(keyword), keyword) {
            (None, _) => {}
            _ if is_ignored => {}
            // In draft 4, these keywords change the meaning of `maximum` and `minimum`.
            (Some(&Value::Bool(is_exclusive)), "exclusiveMaximum" | "exclusiveMinimum") => {
                let inclusive = if keyword == "exclusiveMaximum" { "maximum" } else { "minimum" };
                if is_exclusive && let Some(bound) = node.limits.remove(inclusive) {
                    node.limits.insert(keyword, bound);
                }
            }
            (Some(Value::Number(number)), _) => {
                if keyword == "multipleOf" && float(number) <= 0.0 {
                    return Err(format!("`multipleOf` is {number}; it must be greater than 0"));
                }
                if types != Types::NUMBER && float(number).fract() != 0.0 {
                    return Err(format!("`{keyword}` is {number}; it must be a whole number"));
                }
                node.limits.insert(keyword, number.clone());
            }
            (Some(_), _) => return Err(format!("`{keyword}` must be a number")),
        }
    }
    Ok(())
}
