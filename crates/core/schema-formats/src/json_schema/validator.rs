//! Validates payloads with `boon`.
//!
//! The library never reads a user's text. It gets the graph as one document of draft 2020-12, so it
//! loads nothing, and `cost` knows exactly what it does. Node `n` becomes the definition
//! `{"if": KEYWORDS, "else": false}`. Inside `if`, the library keeps no details of errors, which
//! can take gigabytes. After a failure, `explain` validates again, one level at a time.

use std::{collections::BTreeMap, error::Error, fmt};

use boon::{
    Compiler, ErrorKind, Format, InstanceToken, SchemaIndex, Schemas, SchemeUrlLoader, ValidationError,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value, json};

use super::{
    cost,
    graph::{Graph, Node, NodeId, ROOT, Types, float, value_key},
    text::{escape, excerpt, quote},
};
use crate::{InvalidPayload, InvalidSchema, Steps, steps::OutOfSteps};

/// `boon` does not check a document of this host against the metaschema. `reader` has done that.
const URL: &str = "https://json-schema.org/g";

/// The most parts that `boon` compiles in one call, which takes quadratic time. Only recursive
/// definitions cannot be compiled one by one.
const RECURSIVE_PARTS_MAX: usize = 5000;

macro_rules! fractions {
    ($($parts:literal)+) => { [$(($parts, Format { name: stringify!($parts), func: check_fraction::<$parts> })),+] };
}

/// Replaces `multipleOf` for the usual fractions. `boon` refuses 19.99 as a multiple of 0.01.
const FRACTIONS: [(u32, Format); 13] =
    fractions!(5 10 20 50 100 200 1000 10000 100000 1000000 10000000 100000000 1000000000);

fn check_fraction<const PARTS: u32>(value: &Value) -> Result<(), Box<dyn Error>> {
    let parts = f64::from(PARTS);
    match value.as_f64() {
        Some(it) if it.fract() != 0.0 && (it * parts).round() / parts != it => {
            Err(format!("{it} is not a multiple of {}", 1.0 / parts).into())
        }
        _ => Ok(()),
    }
}

#[derive(Debug)]
pub(super) enum Refusal {
    Invalid(InvalidPayload),
    /// The payload needs a pattern that cannot run.
    Unchecked(InvalidPayload),
}

impl From<OutOfSteps> for Refusal {
    fn from(_: OutOfSteps) -> Self {
        Self::Invalid(InvalidPayload::whole(
            "the validation needs too much work; send smaller records, or simplify the schema",
        ))
    }
}

pub(super) struct Validator {
    schemas: Schemas,
    /// The keywords of each node that has a definition.
    keywords: BTreeMap<NodeId, SchemaIndex>,
    root: SchemaIndex,
}

impl fmt::Debug for Validator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Validator").finish_non_exhaustive()
    }
}

/// The uses of subschemas in one definition: the JSON pointer, and the definition that it needs.
type Uses = Vec<(String, Option<NodeId>)>;

impl Validator {
    pub(super) fn compile(graph: &Graph) -> Result<Self, InvalidSchema> {
        let mut definitions = Map::new();
        let mut uses = BTreeMap::new();
        for (id, node) in
            graph.nodes.iter().enumerate().filter(|(_, it)| it.alias.is_none() && !it.is_simple())
        {
            let mut definition = Definition { graph, keywords: Map::new(), uses: Vec::new() };
            definition.add_assertions(node);
            definition.add_subschemas(node);
            let members = [("if", Value::Object(definition.keywords)), ("else", Value::Bool(false))];
            definitions.insert(id.to_string(), members.into_iter().collect());
            uses.insert(id, definition.uses);
        }
        definitions.insert("root".to_owned(), subschema(graph, ROOT).0);
        let locations = order_of_compilation(&uses)?;

        let failed = |error| InvalidSchema(format!("the validator cannot use the schema: {error}"));
        let mut compiler = Compiler::new();
        let mut schemas = Schemas::new();
        compiler.set_default_draft(boon::Draft::V2020_12);
        compiler.use_loader(Box::new(SchemeUrlLoader::new()));
        compiler.enable_format_assertions();
        FRACTIONS.into_iter().for_each(|(_, format)| compiler.register_format(format));
        compiler.add_resource(URL, [("$defs", definitions)].into_iter().collect()).map_err(failed)?;
        let mut compile =
            |at: &str| compiler.compile(&format!("{URL}#/$defs/{at}"), &mut schemas).map_err(failed);
        locations.iter().try_for_each(|at| compile(at).map(drop))?;
        let keywords =
            uses.keys().map(|&id| Ok((id, compile(&format!("{id}/if"))?))).collect::<Result<_, _>>()?;
        let root = compile("root")?;
        Ok(Self { schemas, keywords, root })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.schemas.size() * 1500
    }

    pub(super) fn validate(&self, graph: &Graph, value: &Value, steps: &mut Steps) -> Result<(), Refusal> {
        cost::charge(graph, ROOT, value, steps)?;
        if self.schemas.validate(value, self.root).is_ok() {
            return Ok(());
        }
        Err(Refusal::Invalid(self.explain(graph, value, steps)))
    }

    /// Follows the first error down to the keyword that causes it, as far as the steps allow.
    fn explain(&self, graph: &Graph, mut value: &Value, steps: &mut Steps) -> InvalidPayload {
        let mut id = graph.target(ROOT);
        let mut path = "$".to_owned();
        let reason = loop {
            let node = &graph[id];
            if !node.types().contains(Types::of(value)) {
                break wrong_type(node.types(), value);
            }
            // The rest of a batch keeps its steps if the explanation is too expensive.
            let mut left = steps.clone();
            let unexplained = || format!("does not match the schema at {}", node.path);
            let (Some(&keywords), Ok(())) =
                (self.keywords.get(&id), cost::charge(graph, id, value, &mut left))
            else {
                break unexplained();
            };
            *steps = left;
            if let Some((index, next, item)) = self.first_invalid_item(graph, node, value) {
                path += &format!("[{index}]");
                (id, value) = (next, item);
                continue;
            }
            let Err(errors) = self.schemas.validate(value, keywords) else { break unexplained() };
            let mut error = &errors;
            while let (ErrorKind::Schema { .. } | ErrorKind::Group | ErrorKind::AllOf, Some(first)) =
                (&error.kind, error.causes.first())
            {
                error = first;
            }
            value = descend(error, value, &mut path);
            let next = match &error.kind {
                ErrorKind::Reference { url, .. } => url.rsplit('/').next().and_then(|it| it.parse().ok()),
                ErrorKind::AnyOf => {
                    node.decision_tree.or_else(|| intended_branch(graph, &node.any_of, value))
                }
                ErrorKind::OneOf(None) => intended_branch(graph, &node.one_of, value),
                _ => None,
            };
            match next {
                Some(next) => id = next,
                None => break describe(&error.kind, value),
            }
        };
        InvalidPayload { path, reason }
    }

    /// `boon` would describe all invalid items, and count them from the end of a tuple.
    fn first_invalid_item<'v>(
        &self,
        graph: &Graph,
        node: &Node,
        value: &'v Value,
    ) -> Option<(usize, NodeId, &'v Value)> {
        let id = graph.target(node.subschema("items")?);
        let is_invalid = |item: &Value| {
            !graph[id].types().contains(Types::of(item))
                || self.keywords.get(&id).is_some_and(|&it| self.schemas.validate(item, it).is_err())
        };
        let mut items = value.as_array()?.iter().enumerate().skip(node.prefix_items.len());
        items.find(|it| is_invalid(it.1)).map(|(index, item)| (index, id, item))
    }
}

/// Returns the member or item that an error is about, and appends it to `path`.
fn descend<'v>(error: &ValidationError<'_, '_>, value: &'v Value, path: &mut String) -> &'v Value {
    let child = match error.instance_location.tokens.first() {
        None => None,
        Some(InstanceToken::Prop(name)) => {
            let is_plain = !name.is_empty() && name.chars().all(|it| it.is_alphanumeric() || it == '_');
            *path += &if is_plain { format!(".{}", excerpt(name)) } else { format!("[{}]", quote(name)) };
            value.get(&**name)
        }
        Some(InstanceToken::Item(index)) => {
            *path += &format!("[{index}]");
            value.get(*index)
        }
    };
    child.unwrap_or(value)
}

/// Returns the only branch whose type and constant properties fit the value.
fn intended_branch(graph: &Graph, branches: &[NodeId], value: &Value) -> Option<NodeId> {
    let mut fitting = branches.iter().map(|&id| graph.target(id)).filter(|&id| {
        let contradicts = |(name, member): (&String, &Value)| {
            let values = graph[id].properties.get(name).and_then(|&it| graph.resolved(it).values.as_ref());
            let is_short = member.as_str().is_some_and(|it| it.len() <= 256);
            is_short && values.is_some_and(|it| it.len() == 1 && !it.contains_key(&value_key(member)))
        };
        graph[id].types().contains(Types::of(value))
            && !value.as_object().into_iter().flatten().any(contradicts)
    });
    fitting.next().filter(|_| fitting.next().is_none())
}

fn wrong_type(expected: Types, value: &Value) -> String {
    let names = |types: Types| types.members().map(|it| it.0).collect::<Vec<_>>().join(" or ");
    match expected {
        Types::NONE => "the schema allows no value here".to_owned(),
        _ => format!("expected {}, found {}", names(expected), names(Types::of(value))),
    }
}

fn describe(kind: &ErrorKind<'_, '_>, value: &Value) -> String {
    let first = |name: Option<&str>| quote(name.unwrap_or_default());
    match kind {
        ErrorKind::Type { want, .. } => {
            let is_wanted = |name: &str| want.iter().any(|it| it.to_string() == name);
            let wanted = Types::NAMED.into_iter().filter(|it| is_wanted(it.0));
            wrong_type(wanted.fold(Types::NONE, |all, it| all.union(it.1)), value)
        }
        ErrorKind::FalseSchema => wrong_type(Types::NONE, value),
        ErrorKind::Required { want } => {
            format!("the required property {} is missing", first(want.first().copied()))
        }
        ErrorKind::AdditionalProperties { got } => {
            format!("the property {} is not allowed", first(got.first().map(|it| &**it)))
        }
        ErrorKind::PropertyName { prop } => {
            format!("the name {} does not match `propertyNames`", quote(prop))
        }
        ErrorKind::Enum { want } => {
            let values: Vec<_> = want.iter().take(30).map(Value::to_string).collect();
            format!("the value is not one of {}", excerpt(&values.join(", ")))
        }
        ErrorKind::Pattern { want, .. } => format!("the string does not match the pattern {}", excerpt(want)),
        ErrorKind::Format { err, .. } => err.to_string(),
        ErrorKind::Not => "the value matches the schema in `not`".to_owned(),
        ErrorKind::AnyOf => "the value matches no branch of `anyOf`".to_owned(),
        ErrorKind::OneOf(None) => "the value matches no branch of `oneOf`".to_owned(),
        ErrorKind::OneOf(Some((a, b))) => {
            format!("the value matches both branch {a} and branch {b} of `oneOf`")
        }
        other => excerpt(&other.to_string()),
    }
}

/// Returns the locations to compile, each after those that it uses. Recursive ones come last.
fn order_of_compilation(uses: &BTreeMap<NodeId, Uses>) -> Result<Vec<String>, InvalidSchema> {
    let mut order = Vec::new();
    let mut ready = Vec::new();
    let mut users = BTreeMap::<NodeId, Vec<_>>::new();
    let mut waiting = BTreeMap::new();
    for (&id, uses) in uses {
        for (pointer, needed) in uses {
            let location = format!("{id}/if/{pointer}");
            match needed {
                Some(needed) => users.entry(*needed).or_default().push((id, location)),
                None => order.push(location),
            }
        }
        match uses.iter().filter(|it| it.1.is_some()).count() {
            0 => ready.push(id),
            count => drop(waiting.insert(id, count)),
        }
    }
    while let Some(id) = ready.pop() {
        order.push(id.to_string());
        for (user, location) in users.remove(&id).unwrap_or_default() {
            order.push(location);
            if *waiting.entry(user).and_modify(|count| *count -= 1).or_default() == 0 {
                waiting.remove(&user);
                ready.push(user);
            }
        }
    }
    let parts = waiting.values().map(|uses| 3 + uses).sum::<usize>();
    if parts > RECURSIVE_PARTS_MAX {
        let reason =
            format!("the recursive definitions have {parts} parts; the maximum is {RECURSIVE_PARTS_MAX}");
        return Err(InvalidSchema(reason));
    }
    order.extend(waiting.keys().map(NodeId::to_string));
    Ok(order)
}

/// Returns the JSON that applies a node, and the definition that it refers to.
fn subschema(graph: &Graph, id: NodeId) -> (Value, Option<NodeId>) {
    let (id, node) = (graph.target(id), graph.resolved(id));
    match node.types() {
        Types::NONE => (Value::Bool(false), None),
        _ if !node.is_simple() => (json!({ "$ref": format!("#/$defs/{id}") }), Some(id)),
        Types::ALL => (Value::Bool(true), None),
        types => (json!({ "type": types.to_json() }), None),
    }
}

/// The keywords of one node, as `boon` gets them.
struct Definition<'a> {
    graph: &'a Graph,
    keywords: Map<String, Value>,
    uses: Uses,
}

impl Definition<'_> {
    fn add(&mut self, keyword: &str, value: impl Into<Value>) {
        self.keywords.insert(keyword.to_owned(), value.into());
    }

    fn add_assertions(&mut self, node: &Node) {
        if let Some(types) = node.types {
            self.add("type", types.to_json());
        }
        if let Some(values) = &node.values {
            self.add("enum", values.values().cloned().collect::<Value>());
        }
        for (&keyword, limit) in &node.limits {
            match FRACTIONS.iter().find(|it| keyword == "multipleOf" && 1.0 / f64::from(it.0) == float(limit))
            {
                Some((_, format)) => self.add("format", format.name),
                None => self.add(keyword, limit.clone()),
            }
        }
        if let Some(regex) = node.pattern.as_ref().and_then(|it| it.regex()) {
            self.add("pattern", regex.as_str());
        }
        self.add("uniqueItems", node.has_unique_items);
        self.add("required", json!(node.required));
        self.add("dependentRequired", json!(node.dependent_required));
    }

    fn add_subschemas(&mut self, node: &Node) {
        for (&keyword, &id) in &node.subschemas {
            let schema = self.use_node(keyword.to_owned(), id);
            self.add(keyword, schema);
        }
        let lists =
            node.applied_branches().into_iter().chain([("prefixItems", node.prefix_items.as_slice())]);
        for (keyword, ids) in lists.filter(|it| !it.1.is_empty()) {
            let schemas =
                ids.iter().enumerate().map(|(index, &id)| self.use_node(format!("{keyword}/{index}"), id));
            let schemas: Value = schemas.collect();
            self.add(keyword, schemas);
        }
        let mut patterns = BTreeMap::new();
        for (index, (pattern, id)) in node.pattern_properties.iter().enumerate() {
            let Some(regex) = pattern.regex().map(ToString::to_string) else { continue };
            // Two spellings can have one translation. An empty group makes the key unique.
            patterns.insert(
                if patterns.contains_key(&regex) { format!("{regex}(?<n{index}>)") } else { regex },
                *id,
            );
        }
        let maps = [
            ("properties", &node.properties),
            ("patternProperties", &patterns),
            ("dependentSchemas", &node.dependent_schemas),
        ];
        for (keyword, ids) in maps.into_iter().filter(|it| !it.1.is_empty()) {
            let schemas = ids.iter().map(|(name, &id)| {
                let pointer = format!("{keyword}/{}", utf8_percent_encode(&escape(name), NON_ALPHANUMERIC));
                (name.clone(), self.use_node(pointer, id))
            });
            let schemas: Value = schemas.collect();
            self.add(keyword, schemas);
        }
    }

    fn use_node(&mut self, pointer: String, id: NodeId) -> Value {
        let (schema, needed) = subschema(self.graph, id);
        self.uses.push((pointer, needed));
        schema
    }
}
