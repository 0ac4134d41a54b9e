//! Applies the keywords of the graph to a value, up to the first violation.
//!
//! A keyword that cannot be checked is a [`Doubt`]. It matters only if the verdict depends on it: a
//! violation of another keyword, or another matching branch of `anyOf`, still decides.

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

/// The most subschemas that are applied inside each other. This bounds the stack.
pub(super) const DEPTH_MAX: usize = 200;

/// The steps of a visit that checks only the type. A node with constraints takes three times that.
const CALL_STEPS: u64 = 3;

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

/// A node whose result is unknown.
#[derive(Debug, Clone, Copy)]
pub(super) enum Doubt<'g> {
    Pattern(&'g Node, &'g Pattern),
    Depth(&'g Node),
}

/// One validation. Its verdicts mean nothing once the steps are exhausted.
pub(super) struct Evaluation<'g, 's> {
    graph: &'g Graph,
    searcher: Searcher,
    steps: &'s mut Steps,
    depth: usize,
    /// If set, a verdict without a violation is unknown. A violation is always certain.
    pub(super) doubt: Option<Doubt<'g>>,
    /// The node that has taken the last step.
    pub(super) exhausted_at: Option<&'g Node>,
}

impl<'g, 's> Evaluation<'g, 's> {
    pub(super) fn new(graph: &'g Graph, steps: &'s mut Steps) -> Self {
        Self { graph, searcher: Searcher::default(), steps, depth: 0, doubt: None, exhausted_at: None }
    }

    /// Whether the value has no violation. Use it only for a node that the value must match.
    pub(super) fn accepts(&mut self, id: NodeId, value: &Value) -> bool {
        self.check(id, value, &mut []).is_ok()
    }

    /// Whether the value matches a node. Returns `None`, and keeps the doubt, if that is unknown.
    fn decide(&mut self, id: NodeId, value: &Value, evaluated: &mut [bool]) -> Option<bool> {
        let outer = self.doubt.take();
        let is_match = self.check(id, value, evaluated).is_ok();
        if is_match && self.doubt.is_some() {
            return None;
        }
        self.doubt = outer;
        Some(is_match)
    }

    /// Applies a node. Only if it accepts the value, its evaluated parts are added to `outer`.
    pub(super) fn check<'a>(&mut self, id: NodeId, value: &'a Value, outer: &mut [bool]) -> Verdict<'a>
    where
        'g: 'a,
    {
        let node = self.graph.resolved(id);
        self.steps.take(CALL_STEPS)?;
        require(node.types().contains(Types::of(value)), Violation::Type)?;
        if node.is_simple() {
            return Ok(());
        }
        if self.depth == DEPTH_MAX {
            self.doubt = Some(Doubt::Depth(node));
            return Ok(());
        }
        self.depth += 1;
        let verdict = self.check_keywords(node, value, outer);
        self.depth -= 1;
        if self.steps.is_exhausted() {
            self.exhausted_at.get_or_insert(node);
        }
        verdict
    }

    fn check_keywords<'a>(&mut self, node: &'g Node, value: &'a Value, outer: &mut [bool]) -> Verdict<'a>
    where
        'g: 'a,
    {
        let (rest, parts, value_steps) = match value {
            Value::Object(members) => {
                (node.subschema("unevaluatedProperties"), members.len(), node.names_steps)
            }
            Value::Array(items) => (node.subschema("unevaluatedItems"), items.len(), 0),
            Value::String(text) => (None, 0, text.len() as u64 / 256),
            _ => (None, 0, 0),
        };
        let tracked = if rest.is_some() { parts } else { outer.len() };
        self.steps.take(
            2 * CALL_STEPS + node.values_steps + value_steps + (node.limits.len() + tracked) as u64 / 2,
        )?;
        if let Some(values) = &node.values {
            require(values.values().any(|it| are_equal(it, value)), Violation::Enum)?;
        }
        check_limits(node, value)?;
        let mut evaluated = vec![false; tracked];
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
                require(self.search(node, pattern, text)? != Some(false), Violation::Pattern(pattern))?;
            }
            _ => {}
        }
        self.check_branches(node, value, &mut evaluated)?;
        if let Some(id) = rest {
            // After a doubt, `evaluated` can lack some parts.
            if self.doubt.is_none() {
                self.check_unevaluated(id, value, &evaluated)?;
            }
            evaluated.fill(true);
        }
        outer.iter_mut().zip(evaluated).for_each(|(outer, own)| *outer |= own);
        Ok(())
    }

    fn search(
        &mut self,
        node: &'g Node,
        pattern: &'g Pattern,
        text: &str,
    ) -> Result<Option<bool>, OutOfSteps> {
        let is_match = pattern.is_match(text, &mut self.searcher, self.steps)?;
        if is_match.is_none() {
            self.doubt = Some(Doubt::Pattern(node, pattern));
        }
        Ok(is_match)
    }

    fn check_members<'a>(
        &mut self,
        node: &'g Node,
        members: &'a Map<String, Value>,
        evaluated: &mut [bool],
    ) -> Verdict<'a> {
        let additional = node.subschema("additionalProperties");
        let names = node.subschema("propertyNames");
        for (position, (name, member)) in members.iter().enumerate() {
            self.steps.take(1 + name.len() as u64 / 64)?;
            let mut is_listed = false;
            if let Some(&id) = node.properties.get(name) {
                is_listed = true;
                require(self.accepts(id, member), Violation::Member(id, name, member))?;
            }
            for (pattern, id) in &node.pattern_properties {
                let is_match = self.search(node, pattern, name)?;
                is_listed |= is_match != Some(false);
                if is_match == Some(true) {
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
                self.steps.take(4)?;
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
            && let Some((first, second)) = find_duplicate(items, self.steps)?
        {
            return Err(Violation::Duplicate(first, second));
        }
        let Some(id) = node.subschema("contains") else { return Ok(()) };
        let mut count = 0;
        for (index, item) in items.iter().enumerate() {
            let Some(is_match) = self.decide(id, item, &mut []) else { return Ok(()) };
            if is_match {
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
            require(self.decide(id, value, &mut []) != Some(true), Violation::Not)?;
        }
        for &id in &node.all_of {
            require(self.check(id, value, evaluated).is_ok(), Violation::Subschema(id))?;
        }
        let (any_of, one_of) = node.applied_unions();
        let earlier_doubt = self.doubt;
        let mut may_match = any_of.is_empty();
        for &id in any_of {
            let is_match = self.decide(id, value, evaluated);
            may_match |= is_match != Some(false);
            // `unevaluated*` needs the results of all branches.
            if is_match == Some(true) && evaluated.is_empty() {
                self.doubt = earlier_doubt;
                break;
            }
        }
        require(may_match, Violation::AnyOf)?;
        let mut may_match = one_of.is_empty();
        let mut matching = None;
        for (index, &id) in one_of.iter().enumerate() {
            let is_match = self.decide(id, value, evaluated);
            may_match |= is_match != Some(false);
            if is_match == Some(true)
                && let Some(first) = matching.replace(index)
            {
                return Err(Violation::OneOf(Some((first, index))));
            }
        }
        require(may_match, Violation::OneOf(None))?;
        let condition = node.subschema("if").and_then(|id| self.decide(id, value, evaluated));
        match condition.and_then(|holds| node.subschema(if holds { "then" } else { "else" })) {
            Some(id) => require(self.check(id, value, evaluated).is_ok(), Violation::Subschema(id)),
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
            // Large integers are equal as floats, but their difference keeps its sign.
            let is_within = match (bound.as_i128(), number.as_i128()) {
                (Some(factor), Some(number)) if keyword == "multipleOf" => {
                    number.checked_rem(factor) == Some(0)
                }
                (Some(bound), Some(number)) => is_within(keyword, 0.0, (number - bound) as f64),
                _ => is_within(keyword, float(bound), float(number)),
            };
            require(is_within, Violation::Limit(keyword, bound, 0))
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
