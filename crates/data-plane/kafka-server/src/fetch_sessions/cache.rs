//! The cache of all fetch sessions.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::pool::{Charge, Class, Owner, Pool, Shares};
use kafka_wire::{
    ErrorCode,
    messages::{FetchRequest, FetchResponse},
};
use runtime::{
    budget::PoolCollector,
    lock::abort_if_poisoned,
    memory::MemoryShare,
    metrics::{Counter, Scrape},
};
use tokio::time::Instant;
use uuid::Uuid;

use super::session::{ActiveSession, FetchContext, Session, session_bytes};

/// The epochs that a request sends to create a session, and to end one without creating another.
const FIRST_EPOCH: i32 = 0;
const FINAL_EPOCH: i32 = -1;

/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 13;

/// A session without a request for this long is removed, even if there is room.
const ABANDONED_AFTER: Duration = Duration::from_mins(10);

/// The fetch sessions of all clients.
#[derive(Debug)]
pub(crate) struct FetchSessions {
    slots: usize,
    memory: Pool,
    bytes_max: usize,
    /// How long a session is protected from eviction by other sessions
    /// (`min.incremental.fetch.session.eviction.ms`).
    eviction: Duration,
    table: Mutex<SessionTable>,
    evictions: Counter,
}

#[derive(Debug, Default)]
struct SessionTable {
    sessions: BTreeMap<i32, CachedSession>,
    /// Total number of partitions in all sessions.
    partitions: usize,
    /// The number of sessions of each owner.
    consumers: Shares,
}

#[derive(Debug)]
struct CachedSession {
    session: Arc<Session>,
    /// Only its owner can continue and end the session. It reveals which topics its user reads.
    charge: Charge,
    created_at: Instant,
    last_used: Instant,
    /// Number of partitions as of the last request.
    len: usize,
}

impl FetchSessions {
    /// Creates a cache for `slots` sessions. With 0, it never creates a session.
    pub(crate) fn new(slots: usize, eviction: Duration) -> Self {
        let memory = Pool::default();
        let bytes_max = MemoryShare::FetchSessions.bytes();
        Self { slots, memory, bytes_max, eviction, table: Mutex::default(), evictions: Counter::default() }
    }

    /// Applies `request` to its session and adds the partitions of the session to the request,
    /// except for the idle ones.
    ///
    /// # Errors
    /// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH and FETCH_SESSION_TOPIC_ID_ERROR
    /// apply to the whole request.
    pub(crate) fn resolve(
        &self,
        request: &mut FetchRequest,
        version: i16,
        owner: Owner,
        now: Instant,
    ) -> Result<FetchContext, ErrorCode> {
        let by_id = version >= TOPIC_IDS_SINCE;
        let id = request.session_id;
        let epoch = request.session_epoch;
        if epoch == FIRST_EPOCH || epoch == FINAL_EPOCH {
            let mut table = self.lock();
            if table.belongs_to(id, &owner) {
                table.remove(id);
            }
            let creates_session = epoch == FIRST_EPOCH && !request.topics.is_empty();
            return Ok(if creates_session {
                FetchContext::Full { owner, by_id }
            } else {
                FetchContext::Sessionless
            });
        }
        let session = {
            let mut table = self.lock();
            let cached = table.sessions.get_mut(&id).filter(|cached| *cached.charge.owner() == owner);
            let cached = cached.ok_or(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)?;
            cached.last_used = now;
            Arc::clone(&cached.session)
        };
        let epoch = session.apply_request(by_id, request)?;
        let (len, bytes) = session.size();
        let mut table = self.lock();
        let fits = self.resize(&mut table, id, len, bytes);
        if len == 0 {
            // The session has no partitions left.
            table.remove(id);
            Ok(FetchContext::Sessionless)
        } else if !fits {
            table.remove(id);
            Err(ErrorCode::FETCH_SESSION_ID_NOT_FOUND)
        } else {
            Ok(FetchContext::Incremental(ActiveSession { session, epoch }))
        }
    }

    /// Finalizes the response: removes unchanged partitions and sets the session id.
    pub(crate) fn finish(
        &self,
        context: FetchContext,
        request: &FetchRequest,
        response: &mut FetchResponse,
        now: Instant,
    ) {
        match context {
            FetchContext::Sessionless => {}
            FetchContext::Full { owner, by_id } => {
                response.session_id = self.create_session(&owner, by_id, request, response, now);
            }
            FetchContext::Incremental(active) => active.finish(response),
        }
    }

    /// Stores a session after its first, full response. Returns the session id, or 0 if the cache
    /// is full.
    fn create_session(
        &self,
        owner: &Owner,
        by_id: bool,
        request: &FetchRequest,
        response: &FetchResponse,
        now: Instant,
    ) -> i32 {
        let len = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        let bytes = session_bytes(request);
        let mut table = self.lock();
        if !self.make_room(&mut table, owner, len, bytes, now) {
            return 0;
        }
        let charge = self.memory.charge(owner, bytes);
        table.consumers.charge(owner, 1);
        let id = table.free_id();
        let session = Arc::new(Session::new(id, by_id, request, response));
        let cached = CachedSession { session, charge, created_at: now, last_used: now, len };
        table.partitions += len;
        table.sessions.insert(id, cached);
        id
    }

    pub(crate) fn write_metrics(&self, scrape: &mut Scrape) {
        let table = self.lock();
        scrape.gauge(
            "kafka_server_fetchsessioncache_numincrementalfetchsessions",
            "Fetch sessions.",
            table.sessions.len(),
        );
        scrape.gauge(
            "kafka_server_fetchsessioncache_numincrementalfetchpartitionscached",
            "Partitions of all fetch sessions.",
            table.partitions,
        );
        scrape.counter(
            "kafka_server_fetchsessioncache_incrementalfetchsessionevictions",
            "Fetch sessions that were evicted by another session.",
            self.evictions.get(),
        );
    }

    /// Adds the memory of the sessions to the metrics.
    pub(crate) fn report_pools(&self, pools: &mut PoolCollector) {
        let memory = self.memory.clone();
        let bytes_max = self.bytes_max;
        pools.add("fetch_sessions", move || memory.usage(bytes_max));
    }

    /// Whether `bytes` more fit into the owner's share.
    fn admits(&self, owner: &Owner, bytes: usize) -> bool {
        self.memory.admits(owner, Class::Ordinary, bytes, self.bytes_max)
    }

    /// Records the new size of a session. Returns whether it fits into its owner's share.
    fn resize(&self, table: &mut SessionTable, id: i32, len: usize, bytes: usize) -> bool {
        let Some(cached) = table.sessions.get_mut(&id) else { return true };
        let growth = bytes.saturating_sub(cached.charge.bytes());
        let fits = growth == 0 || self.admits(cached.charge.owner(), growth);
        table.partitions = table.partitions.saturating_sub(cached.len) + len;
        cached.len = len;
        cached.charge.resize(bytes);
        fits
    }

    /// Makes room for a session with `len` partitions. Returns whether that was possible.
    fn make_room(
        &self,
        table: &mut SessionTable,
        owner: &Owner,
        len: usize,
        bytes: usize,
        now: Instant,
    ) -> bool {
        // Clients that crash never end their sessions.
        let is_abandoned = |cached: &CachedSession| {
            now.saturating_duration_since(cached.last_used) > self.eviction.max(ABANDONED_AFTER)
        };
        let abandoned: Vec<i32> =
            table.sessions.iter().filter(|(_, it)| is_abandoned(it)).map(|(id, _)| *id).collect();
        abandoned.into_iter().for_each(|id| table.remove(id));
        let room = || self.memory.read(|shares| shares.room(owner, Class::Ordinary, self.bytes_max));
        while (table.sessions.len() >= self.slots || bytes > room())
            && let Some(unused) = self.find_unused(table, now)
        {
            self.evict(table, unused);
        }
        if !self.admits(owner, bytes) {
            return false;
        }
        if table.sessions.len() >= self.slots {
            let Some(evicted) = self.find_evictable(table, owner, len, now) else { return false };
            self.evict(table, evicted);
        }
        true
    }

    fn evict(&self, table: &mut SessionTable, id: i32) {
        table.remove(id);
        self.evictions.inc();
    }

    /// Returns the least recently used session, if it was idle long enough.
    fn find_unused(&self, table: &SessionTable, now: Instant) -> Option<i32> {
        let (id, oldest) = table.sessions.iter().min_by_key(|(id, cached)| (cached.last_used, **id))?;
        (now.saturating_duration_since(oldest.last_used) > self.eviction).then_some(*id)
    }

    /// Returns the smallest session of the consumer with the most, unless `owner` would then have
    /// more. Otherwise, returns a session of `owner` that is old and not larger than the new one.
    fn find_evictable(&self, table: &SessionTable, owner: &Owner, len: usize, now: Instant) -> Option<i32> {
        let is_larger = |count: usize| count > table.consumers.held(owner) + 1;
        let largest = table.consumers.largest().filter(|(_, count)| is_larger(*count));
        let is_evictable = |cached: &CachedSession| match largest {
            Some((largest, _)) => cached.charge.owner() == largest,
            None => {
                let is_old = now.saturating_duration_since(cached.created_at) > self.eviction;
                cached.charge.owner() == owner && is_old && cached.len <= len
            }
        };
        let evictable = table.sessions.iter().filter(|(_, cached)| is_evictable(cached));
        evictable.min_by_key(|(id, cached)| (cached.len, **id)).map(|(id, _)| *id)
    }

    fn lock(&self) -> MutexGuard<'_, SessionTable> {
        abort_if_poisoned(self.table.lock())
    }
}

impl SessionTable {
    fn belongs_to(&self, id: i32, owner: &Owner) -> bool {
        self.sessions.get(&id).is_some_and(|cached| cached.charge.owner() == owner)
    }

    fn remove(&mut self, id: i32) {
        if let Some(cached) = self.sessions.remove(&id) {
            self.partitions = self.partitions.saturating_sub(cached.len);
            self.consumers.refund(cached.charge.owner(), 1);
        }
    }

    /// Returns an unused id. Ids are random, so a client that reconnects after a restart of this
    /// broker cannot find another client's session under its old id.
    fn free_id(&self) -> i32 {
        loop {
            let [a, b, c, d, ..] = *Uuid::new_v4().as_bytes();
            let id = i32::from_be_bytes([a & 0x7f, b, c, d]);
            if id > 0 && !self.sessions.contains_key(&id) {
                return id;
            }
        }
    }
}

#[cfg(test)]
mod tests;
