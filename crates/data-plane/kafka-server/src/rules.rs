//! The plain values in the row of an API.

use access::Operation;

/// The rules of an API that a client can observe.
#[derive(Debug, Clone, Copy)]
pub struct ApiRules {
    pub permission: Permission,
    /// The cost of an array element in a request, without its strings.
    pub item_bytes: usize,
}

/// The permission for an API. The generated attacks compare it with the behavior of a broker.
#[derive(Debug, Clone, Copy)]
pub struct Permission {
    /// Applies to the usual form of the request.
    pub need: Need,
    /// The entry in `docs/reference/permissions.md`, which also covers the other forms.
    pub description: &'static str,
}

impl Permission {
    pub(crate) const fn new(need: Need, description: &'static str) -> Self {
        Self { need, description }
    }
}

/// The operations that a client must be allowed on the resources of its request.
#[derive(Debug, Clone, Copy)]
pub enum Need {
    Nothing,
    Topic(Operation),
    Group(Operation),
    TransactionalId(Operation),
    Cluster(Operation),
    AllOf(&'static [Self]),
    AnyOf(&'static [Self]),
    /// The request always succeeds. Its response omits the resources for which this is not met.
    Listing(&'static Self),
    ByVersion {
        older: &'static Self,
        since: i16,
        newer: &'static Self,
    },
}

/// How the requests of an API reach the audit log.
pub(crate) enum Audit {
    /// The requests only read, produce or consume.
    Unneeded,
    /// The history of the metadata has the changes.
    History,
    /// The handler records each item.
    Handler,
    /// The dispatcher records the name of the API, which is meant for brokers.
    Dispatcher,
}

/// The conditions that a request waits for before it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Schedule {
    /// Its connection keeps its credit for CPU time. For records, and the start of a connection.
    Prompt,
    /// It waits for its user's turn on the CPU, and reads this broker's copy of the metadata.
    Ordinary,
    /// It also waits until that copy is current. Kafka's controller would handle the request, or it
    /// cannot be undone. A client can send it right after another broker has acknowledged a change.
    AfterCatchUp,
    /// It can wait minutes for other group members. Its handler only passes a copy to the
    /// coordinator, so the request releases its memory early.
    WithGroup,
}
