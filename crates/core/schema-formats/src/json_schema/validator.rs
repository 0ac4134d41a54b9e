//! Validates a payload, and explains a refusal.
//!
//! An evaluation keeps no details of errors, which could take gigabytes. After a failure, `explain`
//! evaluates again, one level at a time.

use serde_json::{Number, Value};

use super::{
    evaluation::{DEPTH_MAX, Doubt, Evaluation, Violation},
    graph::{Graph, Node, NodeId, ROOT, Types, value_key},
    text::{excerpt, quote},
};
use crate::{InvalidPayload, Steps};

pub(super) fn too_much_work(node: &Node) -> InvalidPayload {
    InvalidPayload::whole(format!(
        "the validation needs too much work at {}; send smaller records, or simplify the schema",
        node.path
    ))
}

/// Also refuses a value whose verdict depends on a keyword that cannot be checked.
pub(super) fn validate(graph: &Graph, value: &Value, steps: &mut Steps) -> Result<(), InvalidPayload> {
    let mut evaluation = Evaluation::new(graph, steps);
    let is_accepted = evaluation.accepts(ROOT, value);
    let (doubt, exhausted_at) = (evaluation.doubt, evaluation.exhausted_at);
    drop(evaluation);
    if steps.is_exhausted() {
        return Err(too_much_work(exhausted_at.unwrap_or(&graph[ROOT])));
    }
    if !is_accepted {
        // A long search for the cause must leave steps for the rest of the batch.
        let granted = steps.left() / 2;
        let mut part = steps.at_most(granted);
        let invalid = explain(graph, value, &mut part);
        *steps = steps.at_most(steps.left() - (granted - part.left()));
        return Err(invalid);
    }
    let (node, reason) = match doubt {
        None => return Ok(()),
        Some(Doubt::Pattern(node, pattern)) => (node, pattern.describe_failure()),
        Some(Doubt::Depth(node)) => {
            (node, format!("it needs more than {DEPTH_MAX} subschemas inside each other"))
        }
    };
    Err(InvalidPayload::whole(format!("the payload cannot be checked at {}: {reason}", node.path)))
}

/// Follows the first violation down to the keyword that causes it, as far as the steps allow.
fn explain<'a>(graph: &'a Graph, mut value: &'a Value, steps: &mut Steps) -> InvalidPayload {
    let mut id = ROOT;
    let mut path = "$".to_owned();
    loop {
        let node = graph.resolved(id);
        let violation = find_violation(graph, id, value, steps).unwrap_or(Violation::OutOfSteps);
        let next = match violation {
            Violation::Subschema(next) => Some(next),
            Violation::Member(next, name, member) => {
                let is_plain = !name.is_empty() && name.chars().all(|it| it.is_alphanumeric() || it == '_');
                path += &if is_plain { format!(".{}", excerpt(name)) } else { format!("[{}]", quote(name)) };
                value = member;
                Some(next)
            }
            Violation::Item(next, index, item) => {
                path += &format!("[{index}]");
                value = item;
                Some(next)
            }
            Violation::AnyOf => node.decision_tree.or_else(|| intended_branch(graph, &node.any_of, value)),
            Violation::OneOf(None) => intended_branch(graph, &node.one_of, value),
            _ => None,
        };
        match next {
            Some(next) => id = next,
            None => return InvalidPayload { path, reason: describe(violation, node, value) },
        }
    }
}

/// Returns `None` if the search is too expensive.
fn find_violation<'a>(
    graph: &'a Graph,
    id: NodeId,
    value: &'a Value,
    steps: &mut Steps,
) -> Option<Violation<'a>> {
    if !graph.resolved(id).types().contains(Types::of(value)) {
        return Some(Violation::Type);
    }
    let verdict = Evaluation::new(graph, steps).check(id, value, &mut []);
    verdict.err().filter(|_| !steps.is_exhausted())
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

fn describe(violation: Violation<'_>, node: &Node, value: &Value) -> String {
    match violation {
        Violation::Type => wrong_type(node.types(), value),
        Violation::Enum => {
            let values: Vec<_> = node.values.iter().flatten().take(30).map(|it| it.1.to_string()).collect();
            format!("the value is not one of {}", excerpt(&values.join(", ")))
        }
        Violation::Limit(keyword, bound, count) => describe_limit(keyword, bound, count, value),
        Violation::Pattern(pattern) => {
            format!("the string does not match the pattern {}", excerpt(&pattern.source))
        }
        Violation::Required(name) => format!("the required property {} is missing", quote(name)),
        Violation::DependentRequired { present, missing } => {
            format!("the property {} is missing, which {} requires", quote(missing), quote(present))
        }
        Violation::AdditionalProperty(name) => format!("the property {} is not allowed", quote(name)),
        Violation::PropertyName(name) => format!("the name {} does not match `propertyNames`", quote(name)),
        Violation::Duplicate(first, second) => format!("items at {first} and {second} are equal"),
        Violation::Contains => "no item matches `contains`".to_owned(),
        Violation::Not => "the value matches the schema in `not`".to_owned(),
        Violation::AnyOf => "the value matches no branch of `anyOf`".to_owned(),
        Violation::OneOf(None) => "the value matches no branch of `oneOf`".to_owned(),
        Violation::OneOf(Some((a, b))) => {
            format!("the value matches both branch {a} and branch {b} of `oneOf`")
        }
        Violation::Subschema(_) | Violation::Member(..) | Violation::Item(..) | Violation::OutOfSteps => {
            format!("does not match the schema at {}", node.path)
        }
    }
}

fn describe_limit(keyword: &str, bound: &Number, count: usize, value: &Value) -> String {
    let kind = if keyword.starts_with("min") { "minimum" } else { "maximum" };
    match keyword {
        "minimum" => format!("must be >={bound}, but got {value}"),
        "maximum" => format!("must be <={bound}, but got {value}"),
        "exclusiveMinimum" => format!("must be > {bound} but got {value}"),
        "exclusiveMaximum" => format!("must be < {bound} but got {value}"),
        "multipleOf" => format!("{value} is not a multiple of {bound}"),
        "minLength" => format!("length must be >={bound}, but got {count}"),
        "maxLength" => format!("length must be <={bound}, but got {count}"),
        "minItems" | "maxItems" => format!("{kind} {bound} items required, but got {count} items"),
        "minContains" | "maxContains" => format!("{count} items match `contains`; the {kind} is {bound}"),
        _ => format!("{kind} {bound} properties required, but got {count} properties"),
    }
}
