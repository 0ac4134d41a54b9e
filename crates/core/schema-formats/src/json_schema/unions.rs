//! Cheaper forms of `anyOf` and `oneOf`, for validation only.
//!
//! If the branches differ in a constant property, the *tag*, a tree of ordinary `if` nodes leads an
//! object to the few branches that can have its tag. If they are only types, one node checks them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::graph::{Graph, NODE_BYTES, Node, NodeId, Types, value_key};

/// Smaller unions are cheaper without a tree.
const BRANCHES_MIN: usize = 8;
const LEAF_BRANCHES_MAX: usize = 2;

/// These bound the work and the memory for one schema. Other unions get no tree.
const TAG_VALUES_MAX: usize = 1_000;
const TAG_BYTES_MAX: usize = 128;
const CANDIDATE_TAGS_MAX: usize = 8;

/// The memory of a value in one level of a tree.
const TAG_VALUE_BYTES: usize = 256 + 4 * TAG_BYTES_MAX;

/// A branch, and the values that it allows for the tag.
type TaggedBranch = (NodeId, Vec<String>);

/// Sets [`Node::decision_tree`] where possible.
pub(super) fn add_decision_trees(graph: &mut Graph) {
    add_type_checks(graph);
    if graph.nodes.iter().all(|node| branches(node).len() < BRANCHES_MIN) {
        return;
    }
    let mut values_left = TAG_VALUES_MAX;
    // In a recursive schema, the levels of a tree would reduce the depth that a payload can have.
    for id in nodes_without_recursion(graph) {
        let Some((tag, tagged)) = find_tag(graph, branches(&graph[id]), &mut values_left) else { continue };
        let path = graph[id].path.clone();
        let is_one_of = graph[id].any_of.is_empty();
        let root = Tree { graph, tag, path, is_one_of }.add_root(&tagged);
        if let Some(node) = graph.nodes.get_mut(id) {
            node.decision_tree = Some(root);
        }
    }
}

fn add_type_checks(graph: &mut Graph) {
    let mut added = BTreeMap::new();
    for id in 0..graph.nodes.len() {
        let union = branches(&graph[id]).iter().try_fold(Types::NONE, |all, &branch| {
            let branch = graph.resolved(branch);
            (branch.is_simple() && !all.overlaps(branch.types())).then(|| all.union(branch.types()))
        });
        let Some(types) = union.filter(|_| branches(&graph[id]).len() > 1) else { continue };
        let check = *added.entry(types).or_insert_with(|| {
            graph.nodes.push(Node { types: Some(types), ..Node::default() });
            graph.nodes.len() - 1
        });
        if let Some(node) = graph.nodes.get_mut(id) {
            node.decision_tree = Some(check);
        }
    }
}

/// Returns the branches of a node that has exactly one union.
fn branches(node: &Node) -> &[NodeId] {
    match (node.any_of.as_slice(), node.one_of.as_slice()) {
        (branches, []) | ([], branches) => branches,
        _ => &[],
    }
}

/// Returns the nodes from which no cycle can be reached, in ascending order.
fn nodes_without_recursion(graph: &Graph) -> BTreeSet<NodeId> {
    let mut users = BTreeMap::<NodeId, Vec<NodeId>>::new();
    let mut waiting = BTreeMap::new();
    let mut ready = Vec::new();
    let mut finished = BTreeSet::new();
    for (id, node) in graph.nodes.iter().enumerate() {
        match node.children().inspect(|&child| users.entry(child).or_default().push(id)).count() {
            0 => ready.push(id),
            count => drop(waiting.insert(id, count)),
        }
    }
    while let Some(id) = ready.pop() {
        finished.insert(id);
        for user in users.remove(&id).unwrap_or_default() {
            if *waiting.entry(user).and_modify(|count| *count -= 1).or_default() == 0 {
                ready.push(user);
            }
        }
    }
    finished
}

/// Returns a property for which each branch allows only some strings, and no two allow the same.
fn find_tag(
    graph: &Graph,
    branches: &[NodeId],
    values_left: &mut usize,
) -> Option<(String, Vec<TaggedBranch>)> {
    let first = *branches.first().filter(|_| (BRANCHES_MIN..=*values_left).contains(&branches.len()))?;
    // Failed searches count too, because many unions can share large branches.
    *values_left -= branches.len();
    let properties = parts(graph, first).flat_map(|part| &part.properties);
    let candidates = properties.filter(|it| graph.resolved(*it.1).values.is_some()).take(CANDIDATE_TAGS_MAX);
    let values_max = branches.len() + *values_left;
    let (tag, tagged, count) = candidates.filter(|it| it.0.len() <= TAG_BYTES_MAX).find_map(|(tag, _)| {
        let mut seen = BTreeSet::new();
        let tagged = branches.iter().map(|&id| {
            let values =
                parts(graph, id).find_map(|it| graph.resolved(*it.properties.get(tag)?).values.as_ref());
            let texts = values.filter(|it| !it.is_empty())?.values().map(|value| {
                let text = value.as_str().filter(|it| it.len() <= TAG_BYTES_MAX)?;
                (seen.insert(text) && seen.len() <= values_max).then(|| text.to_owned())
            });
            Some((id, texts.collect::<Option<_>>()?))
        });
        Some((tag.clone(), tagged.collect::<Option<Vec<_>>>()?, seen.len()))
    })?;
    *values_left = values_max - count;
    Some((tag, tagged))
}

/// Returns a branch and the first members of its `allOf`, with which schemas express inheritance.
fn parts(graph: &Graph, id: NodeId) -> impl Iterator<Item = &Node> {
    let node = graph.resolved(id);
    [node].into_iter().chain(node.all_of.iter().take(4).map(|&id| graph.resolved(id)))
}

/// Adds the nodes of one tree to the graph.
struct Tree<'a> {
    graph: &'a mut Graph,
    tag: String,
    path: String,
    is_one_of: bool,
}

impl Tree<'_> {
    fn add_root(&mut self, branches: &[TaggedBranch]) -> NodeId {
        let required = BTreeSet::from([self.tag.clone()]);
        let has_tag = Node { types: Some(Types::OBJECT), required, names_steps: 2, ..Node::default() };
        // A value without the tag can match any number of branches.
        let outcomes = (self.add_level(branches), self.add_union(branches));
        self.add_test(has_tag, outcomes)
    }

    fn add_level(&mut self, branches: &[TaggedBranch]) -> NodeId {
        if branches.len() <= LEAF_BRANCHES_MAX {
            return self.add_union(branches);
        }
        let (first, second) = branches.split_at(branches.len() / 2);
        let texts: BTreeSet<String> = first.iter().flat_map(|it| it.1.iter().cloned()).collect();
        self.graph.memory_bytes += texts.len() * TAG_VALUE_BYTES;
        let values = texts.iter().map(|text| Value::from(text.as_str())).map(|it| (value_key(&it), it));
        let values_steps = texts.iter().map(|it| 1 + it.len() as u64 / 64).sum::<u64>() / 16;
        let values = self.add(Node { values: Some(values.collect()), values_steps, ..Node::default() });
        let is_first = Node { properties: [(self.tag.clone(), values)].into(), ..Node::default() };
        let outcomes = (self.add_level(first), self.add_level(second));
        self.add_test(is_first, outcomes)
    }

    fn add_union(&mut self, branches: &[TaggedBranch]) -> NodeId {
        let mut node = Node::default();
        *(if self.is_one_of { &mut node.one_of } else { &mut node.any_of }) =
            branches.iter().map(|it| it.0).collect();
        self.add(node)
    }

    fn add_test(&mut self, condition: Node, (then, otherwise): (NodeId, NodeId)) -> NodeId {
        let subschemas = [("if", self.add(condition)), ("then", then), ("else", otherwise)].into();
        self.add(Node { subschemas, ..Node::default() })
    }

    fn add(&mut self, node: Node) -> NodeId {
        self.graph.memory_bytes += NODE_BYTES + self.path.len();
        self.graph.nodes.push(Node { path: self.path.clone(), ..node });
        self.graph.nodes.len() - 1
    }
}
