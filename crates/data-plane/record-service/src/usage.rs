//! [`UsageTable`]: the recent requests and errors of each client, by user and client id.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::{BrokerId, PrincipalName};
use http_api::{
    connections::{ClientUsage, Refusal},
    diagnosis::Resource,
    evidence::MissedRecords,
};
use runtime::clock::as_ms;
use tokio::time::Instant;

use crate::clients::shorten;

/// An entry has about 600 bytes, and up to 3 kB with errors.
const CLIENTS_MAX: usize = 16_384;

/// The client id of the entry for all clients that do not fit.
const OTHERS: &str = "(others)";

/// Java numbers the clients of an application that sets no client id.
const NUMBERED_IDS: [&str; 2] = ["producer-", "adminclient-"];

const SLOT_MS: u64 = 10_000;

/// The current slot, and five complete ones.
const SLOTS: usize = 6;

/// A run of errors ends after this time without one.
const REFUSAL_GAP: Duration = Duration::from_secs(60);
const REFUSALS_MAX: usize = 4;
const TEXT_CHARS_MAX: usize = 255;

const MISSED_MAX: usize = 2_000;
const MISSED_AGE_MAX: Duration = Duration::from_secs(300);

/// A full table is searched for unused entries at most this often.
const EVICTION_PAUSE: Duration = Duration::from_secs(1);

/// The usage of all clients of a broker. Its size is bounded.
#[derive(Debug, Default)]
pub struct UsageTable {
    clients: Mutex<Clients>,
    /// By client id, topic, partition and requested offset: the start of the log.
    missed: Mutex<BTreeMap<MissedKey, (i64, Instant)>>,
}

type MissedKey = (String, String, i32, i64);

#[derive(Debug, Default)]
struct Clients {
    by_name: BTreeMap<(PrincipalName, String), Arc<ClientMeter>>,
    evicted_at: Option<Instant>,
}

/// The entry of one client. Each of its connections holds it.
#[derive(Debug)]
pub struct ClientMeter {
    created: Instant,
    state: Mutex<MeterState>,
}

#[derive(Debug, Default)]
struct MeterState {
    /// The number of the current slot since the creation.
    slot: u64,
    /// The current slot comes first.
    slots: [Usage; SLOTS],
    /// With the times of the first and the last error.
    refusals: Vec<(Refusal, Instant, Instant)>,
}

/// The amounts that a client has used.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    pub requests: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub connections: u64,
    pub producer_ids: u64,
    pub throttled_ms: u64,
}

impl UsageTable {
    /// Returns the entry of a client. If the table is full, entries without a connection make room.
    pub fn meter(&self, user: &PrincipalName, client_id: &str) -> Arc<ClientMeter> {
        let mut clients = lock(&self.clients);
        let mut name = (user.clone(), entry_name(client_id));
        if clients.by_name.len() >= CLIENTS_MAX && !clients.by_name.contains_key(&name) && !clients.evict() {
            name = (PrincipalName::anonymous(), OTHERS.to_owned());
        }
        let new = || Arc::new(ClientMeter { created: Instant::now(), state: Mutex::default() });
        Arc::clone(clients.by_name.entry(name).or_insert_with(new))
    }

    /// Returns the clients that are connected, or were active in the last minute.
    pub fn list(&self, broker: BrokerId) -> Vec<ClientUsage> {
        // Copy the list, so that new connections do not wait for the lock.
        let meters: Vec<_> = lock(&self.clients).by_name.clone().into_iter().collect();
        let now = Instant::now();
        let usage = |((user, client_id), meter): (_, Arc<ClientMeter>)| {
            // The table and this copy hold the other references.
            let connections = Arc::strong_count(&meter).saturating_sub(2) as u64;
            meter.read(now, (user, client_id), broker, connections)
        };
        meters.into_iter().filter_map(usage).collect()
    }

    /// Returns the clients that can have a problem, those with the longest runs of errors first.
    pub fn troubled(&self, broker: BrokerId, count_max: usize) -> Vec<ClientUsage> {
        let mut clients = self.list(broker);
        clients.retain(is_troubled);
        clients.sort_by_key(|it| {
            let refused_ms = it.refusals.iter().map(|it| it.for_ms.saturating_sub(it.ago_ms)).max();
            Reverse((refused_ms.unwrap_or(0), it.throttled_percent, it.producer_ids_per_minute))
        });
        clients.truncate(count_max);
        clients
    }

    /// Returns the user of each of these client ids, or `None` for one that several users have.
    pub fn sole_users<'a>(
        &self,
        ids: impl Iterator<Item = &'a str>,
    ) -> BTreeMap<String, Option<PrincipalName>> {
        let ids: BTreeSet<&str> = ids.collect();
        let mut users = BTreeMap::new();
        for (user, id) in lock(&self.clients).by_name.keys().filter(|(_, id)| ids.contains(id.as_str())) {
            users.entry(id.clone()).and_modify(|it| *it = None).or_insert_with(|| Some(user.clone()));
        }
        users
    }

    /// Records that a consumer has requested the offset `from`, which is below `log_start`.
    pub fn note_missed(&self, client_id: &str, (topic, partition): (&str, i32), from: i64, log_start: i64) {
        let mut missed = lock(&self.missed);
        if missed.len() >= MISSED_MAX {
            let median = median_of(missed.values().map(|(_, at)| *at));
            missed.retain(|_, (_, at)| Some(*at) > median);
        }
        missed
            .insert((entry_name(client_id), topic.to_owned(), partition, from), (log_start, Instant::now()));
    }

    /// Returns the recent fetches of deleted records.
    pub fn missed(&self) -> Vec<MissedRecords> {
        let mut missed = lock(&self.missed);
        missed.retain(|_, (_, at)| at.elapsed() < MISSED_AGE_MAX);
        let all = missed.clone().into_iter();
        all.map(|((client_id, topic, partition, from), (log_start, _))| MissedRecords {
            client_id,
            topic,
            partition,
            from,
            log_start,
        })
        .collect()
    }
}

/// Whether a client is refused, is throttled or keeps requesting producer ids.
pub fn is_troubled(client: &ClientUsage) -> bool {
    !client.refusals.is_empty() || client.throttled_percent > 0 || client.producer_ids_per_minute > 0
}

fn entry_name(client_id: &str) -> String {
    let is_number = |rest: &str| rest.parse::<u64>().is_ok();
    match NUMBERED_IDS.iter().find(|prefix| client_id.strip_prefix(**prefix).is_some_and(is_number)) {
        Some(prefix) => format!("{prefix}*"),
        None => shorten(client_id).to_owned(),
    }
}

impl Clients {
    /// Removes the less recently used half of the entries without a connection. Returns whether
    /// there is room.
    fn evict(&mut self) -> bool {
        if self.evicted_at.is_none_or(|at| at.elapsed() >= EVICTION_PAUSE) {
            self.evicted_at = Some(Instant::now());
            let last_use = |meter: &Arc<ClientMeter>| {
                let since_creation = || Duration::from_millis(lock(&meter.state).last_used_slot() * SLOT_MS);
                (Arc::strong_count(meter) == 1).then(|| meter.created + since_creation())
            };
            let median = median_of(self.by_name.values().filter_map(last_use));
            self.by_name.retain(|_, meter| last_use(meter).is_none_or(|at| Some(at) > median));
        }
        self.by_name.len() < CLIENTS_MAX
    }
}

impl ClientMeter {
    /// Adds to the usage. `now` can be somewhat old, so that a request needs no clock for it.
    pub fn add(&self, now: Instant, usage: Usage) {
        let mut state = lock(&self.state);
        state.advance(as_ms(now.saturating_duration_since(self.created)) / SLOT_MS);
        let [current, ..] = &mut state.slots;
        current.requests += usage.requests;
        current.bytes_in = current.bytes_in.saturating_add(usage.bytes_in);
        current.bytes_out = current.bytes_out.saturating_add(usage.bytes_out);
        current.connections += usage.connections;
        current.producer_ids += usage.producer_ids;
        current.throttled_ms = current.throttled_ms.saturating_add(usage.throttled_ms);
    }

    /// Records a failed request. `detail` is used only for the first one of a run.
    pub fn refuse(&self, request: &str, error: &str, resource: Option<Resource>, detail: &str) {
        let cut = |text: &str| text.chars().take(TEXT_CHARS_MAX).collect::<String>();
        let resource = resource.map(|it| Resource { name: cut(&it.name), ..it });
        let now = Instant::now();
        let refusals = &mut lock(&self.state).refusals;
        refusals.retain(|(.., last)| now < *last + REFUSAL_GAP);
        let is_same = |it: &Refusal| it.request == request && it.error == error && it.resource == resource;
        if let Some((refusal, _, last)) = refusals.iter_mut().find(|(it, ..)| is_same(it)) {
            refusal.count += 1;
            refusal.longest_pause_ms = refusal.longest_pause_ms.max(as_ms(now - *last));
            *last = now;
            return;
        }
        // Single errors replace each other, and not a run.
        refusals.sort_by_key(|(it, _, last)| Reverse((it.count > 1, *last)));
        refusals.truncate(REFUSALS_MAX - 1);
        let (request, error) = (request.to_owned(), error.to_owned());
        let refusal =
            Refusal { request, error, resource, detail: cut(detail), count: 1, ..Refusal::default() };
        refusals.push((refusal, now, now));
    }

    /// Returns `None` for a client that is gone.
    fn read(
        &self,
        now: Instant,
        (user, client_id): (PrincipalName, String),
        broker: BrokerId,
        connections: u64,
    ) -> Option<ClientUsage> {
        let age_ms = as_ms(now.saturating_duration_since(self.created));
        let mut state = lock(&self.state);
        state.advance(age_ms / SLOT_MS);
        state.refusals.retain(|(.., last)| now < *last + REFUSAL_GAP);
        let [current, complete @ ..] = state.slots;
        if connections == 0 && state.refusals.is_empty() && state.slots.iter().all(|it| it.requests == 0) {
            return None;
        }
        let period_ms = age_ms.min(SLOT_MS + age_ms % SLOT_MS).max(1_000);
        let [previous, ..] = complete;
        let rate = |of: fn(&Usage) -> u64| {
            of(&current).saturating_add(of(&previous)).saturating_mul(1_000).div_ceil(period_ms)
        };
        let median = |of: fn(&Usage) -> u64| median_of(complete.iter().map(of)).unwrap_or(0);
        let refusal = |(refusal, first, last): &(Refusal, Instant, Instant)| Refusal {
            for_ms: as_ms(now.saturating_duration_since(*first)),
            ago_ms: as_ms(now.saturating_duration_since(*last)),
            brokers: vec![broker],
            ..refusal.clone()
        };
        Some(ClientUsage {
            user,
            client_id,
            brokers: vec![broker],
            connections,
            bytes_in_per_second: rate(|it| it.bytes_in),
            bytes_out_per_second: rate(|it| it.bytes_out),
            requests_per_second: rate(|it| it.requests),
            connections_per_minute: state.slots.iter().map(|it| it.connections).sum(),
            producer_ids_per_minute: median(|it| it.producer_ids) * (60_000 / SLOT_MS),
            throttled_percent: (median(|it| it.throttled_ms) / (SLOT_MS / 100) / connections.max(1)).min(100),
            refusals: state.refusals.iter().map(refusal).collect(),
        })
    }
}

impl MeterState {
    fn advance(&mut self, slot: u64) {
        if slot > self.slot {
            let steps = usize::try_from(slot - self.slot).map_or(SLOTS, |steps| steps.min(SLOTS));
            self.slots.rotate_right(steps);
            self.slots.iter_mut().take(steps).for_each(|it| *it = Usage::default());
            self.slot = slot;
        }
    }

    fn last_used_slot(&self) -> u64 {
        let idle = self.slots.iter().take_while(|it| it.requests == 0).count();
        self.slot.saturating_sub(idle as u64)
    }
}

fn median_of<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// Each entry is valid on its own, even after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const BROKER: BrokerId = BrokerId(101);

    #[tokio::test(start_paused = true)]
    async fn a_burst_of_producers_differs_from_a_steady_rate() {
        let table = UsageTable::default();
        let meter = |client_id: &str| table.meter(&PrincipalName::anonymous(), client_id);
        let usage = |producer_ids| Usage { requests: 1, bytes_in: 500, producer_ids, ..Usage::default() };
        meter("deployment").add(Instant::now(), usage(5_000));
        for second in 0..40 {
            meter(&format!("producer-{second}")).add(Instant::now(), usage(10));
            advance(Duration::from_secs(1)).await;
        }
        let [steady] = &table.troubled(BROKER, 10)[..] else { panic!("{:?}", table.list(BROKER)) };
        assert_eq!((steady.client_id.as_str(), steady.producer_ids_per_minute), ("producer-*", 600));
        assert_eq!((steady.bytes_in_per_second, steady.connections), (500, 0));
        advance(Duration::from_secs(60)).await;
        assert_eq!(table.list(BROKER), []);
    }

    #[tokio::test(start_paused = true)]
    async fn single_errors_do_not_displace_a_run() {
        let table = UsageTable::default();
        let meter = table.meter(&PrincipalName::anonymous(), "shipping");
        for second in 0..30 {
            meter.refuse("Fetch", "DENIED", Some(Resource::topic("orders")), "");
            for other in 0..second.min(2) * 5 {
                meter.refuse("Metadata", "UNKNOWN", Some(Resource::topic(format!("{second}-{other}"))), "");
            }
            advance(Duration::from_secs(1)).await;
        }
        let refusals = table.list(BROKER).remove(0).refusals;
        assert_eq!((refusals.len(), refusals[0].count, refusals[0].for_ms), (REFUSALS_MAX, 30, 30_000));
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_table_keeps_the_connected_clients() {
        let table = UsageTable::default();
        let meter = |number: usize| table.meter(&PrincipalName::anonymous(), &number.to_string());
        let mut connected: Vec<_> = (0..CLIENTS_MAX + 100).map(meter).collect();
        assert_eq!(table.list(BROKER).iter().find(|it| it.client_id == OTHERS).unwrap().connections, 100);
        connected.truncate(1);
        advance(EVICTION_PAUSE).await;
        let _new = meter(usize::MAX);
        let names: Vec<_> = table.list(BROKER).into_iter().map(|it| it.client_id).collect();
        assert_eq!(names, ["0".to_owned(), usize::MAX.to_string()]);
    }
}
