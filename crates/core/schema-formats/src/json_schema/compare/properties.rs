//! Compares objects. An object is open if it allows any property that it does not list.

use super::{
    Both, Comparer, Difference,
    keywords::{OR_LENIENT, rest},
};
use crate::{
    json_schema::{
        graph::{Node, NodeId},
        search::Searcher,
        text::{escape, excerpt, quote},
    },
    steps::OutOfSteps,
};

impl<'a> Comparer<'a> {
    pub(super) fn compare_objects(&mut self, nodes: Both<&'a Node>) -> Result<(), OutOfSteps> {
        self.steps.take(2 * nodes.reader.names_steps)?;
        let rest = nodes.map(|node| rest(node, "additionalProperties", "unevaluatedProperties"));
        self.compare_required(nodes);
        for name in nodes.reader.properties.keys() {
            self.compare_property(nodes, name, rest)?;
        }
        for name in nodes.writer.properties.keys() {
            self.steps.take(1 + name.len() as u64 / 64)?;
            if !nodes.reader.properties.contains_key(name) {
                self.compare_property(nodes, name, rest)?;
            }
        }
        self.compare_pattern_properties(nodes, rest)?;
        self.compare_dependencies(nodes)?;
        self.compare_rest(nodes, ["additionalProperties", "unevaluatedProperties"], "ADDITIONAL_PROPERTIES")
    }

    fn compare_required(&mut self, nodes: Both<&'a Node>) {
        for name in nodes.reader.required.iter().filter(|it| !nodes.writer.required.contains(*it)) {
            let graph = self.graphs.reader;
            let has_default = |&id: &NodeId| graph[id].has_default || graph.resolved(id).has_default;
            let describe = |it: &Self, code: &str| Difference {
                code: code.to_owned(),
                path: format!("{}/required/{}", it.new_path(nodes), escape(&excerpt(name))),
                forms: Both { reader: Some("required".to_owned()), writer: Some("optional".to_owned()) },
                reason: it.refuses(&format!("objects without {}", quote(name))),
                fix: if it.reader_is_new() {
                    format!("remove {} from \"required\"", quote(name))
                } else {
                    format!("keep {} in \"required\"", quote(name))
                },
            };
            if nodes.reader.properties.get(name).is_some_and(has_default) {
                self.warn(|it| {
                    let mut difference = describe(it, "REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED");
                    difference.reason += " unless the consumer inserts the default";
                    difference
                });
            } else if nodes.reader.properties.contains_key(name) || nodes.writer.is_any() {
                self.error(|it| describe(it, "REQUIRED_ATTRIBUTE_ADDED"));
            } else {
                self.tolerate(|it| describe(it, "REQUIRED_ATTRIBUTE_ADDED"));
            }
        }
    }

    fn compare_property(
        &mut self,
        nodes: Both<&'a Node>,
        name: &str,
        rest: Both<NodeId>,
    ) -> Result<(), OutOfSteps> {
        self.steps.take(2 + name.len() as u64 / 32)?;
        let own = nodes.map(|node| node.properties.get(name).copied());
        if let (Some(reader), Some(writer)) = (own.reader, own.writer) {
            self.require(Both { reader, writer })?;
        }
        let mut readers = self.matching_patterns(nodes.reader, name)?;
        let mut writers = self.matching_patterns(nodes.writer, name)?;
        match (own.reader, own.writer) {
            (Some(reader), None) => readers = vec![reader],
            (None, _) if readers.is_empty() => readers.push(rest.reader),
            _ => {}
        }
        writers.extend(own.writer.or_else(|| writers.is_empty().then_some(rest.writer)));
        // A value passes all of the writer's schemas, so one of them is enough.
        'readers: for reader in readers {
            for &writer in &writers {
                if self.reads(Both { reader, writer })? {
                    continue 'readers;
                }
            }
            let covers = Both { reader, writer: writers.first().copied().unwrap_or(rest.writer) };
            let schemas = self.nodes(self.targets(covers));
            let describe =
                |it: &Self| it.uncovered(own, covers, "PROPERTY", &format!("property {}", quote(name)));
            match (own.reader, own.writer) {
                (Some(_), None) if self.is_lenient && schemas.writer.is_any() => {}
                (None, Some(_)) if self.is_lenient && schemas.reader.is_false() => self.warn(describe),
                (Some(_), Some(_)) => self.require(covers)?,
                _ => self.error(describe),
            }
        }
        Ok(())
    }

    fn matching_patterns(&mut self, node: &Node, name: &str) -> Result<Vec<NodeId>, OutOfSteps> {
        let mut ids = Vec::new();
        let mut searcher = Searcher::default();
        for (pattern, id) in &node.pattern_properties {
            // An unknown result must not pass as compatible.
            let is_match = pattern.is_match(name, &mut searcher, self.steps)?.ok_or(OutOfSteps)?;
            ids.extend(is_match.then_some(*id));
        }
        Ok(ids)
    }

    /// Describes a property or item that only one side lists. `covers` apply to it on the other.
    pub(super) fn uncovered(
        &self,
        own: Both<Option<NodeId>>,
        covers: Both<NodeId>,
        noun: &str,
        name: &str,
    ) -> Difference {
        let schemas = self.nodes(self.targets(covers));
        let is_open = own.writer.is_none() && schemas.writer.is_any();
        let is_closed = own.reader.is_none() && schemas.reader.is_false();
        let change = match own.reader {
            _ if is_open => "ADDED_TO_OPEN_CONTENT_MODEL",
            _ if is_closed => "REMOVED_FROM_CLOSED_CONTENT_MODEL",
            Some(_) => "ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
            None => "REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
        };
        let listed = self
            .nodes(Both { reader: own.reader.unwrap_or_default(), writer: own.writer.unwrap_or_default() });
        let (old, new) = self.old_and_new(own);
        let (writer, reader) = if self.reader_is_new() { ("old", "new") } else { ("new", "old") };
        let reason = match (is_open, is_closed) {
            (true, _) => {
                format!("the {writer} schema is open, so its records can have any value as the {name}")
            }
            (_, true) => format!("the {reader} schema is closed, so it refuses records with the {name}"),
            _ => self.refuses(&format!("values of the {name}")),
        };
        let mut fix = format!("{} the {name}", if old.is_some() { "keep" } else { "remove" });
        if noun == "PROPERTY" && (is_open || is_closed) {
            fix += match (is_open, new.is_some()) {
                (true, true) => ", or give it the schema {}",
                (true, false) => ", or close the object with \"additionalProperties\": false",
                (false, true) => "",
                (false, false) => ", or open the object by removing \"additionalProperties\": false",
            };
            fix += if self.is_lenient { "" } else { OR_LENIENT };
            if is_open && new.is_some() {
                fix += ". Only a closed object (\"additionalProperties\": false) can get new properties under STRICT";
            }
        }
        let path = if own.reader.is_some() { &listed.reader.path } else { &listed.writer.path };
        Difference {
            code: format!("{noun}_{change}"),
            path: path.clone(),
            forms: self.summaries(own),
            reason,
            fix,
        }
    }

    fn compare_pattern_properties(
        &mut self,
        nodes: Both<&'a Node>,
        rest: Both<NodeId>,
    ) -> Result<(), OutOfSteps> {
        let all = nodes.reader.pattern_properties.iter().chain(&nodes.writer.pattern_properties);
        // Both lists are sorted, as the keys of a JSON object are.
        let find = |node: &Node, source: &String| {
            let index = node.pattern_properties.binary_search_by(|it| it.0.source.cmp(source)).ok()?;
            node.pattern_properties.get(index).map(|it| it.1)
        };
        for (pattern, _) in all {
            self.steps.take(4 + pattern.source.len() as u64 / 16)?;
            let own = nodes.map(|node| find(node, &pattern.source));
            let covers =
                Both { reader: own.reader.unwrap_or(rest.reader), writer: own.writer.unwrap_or(rest.writer) };
            if self.reads(covers)? {
                continue;
            }
            let name = format!("pattern {}", quote(&pattern.source));
            self.tolerate(|it| {
                let mut difference = it.uncovered(own, covers, "PATTERN_PROPERTY", &name);
                if own.reader.is_some() && own.writer.is_some() {
                    difference.code = "PATTERN_PROPERTY_CHANGED".to_owned();
                    difference.fix += " as in the old schema";
                }
                difference
            });
        }
        Ok(())
    }

    fn compare_dependencies(&mut self, nodes: Both<&'a Node>) -> Result<(), OutOfSteps> {
        let describe = |it: &Self, code: &str, name: &str, forms| Difference {
            code: code.to_owned(),
            path: format!("{}/dependencies/{}", it.new_path(nodes), escape(&excerpt(name))),
            forms,
            reason: it.refuses(&format!("objects with {} that fail its dependency", quote(name))),
            fix: format!(
                "{} this dependency of {}",
                if it.reader_is_new() { "remove" } else { "keep" },
                quote(name)
            ),
        };
        for (name, needed) in &nodes.reader.dependent_required {
            let known = nodes.writer.dependent_required.get(name);
            if let Some(added) = needed.iter().find(|it| known.is_none_or(|known| !known.contains(*it))) {
                let code =
                    if known.is_some() { "DEPENDENCY_ARRAY_EXTENDED" } else { "DEPENDENCY_ARRAY_ADDED" };
                self.error(|it| describe(it, code, name, Both { reader: Some(quote(added)), writer: None }));
            }
        }
        for (name, &reader) in &nodes.reader.dependent_schemas {
            match nodes.writer.dependent_schemas.get(name) {
                Some(&writer) => self.require(Both { reader, writer })?,
                None => self.error(|it| {
                    describe(
                        it,
                        "DEPENDENCY_SCHEMA_ADDED",
                        name,
                        it.summaries(Both { reader: Some(reader), writer: None }),
                    )
                }),
            }
        }
        Ok(())
    }
}
