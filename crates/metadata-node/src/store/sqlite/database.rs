//! [`SqliteDatabase`]: the write connection to a SQLite file.

use std::{fs::File, path::PathBuf};

use common::NodeId;
use sqlx::{Connection as _, SqliteConnection};

use super::{
    bulk::{self, Bulk},
    classify, sql,
    wal_space::WalSpace,
};
use crate::store::{
    Backend, LogRow,
    common_sql::{LOG_FORMAT, check_owner},
    database::{Database, DatabaseError, DurableState, Step, to_column},
};

/// While operations are waiting, a checkpoint runs once the WAL reaches this many bytes. SQLite's
/// automatic checkpoints are disabled, because they would run in the middle of commits.
const CHECKPOINT_BUSY_BYTES: usize = 16 << 20;
/// The checkpoint threshold while no operations are waiting.
const CHECKPOINT_IDLE_BYTES: usize = 256 << 10;
/// The size of a step in the WAL without its payload. Each changed page is written in full.
const STEP_BYTES: usize = 3 * 4096;

/// The minimum free space at which a full disk counts as usable again. With less, the node would
/// rejoin for only a few entries and trigger an election each time.
const SPACE_BYTES_MIN: usize = 1 << 20;

/// The write connection to a SQLite file.
pub(in crate::store) struct SqliteDatabase {
    pub(super) connection: SqliteConnection,
    pub(super) bulk: Bulk,
    /// The epoch that this process wrote to `raft_node` when it took ownership of the file.
    pub(super) owner_epoch: i64,
    /// The estimated number of bytes written to the WAL since the last checkpoint.
    pub(super) wal_bytes: usize,
    pub(super) wal_space: WalSpace,
    pub(super) schedule: CheckpointSchedule,
    /// The path of a file that is written to check for space.
    pub(super) probe: PathBuf,
    /// The open file holds the lock.
    pub(super) _lock: File,
}

/// The size of the WAL at which a checkpoint begins.
///
/// All nodes write the same entries, and a node stores no new ones during its checkpoint. If the
/// checkpoints began at the same time, every write would wait for them. The first checkpoint after
/// an idle period therefore begins later on some nodes than on others. The offset between
/// subsequent checkpoints drifts slowly, because nodes merge the entries into different numbers of
/// commits.
#[derive(Debug, Clone, Copy)]
pub(super) struct CheckpointSchedule {
    /// The number of bytes by which the first checkpoint after an idle period is delayed.
    delay_bytes: usize,
    /// The checkpoint threshold while operations are waiting.
    busy_bytes: usize,
}

impl CheckpointSchedule {
    pub(super) fn new(node: NodeId) -> Self {
        // With consecutive ids, at most two of five nodes have the same delay.
        let delay_bytes = match node.0 % 3 {
            0 => 0,
            1 => CHECKPOINT_BUSY_BYTES / 3,
            _ => CHECKPOINT_BUSY_BYTES * 2 / 3,
        };
        Self { delay_bytes, busy_bytes: CHECKPOINT_BUSY_BYTES + delay_bytes }
    }

    /// Whether a checkpoint begins now. `idle` is true if no operations are waiting.
    fn is_due(&mut self, wal_bytes: usize, idle: bool) -> bool {
        if idle {
            self.busy_bytes = CHECKPOINT_BUSY_BYTES + self.delay_bytes;
            return wal_bytes >= CHECKPOINT_IDLE_BYTES;
        }
        let is_due = wal_bytes >= self.busy_bytes;
        if is_due {
            self.busy_bytes = CHECKPOINT_BUSY_BYTES;
        }
        is_due
    }
}

impl Database for SqliteDatabase {
    fn backend(&self) -> Backend {
        Backend::Sqlite
    }

    async fn begin(&mut self) -> Result<(), DatabaseError> {
        let query = sqlx::query_scalar("BEGIN IMMEDIATE; SELECT owner_epoch FROM raft_node");
        let epoch: i64 = query.fetch_one(&mut self.connection).await.map_err(classify)?;
        check_owner(epoch, self.owner_epoch)
    }

    async fn run(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        self.wal_bytes += STEP_BYTES;
        let connection = &mut self.connection;
        match step {
            Step::AppendLog(rows) => {
                self.wal_bytes += rows.iter().map(LogRow::bytes).sum::<usize>();
                self.bulk
                    .insert(connection, &bulk::LOG, rows, |row, values| {
                        values.add(to_column(row.position.index)?)?;
                        values.add(to_column(row.position.term)?)?;
                        values.add(row.kind.name())?;
                        values.add(LOG_FORMAT)?;
                        values.add(row.payload.as_ref().map(|payload| payload.get()))
                    })
                    .await
            }
            Step::DropTopics(names) => {
                let names =
                    serde_json::to_string(names).map_err(|error| DatabaseError::Other(error.to_string()))?;
                let mut rows = 0;
                for statement in [
                    "DELETE FROM partitions WHERE topic_name IN (SELECT value FROM json_each($1))",
                    "DELETE FROM topics WHERE topic_name IN (SELECT value FROM json_each($1))",
                ] {
                    let query = sqlx::query(statement).bind(names.as_str());
                    rows += query.execute(&mut *connection).await.map_err(classify)?.rows_affected();
                }
                Ok(rows)
            }
            Step::PutConfigs(rows) => {
                for (name, configs) in rows {
                    let query = sqlx::query("UPDATE topics SET configs = $2 WHERE topic_name = $1");
                    let query = query.bind(name.as_str()).bind(configs.as_str());
                    query.execute(&mut *connection).await.map_err(classify)?;
                }
                Ok(rows.len() as u64)
            }
            Step::PutTopics(rows) => self.bulk.put_topics(connection, rows).await,
            Step::PutPartitions(rows) => self.bulk.put_partitions(connection, rows).await,
            Step::PutBrokers(rows) => self.bulk.put_brokers(connection, rows).await,
            Step::AddEvents(rows) => {
                self.wal_bytes += rows.len() * 1024;
                self.bulk.add_events(connection, rows).await
            }
            step => sql::run_common(connection, step).await,
        }
    }

    async fn commit(&mut self) -> Result<(), DatabaseError> {
        sqlx::query("COMMIT").execute(&mut self.connection).await.map_err(classify)?;
        Ok(())
    }

    async fn rollback(&mut self) {
        // The transaction may not have started, or an error may have already ended it.
        sqlx::query("ROLLBACK").execute(&mut self.connection).await.ok();
    }

    /// A single statement needs no BEGIN and COMMIT.
    async fn run_alone(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        if let Step::AppendLog(rows) = step
            && bulk::LOG.is_one_statement(rows.len())
        {
            return self.run(step).await;
        }
        self.begin().await?;
        let rows = self.run(step).await?;
        self.commit().await?;
        Ok(rows)
    }

    async fn probe(&mut self) -> Result<DurableState, DatabaseError> {
        // This rewrites a page without a change. A commit without any page would not call fsync.
        self.wal_bytes += STEP_BYTES;
        sqlx::query("PRAGMA user_version = 0").execute(&mut self.connection).await.map_err(classify)?;
        sql::durable_state(&mut self.connection).await
    }

    async fn reconnect(&mut self) -> Result<(), DatabaseError> {
        // The connection cannot break, and the failed transaction was rolled back.
        Ok(())
    }

    async fn maintain(&mut self, idle: bool) -> Result<(), DatabaseError> {
        if !self.schedule.is_due(self.wal_bytes, idle) {
            self.wal_space.reserve(self.wal_bytes).await;
            return Ok(());
        }
        self.wal_bytes = 0;
        // PASSIVE does not wait for readers. The next checkpoint copies the pages that they still
        // use.
        sqlx::query("PRAGMA wal_checkpoint(PASSIVE)")
            .fetch_optional(&mut self.connection)
            .await
            .map_err(classify)?;
        Ok(())
    }

    async fn has_space(&self) -> bool {
        let probe = self.probe.clone();
        let written = runtime::blocking::run(move || {
            let written = std::fs::write(&probe, vec![0x5a; SPACE_BYTES_MIN]);
            std::fs::remove_file(&probe).and(written)
        });
        written.await.is_ok()
    }

    async fn close(self) {
        if let Err(error) = self.connection.close().await {
            tracing::warn!(event = "store_close_failed", %error, "the database was not closed cleanly");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_under_the_same_load_begin_checkpoints_at_different_times() {
        const STEP: usize = 1 << 20;
        let checkpoints = |node| {
            let mut schedule = CheckpointSchedule::new(NodeId(node));
            assert!(schedule.is_due(CHECKPOINT_IDLE_BYTES, true));
            let mut wal_bytes = 0;
            let mut begun = Vec::new();
            for written in 1..=100 {
                wal_bytes += STEP;
                if schedule.is_due(wal_bytes, false) {
                    wal_bytes = 0;
                    begun.push(written);
                }
            }
            begun
        };
        let nodes: Vec<Vec<i32>> = (1..=3).map(checkpoints).collect();
        assert!(nodes.iter().all(|begun| begun.len() >= 5), "{nodes:?}");
        let mut all = nodes.concat();
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count, "{nodes:?}");
    }
}
