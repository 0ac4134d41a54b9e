//! [`RaftId`]: the identity under which a database takes part in Raft.

use std::fmt;

use common::NodeId;
use serde::{Deserialize, Serialize};

/// The distance between two generations. It exceeds each node id that `services.json` allows.
const GENERATION_STEP: u64 = 10_000_000_000;

/// A node id and a generation, which counts how often the node's database has been replaced.
///
/// Raft requires that a member never forgets its votes and entries, so each database of a node is
/// another member. In generation 0, the number equals the node id; 10000000002 is generation 1 of
/// node 2. Later generations compare as greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RaftId(pub u64);

impl RaftId {
    /// The id of a node whose database has never been replaced.
    pub fn first(node: NodeId) -> Self {
        Self(node.0)
    }

    pub fn new(node: NodeId, generation: u16) -> Self {
        Self(node.0.saturating_add(u64::from(generation) * GENERATION_STEP))
    }

    /// The id that users see.
    pub fn node(self) -> NodeId {
        NodeId(self.0 % GENERATION_STEP)
    }

    pub fn generation(self) -> u16 {
        u16::try_from(self.0 / GENERATION_STEP).unwrap_or(u16::MAX)
    }

    /// The id of the node's next database.
    #[must_use]
    pub fn successor(self) -> Self {
        Self(self.0.saturating_add(GENERATION_STEP))
    }
}

/// openraft's test suite for stores needs this conversion.
#[cfg(test)]
impl From<u64> for RaftId {
    fn from(id: u64) -> Self {
        Self(id)
    }
}

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.generation() {
            0 => write!(f, "{}", self.node()),
            generation => write!(f, "{} (generation {generation})", self.node()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_generation_has_the_same_node_id() {
        let node = NodeId(2_147_483_647);
        assert_eq!(RaftId::first(node), RaftId::new(node, 0));
        assert_eq!(serde_json::to_string(&RaftId::first(node)).unwrap(), "2147483647");
        for generation in [1, 2, u16::MAX] {
            let id = RaftId::new(node, generation - 1).successor();
            assert_eq!((id.node(), id.generation()), (node, generation));
        }
    }
}
