//! openraft's storage tests on all databases, with the log adapter and the state machine of a
//! node.

use std::{io, sync::Arc};

use common::ClusterId;
use futures_util::{Stream, TryStreamExt as _, stream};
use openraft::{
    StorageError,
    alias::SnapshotOf,
    storage::{EntryResponder, RaftStateMachine},
    testing::log::{StoreBuilder, Suite},
};

use super::{RunningStore, TestDatabase};
use crate::raft::{
    log_store::LogStore,
    machine::{SnapshotData, StateMachine},
    types::{Entry, EntryPayload, LogId, SnapshotMeta, StoredMembership, TypeConfig},
};

/// Applies blank entries for the indexes that the tests skip. Raft never skips an index, and the
/// store refuses such a gap.
struct GapFiller(StateMachine);

impl RaftStateMachine<TypeConfig> for GapFiller {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = <StateMachine as RaftStateMachine<TypeConfig>>::SnapshotBuilder;

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        let mut entries: Vec<_> = entries.try_collect().await?;
        if let (Some(last), _) = self.0.applied_state().await?
            && let Some((first, _)) = entries.first()
        {
            let blank =
                |index| (Entry { log_id: LogId { index, ..last }, payload: EntryPayload::Blank }, None);
            entries.splice(..0, (last.index + 1..first.log_id.index).map(blank));
        }
        self.0.apply(stream::iter(entries.into_iter().map(Ok))).await
    }

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        self.0.applied_state().await
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Self::SnapshotBuilder> {
        self.0.try_create_snapshot_builder(force).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.0.get_snapshot_builder().await
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        self.0.install_snapshot(meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotData>>> {
        self.0.get_current_snapshot().await
    }
}

struct Builder(fn() -> TestDatabase);

impl StoreBuilder<TypeConfig, LogStore, GapFiller, (TestDatabase, RunningStore)> for Builder {
    async fn build(
        &self,
    ) -> Result<((TestDatabase, RunningStore), LogStore, GapFiller), StorageError<TypeConfig>> {
        let database = (self.0)();
        let running = database.open().await;
        let log = LogStore::new(running.store.clone(), &running.opened);
        let machine = StateMachine::open(running.store.clone(), ClusterId("test".into()), Arc::default())
            .await
            .unwrap();
        Ok(((database, running), log, GapFiller(machine)))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_passes_openrafts_storage_tests() {
    Suite::test_all(Builder(TestDatabase::sqlite)).await.unwrap();
}

#[tokio::test]
async fn memory_passes_openrafts_storage_tests() {
    Suite::test_all(Builder(TestDatabase::memory)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_passes_openrafts_storage_tests() {
    Suite::test_all(Builder(TestDatabase::postgres)).await.unwrap();
}
