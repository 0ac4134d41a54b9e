//! [`Sender`]: the party whose share of the replicated state a command uses.
//!
//! The node that receives a request determines its sender and stores it in the proposal. Decisions
//! therefore do not depend on the security settings of the node that applies them.

use common::pool::{Class, Owner, Shares};
use serde::{Deserialize, Serialize};

use crate::digest::Digest;

/// The party that is charged for the state that a command creates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Sender {
    /// The owner of the new state.
    pub owner: Owner,
    /// How much of a pool the command can use.
    pub allowance: Allowance,
}

/// How much of a pool a command can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Allowance {
    /// The owner's fair share.
    Share,
    /// The owner's fair share, including the reserve of administrators.
    Reserve,
    /// All space within the limits of the cluster.
    Unlimited,
}

static CLUSTER: Sender = Sender { owner: Owner::Cluster, allowance: Allowance::Unlimited };

impl Sender {
    /// Returns the sender of a proposal. Proposals without one come from the cluster itself, or
    /// from a build without shares.
    pub fn or_cluster(sender: Option<&Self>) -> &Self {
        sender.unwrap_or(&CLUSTER)
    }

    /// Returns the class that determines the sender's reserves.
    pub fn class(&self) -> Class {
        match self.allowance {
            Allowance::Share => Class::Ordinary,
            Allowance::Reserve | Allowance::Unlimited => Class::Administrator,
        }
    }

    /// Checks that the sender's share of a pool can grow.
    pub(crate) fn check_growth(&self, shares: &Shares, growth: usize, max: usize) -> Result<(), FullShare> {
        if growth == 0 || self.allowance == Allowance::Unlimited {
            return Ok(());
        }
        let room = shares.room(&self.owner, self.class(), max);
        if growth <= room {
            return Ok(());
        }
        let held = shares.held(&self.owner);
        Err(FullShare { value: held + growth, bound: held + room })
    }
}

/// A share that cannot grow as requested.
pub(crate) struct FullShare {
    /// The requested size.
    pub(crate) value: usize,
    /// The largest possible size.
    pub(crate) bound: usize,
}

/// Whether an owner is the default, which JSON forms omit.
pub(crate) fn is_cluster(owner: &Owner) -> bool {
    *owner == Owner::Cluster
}

impl Digest {
    /// Adds an owner. The cluster leaves the hash unchanged, to match builds without owners.
    #[must_use]
    pub(crate) fn owner(self, owner: &Owner) -> Self {
        match owner {
            Owner::Cluster => self,
            Owner::User(name) => self.bytes(name.as_str().as_bytes()),
            _ => self.bytes(owner.to_string().as_bytes()),
        }
    }
}
