//! Applies the keywords of the graph to a value, up to the first violation.
//!
//! `cost` has bounded the work and the depth, so this must visit nothing that `cost` does not.

use serde_json::{Map, Number, Value};

use super::{
    equality::{are_equal, find_duplicate},
    graph::{Graph, Node, NodeId, Types, float},
    pattern::Pattern,
    search::Searcher,
};
use crate::steps::{OutOfSteps, Steps};

/// The values 1/n of `multipleOf` that count as decimal. A division of floats would refuse 19.99 as
/// a multiple of 0.01.
const FRACTIONS: [f64; 13] = [5.0, 10.0, 20.0, 50.0, 100.0, 200.0, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9];

/// The first keyword of one node that a value fails. It allocates nothing, because most violations
/// only rule out a branch.
#[derive(Debug, Clone, Copy)]
pub(super) enum Violation<'a> {
    /// The value itself fails this subschema.
    Subschema(NodeId),
    Member(NodeId, &'a str, &'a Value),
    Item(NodeId, usize, &'a Value),
    Type,
    Enum,
    /// A keyword with a bound, and the count that it applies to unless the value is a number.
    Limit(&'static str, &'a Number, usize),
    Pattern(&'a Pattern),
    Required(&'a str),
    DependentRequired {
        present: &'a str,
        missing: &'a str,
    },
    AdditionalProperty(&'a str),
    PropertyName(&'a str),
    Duplicate(usize, usize),
    Contains,
    Not,
    AnyOf,
    /// The two branches that match, unless none does.
    OneOf(Option<(usize, usize)>),
    OutOfSteps,
}

impl From<OutOfSteps> for Violation<'_> {
    fn from(_: OutOfSteps) -> Self {
        Self::OutOfSteps
    }
}

type Verdict<'a> = Result<(), Violation<'a>>;

fn require(holds: bool, violation: Violation<'_>) -> Verdict<'_> {
    if holds { Ok(()) } else { Err(violation) }
}

/// Notes that a keyword has evaluated the member or item at this position. `evaluated` is empty
/// unless a keyword `unevaluated*` needs it.
fn mark(evaluated: &mut [bool], position: usize) {
    if let Some(flag) = evaluated.get_mut(position) {
        *flag = true;
    }
}

/// One validation. Its verdicts mean nothing once the steps are exhausted.
pub(super) struct Evaluation<'g, 's> {
    pub(super) graph: &'g Graph,
    pub(super) searcher: Searcher,
    pub(super) steps: &'s mut Steps,
}

impl<'g> Evaluation<'g, '_> {
    pub(super) fn accepts(&mut self, id: NodeId, value: &Value) -> bool {
        self.check(id, value, &mut []).is_ok()
    }

    /// Applies a node. Only if it accepts the value, its evaluated parts are added to `outer`.
    pub(super) fn check<'a>(&mut self, id: NodeId, value: &'a Value, outer: &mut [bool]) -> Verdict<'a>
    where
        'g: 'a,
    {
        let node = self.graph.resolved(id);
        require(!self.steps.is_exhausted(), Violation::OutOfSteps)?;
        require(node.types().contains(Types::of(value)), Violation::Type)?;
        if node.is_simple() {
            return Ok(());
        }
        if let Some(values) = &node.values {
            require(values.values().any(|it| are_equal(it, value)), Violation::Enum)?;
        }
        check_limits(node, value)?;
        let (rest, parts) = match value {
            Value::Object(members) => (node.subschema("unevaluatedProperties"), members.len()),
            Value::Array(items) => (node.subschema("unevaluatedItems"), items.len()),
            _ => (None, 0),
        };
        let mut evaluated = vec![false; if rest.is_some() { parts } else { outer.len() }];
        match (value, &node.pattern) {
            (Value::Object(members), _) => {
                check_required(node, members)?;
                self.check_members(node, members, &mut evaluated)?;
                for (_, &id) in node.dependent_schemas.iter().filter(|it| members.contains_key(it.0)) {
                    require(self.check(id, value, &mut evaluated).is_ok(), Violation::Subschema(id))?;
                }
            }
            (Value::Array(items), _) => self.check_items(node, items, &mut evaluated)?,
            (Value::String(text), Some(pattern)) => {
                require(
                    pattern.is_match(text, &mut self.searcher, self.steps)?,
                    Violation::Pattern(pattern),
                )?;
            }
            _ => {}
        }
        self.check_branches(node, value, &mut evaluated)?;
        if let Some(id) = rest {
            self.check_unevaluated(id, value, &evaluated)?;
            evaluated.fill(true);
        }
        outer.iter_mut().zip(evaluated).for_each(|(outer, own)| *outer |= own);
        Ok(())
    }

    fn check_members<'a>(
        &mut self,
        node: &Node,
        members: &'a Map<String, Value>,
        evaluated: &mut [bool],
    ) -> Verdict<'a> {
        let additional = node.subschema("additionalProperties");
        let names = node.subschema("propertyNames");
        for (position, (name, member)) in members.iter().enumerate() {
            let mut is_listed = false;
            if let Some(&id) = node.properties.get(name) {
                is_listed = true;
                require(self.accepts(id, member), Violation::Member(id, name, member))?;
            }
            for (pattern, id) in &node.pattern_properties {
                if pattern.is_match(name, &mut self.searcher, self.steps)? {
                    is_listed = true;
                    require(self.accepts(*id, member), Violation::Member(*id, name, member))?;
                }
            }
            if let Some(id) = additional.filter(|_| !is_listed) {
                require(!self.graph.resolved(id).is_false(), Violation::AdditionalProperty(name))?;
                require(self.accepts(id, member), Violation::Member(id, name, member))?;
            }
            if is_listed || additional.is_some() {
                mark(evaluated, position);
            }
            if let Some(id) = names {
                require(self.accepts(id, &Value::String(name.clone())), Violation::PropertyName(name))?;
            }
        }
        Ok(())
    }

    fn check_items<'a>(&mut self, node: &'a Node, items: &'a [Value], evaluated: &mut [bool]) -> Verdict<'a> {
        let others = node.subschema("items");
        let ids = node.prefix_items.iter().chain(others.iter().cycle());
        for (index, (&id, item)) in ids.zip(items).enumerate() {
            require(self.accepts(id, item), Violation::Item(id, index, item))?;
            mark(evaluated, index);
        }
        if node.has_unique_items
            && let Some((first, second)) = find_duplicate(items)
        {
            return Err(Violation::Duplicate(first, second));
        }
        let Some(id) = node.subschema("contains") else { return Ok(()) };
        let mut count = 0;
        for (index, item) in items.iter().enumerate() {
            if self.accepts(id, item) {
                count += 1;
                mark(evaluated, index);
            }
        }
        require(count > 0 || node.limits.contains_key("minContains"), Violation::Contains)?;
        let mut limits = node.limits.iter().filter(|it| it.0.ends_with("Contains"));
        limits.try_for_each(|(&keyword, bound)| check_count(keyword, bound, count))
    }

    fn check_branches(&mut self, node: &Node, value: &Value, evaluated: &mut [bool]) -> Verdict<'static> {
        if let Some(id) = node.subschema("not") {
            require(!self.accepts(id, value), Violation::Not)?;
        }
        let needs_all_matches = !evaluated.is_empty();
        let mut matches = |id: NodeId| self.check(id, value, evaluated).is_ok();
        let [(_, all_of), (_, any_of), (_, one_of)] = node.applied_branches();
        for &id in all_of {
            require(matches(id), Violation::Subschema(id))?;
        }
        let wanted = if needs_all_matches { any_of.len() } else { 1 };
        let matching = any_of.iter().filter(|id| matches(**id)).take(wanted).count();
        require(matching > 0 || any_of.is_empty(), Violation::AnyOf)?;
        let mut matching = one_of.iter().enumerate().filter(|it| matches(*it.1)).map(|it| it.0);
        match (matching.next(), matching.next()) {
            (Some(first), Some(second)) => return Err(Violation::OneOf(Some((first, second)))),
            (first, _) => require(first.is_some() || one_of.is_empty(), Violation::OneOf(None))?,
        }
        let Some(condition) = node.subschema("if") else { return Ok(()) };
        match node.subschema(if matches(condition) { "then" } else { "else" }) {
            Some(id) => require(matches(id), Violation::Subschema(id)),
            None => Ok(()),
        }
    }

    fn check_unevaluated<'a>(&mut self, id: NodeId, value: &'a Value, evaluated: &[bool]) -> Verdict<'a> {
        for ((name, member), &is_done) in value.as_object().into_iter().flatten().zip(evaluated) {
            require(is_done || self.accepts(id, member), Violation::Member(id, name, member))?;
        }
        for ((index, item), &is_done) in value.as_array().into_iter().flatten().enumerate().zip(evaluated) {
            require(is_done || self.accepts(id, item), Violation::Item(id, index, item))?;
        }
        Ok(())
    }
}

fn check_required<'a>(node: &'a Node, members: &Map<String, Value>) -> Verdict<'a> {
    for name in &node.required {
        require(members.contains_key(name), Violation::Required(name))?;
    }
    for (present, names) in node.dependent_required.iter().filter(|it| members.contains_key(it.0)) {
        if let Some(missing) = names.iter().find(|name| !members.contains_key(*name)) {
            return Err(Violation::DependentRequired { present, missing });
        }
    }
    Ok(())
}

fn check_limits<'a>(node: &'a Node, value: &Value) -> Verdict<'a> {
    node.limits.iter().try_for_each(|(&keyword, bound)| match (keyword, value) {
        ("minLength" | "maxLength", Value::String(text)) => check_count(keyword, bound, text.chars().count()),
        ("minItems" | "maxItems", Value::Array(items)) => check_count(keyword, bound, items.len()),
        ("minProperties" | "maxProperties", Value::Object(members)) => {
            check_count(keyword, bound, members.len())
        }
        (_, Value::Number(number)) => {
            require(is_within(keyword, float(bound), float(number)), Violation::Limit(keyword, bound, 0))
        }
        _ => Ok(()),
    })
}

fn check_count<'a>(keyword: &'static str, bound: &'a Number, count: usize) -> Verdict<'a> {
    let kind = if keyword.starts_with("min") { "minimum" } else { "maximum" };
    require(is_within(kind, float(bound), count as f64), Violation::Limit(keyword, bound, count))
}

fn is_within(keyword: &str, bound: f64, number: f64) -> bool {
    match keyword {
        "minimum" => number >= bound,
        "maximum" => number <= bound,
        "exclusiveMinimum" => number > bound,
        "exclusiveMaximum" => number < bound,
        "multipleOf" => match FRACTIONS.into_iter().find(|parts| 1.0 / parts == bound) {
            Some(parts) => number.fract() == 0.0 || (number * parts).round() / parts == number,
            None => (number / bound).fract() == 0.0,
        },
        _ => true,
    }
}
