//! Admission: whether and how a node participates after it starts.
//!
//! A database can be empty for three reasons: the cluster is new, this node is new, or this node
//! has lost its disk. In the last case, the node has lost its votes and acknowledged entries. If it
//! participated under its old Raft id, writes that the cluster has acknowledged could be lost
//! (openraft's FAQ, etcd's "data-dir" rule). So a node with an empty database first asks the other
//! nodes. Until it knows the reason, it responds to no RPCs of Raft:
//!
//! - Each database gets a random *storage id* when it is created. The leader records the storage id
//!   of each member in the membership. A member that returns with another storage id does not
//!   participate, and the other nodes refuse its requests. It waits until an operator replaces it
//!   ([`Consensus::replace_member`]), which records its database under a new [`RaftId`].
//! - A node without a recorded storage id waits for the record before it votes or acknowledges
//!   entries.
//! - A cluster is formed only if `n - quorum + 1` of the other nodes say that they are also new:
//!   both of them in a cluster of three nodes. Then no majority can have acknowledged an entry
//!   before.
//! - All founders write the same first entry, so it does not matter which one is the first. Raft
//!   only needs the same log id and the same content everywhere. Founders with different
//!   `services.json` files refuse to form a cluster.
//!
//! A non-empty database can be an older copy, for example from a restored volume or a virtual
//! machine snapshot. Such a copy also lacks votes and acknowledged entries. The node therefore asks
//! the other nodes for the monotonically increasing values that they have seen from it
//! ([`DatabaseFacts`]), and does not participate if its database is behind them. It records this in
//! the database, because the other nodes forget, and each attempt counts as a start. The check is
//! repeated while the node runs, in case the node with the evidence did not respond at first.

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use common::{CollectTree, NodeId};
use futures_util::future::join_all;
use openraft::{
    async_runtime::watch::WatchReceiver as _,
    errors::{InitializeError, RaftError},
};
use tokio::time::Instant;
use uuid::Uuid;

use super::{
    consensus::{Consensus, ConsensusInner},
    error::describe_lost_database,
    types::{Member, RaftId},
    wire::{DatabaseFacts, Hello, MemberStatus, NodeCard},
};
use crate::store::{LOST_COMMITS_REMEDY, WriteOp};

/// The timeout for a hello request to another node.
const HELLO_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout for a hello request after [`SLOW_AFTER`], so that slow nodes can form a cluster.
const SLOW_HELLO_TIMEOUT: Duration = Duration::from_secs(4);
/// The timeout for asking other nodes what they know about this database.
const AGE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause between two rounds of requests.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// After this time, the pauses become longer and the wait is logged.
const SLOW_AFTER: Duration = Duration::from_secs(2);
/// The pause between two rounds after [`SLOW_AFTER`].
const SLOW_RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How long the other founders wait for the first one to form the cluster.
const FORM_TIMEOUT: Duration = Duration::from_millis(300);
/// How often the other founders check whether the cluster has been formed.
const FORM_PAUSE: Duration = Duration::from_millis(5);
/// How often a wait is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// How a node continues after its admission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Admission {
    Participate,
    /// The database has received a new Raft id. openraft cannot change the id of a running core.
    Restart,
}

/// Why this node must not participate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AdmissionError {
    #[error(
        "the database of node {id} has been replaced, according to node {reporter}, and cannot be used \
         again. Start the node with its newest database. If that is lost, start it with an empty one, and \
         run `dmq raft members replace {id}`"
    )]
    Replaced {
        id: NodeId,
        /// The node that knows about the replacement.
        reporter: NodeId,
    },
    #[error(
        "the database of node {id} has lost commits, so it is an older copy (a restore, or an asynchronous \
         standby): {evidence}. {LOST_COMMITS_REMEDY}"
    )]
    OlderCopy {
        id: NodeId,
        /// The fact that this database is missing.
        evidence: String,
    },
    #[error(
        "node {id} was removed from the quorum, according to node {reporter}. Ids cannot be reused: give \
         this node an id that was never used, and add it with `dmq raft members add`"
    )]
    Removed {
        id: NodeId,
        /// The node that knows about the removal.
        reporter: NodeId,
    },
    /// The founders disagree on the list of founders.
    #[error(
        "node {reporter} would form a cluster of {theirs:?}, but this node would form one of {ours:?}; \
         use the same services.json on all nodes"
    )]
    OtherFounders {
        /// The node with the other list.
        reporter: NodeId,
        /// The founders according to that node.
        theirs: BTreeMap<NodeId, String>,
        /// The founders according to this node.
        ours: BTreeMap<NodeId, String>,
    },
    #[error("the Raft core stopped: {0}")]
    Stopped(String),
}

/// How far a database has progressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct DatabaseAge {
    /// The first start in which the node has not participated.
    starts: u64,
    term: u64,
    last_index: u64,
}

impl DatabaseAge {
    /// Returns a fact that another node remembers but this database lacks, if any.
    fn missing_fact(&self, remembered: &DatabaseFacts) -> Option<String> {
        if let Some(starts) = remembered.starts.filter(|starts| *starts >= self.starts) {
            return Some(format!("it does not know that the node has participated in start {starts}"));
        }
        let acknowledged = remembered.acknowledged;
        let term = acknowledged.map_or(remembered.term, |at| at.term.max(remembered.term));
        if term > self.term {
            return Some(format!(
                "it ends in term {}, but the node has participated in term {term}",
                self.term
            ));
        }
        // An entry from an older term than this database's may have been truncated since.
        acknowledged.filter(|at| at.term == self.term && at.index > self.last_index).map(|at| {
            format!("its log ends at entry {}, but the node acknowledged entry {}", self.last_index, at.index)
        })
    }
}

/// The result of one round of requests.
#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Form,
    /// Join the cluster: the membership records this database under this id.
    Join(RaftId),
    /// Wait for a replacement: the membership records another database.
    LostDatabase,
    /// Ask again later, for the given reason.
    Wait(String),
}

/// Decides how to proceed, based on the other nodes' responses. This is a pure function. `founders`
/// includes this node.
fn decide(
    raft_id: RaftId,
    storage_id: Uuid,
    founders: &BTreeMap<NodeId, String>,
    answers: &[Hello],
) -> Result<Decision, AdmissionError> {
    let id = raft_id.node();
    if let Some(hello) = answers.iter().find(|hello| hello.committed == MemberStatus::Removed) {
        return Err(AdmissionError::Removed { id, reporter: hello.node_id });
    }
    let records = answers.iter().filter_map(|hello| match hello.committed {
        MemberStatus::Member { storage_id, generation } => Some((RaftId::new(id, generation), storage_id?)),
        MemberStatus::Unknown | MemberStatus::Removed => None,
    });
    // A node that is behind still reports an earlier generation.
    match records.max() {
        Some((newest, known)) if newest >= raft_id && known == storage_id => {
            return Ok(Decision::Join(newest));
        }
        Some((newest, _)) if newest >= raft_id => return Ok(Decision::LostDatabase),
        _ if raft_id.generation() > 0 => {
            return Ok(Decision::Wait(
                "no node that knows about the replacement has responded yet".to_owned(),
            ));
        }
        _ => {}
    }
    if answers.iter().any(|hello| hello.in_log.is_some_and(|known| known != storage_id)) {
        return Ok(Decision::LostDatabase);
    }
    let running = answers.iter().find(|hello| hello.initialized && !hello.forming);
    if let Some(hello) = running {
        return Ok(Decision::Wait(match hello.committed {
            MemberStatus::Unknown => format!(
                "node {id} is not a member of the running cluster: add it (POST /api/v1/raft/members at the \
                 leader, or `dmq raft members add`)"
            ),
            _ => "the leader has not recorded this node's database yet".to_owned(),
        }));
    }
    if let Some(hello) = answers.iter().find(|hello| hello.has_lost_database) {
        return Ok(Decision::Wait(format!(
            "the cluster exists according to node {}, but no node with its database has responded",
            hello.node_id
        )));
    }
    decide_to_form(id, founders, answers)
}

/// Decides whether to form a cluster, if no node that has responded knows about one.
fn decide_to_form(
    id: NodeId,
    founders: &BTreeMap<NodeId, String>,
    answers: &[Hello],
) -> Result<Decision, AdmissionError> {
    let voters = founders.len();
    if !founders.contains_key(&id) {
        return Ok(Decision::Wait("no node in the cluster has responded yet".to_owned()));
    }
    let mismatch = answers.iter().find(|hello| hello.founders != *founders).map(|hello| {
        let reporter = hello.node_id;
        let theirs = hello.founders.clone();
        AdmissionError::OtherFounders { reporter, theirs, ours: founders.clone() }
    });
    let needed = confirmations_needed(voters);
    if answers.len() >= needed {
        return mismatch.map_or(Ok(Decision::Form), Err);
    }
    // The cluster may exist, and the nodes that responded may have lost their disks. Nodes that are
    // added later list different founders, so a mismatch is not an error yet.
    let missing: Vec<String> = founders
        .iter()
        .filter(|(node, _)| **node != id && answers.iter().all(|hello| hello.node_id != **node))
        .map(|(node, url)| format!("{node} ({url})"))
        .collect();
    let text =
        format!("a new cluster needs responses from {needed} other nodes; missing: {}", missing.join(", "));
    Ok(Decision::Wait(match mismatch {
        Some(mismatch) => format!("{text}; {mismatch}"),
        None => text,
    }))
}

/// The number of other voters that must confirm that they are new. With fewer, a majority may have
/// acknowledged an entry that none of them has.
fn confirmations_needed(voters: usize) -> usize {
    let quorum = voters / 2 + 1;
    if voters == 1 { 0 } else { voters - quorum + 1 }
}

impl Consensus {
    /// Waits until it is clear whether this node may participate, and admits it if so.
    pub(crate) async fn admit(&self) -> Result<Admission, AdmissionError> {
        let inner = &*self.inner;
        if let Some(evidence) = inner.lost_commits.clone() {
            return Err(AdmissionError::OlderCopy { id: self.node_id(), evidence });
        }
        if inner.has_history {
            inner.check_age().await?;
        } else if inner.wait_for_admission().await? == Admission::Restart {
            return Ok(Admission::Restart);
        }
        inner.participate();
        inner.log_shared_servers().await;
        Ok(Admission::Participate)
    }
}

impl ConsensusInner {
    /// Lets this node respond to RPCs and stand for election from now on.
    fn participate(&self) {
        self.has_lost_database.store(false, Ordering::Relaxed);
        self.admitted.send_replace(true);
        self.raft.runtime_config().elect(self.store.is_working());
    }

    /// Refuses a replaced database or an older copy. The wait is limited, because a majority must
    /// be able to start while the host of another node is down.
    async fn check_age(&self) -> Result<(), AdmissionError> {
        let id = self.identity.node_id();
        let cards = self.fetch_cards(AGE_CHECK_TIMEOUT).await;
        if let Some(card) = cards.iter().find(|card| card.is_replaced) {
            return Err(AdmissionError::Replaced { id, reporter: card.node_id });
        }
        match self.refuse_older_copy(&cards).await {
            Some(evidence) => Err(AdmissionError::OlderCopy { id, evidence }),
            None => Ok(()),
        }
    }

    /// Refuses the database if it lacks a fact that another node remembers, and returns that fact.
    /// A node that only lags has all of them, because it stores each one before it responds.
    pub(super) async fn refuse_older_copy(&self, cards: &[NodeCard]) -> Option<String> {
        let extent = self.store.durable_extent();
        let starts = self.starts + u64::from(*self.admitted.borrow());
        let age = DatabaseAge { starts, term: extent.term, last_index: extent.index };
        let evidence = cards.iter().find_map(|card| {
            Some(format!("{}, according to node {}", age.missing_fact(&card.remembered)?, card.node_id))
        })?;
        self.store.refuse(evidence.clone()).await;
        Some(evidence)
    }

    async fn wait_for_admission(&self) -> Result<Admission, AdmissionError> {
        let id = self.identity.raft_id();
        let started = Instant::now();
        let mut logged: Option<Instant> = None;
        loop {
            let is_slow = started.elapsed() > SLOW_AFTER;
            let answers = self.query_founders(if is_slow { SLOW_HELLO_TIMEOUT } else { HELLO_TIMEOUT }).await;
            let reason = match decide(id, self.identity.storage_id(), &self.founders, &answers)? {
                Decision::Join(recorded) if recorded != id => return self.store_raft_id(recorded).await,
                Decision::Join(_) => {
                    tracing::info!(event = "raft.admitted", "this node is joining the existing quorum");
                    return Ok(Admission::Participate);
                }
                // A node that has seen the cluster never forms another one.
                Decision::Form if !self.has_lost_database() => {
                    self.has_formed_cluster.store(true, Ordering::Relaxed);
                    return self.form_cluster().await.map(|()| Admission::Participate);
                }
                Decision::Wait(reason) if !self.has_lost_database() => reason,
                Decision::LostDatabase | Decision::Form | Decision::Wait(_) => {
                    if !self.has_lost_database.swap(true, Ordering::Relaxed) {
                        logged = None;
                    }
                    describe_lost_database(id.node())
                }
            };
            if (is_slow || self.has_lost_database()) && logged.is_none_or(|at| at.elapsed() > LOG_INTERVAL) {
                logged = Some(Instant::now());
                tracing::warn!(
                    event = "raft.admission_waits",
                    %reason,
                    "this node is not participating in the quorum yet"
                );
            }
            tokio::time::sleep(if is_slow { SLOW_RETRY_PAUSE } else { RETRY_PAUSE }).await;
        }
    }

    /// Stores the id that a replacement has given this database, before its first vote or entry.
    async fn store_raft_id(&self, id: RaftId) -> Result<Admission, AdmissionError> {
        let stored = self.store.execute(|done| WriteOp::SetRaftId(id, done)).await;
        stored.map_err(|error| AdmissionError::Stopped(error.to_string()))?;
        tracing::info!(
            event = "raft.database_accepted",
            generation = id.generation(),
            "the quorum has accepted this database in place of the lost one"
        );
        Ok(Admission::Restart)
    }

    /// Logs the other voters that use the same database server. They are then only as available and
    /// durable as that server.
    async fn log_shared_servers(&self) {
        let Some(server_id) = self.server_id else { return };
        for hello in self.query_founders(HELLO_TIMEOUT).await {
            if hello.server_id == Some(server_id) {
                tracing::info!(
                    event = "raft.shared_database_server",
                    node = %hello.node_id,
                    server_id,
                    "another voter uses the same Postgres server, so the quorum is only as available and \
                     durable as that server"
                );
            }
        }
    }

    /// Requests the state of all other founders, and returns the responses.
    async fn query_founders(&self, timeout: Duration) -> Vec<Hello> {
        let others = self.founders.iter().filter(|(id, _)| **id != self.identity.node_id());
        let requests = others.map(|(id, url)| async move {
            let member = Member::at(url);
            match self.peers.client(self.raft_id_of(*id), member).hello(timeout).await {
                Ok(hello) => Some(hello),
                Err(error) => {
                    tracing::debug!(event = "raft.hello_failed", node = %id, %error);
                    None
                }
            }
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Writes the first entry, which contains the founders. Any founder may write it, but openraft
    /// then requests votes at once. So the first founder writes it as soon as enough others
    /// participate, and the other founders write it only if the first fails to.
    async fn form_cluster(&self) -> Result<(), AdmissionError> {
        // Fetch the cards now, so that the election that follows does not have to wait for proofs.
        self.fetch_cards(HELLO_TIMEOUT).await;
        self.participate();
        let is_first = self.founders.keys().next() == Some(&self.identity.node_id());
        let deadline = Instant::now() + FORM_TIMEOUT;
        while Instant::now() < deadline {
            if self.raft.metrics().borrow_watched().last_log_index.is_some() {
                return Ok(());
            }
            if is_first {
                let answers = self.query_founders(HELLO_TIMEOUT).await;
                if answers.iter().filter(|hello| hello.admitted).count()
                    >= confirmations_needed(self.founders.len())
                {
                    break;
                }
            }
            tokio::time::sleep(FORM_PAUSE).await;
        }
        let members: BTreeMap<RaftId, Member> =
            self.founders.iter().map(|(id, url)| (RaftId::first(*id), Member::at(url))).collect_tree();
        match self.raft.initialize(members).await {
            Ok(()) => {
                let voters = self.founders.len();
                tracing::info!(event = "raft.formed", voters, "forming a new cluster");
                Ok(())
            }
            // Another founder initialized the cluster first, with an identical entry.
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(error)) => Err(AdmissionError::Stopped(error.to_string())),
            Err(RaftError::Fatal(error)) => Err(AdmissionError::Stopped(error.to_string())),
        }
    }

    /// Waits until this node has caught up with everything that it may have served before its
    /// restart. This is the case once the cluster has committed or replaced the log found at
    /// startup, and this node has applied the committed part.
    pub(super) async fn wait_for_recovery(&self) {
        let mut metrics = self.raft.metrics();
        let target = loop {
            let committed = metrics.borrow_and_update().cluster_committed;
            let last = match self.last_log_at_start {
                Some(last) => last,
                // The previous database may have served everything that is committed.
                None if self.identity.raft_id().generation() > 0 => match committed {
                    Some(committed) => break committed.index,
                    None if metrics.changed().await.is_ok() => continue,
                    None => return,
                },
                None => break 0,
            };
            // Once an entry from a later term is committed, no further entry of the old log can be.
            // Waiting for the old length is not an option, because an idle cluster may never reach
            // it again.
            if let Some(committed) = committed
                && (committed.index >= last.index || committed.committed_leader_id().term > last.term)
            {
                break committed.index.min(last.index);
            }
            if metrics.changed().await.is_err() {
                return;
            }
        };
        let mut progress = self.applied.watch_progress();
        if progress.wait_for(|progress| progress.index >= target).await.is_ok() {
            self.recovered.send_replace(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use common::ClusterId;

    use super::*;
    use crate::raft::wire::WireLogId;

    fn founders(count: u64) -> BTreeMap<NodeId, String> {
        (1..=count).map(|id| (NodeId(id), format!("http://h:{id}"))).collect()
    }

    fn hello(node: u64, founders: &BTreeMap<NodeId, String>) -> Hello {
        Hello {
            version: 3,
            cluster_id: ClusterId("c".into()),
            node_id: NodeId(node),
            storage_id: Uuid::from_u128(u128::from(node)),
            initialized: false,
            admitted: false,
            forming: false,
            has_lost_database: false,
            is_replacement: false,
            server_id: None,
            founders: founders.clone(),
            committed: MemberStatus::Unknown,
            in_log: None,
        }
    }

    const MINE: Uuid = Uuid::from_u128(99);

    #[test]
    fn cluster_is_formed_only_when_enough_founders_are_new() {
        for (count, needed) in [(1, 0), (3, 2), (5, 3), (7, 4)] {
            let founders = founders(count);
            let mut answers = Vec::new();
            for others in 0..=needed {
                let decision = decide(RaftId(1), MINE, &founders, &answers).unwrap();
                if others == needed {
                    assert_eq!(decision, Decision::Form, "{others} of {count}");
                } else {
                    assert!(matches!(decision, Decision::Wait(_)), "{others} of {count}");
                }
                answers.push(hello(others + 2, &founders));
            }
        }
    }

    #[test]
    fn founders_that_have_already_formed_the_cluster_count() {
        let founders = founders(3);
        let begun = Hello { initialized: true, forming: true, ..hello(2, &founders) };
        let decision = decide(RaftId(1), MINE, &founders, &[begun, hello(3, &founders)]);
        assert_eq!(decision, Ok(Decision::Form));
    }

    #[test]
    fn one_node_is_enough_to_detect_a_lost_disk() {
        let founders = founders(3);
        let running = Hello { initialized: true, ..hello(2, &founders) };
        let known = Uuid::from_u128(7);
        for reporter in [
            Hello {
                committed: MemberStatus::Member { storage_id: Some(known), generation: 0 },
                ..running.clone()
            },
            Hello { in_log: Some(known), ..running.clone() },
        ] {
            let decision = decide(RaftId(1), MINE, &founders, &[hello(3, &founders), reporter]);
            assert_eq!(decision, Ok(Decision::LostDatabase));
        }
        let removed = Hello { committed: MemberStatus::Removed, ..running };
        assert!(matches!(
            decide(RaftId(1), MINE, &founders, &[removed]),
            Err(AdmissionError::Removed { .. })
        ));
    }

    #[test]
    fn older_copy_is_detected_by_a_missing_fact() {
        let age = DatabaseAge { starts: 5, term: 7, last_index: 100 };
        let at = |term, index| Some(WireLogId { term, index });
        let nothing = DatabaseFacts::default();
        for harmless in [
            nothing,
            DatabaseFacts { starts: Some(4), term: 7, acknowledged: at(7, 100) },
            // The entry was acknowledged to an earlier leader, and truncated since.
            DatabaseFacts { acknowledged: at(6, 120), ..nothing },
        ] {
            assert_eq!(age.missing_fact(&harmless), None, "{harmless:?}");
        }
        for (lost, part) in [
            (DatabaseFacts { starts: Some(5), ..nothing }, "participated in start 5"),
            (DatabaseFacts { term: 8, ..nothing }, "participated in term 8"),
            (DatabaseFacts { acknowledged: at(8, 50), ..nothing }, "participated in term 8"),
            (DatabaseFacts { acknowledged: at(7, 101), ..nothing }, "acknowledged entry 101"),
        ] {
            let evidence = age.missing_fact(&lost).unwrap();
            assert!(evidence.contains(part), "{evidence}");
        }
    }

    #[test]
    fn late_founder_waits_until_its_database_is_recorded() {
        let founders = founders(3);
        let running = Hello { initialized: true, ..hello(2, &founders) };
        for standing in [MemberStatus::Unknown, MemberStatus::Member { storage_id: None, generation: 0 }] {
            let reporter = Hello { committed: standing, ..running.clone() };
            let decision = decide(RaftId(1), MINE, &founders, &[reporter]).unwrap();
            assert!(matches!(decision, Decision::Wait(_)), "{standing:?}");
        }
        // The database is in the log, but not committed yet.
        let reporter = Hello { in_log: Some(MINE), ..running.clone() };
        assert!(matches!(decide(RaftId(1), MINE, &founders, &[reporter]), Ok(Decision::Wait(_))));
        let reporter =
            Hello { committed: MemberStatus::Member { storage_id: Some(MINE), generation: 0 }, ..running };
        assert_eq!(decide(RaftId(1), MINE, &founders, &[reporter]), Ok(Decision::Join(RaftId(1))));
    }

    #[test]
    fn newest_generation_decides_whether_a_database_was_accepted() {
        let founders = founders(3);
        let record = |generation, storage_id| Hello {
            initialized: true,
            committed: MemberStatus::Member { storage_id: Some(storage_id), generation },
            ..hello(2, &founders)
        };
        let other = Uuid::from_u128(100);
        let second = RaftId(1).successor();
        let decide = |id, answers: &[Hello]| decide(id, MINE, &founders, answers).unwrap();
        assert_eq!(decide(RaftId(1), &[record(0, other), record(1, MINE)]), Decision::Join(second));
        assert_eq!(decide(second, &[record(1, MINE), record(2, other)]), Decision::LostDatabase);
        assert!(matches!(decide(second, &[record(0, other)]), Decision::Wait(_)));
        assert!(matches!(decide(second, &[hello(2, &founders), hello(3, &founders)]), Decision::Wait(_)));
    }

    #[test]
    fn new_node_waits_until_it_is_added() {
        let founders = founders(3);
        assert!(matches!(decide(RaftId(4), MINE, &founders, &[]), Ok(Decision::Wait(_))));
        let running = Hello { initialized: true, ..hello(2, &founders) };
        let waits = decide(RaftId(4), MINE, &founders, std::slice::from_ref(&running)).unwrap();
        assert!(matches!(waits, Decision::Wait(reason) if reason.contains("POST /api/v1/raft/members")));
        let added =
            Hello { committed: MemberStatus::Member { storage_id: Some(MINE), generation: 0 }, ..running };
        assert_eq!(decide(RaftId(4), MINE, &founders, &[added]), Ok(Decision::Join(RaftId(4))));
    }

    #[test]
    fn founders_with_different_lists_are_refused() {
        let ours = founders(3);
        let mut theirs = ours.clone();
        theirs.insert(NodeId(3), "http://elsewhere:3".into());
        let answers = [hello(2, &theirs), hello(3, &ours)];
        assert!(matches!(
            decide(RaftId(1), MINE, &ours, &answers),
            Err(AdmissionError::OtherFounders { .. })
        ));
    }

    /// A replacement for node 3 exited, because it reached only a node that had lost its disk.
    #[test]
    fn new_node_waits_while_it_reaches_only_an_empty_database() {
        let theirs = founders(3);
        let mut ours = founders(4);
        ours.remove(&NodeId(3));
        let decision = decide(RaftId(4), MINE, &ours, &[hello(1, &theirs)]).unwrap();
        assert!(matches!(decision, Decision::Wait(reason) if reason.contains("node 1 would form")));
    }
}
