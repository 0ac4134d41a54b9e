//! [`PostgresDatabase`]: the write connection to a Postgres database.
//!
//! Rows are sent as one array per column (`UNNEST`), so the text and the plan of a statement do not
//! depend on the number of rows.

use std::sync::{Arc, atomic::Ordering};

use sqlx::{AssertSqlSafe, Connection as _, Executor as _, PgConnection};

use super::{classify, connector::Connector, sql, warnings::CommitWarnings};
use crate::store::{
    Backend, LogRow,
    common_sql::{LOG_FORMAT, NodeRow, check_owner},
    database::{
        BrokerRow, Database, DatabaseError, DurableState, EventRow, PartitionRow, Step, TopicRow, to_column,
    },
};

/// Each transaction locks this row, so it has either ended before a takeover, or sees the new
/// epoch. The lock is also written to the WAL. So even the commit of a probe waits for the disk and
/// for synchronous standbys, without leaving a dead row.
pub(super) const OWNER_EPOCH: &str = "SELECT owner_epoch FROM raft_node FOR SHARE";

const APPEND_LOG: &str = "
INSERT INTO raft_log (idx, term, kind, fmt, payload)
SELECT idx, term, kind, $5, payload FROM UNNEST($1::bigint[], $2::bigint[], $3::text[], $4::text[])
    AS rows (idx, term, kind, payload)
WHERE (SELECT owner_epoch FROM raft_node FOR SHARE) = $6";

const PUT_TOPICS: &str = "
INSERT INTO topics (topic_name, topic_id, replication_factor, configs)
SELECT topic_name, topic_id, replication_factor, configs::json
FROM UNNEST($1::text[], $2::text[], $3::bigint[], $4::text[])
    AS rows (topic_name, topic_id, replication_factor, configs)
ON CONFLICT (topic_name) DO UPDATE SET topic_id = excluded.topic_id,
    replication_factor = excluded.replication_factor, configs = excluded.configs";

const PUT_CONFIGS: &str = "
UPDATE topics SET configs = rows.configs::json
FROM UNNEST($1::text[], $2::text[]) AS rows (topic_name, configs) WHERE topics.topic_name = rows.topic_name";

const PUT_PARTITIONS: &str = "
INSERT INTO partitions (topic_name, partition, leader, leader_epoch, partition_epoch, replicas, isr, eligible, adding,
    target)
SELECT topic_name, partition, leader, leader_epoch, partition_epoch, replicas::bigint[], isr::bigint[],
    eligible::bigint[], adding::bigint[], target::bigint[]
FROM UNNEST($1::text[], $2::bigint[], $3::bigint[], $4::bigint[], $5::bigint[], $6::text[], $7::text[], $8::text[],
    $9::text[], $10::text[])
    AS rows (topic_name, partition, leader, leader_epoch, partition_epoch, replicas, isr, eligible, adding, target)
ON CONFLICT (topic_name, partition) DO UPDATE SET leader = excluded.leader,
    leader_epoch = excluded.leader_epoch, partition_epoch = excluded.partition_epoch,
    replicas = excluded.replicas, isr = excluded.isr, eligible = excluded.eligible, adding = excluded.adding,
    target = excluded.target";

const PUT_BROKERS: &str = "
INSERT INTO brokers (broker_id, broker_epoch, incarnation_id, host, port, kafka_port, rack, status,
    directory_id, disk_lost_at)
SELECT * FROM UNNEST($1::bigint[], $2::bigint[], $3::text[], $4::text[], $5::bigint[], $6::bigint[], $7::text[],
    $8::text[], $9::text[], $10::bigint[])
ON CONFLICT (broker_id) DO UPDATE SET broker_epoch = excluded.broker_epoch,
    incarnation_id = excluded.incarnation_id, host = excluded.host, port = excluded.port,
    kafka_port = excluded.kafka_port, rack = excluded.rack, status = excluded.status,
    directory_id = excluded.directory_id, disk_lost_at = excluded.disk_lost_at";

const ADD_EVENTS: &str = "
INSERT INTO metadata_events (version, seq, time_ms, author, request_id, kind, subject, before, after)
SELECT version, seq, time_ms, author, request_id, kind, subject, before::json, after::json
FROM UNNEST($1::bigint[], $2::bigint[], $3::bigint[], $4::text[], $5::text[], $6::text[], $7::text[], $8::text[],
    $9::text[]) AS rows (version, seq, time_ms, author, request_id, kind, subject, before, after)";

/// The maximum number of rows per statement. Bound values are held in memory twice while they are
/// being sent.
const PIECE: usize = 4096;

/// The write connection to a Postgres database.
pub(in crate::store) struct PostgresDatabase {
    pub(super) connector: Arc<Connector>,
    pub(super) warnings: CommitWarnings,
    /// The row that this process wrote when it took ownership.
    pub(super) node: NodeRow,
    /// `None` while disconnected.
    pub(super) connection: Option<PgConnection>,
}

impl PostgresDatabase {
    fn connection(&mut self) -> Result<&mut PgConnection, DatabaseError> {
        self.connection.as_mut().ok_or_else(DatabaseError::disconnected)
    }
}

impl Database for PostgresDatabase {
    fn backend(&self) -> Backend {
        Backend::Postgres
    }

    async fn begin(&mut self) -> Result<(), DatabaseError> {
        let query = sqlx::raw_sql(AssertSqlSafe(format!("BEGIN; {OWNER_EPOCH}")));
        let row = self.connection()?.fetch_one(query).await.map_err(classify)?;
        check_owner(sqlx::Row::try_get(&row, 0).map_err(classify)?, self.node.owner_epoch)
    }

    async fn run(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        let owner_epoch = self.node.owner_epoch;
        let connection = self.connection()?;
        let mut affected = 0;
        match step {
            Step::AppendLog(rows) => {
                for piece in rows.chunks(PIECE) {
                    affected += append_log(connection, piece, owner_epoch).await?;
                }
            }
            Step::DropTopics(names) => {
                for statement in [
                    "DELETE FROM partitions WHERE topic_name = ANY($1)",
                    "DELETE FROM topics WHERE topic_name = ANY($1)",
                ] {
                    affected += execute(connection, sqlx::query(statement).bind(names)).await?;
                }
            }
            Step::PutConfigs(rows) => {
                let (names, configs): (Vec<&str>, Vec<&str>) =
                    rows.iter().map(|(name, configs)| (name.as_str(), configs.as_str())).unzip();
                affected += execute(connection, sqlx::query(PUT_CONFIGS).bind(names).bind(configs)).await?;
            }
            Step::PutTopics(rows) => {
                for piece in rows.chunks(PIECE) {
                    affected += put_topics(connection, piece).await?;
                }
            }
            Step::PutPartitions(rows) => {
                for piece in rows.chunks(PIECE) {
                    affected += put_partitions(connection, piece).await?;
                }
            }
            Step::PutBrokers(rows) => affected += put_brokers(connection, rows).await?,
            Step::AddEvents(rows) => {
                for piece in rows.chunks(PIECE) {
                    affected += add_events(connection, piece).await?;
                }
            }
            step => return sql::run_common(connection, step).await,
        }
        Ok(affected)
    }

    async fn commit(&mut self) -> Result<(), DatabaseError> {
        self.warnings.clone().check(execute(self.connection()?, sqlx::query("COMMIT"))).await?;
        self.connector.is_verified.store(true, Ordering::SeqCst);
        Ok(())
    }

    async fn rollback(&mut self) {
        if let Some(connection) = &mut self.connection {
            // The transaction may not have started.
            connection.execute(sqlx::raw_sql("ROLLBACK")).await.ok();
        }
    }

    /// Runs an append as a single statement that also checks ownership.
    async fn run_alone(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        if let Step::AppendLog(rows) = step
            && rows.len() <= PIECE
        {
            return self.warnings.clone().check(self.run(step)).await;
        }
        self.begin().await?;
        let rows = self.run(step).await?;
        self.commit().await?;
        Ok(rows)
    }

    async fn probe(&mut self) -> Result<DurableState, DatabaseError> {
        let connection = self.connection.as_mut().ok_or_else(DatabaseError::disconnected)?;
        self.connector.check_server(connection).await?;
        sql::durable_state(connection).await.map_err(|error| match error {
            // Rows are missing while an administrator restores a dump.
            DatabaseError::Damaged(reason) => DatabaseError::Rejected(reason),
            error => error,
        })
    }

    async fn reconnect(&mut self) -> Result<(), DatabaseError> {
        // Closing the old connection usually releases its lock.
        self.connection = None;
        let mut connection = self.connector.connect_writer().await?;
        let found = sql::node(&mut connection).await.map_err(classify)?;
        let Some(found) = found.filter(|found| found.storage_id == self.node.storage_id) else {
            return Err(DatabaseError::Rejected("its URL now leads to another database".to_owned()));
        };
        // A new owner keeps the lock, so `begin` would never notice it.
        if found.owner_epoch > self.node.owner_epoch {
            check_owner(found.owner_epoch, self.node.owner_epoch)?;
        }
        if let Some(holder) = self.connector.lock(&mut connection).await.map_err(classify)? {
            return Err(DatabaseError::Lost(format!("it is already in use by {holder}")));
        }
        self.connection = Some(connection);
        Ok(())
    }

    async fn maintain(&mut self, _idle: bool) -> Result<(), DatabaseError> {
        Ok(())
    }

    async fn close(self) {
        if let Some(connection) = self.connection
            && let Err(error) = connection.close().await
        {
            tracing::warn!(event = "store_close_failed", %error, "the connection was not closed cleanly");
        }
    }
}

type Query<'q> = sqlx::query::Query<'q, sqlx::Postgres, sqlx::postgres::PgArguments>;

async fn execute(connection: &mut PgConnection, query: Query<'_>) -> Result<u64, DatabaseError> {
    Ok(query.execute(connection).await.map_err(classify)?.rows_affected())
}

/// Returns the values of one column as an array.
fn array<'r, T, V>(rows: &'r [T], column: impl FnMut(&'r T) -> V) -> Vec<V> {
    rows.iter().map(column).collect()
}

async fn append_log(
    connection: &mut PgConnection,
    rows: &[LogRow],
    owner_epoch: i64,
) -> Result<u64, DatabaseError> {
    let indexes: Result<Vec<i64>, DatabaseError> =
        rows.iter().map(|row| to_column(row.position.index)).collect();
    let terms: Result<Vec<i64>, DatabaseError> =
        rows.iter().map(|row| to_column(row.position.term)).collect();
    let query = sqlx::query(APPEND_LOG)
        .bind(indexes?)
        .bind(terms?)
        .bind(array(rows, |row| row.kind.name()))
        .bind(array(rows, |row| row.payload.as_ref().map(|payload| payload.get())))
        .bind(LOG_FORMAT)
        .bind(owner_epoch);
    execute(connection, query).await
}

async fn put_topics(connection: &mut PgConnection, rows: &[TopicRow]) -> Result<u64, DatabaseError> {
    let query = sqlx::query(PUT_TOPICS)
        .bind(array(rows, |row| row.topic_name.as_str()))
        .bind(array(rows, |row| row.topic_id.as_str()))
        .bind(array(rows, |row| row.replication_factor))
        .bind(array(rows, |row| row.configs.as_str()));
    execute(connection, query).await
}

async fn put_partitions(connection: &mut PgConnection, rows: &[PartitionRow]) -> Result<u64, DatabaseError> {
    let query = sqlx::query(PUT_PARTITIONS)
        .bind(array(rows, |row| &*row.topic_name))
        .bind(array(rows, |row| row.partition))
        .bind(array(rows, |row| row.leader))
        .bind(array(rows, |row| row.leader_epoch))
        .bind(array(rows, |row| row.partition_epoch))
        .bind(array(rows, |row| format!("{{{}}}", row.replicas)))
        .bind(array(rows, |row| format!("{{{}}}", row.isr)))
        .bind(array(rows, |row| format!("{{{}}}", row.eligible)))
        .bind(array(rows, |row| format!("{{{}}}", row.adding)))
        .bind(array(rows, |row| row.target.as_ref().map(|ids| format!("{{{ids}}}"))));
    execute(connection, query).await
}

async fn put_brokers(connection: &mut PgConnection, rows: &[BrokerRow]) -> Result<u64, DatabaseError> {
    let query = sqlx::query(PUT_BROKERS)
        .bind(array(rows, |row| row.broker_id))
        .bind(array(rows, |row| row.broker_epoch))
        .bind(array(rows, |row| row.incarnation_id.as_str()))
        .bind(array(rows, |row| row.host.as_str()))
        .bind(array(rows, |row| row.port))
        .bind(array(rows, |row| row.kafka_port))
        .bind(array(rows, |row| row.rack.as_deref()))
        .bind(array(rows, |row| row.status))
        .bind(array(rows, |row| row.directory_id.as_deref()))
        .bind(array(rows, |row| row.disk_lost_at));
    execute(connection, query).await
}

async fn add_events(connection: &mut PgConnection, rows: &[EventRow]) -> Result<u64, DatabaseError> {
    let query = sqlx::query(ADD_EVENTS)
        .bind(array(rows, |row| row.version))
        .bind(array(rows, |row| row.seq))
        .bind(array(rows, |row| row.time_ms))
        .bind(array(rows, |row| &*row.author))
        .bind(array(rows, |row| row.request_id.as_deref()))
        .bind(array(rows, |row| row.kind))
        .bind(array(rows, |row| row.subject.as_str()))
        .bind(array(rows, |row| row.before.as_deref()))
        .bind(array(rows, |row| row.after.as_deref()));
    execute(connection, query).await
}
