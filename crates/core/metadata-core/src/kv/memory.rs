//! Keeps the store within the memory of the controller.
//!
//! Nodes can have different memory limits, but must apply each command alike. So the controller
//! checks this bound before it proposes a command, and a stored state always loads.

use common::pool::{Class, fair_room, usable_bytes};

use super::{
    command::{KvCommand, KvOperation, KvProposal},
    outcome::{KvRejection, KvResult},
    store::{KeyValueStore, size},
};
use crate::{Allowance, Sender};

/// The memory of a key without its name and its value, in bytes.
const KEY_BYTES: usize = 256;

impl KeyValueStore {
    /// Returns the result of a proposal that would grow the keys beyond its sender's share of
    /// `bytes_max`, or `None` if it fits.
    pub fn refusal_for_memory(&self, proposal: &KvProposal, bytes_max: usize) -> Option<KvResult> {
        let KvCommand::Batch(batch) = &proposal.kv else { return None };
        let sender = Sender::or_cluster(proposal.sender.as_ref());
        let used = self.bytes() + self.len() * KEY_BYTES;
        // A small store needs no lookups.
        if used < bytes_max / 2 {
            return None;
        }
        // The keys of an owner are not counted, so it gets the average overhead.
        let charged = [false, true].map(|of_restores| self.shares(of_restores));
        let own: usize = charged.iter().map(|shares| shares.held(&sender.owner)).sum();
        let all: usize = charged.iter().map(|shares| shares.used()).sum();
        let held = used.saturating_mul(own) / all.max(1);
        let share_of = |class| fair_room(usable_bytes(class, bytes_max).saturating_sub(used), held);
        let room = match sender.allowance {
            Allowance::Share => share_of(Class::Ordinary),
            Allowance::Reserve => share_of(Class::Administrator),
            Allowance::Unlimited => bytes_max.saturating_sub(used),
        };
        let growth = self.memory_growth(&batch.operations).max(self.memory_growth(&batch.otherwise));
        let is_repetition = |id| self.has_applied(id, proposal.principal.as_ref());
        if growth <= room || proposal.request_id.is_some_and(is_repetition) {
            return None;
        }
        let rejection = KvRejection::ShareFull {
            owner: sender.owner.clone(),
            what: "bytes of the controller's memory".to_owned(),
            value: (held + growth) as u64,
            bound: (held + room) as u64,
        };
        Some(KvResult { result: Err(rejection), revision: self.revision() })
    }

    fn memory_growth(&self, operations: &[KvOperation]) -> usize {
        let writes =
            operations.iter().filter(|it| matches!(it, KvOperation::Put { .. } | KvOperation::Add { .. }));
        let growth = |write: &KvOperation| match self.get(write.key().as_str()) {
            Some(entry) => write.bytes().saturating_sub(size(write.key(), entry)),
            None => write.bytes() + KEY_BYTES,
        };
        writes.map(growth).sum()
    }
}
