//! The message indexes, with which a record names its message.
//!
//! As for Java, an index is the position among the messages that the stored text declares. Go also
//! counts the entries of `map<>`, and JavaScript counts no entries, not even declared ones. Their
//! indexes are accepted if they lead to no message of the text, and can mean only one.

use prost_reflect::{MessageDescriptor, prost_types::FileDescriptorProto};

use super::{
    aliases,
    link::{Linked, SERIALIZED_NAME},
    model::{MessageId, Model},
};
use crate::InvalidPayload;

/// The text whose messages the indexes count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Numbering {
    AsDeclared,
    /// Normalization removes the declared map entries.
    Normalized,
}

impl Numbering {
    /// Adds the index to each message of a scope. That of a map entry has no meaning.
    pub(super) fn enumerate(
        self,
        messages: impl Iterator<Item = MessageDescriptor>,
    ) -> impl Iterator<Item = (usize, MessageDescriptor)> {
        let mut next = 0;
        messages.map(move |message| {
            let index = next;
            next += usize::from(self == Self::AsDeclared || !message.is_map_entry());
            (index, message)
        })
    }
}

/// When the client that sent a schema counts its declared map entries in the indexes of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CountsEntries {
    /// JavaScript. Also any client if no entry precedes a message.
    Never,
    /// Java.
    UnlessItNormalizes,
    /// Python and .NET.
    Always,
}

impl CountsEntries {
    /// `descriptor` returns `None` for a text. Only JavaScript's descriptors have all JSON names,
    /// and only Java's have no file name.
    pub(super) fn of(linked: &Linked, descriptor: impl FnOnce() -> Option<FileDescriptorProto>) -> Self {
        let mut pending: Vec<_> = linked.file.messages().collect();
        while let Some(message) = pending.pop() {
            if !message.child_messages().map(|nested| nested.is_map_entry()).is_sorted() {
                let Some(file) = descriptor() else { return Self::UnlessItNormalizes };
                let mut messages = Vec::from_iter(&file.message_type);
                messages.extend(file.message_type.iter().flat_map(|it| &it.nested_type));
                return match messages.iter().flat_map(|it| &it.field).all(|it| it.json_name.is_some()) {
                    _ if file.name() == SERIALIZED_NAME => Self::UnlessItNormalizes,
                    true => Self::Never,
                    false => Self::Always,
                };
            }
            pending.extend(message.child_messages());
        }
        Self::Never
    }
}

/// The messages of a file or of a message that a record can have.
#[derive(Debug)]
pub(super) struct MessageTree {
    /// Ordered by their indexes.
    nodes: Vec<Node>,
    /// The number of map entries.
    hidden: usize,
}

#[derive(Debug)]
struct Node {
    index: usize,
    message: MessageId,
    nested: MessageTree,
}

impl MessageTree {
    pub(super) fn of(linked: &Linked, numbering: Numbering, model: &Model) -> Self {
        let Linked { file, header, .. } = linked;
        // A file that only exports another one stands for that file.
        let exported = match (header.dependency.as_slice(), header.public_dependency.as_slice()) {
            ([name], [_]) if file.messages().len() == 0 => file.parent_pool().get_file_by_name(name),
            _ => None,
        };
        Self::of_messages(exported.as_ref().unwrap_or(file).messages().collect(), numbering, model)
    }

    fn of_messages(messages: Vec<MessageDescriptor>, numbering: Numbering, model: &Model) -> Self {
        let count = messages.len();
        let declared = numbering.enumerate(messages.into_iter()).filter(|(_, it)| !it.is_map_entry());
        let nodes = declared.filter_map(|(index, message)| {
            let nested = Self::of_messages(message.child_messages().collect(), numbering, model);
            Some(Node { index, message: model.message_id(&aliases::original(message.full_name()))?, nested })
        });
        let nodes: Vec<_> = nodes.collect();
        Self { hidden: count - nodes.len(), nodes }
    }

    /// No indexes mean the first message.
    pub(super) fn find(&self, indexes: &[usize]) -> Option<MessageId> {
        let (first, rest) = indexes.split_first().unwrap_or((&0, &[]));
        let follow = |node: fn(&Self, usize) -> Option<&Node>| {
            rest.iter().try_fold(node(self, *first)?, |parent, index| node(&parent.nested, *index))
        };
        follow(Self::node).or_else(|| follow(|tree, index| tree.nodes.get(index))).map(|node| node.message)
    }

    fn node(&self, index: usize) -> Option<&Node> {
        if let Ok(position) = self.nodes.binary_search_by_key(&index, |node| node.index) {
            return self.nodes.get(position);
        }
        let last = self.nodes.last().filter(|last| last.index < self.nodes.len())?;
        // The text does not show where the maps were in the original file.
        let highest = last.index + self.hidden;
        (index == highest || (index < highest && self.nodes.len() == 1)).then_some(last)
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
        for Node { index, message, nested } in &self.nodes {
            let indexes = [prefix, &[*index]].concat();
            all.push((*message, indexes.clone()));
            nested.list(&indexes, all);
        }
    }
}
