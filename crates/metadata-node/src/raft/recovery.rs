//! `dmq metadata recover`: a new quorum after most metadata nodes have lost their databases.
//!
//! The first node of the new quorum gets a database with a snapshot, as if a leader had sent it. It
//! is the only member. Other nodes are added as usual.
//!
//! - The nodes of the previous quorum cannot join, because the new quorum stores their ids as
//!   removed.
//! - Brokers that have seen the new quorum ignore the previous one, because its terms are lower.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{ClusterId, CollectTree, NodeId, Revision};
use metadata_core::{ChangeLog, Lineage, State, kv::KeyValueStore};

use super::{
    machine::{AppliedState, install_state, replay},
    types::{LogId, Member, Membership, RaftId, StoredMembership},
};
use crate::store::{OpenError, OpenedDatabase, Store, StoreConfig, StoreError, VoteRecord, WriteOp};

/// The margin added to the highest known term. The previous quorum may have reached higher terms.
const TERM_STEP: u64 = 1_000_000;

/// The margin added to the highest known log index. The previous quorum may have reached higher
/// indexes, but even a busy key-value store adds fewer entries than this in a year. JSON numbers
/// stay exact for thousands of recoveries.
const INDEX_STEP: u64 = 1 << 40;

/// The highest id that a recovered quorum's first node may have. All lower ids are recorded as
/// removed.
const ID_MAX: u64 = 65_536;

/// The contents of the database of a stopped node.
#[derive(Debug)]
pub struct StoredMetadata {
    pub state: State,
    /// The recent changes of the metadata.
    pub changes: ChangeLog,
    pub lineage: Lineage,
    pub keys: KeyValueStore,
    /// The highest term.
    pub term: u64,
    /// The highest node id that has ever been a member.
    pub last_node: Option<NodeId>,
}

/// Why a quorum was not recovered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RecoveryError {
    /// The database cannot be used, for example because its node is still running.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A database operation failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The snapshot or the log cannot be read or written.
    #[error("cannot read or write the metadata: {0}")]
    Metadata(#[from] std::io::Error),
    #[error("node id {0} is too high: the first node of a recovered quorum can have an id up to {ID_MAX}")]
    Id(NodeId),
    #[error("the database of node {0} is not empty: use a node id and a database that were never used")]
    NotEmpty(NodeId),
}

/// Reads the metadata of a stopped node.
pub(crate) async fn read(
    database: String,
    cluster_id: ClusterId,
    node_id: NodeId,
) -> Result<StoredMetadata, RecoveryError> {
    let config = StoreConfig { must_exist: true, ..StoreConfig::new(database, cluster_id.clone(), node_id) };
    let (store, writer, opened) = Store::open(config, Arc::new(())).await?;
    let read = async move {
        let applied = replay(&store, cluster_id).await?;
        store.close().await?;
        Ok::<_, RecoveryError>(applied)
    };
    // The writer ends when the store is closed or dropped.
    let (written, applied) = tokio::join!(writer.run(), read);
    let (AppliedState { state, lineage, kv, used_ids, .. }, changes) = applied?;
    written?;
    Ok(StoredMetadata {
        state,
        changes,
        lineage,
        keys: kv,
        term: opened.highest_term,
        last_node: used_ids.iter().map(|id| id.node()).max(),
    })
}

/// Creates the database for a new quorum's first node. `url` is the node's REST API address, and
/// `known_term` is the highest term known from the previous quorum.
pub(crate) async fn create(
    database: String,
    node_id: NodeId,
    url: String,
    state: State,
    keys: KeyValueStore,
    known_term: u64,
) -> Result<(), RecoveryError> {
    if node_id.0 > ID_MAX {
        return Err(RecoveryError::Id(node_id));
    }
    let config = StoreConfig::new(database, state.cluster_id().clone(), node_id);
    let (store, writer, opened) = Store::open(config, Arc::new(())).await?;
    let term = known_term.saturating_add(TERM_STEP);
    let (written, created) =
        tokio::join!(writer.run(), write(store, opened, node_id, url, state, keys, term));
    created?;
    Ok(written?)
}

async fn write(
    store: Store,
    opened: OpenedDatabase,
    node_id: NodeId,
    url: String,
    state: State,
    mut keys: KeyValueStore,
    term: u64,
) -> Result<(), RecoveryError> {
    if opened.projected.is_some() || opened.last_log.is_some() {
        return Err(RecoveryError::NotEmpty(node_id));
    }
    // Storing a vote keeps the node from forming a new cluster if the recovery is interrupted.
    let vote = VoteRecord { term, node: opened.raft_id, committed: false };
    store.execute(|done| WriteOp::Vote(vote, done)).await?;
    let index = state.version().0.max(keys.revision().0).saturating_add(INDEX_STEP);

    // Clients may have seen changes that are now lost. Their revisions are all lower than this
    // one, so they read all keys again.
    keys.raise_revision(Revision(index));
    let last = LogId::new_term_index(term, index);
    let member = Member { storage_id: Some(opened.storage_id), ..Member::at(url) };
    let voters = vec![BTreeSet::from([opened.raft_id])];
    let membership = Membership::new(voters, BTreeMap::from([(opened.raft_id, member)]))
        .map_err(|error| std::io::Error::other(error.to_string()))?;
    let applied = AppliedState {
        lineage: Lineage::unknown_until(state.version()),
        state,
        kv: keys,
        last_applied: Some(last),
        membership: StoredMembership::new(Some(last), membership),
        used_ids: (1..=node_id.0).map(RaftId).collect_tree(),
    };
    // The log stays empty. openraft continues it after the snapshot.
    install_state(&store, applied).await?;
    Ok(store.close().await?)
}
