//! A quorum that has stored a forged term, and its recovery.

use common::{ClusterId, NodeId};
use sqlx::ConnectOptions as _;
use uuid::Uuid;

use super::harness::Quorum;
use crate::{
    raft::{
        Consensus, ConsensusConfig, ConsensusError,
        term_reset::{ResetError, TermChange, reset_term},
    },
    store::{Store, StoreConfig},
};

async fn sql(quorum: &Quorum, id: u64, statement: &'static str) {
    let options = sqlx::sqlite::SqliteConnectOptions::new().filename(quorum.file(id));
    let mut connection = options.connect().await.unwrap();
    sqlx::raw_sql(statement).execute(&mut connection).await.unwrap();
}

async fn reset(quorum: &Quorum, id: u64) -> Result<TermChange, ResetError> {
    let database = format!("sqlite:{}", quorum.file(id).display());
    reset_term(database, ClusterId("test".into()), NodeId(id), None).await
}

/// Returns the error with which a node refuses to start on its database.
async fn refusal(quorum: &Quorum, id: u64) -> ConsensusError {
    let cluster_id = ClusterId("test".into());
    let node_id = NodeId(id);
    let database = format!("sqlite:{}", quorum.file(id).display());
    let config = StoreConfig::new(database, cluster_id.clone(), node_id);
    let (store, writer, opened) = Store::open(config, std::sync::Arc::new(())).await.unwrap();
    let config =
        ConsensusConfig { cluster_id, node_id, founders: quorum.founders.clone(), timings: quorum.timings };
    let started = async move {
        let started = Consensus::start(config, store.clone(), &opened, &runtime::Tasks::new()).await;
        store.close().await.unwrap();
        started
    };
    let (written, started) = tokio::join!(writer.run(), started);
    written.unwrap();
    started.err().expect("the term is refused")
}

/// Stores forged terms in all databases, resets them, and checks that the quorum continues with the
/// same state.
async fn recovers(statements: [&'static str; 3], snapshot_every: u64) {
    let mut quorum = Quorum::with_files(3);
    quorum.timings.snapshot_entries = snapshot_every;
    quorum.timings.kept_entries = 3;
    for id in 1..=3 {
        quorum.start(id).await;
    }
    quorum.write_many(64).await;
    let before = quorum.converged().await;
    for id in 1..=3 {
        quorum.stop(id).await;
    }
    for (id, statement) in (1..=3).zip(statements) {
        sql(&quorum, id, statement).await;
    }
    let refused = refusal(&quorum, 1).await.to_string();
    assert!(refused.contains("dmq raft reset-term --id 1"), "{refused}");
    let mut terms = Vec::new();
    for id in [1, 2, 3, 1] {
        terms.push(reset(&quorum, id).await.unwrap().to);
    }
    assert!(terms.iter().all(|term| *term == terms[0]), "{terms:?}");
    for id in 1..=3 {
        quorum.start(id).await;
    }
    quorum.write(Uuid::new_v4()).await.result.unwrap();
    assert!(quorum.converged().await > before);
    let leader = quorum.leader().await;
    assert!(quorum.node(leader).status().current_term.0 > terms[0]);
    assert_eq!(quorum.node(leader).read(metadata_core::State::broker_count), 65);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_vote_can_be_reset() {
    const FORGED: &str =
        "UPDATE raft_state SET vote_term = 9223372036854775807, vote_node = 77, vote_committed = 0";
    recovers([FORGED, FORGED, "SELECT 1"], 50_000).await;
}

/// A leader was elected in a forged term, so the log and the applied state contain it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_terms_in_the_log_can_be_reset() {
    const FORGED: &str = "
        UPDATE raft_state SET vote_term = 9223372036854775807, vote_node = 1, vote_committed = 1;
        UPDATE raft_log SET term = 9223372036854775806 WHERE idx > 60;
        UPDATE metadata_applied SET term = 9223372036854775806 WHERE idx > 60";
    recovers([FORGED; 3], 50_000).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn database_that_does_not_exist_is_not_created() {
    let quorum = Quorum::with_files(1);
    let missing = reset(&quorum, 1).await.unwrap_err().to_string();
    assert!(missing.contains("does not exist"), "{missing}");
    assert!(!quorum.file(1).exists());
}
