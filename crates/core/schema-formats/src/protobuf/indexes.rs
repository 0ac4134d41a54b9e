//! The message indexes, with which a record names its message.
//!
//! Clients disagree about map entries. The stored text decides, as for Java. If that leads to an
//! entry or to nothing, the numbering of `protoc` is tried, which Go uses for a text with `map<>`.
//! The last attempt counts no entries at all, as JavaScript does.

use prost_reflect::{FileDescriptor, MessageDescriptor};

use super::{
    link::Linked,
    model::{MessageId, Model},
};
use crate::InvalidPayload;

const NUMBERINGS: usize = 3;

/// The messages of a file or of a message, without map entries.
#[derive(Debug)]
pub(super) struct MessageTree(Vec<Node>);

#[derive(Debug)]
struct Node {
    /// The index in each numbering. Each one grows from node to node.
    indexes: [usize; NUMBERINGS],
    message: MessageId,
    nested: MessageTree,
}

impl MessageTree {
    pub(super) fn of(linked: &Linked, model: &Model) -> Self {
        Self::of_messages(linked.file.messages().collect(), linked, model)
    }

    fn of_messages(messages: Vec<MessageDescriptor>, linked: &Linked, model: &Model) -> Self {
        let declared = messages.into_iter().enumerate().filter(|(_, message)| !message.is_map_entry());
        let nodes = declared.enumerate().filter_map(|(without_entries, (stored, message))| {
            let protoc = linked.protoc_indexes.get(message.full_name()).copied().unwrap_or(stored);
            Some(Node {
                indexes: [stored, protoc, without_entries],
                message: model.message_id(message.full_name())?,
                nested: Self::of_messages(message.child_messages().collect(), linked, model),
            })
        });
        Self(nodes.collect())
    }

    /// No indexes mean the first message.
    pub(super) fn find(&self, indexes: &[usize]) -> Option<MessageId> {
        let indexes = if indexes.is_empty() { &[0] } else { indexes };
        (0..NUMBERINGS).find_map(|numbering| self.find_in(numbering, indexes))
    }

    fn find_in(&self, numbering: usize, indexes: &[usize]) -> Option<MessageId> {
        let (index, rest) = indexes.split_first()?;
        let position = self.0.binary_search_by_key(&Some(index), |node| node.indexes.get(numbering)).ok()?;
        let node = self.0.get(position)?;
        if rest.is_empty() { Some(node.message) } else { node.nested.find_in(numbering, rest) }
    }

    /// Finds a message by its full name, by its name in the package, or by a unique short name.
    pub(super) fn indexes_of(&self, name: &str, model: &Model) -> Result<Vec<usize>, InvalidPayload> {
        let mut all = Vec::new();
        self.list(&[], &mut all);
        let name = name.trim_start_matches('.');
        let exact = |id| model.message(id).full_name == name || model.message(id).local_name() == name;
        let short = |id| model.message(id).full_name.rsplit('.').next() == Some(name);
        let has_exact = all.iter().any(|(id, _)| exact(*id));
        let found: Vec<_> =
            all.iter().filter(|(id, _)| if has_exact { exact(*id) } else { short(*id) }).collect();
        let (problem, choices) = match found.as_slice() {
            [(_, indexes)] => return Ok(indexes.clone()),
            [] => ("no message", all.iter().collect()),
            _ => ("several messages", found),
        };
        let names: Vec<_> =
            choices.iter().take(20).map(|(id, _)| model.message(*id).full_name.as_str()).collect();
        Err(InvalidPayload::whole(format!(
            "the schema has {problem} `{name}`; use one of {}",
            names.join(", ")
        )))
    }

    fn list(&self, prefix: &[usize], all: &mut Vec<(MessageId, Vec<usize>)>) {
        for Node { indexes: [stored, ..], message, nested } in &self.0 {
            let indexes = [prefix, &[*stored]].concat();
            all.push((*message, indexes.clone()));
            nested.list(&indexes, all);
        }
    }
}

/// Returns the full names of all messages of a file, in an order that determines their indexes.
pub(super) fn declared_names(file: &FileDescriptor) -> Vec<String> {
    let mut pending: Vec<_> = file.messages().collect();
    let mut names = Vec::new();
    while let Some(message) = pending.pop() {
        names.push(message.full_name().to_owned());
        pending.extend(message.child_messages());
    }
    names
}
