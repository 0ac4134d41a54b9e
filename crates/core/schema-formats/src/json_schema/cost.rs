//! Takes the steps for a validation before it runs.
//!
//! The walk visits each pair of a subschema and a value that `evaluation` can visit, as often as it
//! can. It takes steps as it goes, so it also ends early if the number of visits is exponential.

use std::hash::{DefaultHasher, Hasher};

use serde_json::{Map, Value};

use super::{
    equality::hash,
    graph::{Graph, Node, NodeId, Types},
    pattern::Pattern,
    search::Searcher,
};
use crate::{InvalidPayload, Steps, steps::OutOfSteps};

/// The most subschemas that are applied inside each other. This bounds the stack.
const DEPTH_MAX: u64 = 200;

/// The steps of a visit that checks only the type. A node with constraints takes three times that.
const CALL_STEPS: u64 = 3;

/// The reason why a payload does not pass.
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

/// The state of the validator when it applies a subschema.
#[derive(Debug, Clone, Copy, Default)]
struct Nesting {
    depth: u64,
    /// Whether an outer subschema of the same value has `unevaluated*`. Then each visit lists all
    /// members or items.
    tracks_evaluation: bool,
}

pub(super) fn charge(
    graph: &Graph,
    id: NodeId,
    value: &Value,
    searcher: &mut Searcher,
    steps: &mut Steps,
) -> Result<(), Refusal> {
    Walk { graph, searcher, steps }.visit(id, value, Nesting::default())
}

struct Walk<'a> {
    graph: &'a Graph,
    searcher: &'a mut Searcher,
    steps: &'a mut Steps,
}

impl Walk<'_> {
    fn visit(&mut self, id: NodeId, value: &Value, outer: Nesting) -> Result<(), Refusal> {
        let node = self.graph.resolved(id);
        let tracks_evaluation =
            outer.tracks_evaluation || node.subschemas.keys().any(|it| it.starts_with("unevaluated"));
        if tracks_evaluation {
            self.steps.take(match value {
                Value::Object(members) => members.keys().map(|name| 4 + name.len() as u64 / 16).sum(),
                Value::Array(items) => 3 * items.len() as u64,
                _ => 0,
            })?;
        }
        if node.is_simple() {
            return Ok(self.steps.take(CALL_STEPS)?);
        }
        self.steps.take(3 * CALL_STEPS)?;
        if outer.depth == DEPTH_MAX {
            let reason = format!("the payload needs more than {DEPTH_MAX} subschemas inside each other");
            return Err(Refusal::Invalid(InvalidPayload::whole(reason)));
        }
        if !node.types().contains(Types::of(value)) {
            return Ok(());
        }
        self.steps.take(node.values_steps + node.limits.len() as u64 / 2)?;
        let inner = Nesting { depth: outer.depth + 1, ..Nesting::default() };
        let same = Nesting { tracks_evaluation, ..inner };
        match value {
            Value::Object(members) => {
                self.steps.take(node.names_steps)?;
                // The evaluation stops here.
                if node.required.iter().any(|name| !members.contains_key(name)) {
                    return Ok(());
                }
                self.visit_object(node, members, inner)?;
                for (_, &id) in node.dependent_schemas.iter().filter(|it| members.contains_key(it.0)) {
                    self.visit(id, value, same)?;
                }
            }
            Value::Array(items) => self.visit_array(node, items, inner)?,
            Value::String(text) => {
                self.steps.take(text.len() as u64 / 256)?;
                node.pattern.iter().try_for_each(|pattern| self.search(pattern, text))?;
            }
            _ => {}
        }
        let keywords: &[&str] = match &node.tag_test {
            Some(test) if test.passes(value) => &["if", "then"],
            Some(_) => &["if", "else"],
            None => &["not", "if", "then", "else"],
        };
        let conditions = node.subschemas.iter().filter(|it| keywords.contains(it.0)).map(|it| it.1);
        for &id in node.applied_branches().into_iter().flat_map(|it| it.1).chain(conditions) {
            self.visit(id, value, same)?;
        }
        Ok(())
    }

    fn search(&mut self, pattern: &Pattern, text: &str) -> Result<(), Refusal> {
        match pattern.fault() {
            Some(reason) => Err(Refusal::Unchecked(InvalidPayload::whole(reason))),
            None => Ok(self.steps.take(pattern.steps(text))?),
        }
    }

    fn visit_object(
        &mut self,
        node: &Node,
        members: &Map<String, Value>,
        inner: Nesting,
    ) -> Result<(), Refusal> {
        let others =
            node.subschema("additionalProperties").or_else(|| node.subschema("unevaluatedProperties"));
        let names = node.subschema("propertyNames");
        for (name, member) in members {
            self.steps.take(1 + name.len() as u64 / 64)?;
            let mut is_evaluated = false;
            if let Some(&id) = node.properties.get(name) {
                is_evaluated = true;
                self.visit(id, member, inner)?;
            }
            for (pattern, id) in &node.pattern_properties {
                // The search runs here, and again in the evaluation.
                self.search(pattern, name)?;
                self.search(pattern, name)?;
                if pattern.is_match(name, self.searcher, self.steps)? {
                    is_evaluated = true;
                    self.visit(*id, member, inner)?;
                }
            }
            if let Some(id) = others.filter(|_| !is_evaluated) {
                self.visit(id, member, inner)?;
            }
            if let Some(id) = names {
                self.steps.take(4)?;
                self.visit(id, &Value::String(name.clone()), inner)?;
            }
        }
        Ok(())
    }

    fn visit_array(&mut self, node: &Node, items: &[Value], inner: Nesting) -> Result<(), Refusal> {
        if node.has_unique_items {
            self.find_duplicates(items)?;
        }
        let others = node.subschema("items").or_else(|| node.subschema("unevaluatedItems"));
        for (&id, item) in node.prefix_items.iter().chain(others.iter().cycle()).zip(items) {
            self.visit(id, item, inner)?;
        }
        match node.subschema("contains") {
            Some(id) => items.iter().try_for_each(|item| self.visit(id, item, inner)),
            None => Ok(()),
        }
    }

    /// The evaluation compares all pairs with the same hash.
    fn find_duplicates(&mut self, items: &[Value]) -> Result<(), Refusal> {
        let mut hashes = Vec::with_capacity(items.len());
        for item in items {
            let mut hasher = DefaultHasher::new();
            let size = hash(item, &mut hasher);
            self.steps.take(2 * size + 1)?;
            hashes.push((hasher.finish(), size));
        }
        hashes.sort_unstable();
        for equal in hashes.chunk_by(|a, b| a.0 == b.0) {
            self.steps.take((equal.len() as u64 - 1) * equal.iter().map(|it| it.1).sum::<u64>() / 4)?;
        }
        Ok(())
    }
}
