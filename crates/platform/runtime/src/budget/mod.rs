//! [`Budget`]: a pool of memory that clients share without hurting each other.
//!
//! A client opens an [`Account`] and takes [`Reservation`]s from it. The rules are:
//!
//! - Each [`Owner`] gets a fair share, see [`common::pool`].
//! - Small reservations and some [`Class`]es of clients have reserves that others cannot use.
//! - One reservation at a time can exceed the budget. Owners take turns, so a reservation of any
//!   size is eventually granted.
//! - A reservation grows only without waiting. To wait for more, drop it and reserve the total.
//!   Work that needs several budgets must always wait for them in the same order.

mod account;
mod collector;
mod keyed_semaphore;
mod ledger;
mod long_work;
#[cfg(test)]
mod tests;
mod turns;
mod weak_map;

pub use account::{Account, Budget, Reservation};
pub use collector::PoolCollector;
pub use common::pool::{Class, Owner};
pub use keyed_semaphore::KeyedSemaphore;
pub use long_work::{LongWork, OwnerThread};
pub use turns::{Turn, Turns};
