//! The state of a budget: the bytes that each owner holds, and the reservations that wait.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use common::pool::{PoolUsage, fair_room};
use tokio::{sync::oneshot, time::Instant};

use super::{Class, Owner};

/// The largest reservation that can use the reserve for small ones, in bytes.
pub(super) const SMALL_BYTES: usize = 64 << 10;

/// A reservation that waits this long signals a shortage.
pub(super) const SHORTAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// A part of a budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Common,
    Small,
    Guests,
    Administrators,
    Replication,
    /// Holds the one reservation that exceeds the budget.
    Overflow,
}

impl Part {
    /// All parts, in the order in which they are used.
    pub(super) const ALL: [Self; 6] =
        [Self::Common, Self::Small, Self::Guests, Self::Administrators, Self::Replication, Self::Overflow];

    fn sixteenths(self) -> usize {
        match self {
            Self::Common => 11,
            Self::Replication => 2,
            Self::Small | Self::Guests | Self::Administrators => 1,
            Self::Overflow => 0,
        }
    }

    fn is_open_to(self, class: Class, total_bytes: usize) -> bool {
        match self {
            Self::Common | Self::Overflow => class != Class::Guest,
            Self::Small => class != Class::Guest && total_bytes <= SMALL_BYTES,
            Self::Guests => class == Class::Guest,
            Self::Administrators => class == Class::Administrator,
            Self::Replication => class == Class::Replication,
        }
    }

    /// Whether the empty part accepts a reservation of any size. Guests have no other part, and
    /// followers must never wait for clients.
    fn stretches(self) -> bool {
        matches!(self, Self::Guests | Self::Replication | Self::Overflow)
    }
}

/// A number of bytes for each part.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Amounts([usize; Part::ALL.len()]);

impl Amounts {
    pub(super) fn get(&self, part: Part) -> usize {
        self.0.get(part as usize).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, part: Part, bytes: usize) {
        if let Some(amount) = self.0.get_mut(part as usize) {
            *amount = amount.saturating_add(bytes);
        }
    }

    pub(super) fn remove(&mut self, part: Part, bytes: usize) {
        if let Some(amount) = self.0.get_mut(part as usize) {
            *amount = amount.saturating_sub(bytes);
        }
    }

    pub(super) fn total(&self) -> usize {
        self.0.iter().sum()
    }
}

/// A position in a queue. Reservations of a similar size are granted in order, but a large one
/// does not block small ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket {
    size_log2: u32,
    number: u64,
}

#[derive(Debug)]
struct Waiter {
    bytes: usize,
    since: Instant,
    granted: oneshot::Sender<Part>,
}

/// The waiting reservations of one owner.
#[derive(Debug)]
struct OwnerQueue {
    owner: Owner,
    class: Class,
    waiters: BTreeMap<Ticket, Waiter>,
}

impl OwnerQueue {
    fn oldest(&self) -> Option<(&Ticket, &Waiter)> {
        let next_size = |(ticket, _): &(&Ticket, &Waiter)| {
            self.waiters.range(Ticket { size_log2: ticket.size_log2 + 1, number: 0 }..).next()
        };
        std::iter::successors(self.waiters.first_key_value(), next_size).min_by_key(|(it, _)| it.number)
    }
}

/// The bytes in use.
#[derive(Debug)]
pub(super) struct Usage {
    pub(super) bytes_max: usize,
    pub(super) used: Amounts,
    /// Contains only owners that hold memory.
    pub(super) owners: BTreeMap<Owner, Amounts>,
}

impl Usage {
    fn held(&self, owner: &Owner) -> Amounts {
        self.owners.get(owner).copied().unwrap_or_default()
    }

    fn room_in(&self, part: Part, held: &Amounts) -> usize {
        let free = (self.bytes_max / 16 * part.sixteenths()).saturating_sub(self.used.get(part));
        fair_room(free, held.get(part))
    }

    /// Returns the size of the largest reservation that fits into the owner's share.
    pub(super) fn room(&self, owner: &Owner, class: Class) -> usize {
        let held = self.held(owner);
        let parts = Part::ALL.into_iter().filter(|part| part.is_open_to(class, usize::MAX));
        parts.map(|part| self.room_in(part, &held)).max().unwrap_or(0)
    }

    /// Returns a part with room for `bytes` more of a reservation that then has `total_bytes`.
    pub(super) fn find(&self, owner: &Owner, class: Class, bytes: usize, total_bytes: usize) -> Option<Part> {
        let held = self.held(owner);
        let mut parts = Part::ALL.into_iter().filter(|part| part.is_open_to(class, total_bytes));
        parts.find(|&part| {
            bytes <= self.room_in(part, &held) || (part.stretches() && self.used.get(part) == 0)
        })
    }

    pub(super) fn charge(&mut self, owner: &Owner, part: Part, bytes: usize) {
        self.used.add(part, bytes);
        self.owners.entry(owner.clone()).or_default().add(part, bytes);
    }

    fn refund(&mut self, owner: &Owner, part: Part, bytes: usize) {
        self.used.remove(part, bytes);
        let Some(held) = self.owners.get_mut(owner) else { return };
        held.remove(part, bytes);
        if held.total() == 0 {
            self.owners.remove(owner);
        }
    }

    /// Grants a waiting reservation if it fits.
    fn grant(&mut self, queue: &mut OwnerQueue, ticket: Ticket) -> Option<Part> {
        let bytes = queue.waiters.get(&ticket)?.bytes;
        let part = self.find(&queue.owner, queue.class, bytes, bytes)?;
        if queue.waiters.remove(&ticket)?.granted.send(part).is_ok() {
            self.charge(&queue.owner, part, bytes);
        }
        Some(part)
    }
}

/// The state of a budget.
#[derive(Debug)]
pub(super) struct Ledger {
    pub(super) usage: Usage,
    /// In the order in which owners get [`Part::Overflow`]. No queue is empty.
    queues: VecDeque<OwnerQueue>,
    /// The number of reservations that have had to wait.
    pub(super) waits: u64,
}

impl Ledger {
    pub(super) fn new(bytes_max: usize) -> Self {
        let usage = Usage { bytes_max, used: Amounts::default(), owners: BTreeMap::new() };
        Self { usage, queues: VecDeque::new(), waits: 0 }
    }

    pub(super) fn waiter_count(&self) -> usize {
        self.queues.iter().map(|queue| queue.waiters.len()).sum()
    }

    pub(super) fn pool_usage(&self) -> PoolUsage {
        PoolUsage {
            bytes: self.usage.used.total(),
            max_bytes: self.usage.bytes_max,
            largest_share_bytes: self.usage.owners.values().map(Amounts::total).max().unwrap_or(0),
            waiting: self.waiter_count(),
            waits: self.waits,
            refusals: 0,
        }
    }

    /// Queues a reservation that does not fit. The receiver gets the part that was charged.
    pub(super) fn enqueue(
        &mut self,
        owner: &Owner,
        class: Class,
        bytes: usize,
    ) -> (Ticket, oneshot::Receiver<Part>) {
        self.waits += 1;
        // Rounded up, so that a size class is either small or not.
        let size_log2 = usize::BITS - bytes.saturating_sub(1).leading_zeros();
        let ticket = Ticket { size_log2, number: self.waits };
        let (granted, receiver) = oneshot::channel();
        let waiter = Waiter { bytes, since: Instant::now(), granted };
        if let Some(queue) = self.queues.iter_mut().find(|it| it.owner == *owner && it.class == class) {
            queue.waiters.insert(ticket, waiter);
        } else {
            self.queues.push_back(OwnerQueue {
                owner: owner.clone(),
                class,
                waiters: [(ticket, waiter)].into(),
            });
        }
        (ticket, receiver)
    }

    pub(super) fn cancel(&mut self, ticket: Ticket) {
        if self.queues.iter_mut().any(|queue| queue.waiters.remove(&ticket).is_some()) {
            self.grant_waiters();
        }
    }

    pub(super) fn release(&mut self, owner: &Owner, part: Part, bytes: usize) {
        self.usage.refund(owner, part, bytes);
        if !self.queues.is_empty() {
            self.grant_waiters();
        }
    }

    fn grant_waiters(&mut self) {
        let mut overflowed = None;
        for (index, queue) in self.queues.iter_mut().enumerate() {
            loop {
                let candidates = [queue.oldest(), queue.waiters.first_key_value()];
                let mut tickets = candidates.map(|it| it.map(|(ticket, _)| *ticket)).into_iter().flatten();
                match tickets.find_map(|ticket| self.usage.grant(queue, ticket)) {
                    Some(Part::Overflow) => overflowed = Some(index),
                    Some(_) => {}
                    None => break,
                }
            }
        }
        if let Some(served) = overflowed.and_then(|index| self.queues.remove(index)) {
            self.queues.push_back(served);
        }
        self.queues.retain(|queue| !queue.waiters.is_empty());
    }

    /// Whether the memory of `owner` keeps a reservation waiting for [`SHORTAGE_TIMEOUT`]. An owner
    /// that waits because of its own usage cannot take memory from a more modest one.
    pub(super) fn causes_shortage(&self, owner: &Owner, class: Class) -> bool {
        let usage = &self.usage;
        let held = usage.held(owner);
        let is_above_average = held.total() >= usage.used.total() / usage.owners.len().max(1);
        let is_large = is_above_average || class == Class::Guest || held.get(Part::Overflow) > 0;
        self.queues.iter().any(|queue| {
            let is_cause = queue.owner == *owner
                || (is_large
                    && class != Class::Replication
                    && held.total() > usage.held(&queue.owner).total());
            is_cause
                && (queue.class == Class::Guest) == (class == Class::Guest)
                && queue.oldest().is_some_and(|(_, waiter)| waiter.since.elapsed() >= SHORTAGE_TIMEOUT)
        })
    }
}
