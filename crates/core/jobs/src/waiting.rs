//! Workers that are waiting for jobs from a queue.

use std::collections::BTreeMap;

use common::{Token, pool::Charge};

use crate::{JobLease, TakeJobs};

/// The requests of waiting workers. Later ones have higher tokens, and each has a different lease.
#[derive(Debug, Default)]
pub(crate) struct WaitingWorkers {
    requests: BTreeMap<Token, (TakeJobs, Charge)>,
    tokens: BTreeMap<JobLease, Token>,
}

impl WaitingWorkers {
    pub(crate) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn insert(&mut self, token: Token, request: TakeJobs, memory: Charge) {
        self.tokens.insert(request.lease, token);
        self.requests.insert(token, (request, memory));
    }

    /// Removes the worker that has waited longest.
    pub(crate) fn remove_first(&mut self) -> Option<(Token, TakeJobs, Charge)> {
        let (token, (request, memory)) = self.requests.pop_first()?;
        self.tokens.remove(&request.lease);
        Some((token, request, memory))
    }

    pub(crate) fn remove(&mut self, lease: JobLease) -> Option<Token> {
        let token = self.tokens.remove(&lease)?;
        self.requests.remove(&token);
        Some(token)
    }
}
