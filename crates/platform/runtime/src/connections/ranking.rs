//! [`Ranking`]: selects the connection that makes room for a new one, in logarithmic time.

use std::collections::{BTreeMap, BTreeSet};

use common::pool::{Class, Owner};

/// Above this fraction (1/n) of the connections, those without permissions are closed first. A
/// client with many addresses could otherwise displace an application with many connections.
const GUEST_FRACTION: usize = 4;

/// The kind of client on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Standing {
    /// It has sent no request yet.
    Silent,
    /// It has no permission, or has not completed its login.
    Guest,
    Client,
    Follower,
}

impl Standing {
    pub(super) fn of(class: Class) -> Self {
        match class {
            Class::Guest => Self::Guest,
            Class::Ordinary | Class::Administrator => Self::Client,
            Class::Replication => Self::Follower,
        }
    }
}

/// Connections that count together. Silent connections therefore do not displace the working ones
/// of their address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Holder {
    pub(super) standing: Standing,
    pub(super) owner: Owner,
}

/// A set of connections, identified by their tickets.
#[derive(Debug, Default)]
pub(super) struct Ranking {
    guests: Holders,
    clients: Holders,
    followers: Holders,
}

#[derive(Debug, Default)]
struct Holders {
    len: usize,
    tickets: BTreeMap<Holder, BTreeSet<u64>>,
    /// The number of connections of each holder, and the complement of its lowest ticket. The last
    /// entry is the largest holder, or of several the one with the idlest connection.
    sizes: BTreeSet<(usize, u64)>,
}

impl Ranking {
    pub(super) fn len(&self) -> usize {
        self.guests.len + self.clients.len + self.followers.len
    }

    /// Returns the number of connections of the largest holder.
    pub(super) fn largest_len(&self) -> usize {
        let largest = self.guests.sizes.last().max(self.clients.sizes.last());
        largest.max(self.followers.sizes.last()).map_or(0, |(len, _)| *len)
    }

    /// Returns the idlest connection of the largest holder. Followers come last.
    pub(super) fn next_to_close(&self) -> Option<u64> {
        let guest = self.guests.sizes.last();
        let client = self.clients.sizes.last();
        let has_many_guests = self.guests.len > (self.len() / GUEST_FRACTION).max(1);
        let largest = if has_many_guests { guest } else { guest.max(client) };
        largest.or_else(|| self.followers.sizes.last()).map(|(_, complement)| !complement)
    }

    pub(super) fn insert(&mut self, holder: &Holder, ticket: u64) {
        self.holders(holder).change(holder, |tickets| tickets.insert(ticket));
    }

    pub(super) fn remove(&mut self, holder: &Holder, ticket: u64) {
        self.holders(holder).change(holder, |tickets| tickets.remove(&ticket));
    }

    fn holders(&mut self, holder: &Holder) -> &mut Holders {
        match holder.standing {
            Standing::Silent | Standing::Guest => &mut self.guests,
            Standing::Client => &mut self.clients,
            Standing::Follower => &mut self.followers,
        }
    }
}

impl Holders {
    fn change(&mut self, holder: &Holder, change: impl FnOnce(&mut BTreeSet<u64>) -> bool) {
        let size = |tickets: &BTreeSet<u64>| tickets.first().map(|lowest| (tickets.len(), !lowest));
        let tickets = self.tickets.entry(holder.clone()).or_default();
        if let Some(before) = size(tickets) {
            self.len -= before.0;
            self.sizes.remove(&before);
        }
        change(tickets);
        if let Some(after) = size(tickets) {
            self.len += after.0;
            self.sizes.insert(after);
        } else {
            self.tickets.remove(holder);
        }
    }
}
