//! The work that `dmq` does for each record. Start with `OVERVIEW.md` in this crate.
//!
//! | command | modules, in the order in which a record passes them |
//! |---|---|
//! | `produce` | [`sender`] runs `lines`, [`input`], [`encoder`], [`placement`], [`deliveries`] |
//! | `consume` | [`schemas`], [`output`], `decoded`, `notes`, [`filter`], `format`, [`tail`] |
//! | `topic copy` | [`schemas`], then [`copier`] runs [`filter`], [`placement`], [`ledger`] |

pub mod copier;
mod decoded;
pub mod deliveries;
pub mod encoder;
pub mod filter;
pub mod format;
pub mod input;
pub mod ledger;
mod lines;
mod notes;
pub mod output;
pub mod placement;
pub mod schemas;
pub mod send_error;
pub mod sender;
pub mod tail;

pub use decoded::describe_schema;

/// Maximum size of a record, in bytes. The topic decides whether it accepts a large one.
pub const RECORD_BYTES_MAX: usize = 32 << 20;
