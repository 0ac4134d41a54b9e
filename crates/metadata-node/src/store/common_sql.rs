//! Statements that are the same on both databases. They are written once and compiled for each
//! database.
//!
//! Both databases use `$1` for parameters. Numbers are `BIGINT` or `INTEGER`; strings and JSON are
//! read as `TEXT`.

use super::{
    EntryKind, LogPosition, LogRow, OpenError, StoreConfig, VoteRecord,
    database::{DatabaseError, DurableState, from_column, json_column},
};

/// The version of the payload format in `raft_log`, and of the rules by which it is applied.
pub(super) const LOG_FORMAT: i64 = 7;

/// A migration of the schema.
#[derive(Debug, Clone, Copy)]
pub(super) struct Migration {
    pub(super) number: i64,
    pub(super) sql: &'static str,
}

/// The schema version of new databases, which is the lowest version that a release must support to
/// use them. It increases only with a migration that is
/// incompatible with earlier releases. Such a migration also updates `raft_node.schema_version`.
pub(super) const SCHEMA_REQUIRED: i64 = 3;

/// Which marker tables exist. They indicate which migrations have been applied to a database.
#[derive(Debug, Clone, Copy)]
pub(super) struct ExistingTables {
    /// Whether `raft_node` exists. Otherwise, the database is empty.
    pub(super) node: bool,
    /// Whether `schema_migration` exists. If it does not, the schema version is the number of the
    /// last applied migration.
    pub(super) migration: bool,
}

/// The row of `raft_node`: the owner of a database.
#[derive(Debug, Clone)]
pub(super) struct NodeRow {
    pub(super) cluster_id: String,
    /// The [`RaftId`](super::RaftId).
    pub(super) node_id: i64,
    pub(super) storage_id: String,
    pub(super) schema_version: i64,
    pub(super) owner_epoch: i64,
    /// The recorded evidence of lost commits. It is read only after the migrations.
    pub(super) lost_commits: Option<String>,
}

impl NodeRow {
    pub(super) fn raft_id(&self) -> super::RaftId {
        super::RaftId(u64::try_from(self.node_id).unwrap_or(0))
    }
}

pub(super) const SELECT_NODE: &str =
    "SELECT cluster_id, node_id, storage_id, schema_version, owner_epoch FROM raft_node";

/// Selects everything in a single row, so that the values are consistent with each other.
pub(super) const SELECT_DURABLE_STATE: &str = "
SELECT s.vote_term, s.vote_node, s.vote_committed, s.purged_idx, s.purged_term,
       (SELECT idx FROM raft_log ORDER BY idx DESC LIMIT 1),
       (SELECT term FROM raft_log ORDER BY idx DESC LIMIT 1),
       a.idx, a.term,
       (SELECT max(id) FROM raft_snapshot WHERE complete = 1)
FROM raft_state AS s, metadata_applied AS a";

/// The number of entries, and the first and last index. They show whether entries are missing.
pub(super) const SELECT_LOG_EXTENT: &str =
    "SELECT count(*), coalesce(min(idx), 0), coalesce(max(idx), 0) FROM raft_log";

/// The highest id of all snapshots, including incomplete ones.
pub(super) const SELECT_SNAPSHOT_ID_MAX: &str = "SELECT coalesce(max(id), 0) FROM (\
    SELECT id FROM raft_snapshot UNION ALL SELECT id FROM raft_snapshot_chunk) AS ids";

pub(super) const SELECT_LOG: &str =
    "SELECT idx, term, kind, fmt, payload FROM raft_log WHERE idx >= $1 AND idx < $2 ORDER BY idx LIMIT $3";

pub(super) const SELECT_SNAPSHOT: &str = "
SELECT id, last_idx, last_term, membership, fmt, codec, bytes, sha256
FROM raft_snapshot WHERE complete = 1 ORDER BY id DESC LIMIT 1";

pub(super) const SELECT_CHUNK: &str = "SELECT data FROM raft_snapshot_chunk WHERE id = $1 AND seq = $2";

/// The common prefix of the history queries. An empty author or kind matches all events. Substrings
/// are matched with `replace`, which works in both databases and has no wildcards.
macro_rules! select_events {
    ($rest:literal) => {
        concat!(
            "SELECT version, seq, time_ms, author, request_id, kind, subject, CAST(before AS TEXT), \
             CAST(after AS TEXT) FROM metadata_events WHERE version < $2 \
             AND ($3 = '' OR replace(author, $3, '') <> author) AND ($4 = '' OR kind = $4) \
             AND time_ms >= $5 AND time_ms < $6 AND ($7 = '' OR substr(subject, 1, length($7)) <> $7) ",
            $rest,
            " LIMIT $1"
        )
    };
}

/// There are four history queries, so that each can use an index.
pub(super) const SELECT_EVENTS_NEWEST: &str = select_events!("ORDER BY version DESC, seq DESC");
pub(super) const SELECT_EVENTS_SINCE: &str = select_events!("AND version > $8 ORDER BY version, seq");
pub(super) const SELECT_EVENTS_NEWEST_OF: &str =
    select_events!("AND subject = $8 ORDER BY version DESC, seq DESC");
pub(super) const SELECT_EVENTS_SINCE_OF: &str =
    select_events!("AND subject = $8 AND version > $9 ORDER BY version, seq");

pub(super) const INSERT_NODE: &str = "INSERT INTO raft_node (one, cluster_id, node_id, storage_id, \
                                      schema_version, owner_epoch, owner) VALUES (1, $1, $2, $3, $4, 0, '')";
pub(super) const SELECT_MIGRATION: &str = "SELECT number FROM schema_migration";
pub(super) const UPDATE_MIGRATION: &str = "UPDATE schema_migration SET number = $1";
pub(super) const UPDATE_OWNER: &str = "UPDATE raft_node SET owner_epoch = owner_epoch + 1, owner = $1";

/// Selects the newest event that is not among the last `$1`.
pub(super) const SELECT_EXPIRED_EVENT: &str =
    "SELECT version, time_ms FROM metadata_events ORDER BY version DESC, seq DESC LIMIT 1 OFFSET $1";

/// Marks the start of a trimmed history, so that readers do not take it for a complete one.
pub(super) const INSERT_TRIM_EVENT: &str = "
INSERT INTO metadata_events (version, seq, time_ms, author, kind, subject)
VALUES ($1, -1, $2, 'controller', 'HISTORY_TRIMMED', 'cluster')";

/// Chunks are not part of the state that a probe compares, so this detects their loss.
pub(super) const COMPLETE_SNAPSHOT: &str = "
UPDATE raft_snapshot SET complete = 1
WHERE id = $1 AND bytes = (SELECT coalesce(sum(length(data)), 0) FROM raft_snapshot_chunk WHERE id = $1)";

/// Renumbers each term above `$3` to `$1` plus the term modulo `$2`.
pub(super) const RESET_TERMS: [&str; 3] = [
    "UPDATE raft_log SET term = $1 + term % $2 WHERE term > $3",
    "UPDATE raft_state SET purged_term = $1 + purged_term % $2 WHERE purged_term > $3",
    "UPDATE metadata_applied SET term = $1 + term % $2 WHERE term > $3",
];

/// Converts two columns into a position.
pub(super) fn position(
    index: Option<i64>,
    term: Option<i64>,
    of: &str,
) -> Result<Option<LogPosition>, DatabaseError> {
    match (index, term) {
        (None, None) => Ok(None),
        (Some(index), Some(term)) => {
            Ok(Some(LogPosition { term: from_column(term, of)?, index: from_column(index, of)? }))
        }
        (index, term) => Err(DatabaseError::Damaged(format!(
            "{of} is (index {index:?}, term {term:?}), which is not a position"
        ))),
    }
}

/// Converts a row into a log entry.
pub(super) fn log_row(
    idx: i64,
    term: i64,
    kind: &str,
    fmt: i64,
    payload: Option<String>,
) -> Result<LogRow, DatabaseError> {
    let wrong = |what: String| DatabaseError::Damaged(format!("raft_log entry {idx}: {what}"));
    if (1..LOG_FORMAT).contains(&fmt) {
        return Err(DatabaseError::Other(format!(
            "an earlier build has written this database (log format {fmt}), and this one needs format \
             {LOG_FORMAT}; run `dmq backup create --key-file FILE` with the earlier build, and restore \
             the backup to a new cluster"
        )));
    }
    if fmt != LOG_FORMAT {
        return Err(wrong(format!("fmt is {fmt}; this version supports {LOG_FORMAT}")));
    }
    let kind = EntryKind::from_name(kind).ok_or_else(|| wrong(format!("unrecognized kind `{kind}`")))?;
    if payload.is_none() != (kind == EntryKind::Blank) {
        let has = if payload.is_some() { "an unexpected" } else { "no" };
        let reason = format!("raft_log entry {idx} of kind {} has {has} payload", kind.name());
        return Err(DatabaseError::Damaged(reason));
    }
    let position =
        LogPosition { term: from_column(term, "raft_log.term")?, index: from_column(idx, "raft_log.idx")? };
    let payload = payload.map(|text| json_column(text, format_args!("the payload of raft_log entry {idx}")));
    Ok(LogRow { position, kind, payload: payload.transpose()?.map(Into::into) })
}

/// Checks that a database belongs to this node.
pub(super) fn check_identity(
    row: &NodeRow,
    known_schema: i64,
    config: &StoreConfig,
    url: &str,
) -> Result<(), OpenError> {
    let url = || url.to_owned();
    if row.cluster_id != config.cluster_id.0 {
        let found = common::ClusterId(row.cluster_id.clone());
        return Err(OpenError::OtherCluster { url: url(), found, expected: config.cluster_id.clone() });
    }
    let found = row.raft_id().node();
    if found != config.node_id {
        return Err(OpenError::OtherNode { url: url(), found, expected: config.node_id });
    }
    if row.schema_version > known_schema {
        return Err(OpenError::NewerSchema { url: url(), found: row.schema_version, known: known_schema });
    }
    Ok(())
}

/// Checks that the stored owner epoch is still the one that this process wrote.
pub(super) fn check_owner(found: i64, own: i64) -> Result<(), DatabaseError> {
    match found.cmp(&own) {
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater => {
            Err(DatabaseError::Fenced(format!("owner {found}; this process is owner {own}")))
        }
        std::cmp::Ordering::Less => Err(DatabaseError::Diverged(format!(
            "it has counted {found} starts of this node instead of {own}"
        ))),
    }
}

/// Checks that the log has no gaps. Returns the index of its first entry, or of the next one if it
/// is empty.
pub(super) fn check_extent(
    (count, first, last): (i64, i64, i64),
    purged: Option<LogPosition>,
) -> Result<u64, DatabaseError> {
    if count > 0 && last - first + 1 != count {
        let reason = format!("raft_log has {count} entries from {first} to {last}, so some are missing");
        return Err(DatabaseError::Damaged(reason));
    }
    if let Some(purged) = purged
        && count > 0
        && u64::try_from(first) != Ok(purged.index + 1)
    {
        let reason = format!("raft_log starts at {first}, but was purged up to {}", purged.index);
        return Err(DatabaseError::Damaged(reason));
    }
    match purged {
        Some(purged) => Ok(purged.index + 1),
        None => from_column(first, "raft_log.idx"),
    }
}

/// The columns of [`SELECT_DURABLE_STATE`].
pub(super) type DurableStateRow = (
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
    Option<i64>,
);

pub(super) fn durable_state(row: DurableStateRow) -> Result<DurableState, DatabaseError> {
    let vote = match (row.0, row.1, row.2) {
        (None, None, None) => None,
        (Some(term), Some(node), Some(committed @ 0..=1)) => Some(VoteRecord {
            term: from_column(term, "raft_state.vote_term")?,
            node: super::RaftId(from_column(node, "raft_state.vote_node")?),
            committed: committed == 1,
        }),
        vote => {
            return Err(DatabaseError::Damaged(format!("raft_state contains {vote:?}, which is not a vote")));
        }
    };
    Ok(DurableState {
        vote,
        purged: position(row.3, row.4, "raft_state.purged")?,
        last_row: position(row.5, row.6, "raft_log's last entry")?,
        projected: position(row.7, row.8, "metadata_applied")?,
        snapshot_id: row.9,
    })
}

/// Defines the functions that execute the common statements on one database.
macro_rules! common_sql {
    ($sqlx_database:ty) => {
        use futures_util::future::BoxFuture;

        use crate::store::{
            HistoryEntry, HistoryQuery, LogRow, OpenError, SnapshotRecord, StoreConfig, TermRenumbering,
            common_sql as sql,
            database::{
                DatabaseError, DurableState, SnapshotHead, Step, WriterActivity, from_column, json_column,
                open_error, to_column,
            },
        };

        type Connection = <$sqlx_database as sqlx::Database>::Connection;

        pub(super) async fn node(connection: &mut Connection) -> Result<Option<sql::NodeRow>, sqlx::Error> {
            let row: Option<(String, i64, String, i64, i64)> =
                sqlx::query_as(sql::SELECT_NODE).fetch_optional(connection).await?;
            Ok(row.map(|(cluster_id, node_id, storage_id, schema_version, owner_epoch)| sql::NodeRow {
                cluster_id,
                node_id,
                storage_id,
                schema_version,
                owner_epoch,
                lost_commits: None,
            }))
        }

        /// Checks the owner of a database, migrates its schema, and takes ownership. Must run in a
        /// transaction. Returns the owner row, and whether the database was created just now.
        pub(super) async fn claim(
            connection: &mut Connection,
            tables: sql::ExistingTables,
            migrations: &[sql::Migration],
            config: &StoreConfig,
            url: &str,
            owner: &str,
        ) -> Result<(sql::NodeRow, bool), OpenError> {
            let failed = |error: sqlx::Error| sql_error(url, error);
            let known = migrations.last().map_or(0, |migration| migration.number);
            let found = if tables.node { node(connection).await.map_err(failed)? } else { None };
            if let Some(row) = &found {
                sql::check_identity(row, known, config, url)?;
            } else if tables.node {
                return Err(OpenError::Damaged {
                    url: url.to_owned(),
                    reason: "raft_node has no row".to_owned(),
                });
            } else if config.must_exist {
                return Err(OpenError::Missing { url: url.to_owned() });
            }
            let at: i64 = match &found {
                Some(_) if tables.migration => {
                    let query = sqlx::query_scalar(sql::SELECT_MIGRATION);
                    query.fetch_one(&mut *connection).await.map_err(failed)?
                }
                Some(row) => row.schema_version,
                None => 0,
            };
            for migration in migrations.iter().filter(|migration| migration.number > at) {
                sqlx::raw_sql(migration.sql).execute(&mut *connection).await.map_err(failed)?;
            }
            if found.is_none() {
                let query = sqlx::query(sql::INSERT_NODE)
                    .bind(config.cluster_id.0.clone())
                    .bind(to_column(config.node_id.0).map_err(|error| open_error(url, error))?)
                    .bind(uuid::Uuid::new_v4().to_string())
                    .bind(sql::SCHEMA_REQUIRED);
                query.execute(&mut *connection).await.map_err(failed)?;
            }
            if at < known {
                let query = sqlx::query(sql::UPDATE_MIGRATION).bind(known);
                query.execute(&mut *connection).await.map_err(failed)?;
            }
            sqlx::query(sql::UPDATE_OWNER)
                .bind(owner.to_owned())
                .execute(&mut *connection)
                .await
                .map_err(failed)?;
            let row = node(connection).await.map_err(failed)?;
            let row = row.ok_or_else(|| OpenError::Damaged {
                url: url.to_owned(),
                reason: "raft_node has no row".to_owned(),
            })?;
            let query = sqlx::query_scalar("SELECT lost_commits FROM raft_node");
            let lost_commits = query.fetch_one(connection).await.map_err(failed)?;
            Ok((sql::NodeRow { lost_commits, ..row }, found.is_none()))
        }

        /// Loads the durable state and checks it. Returns it with the first log index and the
        /// highest snapshot id.
        pub(super) async fn load(
            connection: &mut Connection,
            url: &str,
        ) -> Result<(DurableState, u64, i64), OpenError> {
            let failed = |error: DatabaseError| open_error(url, error);
            let durable = durable_state(connection).await.map_err(failed)?;
            let extent = log_extent(connection).await.map_err(failed)?;
            let first = sql::check_extent(extent, durable.purged).map_err(failed)?;
            Ok((durable, first, snapshot_id_max(connection).await.map_err(failed)?))
        }

        fn sql_error(url: &str, error: sqlx::Error) -> OpenError {
            open_error(url, classify(error))
        }

        pub(super) async fn durable_state(
            connection: &mut Connection,
        ) -> Result<DurableState, DatabaseError> {
            let row: Option<sql::DurableStateRow> = sqlx::query_as(sql::SELECT_DURABLE_STATE)
                .fetch_optional(connection)
                .await
                .map_err(classify)?;
            sql::durable_state(row.ok_or_else(|| {
                DatabaseError::Damaged("raft_state or metadata_applied has no row".to_owned())
            })?)
        }

        /// Returns the number of entries, and the first and last index.
        async fn log_extent(connection: &mut Connection) -> Result<(i64, i64, i64), DatabaseError> {
            sqlx::query_as(sql::SELECT_LOG_EXTENT).fetch_one(connection).await.map_err(classify)
        }

        async fn snapshot_id_max(connection: &mut Connection) -> Result<i64, DatabaseError> {
            sqlx::query_scalar(sql::SELECT_SNAPSHOT_ID_MAX).fetch_one(connection).await.map_err(classify)
        }

        /// Executes a step that affects one row or a range of rows.
        pub(super) async fn run_common(
            connection: &mut Connection,
            step: &Step,
        ) -> Result<u64, DatabaseError> {
            let query = match step {
                Step::Vote(vote) => {
                    sqlx::query("UPDATE raft_state SET vote_term = $1, vote_node = $2, vote_committed = $3")
                        .bind(to_column(vote.term)?)
                        .bind(to_column(vote.node.0)?)
                        .bind(i64::from(vote.committed))
                }
                Step::SetRaftId(id) => {
                    sqlx::query("UPDATE raft_node SET node_id = $1").bind(to_column(id.0)?)
                }
                Step::RecordLoss(evidence) => {
                    sqlx::query("UPDATE raft_node SET lost_commits = $1").bind(evidence.clone())
                }
                Step::TrimEvents { kept } => {
                    let query = sqlx::query_as(sql::SELECT_EXPIRED_EVENT).bind(i64::from(*kept));
                    let expired: Option<(i64, i64)> =
                        query.fetch_optional(&mut *connection).await.map_err(classify)?;
                    let Some((version, time_ms)) = expired else { return Ok(0) };
                    let delete = sqlx::query("DELETE FROM metadata_events WHERE version <= $1");
                    execute(connection, delete.bind(version)).await?;
                    sqlx::query(sql::INSERT_TRIM_EVENT).bind(version).bind(time_ms)
                }
                Step::TruncateLog(after) => sqlx::query("DELETE FROM raft_log WHERE idx > $1")
                    .bind(after.map(to_column).transpose()?.unwrap_or(-1)),
                Step::PurgeLog(to) => {
                    sqlx::query("UPDATE raft_state SET purged_idx = $1, purged_term = $2")
                        .bind(to_column(to.index)?)
                        .bind(to_column(to.term)?)
                        .execute(&mut *connection)
                        .await
                        .map_err(classify)?;
                    sqlx::query("DELETE FROM raft_log WHERE idx <= $1").bind(to_column(to.index)?)
                }
                Step::StageSnapshot { id, record, bytes, sha256 } => sqlx::query(
                    "INSERT INTO raft_snapshot (id, last_idx, last_term, membership, fmt, codec, bytes, \
                     sha256, complete) VALUES ($1, $2, $3, $4, $5, $6, $7, $8, 0) ON CONFLICT (id) DO \
                     NOTHING",
                )
                .bind(*id)
                .bind(record.last.map(|last| to_column(last.index)).transpose()?)
                .bind(record.last.map(|last| to_column(last.term)).transpose()?)
                .bind(record.membership.get().to_owned())
                .bind(i64::from(record.format))
                .bind(record.codec.clone())
                .bind(*bytes)
                .bind(sha256.clone()),
                Step::SnapshotChunk { id, seq, data } => sqlx::query(
                    "INSERT INTO raft_snapshot_chunk (id, seq, data) VALUES ($1, $2, $3) \
                     ON CONFLICT (id, seq) DO NOTHING",
                )
                .bind(*id)
                .bind(*seq)
                .bind(data.to_vec()),
                Step::CompleteSnapshot(id) => return complete_snapshot(connection, *id).await,
                Step::DropSnapshot(id) => {
                    execute(connection, sqlx::query("DELETE FROM raft_snapshot_chunk WHERE id = $1").bind(*id))
                        .await?;
                    sqlx::query("DELETE FROM raft_snapshot WHERE id = $1").bind(*id)
                }
                Step::ClearMetadata => {
                    execute(connection, sqlx::query("DELETE FROM partitions")).await?;
                    execute(connection, sqlx::query("DELETE FROM topics")).await?;
                    sqlx::query("DELETE FROM brokers")
                }
                Step::AdvanceProjection { from, to } => sqlx::query(
                    "UPDATE metadata_applied SET idx = $1, term = $2 WHERE idx IS NOT DISTINCT FROM $3",
                )
                .bind(to_column(to.index)?)
                .bind(to_column(to.term)?)
                .bind(from.map(|from| to_column(from.index)).transpose()?),
                Step::ResetTerms(reset) => return reset_terms(connection, *reset).await,
                Step::PutStatuses(rows) => return put_statuses(connection, rows).await,
                Step::DropBrokers(ids) => return drop_brokers(connection, ids).await,
                step => return Err(DatabaseError::Other(format!("step {step:?} has no common form"))),
            };
            execute(connection, query).await
        }

        async fn reset_terms(
            connection: &mut Connection,
            reset: TermRenumbering,
        ) -> Result<u64, DatabaseError> {
            for statement in sql::RESET_TERMS {
                let query = sqlx::query(statement)
                    .bind(to_column(reset.offset)?)
                    .bind(to_column(reset.period)?)
                    .bind(to_column(reset.above)?);
                execute(connection, query).await?;
            }
            Ok(1)
        }

        async fn put_statuses(
            connection: &mut Connection,
            rows: &[(i64, i64, &'static str)],
        ) -> Result<u64, DatabaseError> {
            for (id, epoch, status) in rows {
                let query =
                    sqlx::query("UPDATE brokers SET broker_epoch = $2, status = $3 WHERE broker_id = $1");
                execute(connection, query.bind(*id).bind(*epoch).bind(*status)).await?;
            }
            Ok(rows.len() as u64)
        }

        async fn drop_brokers(connection: &mut Connection, ids: &[i64]) -> Result<u64, DatabaseError> {
            for id in ids {
                let query = sqlx::query("DELETE FROM brokers WHERE broker_id = $1");
                execute(connection, query.bind(*id)).await?;
            }
            Ok(ids.len() as u64)
        }

        type Query<'q> =
            sqlx::query::Query<'q, $sqlx_database, <$sqlx_database as sqlx::Database>::Arguments>;

        async fn execute(connection: &mut Connection, query: Query<'_>) -> Result<u64, DatabaseError> {
            Ok(query.execute(connection).await.map_err(classify)?.rows_affected())
        }

        async fn complete_snapshot(connection: &mut Connection, id: i64) -> Result<u64, DatabaseError> {
            let query = sqlx::query("DELETE FROM raft_snapshot_chunk WHERE id < $1");
            execute(connection, query.bind(id)).await?;
            execute(connection, sqlx::query("DELETE FROM raft_snapshot WHERE id < $1").bind(id)).await?;
            execute(connection, sqlx::query(sql::COMPLETE_SNAPSHOT).bind(id)).await
        }

        /// Reads through pools of a few connections.
        pub(super) struct PoolReader {
            /// For the log and the snapshot.
            pub(super) raft: ReadPool,
            /// Separate, so that slow queries of users cannot delay Raft.
            pub(super) history: ReadPool,
        }

        type EventColumns =
            (i64, i64, i64, String, Option<String>, String, String, Option<String>, Option<String>);

        impl PoolReader {
            async fn read_log(&self, from: u64, to: u64, limit: usize) -> Result<Vec<LogRow>, DatabaseError> {
                let to = i64::try_from(to).unwrap_or(i64::MAX);
                let limit = i64::try_from(limit).unwrap_or(i64::MAX);
                let rows: Vec<(i64, i64, String, i64, Option<String>)> = sqlx::query_as(sql::SELECT_LOG)
                    .bind(to_column(from)?)
                    .bind(to)
                    .bind(limit)
                    .fetch_all(&mut *self.raft.acquire().await?)
                    .await
                    .map_err(classify)?;
                rows.into_iter()
                    .map(|(idx, term, kind, fmt, payload)| sql::log_row(idx, term, &kind, fmt, payload))
                    .collect()
            }

            async fn read_history(&self, query: &HistoryQuery) -> Result<Vec<HistoryEntry>, DatabaseError> {
                let limit = i64::try_from(query.limit).unwrap_or(i64::MAX);
                let bound = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
                let since = query.since.map(|version| bound(version.0));
                let before = query.before.map_or(i64::MAX, |version| bound(version.0));
                let of_topic = query.topic.as_ref().map(|name| format!("topic:{name}"));
                let of_broker = query.broker.map(|id| format!("broker:{id}"));
                let subject = match (of_topic, of_broker) {
                    // No event changes both a topic and a broker.
                    (Some(_), Some(_)) => return Ok(Vec::new()),
                    (topic, broker) => topic.or(broker),
                };
                let select = |text: &'static str| {
                    sqlx::query_as::<$sqlx_database, EventColumns>(text)
                        .bind(limit)
                        .bind(before)
                        .bind(query.author.clone().unwrap_or_default())
                        .bind(query.kind.clone().unwrap_or_default())
                        .bind(query.from_ms.map_or(i64::MIN, bound))
                        .bind(query.to_ms.map_or(i64::MAX, bound))
                        .bind(query.omitted_subjects().unwrap_or_default())
                };
                let query = match (subject, since) {
                    (None, None) => select(sql::SELECT_EVENTS_NEWEST),
                    (None, Some(since)) => select(sql::SELECT_EVENTS_SINCE).bind(since),
                    (Some(subject), None) => select(sql::SELECT_EVENTS_NEWEST_OF).bind(subject),
                    (Some(subject), Some(since)) => {
                        select(sql::SELECT_EVENTS_SINCE_OF).bind(subject).bind(since)
                    }
                };
                let mut connection = self.history.acquire().await?;
                let rows: Vec<EventColumns> = query.fetch_all(&mut *connection).await.map_err(classify)?;
                rows.into_iter().map(history_entry).collect()
            }

            async fn read_snapshot(&self) -> Result<Option<SnapshotHead>, DatabaseError> {
                type Columns = (i64, Option<i64>, Option<i64>, String, i64, String, i64, String);
                let query = sqlx::query_as(sql::SELECT_SNAPSHOT);
                let row: Option<Columns> =
                    query.fetch_optional(&mut *self.raft.acquire().await?).await.map_err(classify)?;
                let Some((id, last_idx, last_term, membership, fmt, codec, bytes, sha256)) = row else {
                    return Ok(None);
                };
                let record = SnapshotRecord {
                    last: sql::position(last_idx, last_term, "raft_snapshot.last")?,
                    membership: json_column(membership, "raft_snapshot.membership")?,
                    format: u16::try_from(fmt)
                        .map_err(|_| DatabaseError::Damaged(format!("invalid raft_snapshot.fmt: {fmt}")))?,
                    codec,
                };
                Ok(Some(SnapshotHead { id, record, bytes, sha256 }))
            }

            async fn read_chunk(&self, id: i64, seq: i64) -> Result<Option<Vec<u8>>, DatabaseError> {
                let query = sqlx::query_scalar(sql::SELECT_CHUNK).bind(id).bind(seq);
                query.fetch_optional(&mut *self.raft.acquire().await?).await.map_err(classify)
            }
        }

        fn history_entry(row: EventColumns) -> Result<HistoryEntry, DatabaseError> {
            let (version, seq, time_ms, author, request_id, kind, subject, before, after) = row;
            let of = |column: &str| format!("metadata_events.{column} of version {version}");
            Ok(HistoryEntry {
                version: common::MetadataVersion(from_column(version, of("version"))?),
                // The event of an installed snapshot has position -1, before the other events of
                // its version.
                seq: u32::try_from(seq.max(0))
                    .map_err(|_| DatabaseError::Damaged(format!("{} is {seq}", of("seq"))))?,
                time_ms: from_column(time_ms, of("time_ms"))?,
                author,
                request_id: request_id
                    .map(|id| {
                        id.parse()
                            .map_err(|_| DatabaseError::Damaged(format!("{} is `{id}`", of("request_id"))))
                    })
                    .transpose()?,
                kind,
                subject,
                before: before.map(|text| json_column(text, of("before"))).transpose()?,
                after: after.map(|text| json_column(text, of("after"))).transpose()?,
            })
        }

        impl crate::store::database::Reader for PoolReader {
            fn log(
                &self,
                from: u64,
                to: u64,
                limit: usize,
            ) -> BoxFuture<'_, Result<Vec<LogRow>, DatabaseError>> {
                Box::pin(self.read_log(from, to, limit))
            }

            fn history<'a>(
                &'a self,
                query: &'a HistoryQuery,
            ) -> BoxFuture<'a, Result<Vec<HistoryEntry>, DatabaseError>> {
                Box::pin(self.read_history(query))
            }

            fn snapshot(&self) -> BoxFuture<'_, Result<Option<SnapshotHead>, DatabaseError>> {
                Box::pin(self.read_snapshot())
            }

            fn chunk(&self, id: i64, seq: i64) -> BoxFuture<'_, Result<Option<Vec<u8>>, DatabaseError>> {
                Box::pin(self.read_chunk(id, seq))
            }

            fn inspect_writer(&self, idle_max: std::time::Duration) -> BoxFuture<'_, WriterActivity> {
                Box::pin(self.raft.inspect_writer(idle_max))
            }

            fn close(&self) -> BoxFuture<'_, ()> {
                Box::pin(async {
                    self.history.close().await;
                    self.raft.close().await;
                })
            }
        }
    };
}

pub(super) use common_sql;
