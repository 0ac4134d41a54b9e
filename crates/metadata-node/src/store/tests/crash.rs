//! The process ends or its connection breaks before and after each statement of a script with all
//! operations of a node. Afterwards, the acknowledged changes are durable, others took effect
//! completely or not at all, and the projection matches its position.

use std::collections::BTreeMap;

use super::{
    RunningStore, TestDatabase, at, created, in_memory, on_both_databases, rows, snapshot_at, topic,
};
use crate::store::{
    self, Backend, HistoryQuery, LogPosition, ProjectionImage, Store, StoreError, VoteRecord, WriteOp,
    config::DatabaseUrl,
    database::{Database, DatabaseError, DurableState, Step},
    handle::DatabaseParts,
};

on_both_databases!(crash_at_any_statement_loses_nothing, lost_connection_at_any_statement_loses_nothing);
in_memory!(crash_at_any_statement_loses_nothing, lost_connection_at_any_statement_loses_nothing);

/// A fault at one call of the database.
#[derive(Clone, Copy, Debug)]
struct Fault {
    call: usize,
    /// Whether the fault occurs after the database has executed the call, so that only the response
    /// is lost.
    after: bool,
    /// Whether the process ends. Otherwise the connection breaks.
    fatal: bool,
}

/// A database with a fault.
struct FaultyDatabase<D> {
    inner: D,
    fault: Fault,
    calls: usize,
    crashed: bool,
}

impl<D: Database> FaultyDatabase<D> {
    fn inject(&mut self, after: bool) -> Result<(), DatabaseError> {
        if self.crashed {
            return Err(DatabaseError::Other("dead".into()));
        }
        if self.calls == self.fault.call && self.fault.after == after {
            self.crashed = self.fault.fatal;
            let text = format!("injected fault at call {}", self.calls);
            self.calls += 1;
            return Err(if self.crashed { DatabaseError::Other(text) } else { DatabaseError::Lost(text) });
        }
        Ok(())
    }
}

macro_rules! faulty {
    ($self:ident, $call:expr) => {{
        $self.inject(false)?;
        let outcome = $call.await?;
        $self.inject(true)?;
        $self.calls += 1;
        Ok(outcome)
    }};
}

impl<D: Database> Database for FaultyDatabase<D> {
    fn backend(&self) -> Backend {
        self.inner.backend()
    }
    async fn begin(&mut self) -> Result<(), DatabaseError> {
        faulty!(self, self.inner.begin())
    }
    async fn run(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        faulty!(self, self.inner.run(step))
    }
    async fn commit(&mut self) -> Result<(), DatabaseError> {
        faulty!(self, self.inner.commit())
    }
    async fn run_alone(&mut self, step: &Step) -> Result<u64, DatabaseError> {
        faulty!(self, self.inner.run_alone(step))
    }
    /// A process that has ended does not roll back. The database must do that.
    async fn rollback(&mut self) {
        if !self.crashed {
            self.inner.rollback().await;
        }
    }
    async fn probe(&mut self) -> Result<DurableState, DatabaseError> {
        self.inner.probe().await
    }
    /// The server undoes the transaction when the connection breaks.
    async fn reconnect(&mut self) -> Result<(), DatabaseError> {
        self.inner.rollback().await;
        Ok(())
    }
    async fn maintain(&mut self, idle: bool) -> Result<(), DatabaseError> {
        if self.crashed { Ok(()) } else { self.inner.maintain(idle).await }
    }
    async fn close(self) {
        if !self.crashed {
            self.inner.close().await;
        }
    }
}

/// The expected contents of a store.
#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    vote: Option<VoteRecord>,
    log: BTreeMap<u64, u64>,
    purged: Option<LogPosition>,
    snapshot: Option<LogPosition>,
}

/// An operation of a node.
#[derive(Clone, Debug)]
enum Action {
    Vote(u64),
    Append(u64, std::ops::RangeInclusive<u64>),
    Truncate(LogPosition),
    Purge(LogPosition),
    /// Passes applied entries of a term to the projection.
    Apply(u64, std::ops::RangeInclusive<u64>),
    Flush,
    Snapshot(LogPosition),
    Install(LogPosition),
}

fn script() -> Vec<Action> {
    use Action::*;
    vec![
        Vote(1),
        Append(1, 1..=5),
        Apply(1, 1..=3),
        Append(1, 6..=8),
        Vote(2),
        Truncate(at(1, 6)),
        Append(2, 7..=9),
        Apply(1, 4..=6),
        Apply(2, 7..=9),
        Flush,
        Snapshot(at(2, 8)),
        Purge(at(2, 8)),
        Append(2, 10..=180),
        Apply(2, 10..=12),
        Install(at(3, 300)),
        Purge(at(3, 300)),
        Append(3, 301..=303),
        Apply(3, 301..=303),
        Flush,
    ]
}

fn vote(term: u64) -> VoteRecord {
    VoteRecord { term, node: crate::store::RaftId(term), committed: term == 2 }
}

impl Model {
    fn apply(&mut self, action: &Action) {
        match action {
            Action::Vote(term) => self.vote = Some(vote(*term)),
            Action::Append(term, range) => self.log.extend(range.clone().map(|index| (index, *term))),
            Action::Truncate(after) => self.log.retain(|index, _| *index <= after.index),
            Action::Purge(to) => {
                self.log.retain(|index, _| *index > to.index);
                self.purged = Some(*to);
            }
            Action::Snapshot(last) | Action::Install(last) => self.snapshot = Some(*last),
            Action::Apply(..) | Action::Flush => {}
        }
    }
}

async fn perform(store: &Store, action: &Action) -> Result<(), StoreError> {
    match action.clone() {
        Action::Vote(term) => store.execute(|done| WriteOp::Vote(vote(term), done)).await,
        Action::Append(term, range) => store.execute(|done| WriteOp::Append(rows(term, range), done)).await,
        Action::Truncate(after) => store.execute(|done| WriteOp::Truncate(Some(after), done)).await,
        Action::Purge(to) => store.execute(|done| WriteOp::Purge(to, done)).await,
        Action::Apply(term, range) => store.project(range.map(|index| created(term, index)).collect()).await,
        Action::Flush => store.flush().await,
        Action::Snapshot(last) => {
            let (record, data) = snapshot_at(last, 3000);
            store.save_snapshot(record, data).await
        }
        Action::Install(last) => {
            let (record, data) = snapshot_at(last, 3000);
            let topics = (1..=last.index).map(|index| topic(&format!("t{index}"))).collect();
            store.install_snapshot(record, data, ProjectionImage { topics, brokers: Vec::new() }).await
        }
    }
}

async fn start_faulty(database: &TestDatabase, fault: Fault) -> RunningStore {
    fn wrap<D: Database>(parts: DatabaseParts<D>, fault: Fault) -> DatabaseParts<FaultyDatabase<D>> {
        DatabaseParts {
            database: FaultyDatabase { inner: parts.database, fault, calls: 0, crashed: false },
            reader: parts.reader,
            node: parts.node,
            is_new: parts.is_new,
            durable: parts.durable,
            first_index: parts.first_index,
            snapshot_id_max: parts.snapshot_id_max,
            server_id: parts.server_id,
        }
    }
    let mut config = database.config();
    // The writer must not depend on time, so that the statements are always the same.
    config.projection_delay = std::time::Duration::from_secs(3600);
    config.probe_interval = config.projection_delay;
    if let Some(database) = &database.memory {
        let parts = wrap(database.connect(&config).unwrap(), fault);
        return RunningStore::start(|observer| Store::start(parts, config, observer)).await.unwrap();
    }
    match DatabaseUrl::parse(&config.database).unwrap() {
        DatabaseUrl::Sqlite(url) => {
            let parts = wrap(store::sqlite::open(&config, &url).await.unwrap(), fault);
            RunningStore::start(|observer| Store::start(parts, config, observer)).await.unwrap()
        }
        DatabaseUrl::Postgres(url) => {
            let parts = wrap(Box::pin(store::postgres::open(&config, url, "")).await.unwrap(), fault);
            RunningStore::start(|observer| Store::start(parts, config, observer)).await.unwrap()
        }
    }
}

/// Returns the contents of the database after opening it like a restarted node.
async fn reopened(database: &TestDatabase) -> (Model, Option<LogPosition>) {
    let running = database.open().await;
    let log = running.store.log(0, 10_000).await.unwrap();
    for row in &log {
        let expected = rows(row.position.term, row.position.index..=row.position.index);
        let payload = |row: &crate::store::LogRow| row.payload.as_ref().unwrap().get().to_owned();
        assert_eq!(payload(expected.first().unwrap()), payload(row));
    }
    let snapshot = running.store.snapshot().await.unwrap();
    if let Some((record, data)) = &snapshot {
        assert!(*data == snapshot_at(record.last.unwrap(), 3000).1);
    }
    let model = Model {
        vote: running.opened.vote,
        log: log.iter().map(|row| (row.position.index, row.position.term)).collect(),
        purged: running.opened.purged,
        snapshot: snapshot.and_then(|(record, _)| record.last),
    };
    let projected = running.opened.projected;
    let count = projected.map_or(0, |at| at.index);
    let newest = running.store.history(HistoryQuery { limit: 1, ..HistoryQuery::default() }).await.unwrap();
    assert_eq!(count, newest.first().map_or(0, |event| event.version.0), "projection at {projected:?}");
    if database.memory.is_none() {
        let topics = database.sql("SELECT count(*), count(DISTINCT topic_name) FROM partitions").await;
        assert_eq!(format!("{count}|{count}"), topics, "projection at {projected:?}");
        let last = database.sql(&format!("SELECT count(*) FROM topics WHERE topic_name = 't{count}'")).await;
        assert_eq!(u64::from(count > 0).to_string(), last);
    }
    running.close().await;
    (model, projected)
}

/// Replaces the database with an empty one.
async fn reset(database: &mut TestDatabase) {
    if database.memory.is_some() {
        *database = TestDatabase::memory();
    } else if database.dir.is_some() {
        *database = TestDatabase::sqlite();
    } else {
        database.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public").await;
    }
}

async fn crash_at_any_statement_loses_nothing(mut database: TestDatabase) {
    let mut crashes = 0;
    for call in 0..200 {
        let mut any_crashed = false;
        for after in [false, true] {
            let mut crashed = false;
            reset(&mut database).await;
            let running = start_faulty(&database, Fault { call, after, fatal: true }).await;
            let mut before = Model::default();
            let mut then = before.clone();
            let mut applied = None;
            for action in script() {
                before = then.clone();
                then.apply(&action);
                if perform(&running.store, &action).await.is_err() {
                    crashed = true;
                    any_crashed = true;
                    crashes += 1;
                    break;
                }
                before = then.clone();
                if let Action::Apply(term, range) = &action {
                    applied = Some(at(*term, *range.end()));
                }
            }
            if crashed {
                running.ended().await;
            } else {
                running.close().await;
            }
            let (found, projected) = reopened(&database).await;
            assert!(
                found == before || found == then,
                "call {call}, after {after}: {found:?}\nis neither\n{before:?}\nnor\n{then:?}"
            );
            assert!(projected <= applied.max(found.snapshot), "{projected:?} was never applied");
            assert!(projected >= found.snapshot, "{projected:?} is behind the snapshot");
        }
        if !any_crashed {
            break;
        }
    }
    assert!(crashes > 60, "only {crashes} crashes: the script ended too early");
}

async fn lost_connection_at_any_statement_loses_nothing(mut database: TestDatabase) {
    let mut expected = Model::default();
    script().iter().for_each(|action| expected.apply(action));
    let mut call = 0;
    loop {
        let mut was_lost = false;
        for after in [false, true] {
            reset(&mut database).await;
            let running = start_faulty(&database, Fault { call, after, fatal: false }).await;
            let losses = running.reconnects();
            for action in script() {
                perform(&running.store, &action).await.unwrap();
            }
            was_lost |= running.reconnects() > losses;
            running.close().await;
            let (found, projected) = reopened(&database).await;
            assert_eq!(expected, found, "call {call}, after {after}");
            assert_eq!(Some(at(3, 303)), projected, "call {call}, after {after}");
        }
        if !was_lost {
            break;
        }
        call += 1;
    }
    assert!(call > 30, "only {call} calls lost their connection");
}
