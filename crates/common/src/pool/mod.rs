//! Fair shares of the memory that clients have in common.
//!
//! An [`Owner`] can hold three times as much as remains free. A single owner can therefore use
//! three quarters, and busy owners converge to equal shares (Choudhury and Hahne, "Dynamic queue
//! length thresholds for shared-memory packet switches", 1998).
//!
//! | type | use |
//! |---|---|
//! | [`Shares`] | state with one writer, such as that of the controllers |
//! | [`Pool`], [`Charge`] | state of several tasks, such as sessions and groups |
//! | `runtime::budget` | memory of requests, which wait for it instead of being refused |

mod charge;
mod charges;
mod owner;
mod shares;

pub use charge::{Charge, Pool};
pub use charges::Charges;
pub use owner::{BACKUP_CLIENT_ID, Class, InvalidOwner, MIRROR_CLIENT_IDS, Owner, Requester};
pub use shares::{PoolUsage, Shares, fair_room, usable_bytes};
