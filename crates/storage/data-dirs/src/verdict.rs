//! Is this data directory current? [`verdict`] has all rules, and the first one that applies wins.
//!
//! A directory cannot know that it is a copy, so each start leaves a random stamp in two places:
//! - The first directory expects its last stamp in each other one.
//! - The controllers expect their last stamp, and the same directory id, from the first one. They
//!   check this at the registration, before the broker gets a role (`decide/brokers.rs` in
//!   `metadata-core`). A mismatch has the effect of [`Verdict::OlderCopy`].
//!
//! Stamps reveal neither a copy that was made since the last start, nor older files of one replica.
//! Each replica therefore has to prove that it is complete, even in a current directory.

use std::{fmt::Display, path::Path};

use common::{BrokerId, ClusterId, QuorumId};

use crate::{
    facts::DirectoryFacts,
    files::{IDENTITY, Stored},
    known::{DirectoryList, Presence},
};

/// The state of a data directory. Each text continues "data directory PATH".
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The last process used this directory until it ended.
    Current,
    /// It has no owner and no replicas, and gets an identity.
    New,
    /// The broker ran without it. If a replica was created again meanwhile, that copy is used.
    Returned,
    /// Acknowledged records may be missing. All replicas of the broker leave the ISR and catch up.
    OlderCopy(&'static str),
    /// It has another owner or purpose. The broker does not start; the text has the remedy.
    Foreign(String),
    /// It cannot be used safely. The broker does not start; the text has the remedy.
    Damaged(String),
}

/// The facts about all directories of a broker whose disks work.
#[derive(Debug)]
pub(crate) struct BrokerFacts {
    pub(crate) cluster_id: ClusterId,
    pub(crate) broker_id: BrokerId,
    pub(crate) first: DirectoryFacts,
    pub(crate) others: Vec<DirectoryFacts>,
}

impl BrokerFacts {
    pub(crate) fn all(&self) -> impl Iterator<Item = &DirectoryFacts> {
        [&self.first].into_iter().chain(&self.others)
    }

    /// Returns the newest list of directories. A list without the first directory is ignored,
    /// because that disk has then been replaced with an empty one.
    pub(crate) fn list(&self) -> DirectoryList {
        let copies = self.others.iter().filter_map(|dir| dir.list.intact());
        let copies = copies.filter(|list| self.first.id().is_some_and(|id| list.states.contains_key(&id)));
        copies.chain(self.first.list.intact()).max_by_key(|list| list.revision).cloned().unwrap_or_default()
    }
}

const RESTORE_IDENTITY: &str = "Restore the file from any copy of this directory. Or move the data away, \
                                and the broker copies its replicas from other brokers";
const CHECK_DISKS: &str = "check that all disks of this broker are mounted, then delete this file";
const CHECK_QUORUM: &str =
    "check that the metadata nodes use this cluster's databases, then delete this file";

/// Returns the state of `dir`, which is one of the directories of `broker`.
pub(crate) fn verdict(dir: &DirectoryFacts, broker: &BrokerFacts) -> Verdict {
    use Verdict::{Current, Damaged, Foreign, New, OlderCopy, Returned};
    let first = &broker.first;

    // Is it ours? A broker must not serve the records of another one as its own.
    if dir.is_of_kafka {
        let remedy = "choose an empty directory, and copy the topics with `dmq mirror start`";
        return Foreign(format!("belongs to Apache Kafka, whose files this broker cannot use; {remedy}"));
    }
    match (&dir.identity, &dir.replica) {
        (Stored::Intact(owner), _) if owner.cluster_id != broker.cluster_id => {
            return Foreign(other_owner("cluster.id", &owner.cluster_id, &broker.cluster_id));
        }
        (Stored::Intact(owner), _) if owner.broker_id != broker.broker_id => {
            return Foreign(other_owner("node.id", &owner.broker_id, &broker.broker_id));
        }
        (Stored::Invalid(problem), _) => {
            return Damaged(format!("has no known owner: {problem}. {RESTORE_IDENTITY}"));
        }
        (Stored::Missing, Some(replica)) => {
            return Damaged(format!("holds `{replica}` but no {IDENTITY}. {RESTORE_IDENTITY}"));
        }
        _ => {}
    }
    // With another first directory, the controllers would consider all records of the broker lost.
    if matches!(first.stamps, Stored::Missing) && !matches!(dir.stamps, Stored::Missing) {
        let remedy = format!("list it before {}", first.path.display());
        return Foreign(format!("contains the broker's own files, so it must remain first; {remedy}"));
    }
    let quorums = broker.all().map(|it| (it.path.as_path(), &it.quorum));
    if let Some(refusal) = quorum_conflict(&dir.quorum, quorums) {
        return Foreign(refusal);
    }

    // Is it whole? Checkpoints sync only the directory's device, and then free the journal.
    if let Some(path) = &dir.on_other_device {
        return Damaged(spans_devices(path));
    }
    if let (Stored::Invalid(problem), _) | (_, Stored::Invalid(problem)) = (&dir.list, &dir.pairs) {
        return Damaged(format!("cannot be used: {problem}; {CHECK_DISKS}"));
    }
    if let Stored::Invalid(problem) = &dir.refusal {
        return Damaged(format!("cannot be used: {problem}; {CHECK_QUORUM}"));
    }

    // How old is it?
    if dir.id().is_none() {
        return New;
    }
    let list = broker.list();
    let presence = |dir: &DirectoryFacts| list.states.get(&dir.id()?).copied();
    if dir.path == first.path {
        return match presence(dir) {
            _ if dir.stamps.intact().is_none() => OlderCopy("has no valid stamps"),
            None | Some(Presence::Present) => Current,
            Some(own) if broker.others.iter().filter_map(presence).any(|other| other < own) => Returned,
            Some(_) => OlderCopy("has failed, and the directories that replaced it are missing"),
        };
    }
    let expected = first.stamps_shared_with(dir).last();
    match presence(dir) {
        // The broker forgets a directory only when the cluster no longer relies on its replicas.
        None => Returned,
        Some(_) if expected.is_some_and(|stamp| !dir.stamps_shared_with(first).contains(stamp)) => {
            OlderCopy("does not match the first one")
        }
        Some(Presence::Present) => Current,
        Some(Presence::Returned | Presence::Missing) => Returned,
    }
}

/// Returns why the quorum of a directory is in doubt. An intact file among `all` directories
/// replaces a damaged one.
pub(crate) fn quorum_conflict<'a>(
    own: &Stored<QuorumId>,
    mut all: impl Iterator<Item = (&'a Path, &'a Stored<QuorumId>)>,
) -> Option<String> {
    let known = all.find_map(|(path, quorum)| Some((path.display(), quorum.intact()?)));
    match (own, known) {
        (Stored::Invalid(problem), None) => Some(format!("has no known quorum: {problem}; {CHECK_QUORUM}")),
        (Stored::Intact(own), Some((path, other))) if own != other => {
            Some(format!("and {path} belong to different quorums; use only the directories of one cluster"))
        }
        _ => None,
    }
}

pub(crate) fn spans_devices(path: &Path) -> String {
    format!(
        "must be on one device, or a power failure loses records, but {} is a mount or a link that leaves \
         it. Replace that path with a copy of its content, and give each disk its own data directory",
        path.display(),
    )
}

fn other_owner<T: Display>(name: &str, found: &T, expected: &T) -> String {
    format!("has {name} `{found}`, but this broker has `{expected}`; correct the id or the path")
}
