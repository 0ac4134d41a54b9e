//! Records the deletions of keys in the audit log.

use metadata_core::kv::{KvCommand, KvOperation, KvOutcome};
use runtime::{Authorizer, ClientSession};

/// The deletions in a command. They are recorded when this is dropped, so that a client cannot
/// avoid the entries by disconnecting.
pub(super) struct AuditedDeletions<'a> {
    authorizer: &'a Authorizer,
    session: &'a ClientSession,
    /// The deletions if all conditions hold.
    then: Vec<String>,
    otherwise: Vec<String>,
    is_confirmed: bool,
}

impl<'a> AuditedDeletions<'a> {
    /// Returns `None` if the command needs no entry.
    pub(super) fn begin(
        authorizer: &'a Authorizer,
        session: &'a ClientSession,
        command: &KvCommand,
    ) -> Option<Self> {
        if !authorizer.audits(session) {
            return None;
        }
        let (then, otherwise) = match command {
            KvCommand::Batch(batch) => (describe(&batch.operations), describe(&batch.otherwise)),
            KvCommand::EndSession { session } => {
                (vec![format!("DELETE keys of session {session}")], Vec::new())
            }
            KvCommand::StartSession { .. } | KvCommand::Expire { .. } | KvCommand::RaiseRevision { .. } => {
                return None;
            }
        };
        Some(Self { authorizer, session, then, otherwise, is_confirmed: false })
    }

    /// Keeps the deletions that have taken effect. `outcome` is `None` after a rejection.
    pub(super) fn confirm(&mut self, outcome: Option<&KvOutcome>) {
        self.is_confirmed = true;
        match outcome {
            Some(KvOutcome::Otherwise { .. } | KvOutcome::Forgotten { succeeded: false }) => {
                self.then.clear()
            }
            Some(_) => self.otherwise.clear(),
            None => {
                self.then.clear();
                self.otherwise.clear();
            }
        }
    }
}

impl Drop for AuditedDeletions<'_> {
    fn drop(&mut self) {
        for deletion in self.then.iter().chain(&self.otherwise) {
            self.authorizer.record_change(self.session, deletion, self.is_confirmed);
        }
    }
}

fn describe(operations: &[KvOperation]) -> Vec<String> {
    let deletions = operations.iter().filter_map(|operation| match operation {
        KvOperation::Delete { key } => Some(format!("DELETE key {key}")),
        KvOperation::Get { .. } | KvOperation::Put { .. } | KvOperation::Add { .. } => None,
    });
    deletions.collect()
}
