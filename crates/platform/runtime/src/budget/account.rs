//! [`Budget`], [`Account`] and [`Reservation`]: the handles through which memory is reserved.

use std::{
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::sync::oneshot;

use super::{
    Class, Owner,
    ledger::{Amounts, Ledger, Part, SHORTAGE_TIMEOUT, SMALL_BYTES, Ticket},
};
use crate::lock::abort_if_poisoned;

/// A pool of memory. Clones share it.
#[derive(Debug, Clone)]
pub struct Budget {
    pub(super) name: &'static str,
    ledger: Arc<Mutex<Ledger>>,
}

impl Budget {
    /// A reservation that waits this long signals a shortage; see [`Account::causes_shortage`].
    pub const SHORTAGE_TIMEOUT: Duration = SHORTAGE_TIMEOUT;

    /// Creates a budget. `name` is the label `pool` of its metrics. Take `bytes_max` from a
    /// [`MemoryShare`](crate::memory::MemoryShare).
    pub fn new(name: &'static str, bytes_max: usize) -> Self {
        Self { name, ledger: Arc::new(Mutex::new(Ledger::new(bytes_max))) }
    }

    /// Opens an account, typically for one connection. All accounts of an owner have one share.
    pub fn account(&self, owner: Owner, class: Class) -> Account {
        Account(Arc::new(AccountState { budget: self.clone(), owner, class, held: AtomicUsize::new(0) }))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Ledger> {
        abort_if_poisoned(self.ledger.lock())
    }
}

/// A client's access to a budget. Clones share it.
#[derive(Debug, Clone)]
pub struct Account(Arc<AccountState>);

#[derive(Debug)]
struct AccountState {
    budget: Budget,
    owner: Owner,
    class: Class,
    held: AtomicUsize,
}

impl Account {
    /// Waits until `bytes` are available. The caller must not hold a reservation of this budget,
    /// because two such callers could wait for each other. Cancel safe.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        let mut reservation = Reservation::default();
        if let Some(mut queued) = self.reserve_or_enqueue(&mut reservation, bytes)
            // The ledger keeps the sender until it grants the reservation.
            && let Ok(part) = (&mut queued.granted).await
        {
            reservation.record(self, part, bytes);
        }
        reservation
    }

    fn reserve_or_enqueue(
        &self,
        reservation: &mut Reservation,
        bytes: usize,
    ) -> Option<QueuedReservation<'_>> {
        if bytes == 0 {
            return None;
        }
        let mut ledger = self.0.budget.lock();
        if self.grow(&mut ledger, reservation, bytes) {
            return None;
        }
        let (ticket, granted) = ledger.enqueue(&self.0.owner, self.0.class, bytes);
        Some(QueuedReservation { account: self, bytes, ticket, granted })
    }

    /// Grows a reservation to at least `total_bytes`. Returns `false` and changes nothing if the
    /// memory is not available now. The reservation must be empty or belong to this account.
    #[must_use]
    pub fn try_grow(&self, reservation: &mut Reservation, total_bytes: usize) -> bool {
        total_bytes <= reservation.bytes() || self.grow(&mut self.0.budget.lock(), reservation, total_bytes)
    }

    fn grow(&self, ledger: &mut Ledger, reservation: &mut Reservation, total_bytes: usize) -> bool {
        let bytes = total_bytes.saturating_sub(reservation.bytes());
        let Some(part) = ledger.usage.find(&self.0.owner, self.0.class, bytes, total_bytes) else {
            return false;
        };
        ledger.usage.charge(&self.0.owner, part, bytes);
        reservation.record(self, part, bytes);
        true
    }

    /// Returns how many of `wanted_bytes` a response of variable size should use. The result
    /// shrinks with the owner's remaining share, which leaves room for its other clients.
    pub fn offer(&self, wanted_bytes: usize) -> usize {
        let room = self.0.budget.lock().usage.room(&self.0.owner, self.0.class);
        wanted_bytes.min((room / 4).max(SMALL_BYTES))
    }

    /// Returns the size of this account's reservations, in bytes.
    pub fn held_bytes(&self) -> usize {
        self.0.held.load(Ordering::Relaxed)
    }

    /// Whether a reservation has waited for [`Budget::SHORTAGE_TIMEOUT`] because of this owner.
    /// Work that holds memory without making progress must then end.
    pub fn causes_shortage(&self) -> bool {
        self.0.budget.lock().causes_shortage(&self.0.owner, self.0.class)
    }
}

/// A reservation in a queue. Dropping it returns memory that was granted but not received.
struct QueuedReservation<'a> {
    account: &'a Account,
    bytes: usize,
    ticket: Ticket,
    granted: oneshot::Receiver<Part>,
}

impl Drop for QueuedReservation<'_> {
    fn drop(&mut self) {
        let mut ledger = self.account.0.budget.lock();
        match self.granted.try_recv() {
            Ok(part) => ledger.release(&self.account.0.owner, part, self.bytes),
            Err(_) => ledger.cancel(self.ticket),
        }
    }
}

/// Reserved memory. It returns to the budget when this is dropped.
#[derive(Debug, Default)]
pub struct Reservation {
    account: Option<Account>,
    amounts: Amounts,
}

impl Reservation {
    /// Returns the number of reserved bytes.
    pub fn bytes(&self) -> usize {
        self.amounts.total()
    }

    /// Adds another reservation of the same account.
    pub fn merge(&mut self, mut other: Self) {
        let Some(account) = other.account.take() else { return };
        self.account = Some(account);
        for part in Part::ALL {
            self.amounts.add(part, other.amounts.get(part));
        }
    }

    /// Releases all memory above `bytes`, starting with the reserves.
    pub fn shrink_to(&mut self, bytes: usize) {
        let Some(Account(account)) = &self.account else { return };
        let mut surplus = self.amounts.total().saturating_sub(bytes);
        for part in Part::ALL.into_iter().rev() {
            let released = surplus.min(self.amounts.get(part));
            if released > 0 {
                surplus -= released;
                self.amounts.remove(part, released);
                account.held.fetch_sub(released, Ordering::Relaxed);
                account.budget.lock().release(&account.owner, part, released);
            }
        }
    }

    fn record(&mut self, account: &Account, part: Part, bytes: usize) {
        self.account.get_or_insert_with(|| account.clone());
        self.amounts.add(part, bytes);
        account.0.held.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
