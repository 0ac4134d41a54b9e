//! [`Shape`]: the lists and names of a request.

use uuid::Uuid;

use super::OwnResources;

/// Kafka's strings have at most 32,767 bytes.
const LONG_NAME_BYTES: usize = 30_000;

/// The lists and names of a request. The item with the number 0 exists, unless names are long.
#[derive(Debug, Clone, Copy)]
pub(super) struct Shape<'a> {
    pub(super) own: &'a OwnResources,
    pub(super) items: usize,
    /// The number of partitions of each item.
    pub(super) partitions: usize,
    /// Whether all items are the same.
    pub(super) repeats: bool,
    pub(super) has_long_names: bool,
}

impl<'a> Shape<'a> {
    /// Returns the shape of a request for one existing item.
    pub(super) fn single(own: &'a OwnResources) -> Self {
        Self { own, items: 1, partitions: 1, repeats: false, has_long_names: false }
    }

    pub(super) fn fill<T: Default>(self, list: &mut Vec<T>, set: impl Fn(&mut T, usize)) {
        list.resize_with(self.items, T::default);
        for (number, item) in list.iter_mut().enumerate() {
            set(item, if self.repeats { 0 } else { number });
        }
    }

    pub(super) fn partitions<T: Default>(self, list: &mut Vec<T>, index: impl Fn(&mut T) -> &mut i32) {
        Self { items: self.partitions, ..self }.fill(list, |it, n| *index(it) = n as i32);
    }

    /// Other names contain a colon, so that no request creates topics. They have equal lengths, so
    /// that the cost of a request is linear in the number of its items.
    pub(super) fn name(self, existing: &str, number: usize) -> String {
        match number {
            _ if self.has_long_names => format!("{existing}:{number:06}{}", "x".repeat(LONG_NAME_BYTES)),
            0 => existing.to_owned(),
            _ => format!("{existing}:{number:06}"),
        }
    }

    pub(super) fn topic(self, number: usize) -> String {
        self.name(&self.own.topic, number)
    }

    pub(super) fn topic_id(self, number: usize) -> Uuid {
        Uuid::from_u128(self.own.topic_id.as_u128() ^ number as u128)
    }

    /// Each version encodes one of the two.
    pub(super) fn topic_with_id(self, number: usize) -> (String, Uuid) {
        (self.topic(number), self.topic_id(number))
    }

    pub(super) fn group_at(self, number: usize) -> String {
        self.name(&self.own.group, number)
    }

    pub(super) fn group(self) -> String {
        self.group_at(0)
    }

    pub(super) fn transaction(self) -> String {
        self.name(&self.own.transactional_id, 0)
    }
}
