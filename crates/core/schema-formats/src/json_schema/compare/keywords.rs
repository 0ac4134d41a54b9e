//! Compares types, values, bounds and arrays.

use super::{Both, Comparer, Difference};
use crate::{
    json_schema::{
        graph::{ANY, LIMITS, Node, NodeId, Types, float},
        text::{excerpt, quote},
    },
    steps::OutOfSteps,
};

pub(super) const OR_LENIENT: &str = ", or set the subject's compatibilityPolicy to LENIENT";

/// Returns a short form of a subschema for a finding.
pub(super) fn summary(node: &Node) -> String {
    match (&node.values, node.types) {
        _ if node.is_false() => "false".to_owned(),
        _ if node.is_any() => "{}".to_owned(),
        (Some(values), _) => list(values.keys()),
        (None, Some(types)) => {
            let more = if node.is_simple() { "" } else { ", ..." };
            format!("{{\"type\": {}{more}}}", types.to_json())
        }
        (None, None) => "{...}".to_owned(),
    }
}

fn list<'a>(items: impl Iterator<Item = &'a String>) -> String {
    format!("[{}]", excerpt(&items.take(50).map(|it| excerpt(it)).collect::<Vec<_>>().join(", ")))
}

/// Returns the types that the keywords of a node without `type` are meant for.
fn intended_types(node: &Node) -> Types {
    let hints = [
        (!node.properties.is_empty() || !node.required.is_empty(), Types::OBJECT),
        (
            !node.pattern_properties.is_empty() || node.subschema("additionalProperties").is_some(),
            Types::OBJECT,
        ),
        (!node.prefix_items.is_empty() || node.subschema("items").is_some(), Types::ARRAY),
        (node.pattern.is_some(), Types::STRING),
    ];
    let limits = LIMITS.iter().map(|it| (node.limits.contains_key(it.0), it.1));
    hints.into_iter().chain(limits).filter(|it| it.0).fold(Types::NONE, |all, it| all.union(it.1))
}

impl<'a> Comparer<'a> {
    pub(super) fn compare_keywords(
        &mut self,
        nodes: Both<&'a Node>,
        types: Both<Types>,
    ) -> Result<(), OutOfSteps> {
        let count =
            |node: &Node| node.values.as_ref().map_or(0, |it| it.len() as u64) + 16 * node.values_steps;
        let pattern = nodes.reader.pattern.as_ref().map_or(0, |it| it.source.len() as u64 / 256);
        self.steps.take(count(nodes.writer) + pattern)?;
        let Some(written) = self.compare_types(nodes, types) else { return Ok(()) };
        self.compare_values(nodes, written);
        self.compare_limits(nodes, written);
        if written.overlaps(Types::STRING) {
            self.compare_strings(nodes);
        }
        if written.overlaps(Types::ARRAY) {
            self.compare_arrays(nodes)?;
        }
        if written.overlaps(Types::OBJECT) {
            self.compare_objects(nodes)?;
        }
        self.compare_not(nodes)?;
        self.compare_unchecked(nodes, written)
    }

    /// Returns the types of the writer's values if the reader accepts them.
    fn compare_types(&mut self, nodes: Both<&'a Node>, types: Both<Types>) -> Option<Types> {
        let listed =
            nodes.writer.values.as_ref().map(|it| it.values().map(Types::of).fold(Types::NONE, Types::union));
        let written = types.writer.intersection(listed.unwrap_or(Types::ALL));
        if types.reader.contains(written) {
            return Some(written);
        }
        let describe = |it: &Self, code| {
            let forms = nodes.map(|node| node.types.map(|it| it.to_json().to_string()));
            let missing = written.members().filter(|it| !types.reader.contains(it.1)).map(|it| it.0);
            let what = format!("values of the type {}", missing.collect::<Vec<_>>().join(" or "));
            let mut difference = it.changed(nodes, code, "type", forms, &what);
            if nodes.reader.is_false() {
                difference.forms = nodes.map(|node| Some(summary(node)));
                let old = it.old_and_new(nodes).0;
                difference.path = it.new_path(nodes).to_owned();
                difference.fix = format!("keep the schema {}", summary(old));
            }
            difference
        };
        let intended = intended_types(nodes.writer);
        // Confluent assumes these types. Inside `not`, the assumption would hide its warning.
        if written == Types::ALL
            && intended != Types::NONE
            && types.reader.contains(intended)
            && !self.is_reversed
        {
            self.warn(|it| describe(it, "TYPE_ADDED"));
            return Some(types.reader);
        }
        self.error(|it| {
            describe(it, if written.contains(types.reader) { "TYPE_NARROWED" } else { "TYPE_CHANGED" })
        });
        None
    }

    fn compare_values(&mut self, nodes: Both<&'a Node>, written: Types) {
        let Some(accepted) = &nodes.reader.values else { return };
        let Some(values) = &nodes.writer.values else {
            return self.error(|it| {
                let forms = Both { reader: Some(list(accepted.keys())), writer: None };
                it.changed(nodes, "ENUM_ARRAY_NARROWED", "enum", forms, "other values")
            });
        };
        let missing =
            values.iter().filter(|it| written.contains(Types::of(it.1)) && !accepted.contains_key(it.0));
        let missing: Vec<_> = missing.map(|it| it.0).collect();
        if !missing.is_empty() {
            self.error(|it| {
                let code =
                    if accepted.len() + missing.len() <= values.len() { "NARROWED" } else { "CHANGED" };
                let forms = nodes.map(|node| Some(summary(node)));
                let missing = list(missing.into_iter());
                let verb = if it.reader_is_new() { "keep" } else { "remove" };
                let difference = it.changed(
                    nodes,
                    &format!("ENUM_ARRAY_{code}"),
                    "enum",
                    forms,
                    &format!("the values {missing}"),
                );
                Difference { fix: format!("{verb} the values {missing}"), ..difference }
            });
        }
    }

    fn compare_limits(&mut self, nodes: Both<&'a Node>, written: Types) {
        for (keyword, _, code) in LIMITS.into_iter().filter(|it| written.overlaps(it.1)) {
            let limits = nodes.map(|node| node.limits.get(keyword));
            let Some(reader) = limits.reader.map(float) else { continue };
            let is_upper = code.contains("MAX");
            let change = match limits.writer.map(float) {
                None => "ADDED",
                Some(writer) if keyword == "multipleOf" => {
                    match (is_multiple(writer, reader), is_multiple(reader, writer)) {
                        (true, _) => continue,
                        (false, true) => "EXPANDED",
                        (false, false) => "CHANGED",
                    }
                }
                Some(writer) if is_upper && reader < writer => "DECREASED",
                Some(writer) if !is_upper && reader > writer => "INCREASED",
                Some(_) => continue,
            };
            self.error(|it| {
                let forms = limits.map(|limit| limit.map(ToString::to_string));
                it.changed(nodes, &format!("{code}_{change}"), keyword, forms, "values beyond this limit")
            });
        }
    }

    fn compare_strings(&mut self, nodes: Both<&'a Node>) {
        let patterns = nodes.map(|node| node.pattern.as_ref().map(|it| &it.source));
        if patterns.reader.is_some() && patterns.reader != patterns.writer {
            let code = if patterns.writer.is_none() { "PATTERN_ADDED" } else { "PATTERN_CHANGED" };
            self.error(|it| {
                it.changed(
                    nodes,
                    code,
                    "pattern",
                    patterns.map(|it| it.map(|it| quote(it))),
                    "strings of another form",
                )
            });
        }
    }

    fn compare_arrays(&mut self, nodes: Both<&'a Node>) -> Result<(), OutOfSteps> {
        if nodes.reader.has_unique_items && !nodes.writer.has_unique_items {
            let forms = Both { reader: Some("true".to_owned()), writer: None };
            self.error(|it| it.changed(nodes, "UNIQUE_ITEMS_ADDED", "uniqueItems", forms, "equal items"));
        }
        let rest = nodes.map(|node| rest(node, "items", "unevaluatedItems"));
        for index in 0..nodes.reader.prefix_items.len().max(nodes.writer.prefix_items.len()) {
            let items = nodes.map(|node| node.prefix_items.get(index).copied());
            let ids = Both {
                reader: items.reader.unwrap_or(rest.reader),
                writer: items.writer.unwrap_or(rest.writer),
            };
            if items.reader.is_some() && items.writer.is_some() {
                self.require(ids)?;
            } else if !self.reads(ids)? {
                self.error(|it| it.uncovered(items, rest, "ITEM", &format!("item {index}")));
            }
        }
        let is_tuple = !nodes.reader.prefix_items.is_empty();
        self.compare_rest(
            nodes,
            ["items", "unevaluatedItems"],
            if is_tuple { "ADDITIONAL_ITEMS" } else { "ITEMS" },
        )
    }

    /// Compares the schemas for the properties or items that have no schema of their own.
    pub(super) fn compare_rest(
        &mut self,
        nodes: Both<&'a Node>,
        [additional, unevaluated]: [&str; 2],
        code: &str,
    ) -> Result<(), OutOfSteps> {
        let keyword = if nodes.reader.subschema(additional).is_some() { additional } else { unevaluated };
        let Some(reader) = nodes.reader.subschema(keyword) else { return Ok(()) };
        let writer = match nodes.writer.subschema(unevaluated) {
            Some(id) if keyword == unevaluated => nodes.writer.subschema(additional).unwrap_or(id),
            _ => rest(nodes.writer, additional, unevaluated),
        };
        let ids = Both { reader, writer };
        let schemas = self.nodes(self.targets(ids));
        if !schemas.reader.is_false() && !schemas.writer.is_any() {
            return self.require(ids);
        }
        if self.reads(ids)? {
            return Ok(());
        }
        let is_object = additional == "additionalProperties";
        let describe = |it: &Self| {
            // Before 2020, the items after a tuple are `additionalItems`.
            let keyword = it.nodes(ids).reader.path.rsplit('/').next().unwrap_or(keyword);
            let change = if schemas.reader.is_false() { "REMOVED" } else { "NARROWED" };
            let forms = Both {
                reader: Some(summary(schemas.reader)),
                writer: (writer != ANY).then(|| summary(schemas.writer)),
            };
            let what = if additional == "items" { "other items" } else { "other properties" };
            let mut difference = it.changed(nodes, &format!("{code}_{change}"), keyword, forms, what);
            if is_object && !it.is_lenient {
                difference.fix += OR_LENIENT;
            }
            difference
        };
        if is_object && self.is_lenient {
            self.warn(describe)
        } else {
            self.error(describe)
        }
        Ok(())
    }

    fn compare_not(&mut self, nodes: Both<&'a Node>) -> Result<(), OutOfSteps> {
        let ids = nodes.map(|node| node.subschema("not"));
        let Some(reader) = ids.reader else { return Ok(()) };
        if !ids.writer.map_or(Ok(false), |writer| self.reads_reversed(Both { reader, writer }))? {
            self.error(|it| it.subschema_changed(nodes, "NOT_TYPE_EXTENDED", "not", "values that match it"));
        }
        Ok(())
    }

    /// Warns about the keywords that Confluent does not compare.
    fn compare_unchecked(&mut self, nodes: Both<&'a Node>, written: Types) -> Result<(), OutOfSteps> {
        if !self.wants_warnings() {
            return Ok(());
        }
        if nodes.reader.format.is_some() && nodes.reader.format != nodes.writer.format {
            let forms = nodes.map(|node| node.format.as_deref().map(quote));
            self.warn(|it| {
                it.changed(nodes, "FORMAT_KEYWORD_CHANGED", "format", forms, "values of another format")
            });
        }
        let keywords = [
            ("propertyNames", Types::OBJECT, "PROPERTY_NAMES_CHANGED", "other names"),
            ("contains", Types::ARRAY, "CONTAINS_CHANGED", "arrays without such an item"),
            ("if", Types::ALL, "CONDITION_CHANGED", "values that fail the condition"),
            ("then", Types::ALL, "CONDITION_CHANGED", "values that fail the condition"),
            ("else", Types::ALL, "CONDITION_CHANGED", "values that fail the condition"),
        ];
        for (keyword, _, code, what) in keywords.into_iter().filter(|it| written.overlaps(it.1)) {
            let ids = nodes.map(|node| node.subschema(keyword));
            let is_kept = match (ids.reader, ids.writer) {
                (None, _) => true,
                (Some(_), None) => false,
                (Some(reader), Some(writer)) => {
                    let ids = Both { reader, writer };
                    self.reads(ids)? && (keyword != "if" || self.reads_reversed(ids)?)
                }
            };
            if !is_kept {
                self.warn(|it| it.subschema_changed(nodes, code, keyword, what));
            }
        }
        Ok(())
    }

    fn subschema_changed(&self, nodes: Both<&'a Node>, code: &str, keyword: &str, what: &str) -> Difference {
        let forms = self.summaries(nodes.map(|node| node.subschema(keyword)));
        let difference = self.changed(nodes, code, keyword, forms, what);
        match self.old_and_new(nodes).0.subschema(keyword) {
            Some(_) => Difference { fix: format!("keep \"{keyword}\" as in the old schema"), ..difference },
            None => difference,
        }
    }

    pub(super) fn summaries(&self, ids: Both<Option<NodeId>>) -> Both<Option<String>> {
        Both {
            reader: ids.reader.map(|id| summary(self.graphs.reader.resolved(id))),
            writer: ids.writer.map(|id| summary(self.graphs.writer.resolved(id))),
        }
    }
}

/// Returns the schema of the properties or items that have none of their own. With branches,
/// `unevaluated*` does not apply to all of them.
pub(super) fn rest(node: &Node, additional: &str, unevaluated: &str) -> NodeId {
    node.subschema(additional)
        .or_else(|| node.subschema(unevaluated).filter(|_| !node.has_branches()))
        .unwrap_or(ANY)
}

fn is_multiple(value: f64, divisor: f64) -> bool {
    let quotient = value / divisor;
    (quotient - quotient.round()).abs() <= quotient * 1e-12
}
