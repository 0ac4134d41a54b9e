//! The protocols that all members support, and the vote for one of them.

use std::collections::BTreeMap;

use super::group::ClassicGroup;
use crate::api::{JoinGroup, Protocol};

impl ClassicGroup {
    /// Whether a member can join with this request: its protocol type matches the group's, and all
    /// other members support one of its protocols.
    pub(in crate::group) fn supports(&self, request: &JoinGroup) -> bool {
        if self.members.is_empty() {
            return !request.protocol_type.is_empty() && !request.protocols.is_empty();
        }
        self.protocol_type.as_ref() == Some(&request.protocol_type)
            && request.protocols.iter().any(|protocol| self.is_supported_by_all(protocol))
    }

    fn is_supported_by_all(&self, protocol: &Protocol) -> bool {
        self.protocols.is_supported_by(self.members.len(), &protocol.name)
    }

    /// Selects the protocol with the most votes. Each member votes for its most preferred protocol
    /// that all support. The leader breaks ties.
    pub(in crate::group) fn select_protocol(&self) -> Option<String> {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            if let Some(best) = member.protocols.iter().find(|protocol| self.is_supported_by_all(protocol)) {
                *votes.entry(&best.name).or_default() += 1;
            }
        }
        let most = votes.values().copied().max()?;
        let winner = |name: &str| votes.get(name) == Some(&most);
        let leader = self.leader.as_ref().and_then(|id| self.members.get(id));
        let by_leader =
            leader.and_then(|leader| leader.protocols.iter().find(|protocol| winner(&protocol.name)));
        let name = by_leader.map(|protocol| protocol.name.as_str());
        name.or_else(|| votes.keys().copied().find(|name| winner(name))).map(str::to_owned)
    }
}
