//! [`Budget`]: a pool of memory that clients share without hurting each other.
//!
//! A client opens an [`Account`] and takes [`Reservation`]s from it. The rules are:
//!
//! - An [`Owner`] can hold three times as much as remains free. A single owner can therefore use
//!   three quarters, and busy owners converge to equal shares (Choudhury and Hahne, "Dynamic queue
//!   length thresholds for shared-memory packet switches", 1998).
//! - Small reservations and some [`Class`]es of clients have reserves that others cannot use.
//! - One reservation at a time can exceed the budget. Owners take turns, so a reservation of any
//!   size is eventually granted.
//! - A reservation grows only without waiting. To wait for more, drop it and reserve the total.
//!   Work that needs several budgets must always wait for them in the same order.

mod account;
mod collector;
mod ledger;
mod long_work;
mod memory_limit;
mod owner;
#[cfg(test)]
mod tests;

pub use account::{Account, Budget, Reservation};
pub use collector::BudgetCollector;
pub use long_work::{LongWork, OwnerThread};
pub use memory_limit::fit_to_memory_limit;
pub use owner::{Class, Owner};
