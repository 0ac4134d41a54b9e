//! Identifiers of groups and members. They are cheap to clone and may contain any text that clients
//! send.

use std::{borrow::Borrow, fmt, sync::Arc};

use common::limits::GROUP_ID_BYTES_MAX;

use crate::GroupError;

macro_rules! string_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// Whether the id is empty, which means "none" in Kafka's protocol.
            pub fn is_empty(&self) -> bool {
                self.0.is_empty()
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self("".into())
            }
        }

        impl From<&str> for $name {
            fn from(id: &str) -> Self {
                Self(id.into())
            }
        }

        impl From<String> for $name {
            fn from(id: String) -> Self {
                Self(id.into())
            }
        }

        /// Allows lookups in maps with a `&str`. The derived order is the order of `str`.
        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&*self.0, f)
            }
        }
    };
}

string_id!(
    /// The id of a group (`group.id`).
    GroupId
);
string_id!(
    /// The id of a member. Each incarnation of a consumer has its own.
    MemberId
);
string_id!(
    /// The id of a transactional producer (`transactional.id`). It stays the same when the producer
    /// restarts.
    TransactionalId
);
string_id!(
    /// The id of a static member (`group.instance.id`, KIP-345). It stays the same when the
    /// consumer restarts.
    InstanceId
);
string_id!(
    /// The id of a job, or the name of a schedule. It is unique within its queue.
    JobId
);

impl GroupId {
    /// Checks that the id is valid for a group with members. Consumers without a `group.id` use the
    /// empty id. They can store offsets under it, as in Kafka, but cannot form a group.
    pub(crate) fn check(&self) -> Result<(), GroupError> {
        let is_valid = (1..=GROUP_ID_BYTES_MAX).contains(&self.0.len());
        if is_valid { Ok(()) } else { Err(GroupError::InvalidGroupId) }
    }
}

/// Identifies a request, so that its reply can be routed to the requester. The caller never uses
/// the same token twice for one coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The id of a transactional producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerId(pub i64);

impl fmt::Display for ProducerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}
