//! Identifiers of groups and members. They are cheap to clone and may contain any text that clients
//! send.

use std::fmt;

use common::string_id;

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

/// The id of a transactional producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProducerId(pub i64);

impl fmt::Display for ProducerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The transaction that a batch of offsets belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transaction {
    pub producer_id: ProducerId,
    pub producer_epoch: i16,
}
