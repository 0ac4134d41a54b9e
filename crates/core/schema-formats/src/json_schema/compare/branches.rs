//! Compares `allOf`, `anyOf`, `oneOf` and lists of types, by matching their branches.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Both, Comparer, Difference, Part, View, keywords::summary, whole};
use crate::{
    json_schema::graph::{Graph, Node, Types},
    steps::OutOfSteps,
};

/// How a view combines its branches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// It is its only branch.
    Single,
    AllOf,
    /// Also a list of types.
    AnyOf,
    OneOf,
}

struct Shape {
    view: View,
    kind: Kind,
    branches: Vec<View>,
}

fn shape(graph: &Graph, view: View) -> Shape {
    let node = &graph[view.id];
    let targets = |ids: &[usize]| ids.iter().map(|&id| whole(graph.target(id))).collect::<Vec<_>>();
    let part = |part| View { part, ..view };
    let (kind, branches) = match view.part {
        Part::AnyOf => {
            // A repeated type or reference needs no partner of its own.
            let mut seen = BTreeSet::new();
            let mut branches = targets(&node.any_of);
            branches.retain(|it| {
                let branch = &graph[it.id];
                seen.insert((branch.types(), &branch.format, (!branch.is_simple()).then_some(it.id)))
            });
            (Kind::AnyOf, branches)
        }
        Part::OneOf => (Kind::OneOf, targets(&node.one_of)),
        Part::Keywords(types) if types == Types::ALL || types.members().count() < 2 => {
            (Kind::Single, vec![view])
        }
        Part::Keywords(types) => {
            (Kind::AnyOf, types.members().map(|it| part(Part::Keywords(it.1))).collect())
        }
        Part::Whole => {
            let has_keywords = !node.has_branches() || node.types.is_some() || node.has_constraints();
            let own = [
                (has_keywords, Part::Keywords(node.types())),
                (!node.any_of.is_empty(), Part::AnyOf),
                (!node.one_of.is_empty(), Part::OneOf),
            ];
            let mut parts: Vec<_> = own.into_iter().filter(|it| it.0).map(|it| part(it.1)).collect();
            if let ([only], []) = (&parts[..], &node.all_of[..]) {
                return shape(graph, *only);
            }
            parts.extend(targets(&node.all_of).into_iter().filter(|it| !graph[it.id].is_any()));
            (Kind::AllOf, parts)
        }
    };
    Shape { view, kind, branches }
}

fn types(graph: &Graph, view: View) -> Types {
    if let Part::Keywords(types) = view.part { types } else { graph[view.id].types() }
}

impl<'a> Comparer<'a> {
    pub(super) fn compare_views(&mut self, pair: Both<View>) -> Result<(), OutOfSteps> {
        let nodes = self.nodes(pair.map(|it| it.id));
        let size = |node: &Node| (node.all_of.len() + node.any_of.len() + node.one_of.len()) as u64;
        self.steps.take(12 + (size(nodes.reader) + size(nodes.writer)) / 2)?;
        if nodes.writer.is_false() {
            return Ok(());
        }
        let reader = shape(self.graphs.reader, pair.reader);
        let writer = shape(self.graphs.writer, pair.writer);
        let pair = Both { reader: reader.view, writer: writer.view };
        if let (Part::Keywords(reader), Part::Keywords(writer)) = (pair.reader.part, pair.writer.part) {
            return self.compare_keywords(nodes, Both { reader, writer });
        }
        match (reader.kind, &reader.branches[..], &writer.branches[..]) {
            (Kind::Single, ..) if nodes.reader.is_any() => Ok(()),
            (_, _, &[only]) if writer.kind != Kind::Single && only.id != pair.writer.id => {
                self.require_views(Both { writer: only, ..pair })
            }
            (Kind::AllOf, ..) => self.compare_conditions(nodes, &reader, &writer),
            (_, &[only], _) if reader.kind != Kind::Single && only.id != pair.reader.id => {
                self.require_views(Both { reader: only, ..pair })
            }
            _ => self.compare_alternatives(nodes, &reader, &writer),
        }
    }

    /// Each condition of the reader must follow from a condition of the writer.
    fn compare_conditions(
        &mut self,
        nodes: Both<&'a Node>,
        reader: &Shape,
        writer: &Shape,
    ) -> Result<(), OutOfSteps> {
        let offered =
            if writer.kind == Kind::AllOf { &writer.branches } else { std::slice::from_ref(&writer.view) };
        let mut unmatched = Vec::new();
        let mut used = BTreeSet::new();
        'readers: for (index, &reader) in reader.branches.iter().enumerate() {
            for (_, writer) in rotated(offered, index) {
                if self.try_views(Both { reader, writer })? {
                    self.require_views(Both { reader, writer })?;
                    used.insert(writer);
                    continue 'readers;
                }
            }
            unmatched.push(reader);
            if self.pass.is_trial || unmatched.len() == super::FINDINGS_MAX {
                break;
            }
        }
        let unused: Vec<_> = offered.iter().copied().filter(|it| !used.contains(it)).collect();
        for branch in self.match_branches(&unmatched, &unused, |reader, writer| Both { reader, writer })? {
            self.error(|it| {
                let forms = Both { reader: Some(branch), writer: None };
                it.unmatched(nodes, "PRODUCT_TYPE_EXTENDED", forms, "values that fail this condition")
            });
        }
        Ok(())
    }

    /// Each alternative of the writer needs its own alternative of the reader.
    fn compare_alternatives(
        &mut self,
        nodes: Both<&'a Node>,
        reader: &Shape,
        writer: &Shape,
    ) -> Result<(), OutOfSteps> {
        let pair = Both { reader: reader.view, writer: writer.view };
        let mut shortcuts = Vec::new();
        if writer.kind == Kind::AllOf {
            shortcuts.extend(writer.branches.iter().map(|&writer| Both { writer, ..pair }));
        }
        if writer.kind != Kind::Single && reader.kind != Kind::Single && pair.reader.part != pair.writer.part
        {
            shortcuts.extend(reader.branches.iter().map(|&reader| Both { reader, ..pair }));
        }
        for shortcut in shortcuts {
            if self.try_views(shortcut)? {
                return self.require_views(shortcut);
            }
        }
        if (reader.kind, writer.kind) == (Kind::OneOf, Kind::AnyOf) {
            self.error(|it| {
                let forms = Both { reader: "oneOf", writer: "anyOf" };
                let (old, new) = it.old_and_new(forms);
                Difference {
                    code: "COMBINED_TYPE_CHANGED".to_owned(),
                    path: it.new_path(nodes).to_owned(),
                    forms: forms.map(|it| Some(it.to_owned())),
                    reason: it.refuses("values that match several branches"),
                    fix: format!("use \"{old}\" instead of \"{new}\""),
                }
            });
        }
        let wanted =
            if writer.kind == Kind::AllOf { std::slice::from_ref(&writer.view) } else { &writer.branches };
        let errors = self.pass.errors;
        if let (Kind::AllOf, Kind::Single, Some(&first)) = (writer.kind, reader.kind, writer.branches.first())
        {
            return self.require_views(Both { writer: first, ..pair });
        }
        let missing = match (writer.kind, reader.kind) {
            (Kind::AllOf, _) => wanted.to_vec(),
            _ => self.match_branches(wanted, &reader.branches, |writer, reader| Both { reader, writer })?,
        };
        for branch in missing {
            let code = if writer.kind == Kind::Single { "TYPE_CHANGED" } else { "SUM_TYPE_NARROWED" };
            self.error(|it| {
                it.unmatched(nodes, code, Both { reader: None, writer: Some(branch) }, "such values")
            });
        }
        if reader.kind == Kind::OneOf && reader.branches.len() > wanted.len() && errors == self.pass.errors {
            self.warn_about_overlap(nodes, &reader.branches)?;
        }
        Ok(())
    }

    /// Finds a different partner among `offered` for each of `wanted`, and returns those without
    /// one. If an unused branch is similar, the comparison with it reports the error instead.
    fn match_branches(
        &mut self,
        wanted: &[View],
        offered: &[View],
        pair: fn(View, View) -> Both<View>,
    ) -> Result<Vec<View>, OutOfSteps> {
        let mut partners = BTreeMap::new();
        let mut unmatched = Vec::new();
        for (index, &branch) in wanted.iter().enumerate() {
            if !self.augment((index, branch), offered, &mut partners, pair)? {
                unmatched.push((index, branch));
                if self.pass.is_trial || unmatched.len() == super::FINDINGS_MAX {
                    break;
                }
            }
        }
        let mut missing = Vec::new();
        for (index, branch) in unmatched {
            self.steps.take(offered.len() as u64)?;
            let similar = rotated(offered, index).find(|&(slot, other)| {
                let Both { reader, writer } = pair(branch, other);
                !partners.contains_key(&slot)
                    && types(self.graphs.reader, reader).overlaps(types(self.graphs.writer, writer))
            });
            // Only a pair that fails on its own can stand for the error.
            match similar {
                Some((slot, other)) if !self.pass.is_trial && !self.try_views(pair(branch, other))? => {
                    partners.insert(slot, (index, branch));
                }
                _ => missing.push(branch),
            }
        }
        if !self.pass.is_trial {
            for (slot, other) in rotated(offered, 0) {
                partners.get(&slot).map_or(Ok(()), |it| self.require_views(pair(it.1, other)))?;
            }
        }
        Ok(missing)
    }

    /// Gives `first` a partner, and moves other branches to other partners if necessary (Kuhn).
    fn augment(
        &mut self,
        first: (usize, View),
        offered: &[View],
        partners: &mut BTreeMap<usize, (usize, View)>,
        pair: fn(View, View) -> Both<View>,
    ) -> Result<bool, OutOfSteps> {
        // For each reached slot: the branch that can take it, and the slot that it would leave.
        let mut takers = BTreeMap::new();
        let mut pending = VecDeque::from([(first, None)]);
        while let Some((branch, left)) = pending.pop_front() {
            for (slot, other) in rotated(offered, branch.0) {
                self.steps.take(1)?;
                if takers.contains_key(&slot) || !self.try_views(pair(branch.1, other))? {
                    continue;
                }
                takers.insert(slot, (branch, left));
                if let Some(&holder) = partners.get(&slot) {
                    pending.push_back((holder, Some(slot)));
                    continue;
                }
                let mut free = Some(slot);
                while let Some((slot, &(taker, left))) = free.and_then(|it| takers.get_key_value(&it)) {
                    partners.insert(*slot, taker);
                    free = left;
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Describes a branch that only one side has.
    fn unmatched(
        &self,
        nodes: Both<&'a Node>,
        code: &str,
        branch: Both<Option<View>>,
        what: &str,
    ) -> Difference {
        let describe = |graph: &Graph, view: View| match view.part {
            Part::Keywords(types) if types != graph[view.id].types() => types.to_json().to_string(),
            Part::AnyOf => "anyOf".to_owned(),
            Part::OneOf => "oneOf".to_owned(),
            _ => summary(&graph[view.id]),
        };
        let forms = Both {
            reader: branch.reader.map(|it| describe(self.graphs.reader, it)),
            writer: branch.writer.map(|it| describe(self.graphs.writer, it)),
        };
        let path_of = |graph: &Graph, view: Option<View>| view.map(|it| graph[it.id].path.clone());
        let paths = Both {
            reader: path_of(self.graphs.reader, branch.reader),
            writer: path_of(self.graphs.writer, branch.writer),
        };
        let form = forms.reader.as_ref().or(forms.writer.as_ref()).map_or("", String::as_str);
        let (path, fix) = match self.old_and_new(paths) {
            (_, Some(new)) => (new, format!("remove the branch {form}")),
            (old, None) => {
                let old = old.unwrap_or_default();
                (
                    self.new_path(nodes).to_owned(),
                    format!("keep the branch {form} that the old schema has at {old}"),
                )
            }
        };
        Difference { code: code.to_owned(), path, forms, reason: self.refuses(what), fix }
    }

    /// A value that also matches an added branch of `oneOf` is no longer valid.
    fn warn_about_overlap(&mut self, nodes: Both<&'a Node>, branches: &[View]) -> Result<(), OutOfSteps> {
        // The pairs of many branches would use up the steps of a compatible change.
        if !self.wants_warnings() || branches.len() > 100 {
            return Ok(());
        }
        let graph = self.graphs.reader;
        for (index, first) in branches.iter().map(|it| &graph[it.id]).enumerate() {
            for second in branches.iter().skip(index + 1).map(|it| &graph[it.id]) {
                if !self.are_disjoint(first, second)? {
                    self.warn(|it| Difference {
                        code: "ONE_OF_OVERLAPS".to_owned(),
                        path: format!("{}/oneOf", it.new_path(nodes)),
                        forms: Both { reader: None, writer: None },
                        reason: it
                            .refuses(&format!("values that match both {} and {}", first.path, second.path)),
                        fix: if it.reader_is_new() {
                            "use \"anyOf\" instead of \"oneOf\""
                        } else {
                            "keep all branches"
                        }
                        .to_owned(),
                    });
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Whether two nodes of the reader differ in their type, their values, or a required property.
    fn are_disjoint(&mut self, first: &Node, second: &Node) -> Result<bool, OutOfSteps> {
        let graph = self.graphs.reader;
        let mut candidates = vec![(first, second)];
        self.steps.take(1 + first.names_steps + second.names_steps)?;
        for (one, other) in
            [(first, second), (second, first)].into_iter().filter(|it| it.0.types() == Types::OBJECT)
        {
            for name in &one.required {
                let theirs = other.properties.get(name).copied();
                let others =
                    other.subschema("additionalProperties").filter(|_| other.pattern_properties.is_empty());
                let schemas = one.properties.get(name).zip(theirs.or(others));
                candidates.extend(schemas.map(|(&a, b)| (graph.resolved(a), graph.resolved(b))));
            }
        }
        for (one, other) in candidates {
            self.steps.take(1 + 16 * one.values_steps)?;
            let values = one.values.as_ref().zip(other.values.as_ref());
            if !one.types().overlaps(other.types())
                || values.is_some_and(|(a, b)| !a.keys().any(|it| b.contains_key(it)))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the branches with their indexes, from `start`. Most branches keep their position.
fn rotated(branches: &[View], start: usize) -> impl Iterator<Item = (usize, View)> {
    let (before, after) = branches.split_at(start.min(branches.len()));
    (before.len()..).zip(after.iter().copied()).chain(before.iter().copied().enumerate())
}
