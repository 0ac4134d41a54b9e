//! Dead letters (KIP-1191): records that a share group does not deliver again are copied to a topic
//! before they are archived.
//!
//! - [`topics`]: a group's dead letter topic, which the broker can create.
//! - [`owners`]: the users whose permissions and quotas apply. [`permissions`] finds them.
//! - [`holds`]: keeps records in the log while they can become dead letters.
//! - [`source`]: reads the record that a dead letter copies.
//! - [`letter`]: the content of a dead letter.
//! - [`writer`]: writes the dead letters of a partition until all of them are committed.
//! - [`pending`]: protects unwritten dead letters from resets and deletions.
//! - [`recovery`]: lets the next leader continue, even if no consumer fetches.
//! - [`queue`]: reads the topic, and parses each record as a [`stored_letter`].
//! - [`redrive`]: sends dead letters back. [`redrive_marks`] keep them from being sent twice.

mod holds;
mod letter;
mod owners;
mod pending;
mod permissions;
mod queue;
mod recovery;
mod redrive;
mod redrive_marks;
mod source;
mod stored_letter;
mod topics;
mod writer;

pub use letter::DeadLetterOrigin;
pub use owners::OwnerRules;
pub use queue::DeadLetterReader;
pub use redrive::{MarkStore, Redrive, RedriveOutcome};
pub(crate) use topics::topic_name;
pub use topics::{DeadLetterTopics, reserved_topic_configs};
