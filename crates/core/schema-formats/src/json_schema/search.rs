//! Runs compiled patterns, with one bound for the caches of all of them.
//!
//! A search builds a lazy DFA as it reads. A `regex::Regex` keeps one for each thread, where no
//! budget sees it. Here, an [`Automaton`] never grows, and a [`Searcher`] borrows counted caches.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};

use regex_automata::{
    Input,
    hybrid::dfa::{self, DFA},
    nfa::thompson::{
        self, WhichCaptures,
        pikevm::{self, PikeVM},
    },
};
use regex_syntax::hir::Hir;

use crate::{
    memory_limit::pattern_cache_bytes_max,
    steps::{OutOfSteps, Steps},
};

/// The capacity of one lazy DFA: a fixed part, and a part for each state of its NFA.
const DFA_BYTES: usize = 128 << 10;
const DFA_BYTES_PER_STATE: usize = 48;

/// The memory of a cache that is filled in the time of one step.
const BYTES_PER_STEP: usize = 1024;

/// The fraction of the limit (1/n) that a running searcher keeps even if others have the rest.
const KEPT_FRACTION: usize = 8;

static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// The memory of all caches, idle or in use.
static USED_BYTES: AtomicUsize = AtomicUsize::new(0);

static IDLE: Mutex<Vec<CacheSet>> = Mutex::new(Vec::new());

fn idle_sets() -> MutexGuard<'static, Vec<CacheSet>> {
    // A panic cannot leave a partial change in the list.
    IDLE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_over_limit() -> bool {
    USED_BYTES.load(Ordering::Relaxed) > pattern_cache_bytes_max()
}

/// A compiled pattern. Both engines share one NFA.
#[derive(Debug)]
pub(super) struct Automaton {
    /// Identifies its caches, which can outlive it.
    id: u64,
    fast: DFA,
    /// For texts on which `fast` gives up because it keeps filling its cache.
    slow: PikeVM,
}

impl Automaton {
    /// Returns `None` if the NFA needs more than `bytes_max`.
    pub(super) fn compile(hir: &Hir, bytes_max: usize) -> Option<Self> {
        let config =
            thompson::Config::new().which_captures(WhichCaptures::None).nfa_size_limit(Some(bytes_max));
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(hir).ok()?;
        let config = DFA::config()
            .cache_capacity(DFA_BYTES + DFA_BYTES_PER_STATE * nfa.states().len())
            .minimum_cache_clear_count(Some(3))
            .minimum_bytes_per_state(Some(10));
        Some(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            fast: DFA::builder().configure(config).build_from_nfa(nfa.clone()).ok()?,
            slow: PikeVM::new_from_nfa(nfa).ok()?,
        })
    }
}

/// The mutable state of the searches with one automaton.
struct SearchCache {
    fast: dfa::Cache,
    slow: Option<pikevm::Cache>,
    /// The size of `fast` before its first search.
    empty_bytes: usize,
    /// Its part of [`USED_BYTES`]. It never shrinks, because a cleared DFA keeps its capacity.
    bytes: usize,
}

impl SearchCache {
    fn new(automaton: &Automaton) -> Self {
        let fast = automaton.fast.create_cache();
        Self { empty_bytes: fast.memory_usage(), fast, slow: None, bytes: 0 }
    }

    fn is_match(&mut self, automaton: &Automaton, text: &str) -> bool {
        let Automaton { fast, slow, .. } = automaton;
        match fast.try_search_fwd(&mut self.fast, &Input::new(text).earliest(true)) {
            Ok(found) => found.is_some(),
            Err(_) => slow.is_match(self.slow.get_or_insert_with(|| slow.create_cache()), text),
        }
    }

    /// Counts the memory that searches have added, and returns it.
    fn count_growth(&mut self, automaton: &Automaton) -> usize {
        let filled = match self.fast.clear_count() {
            0 => self.fast.memory_usage(),
            _ => automaton.fast.get_config().get_cache_capacity(),
        };
        // The library reports the lengths of its vectors, whose capacity can be twice as large.
        let fast = filled + filled.saturating_sub(self.empty_bytes);
        let bytes = size_of::<Self>() + fast + self.slow.as_ref().map_or(0, pikevm::Cache::memory_usage);
        let growth = bytes.saturating_sub(self.bytes);
        if growth > 0 {
            self.bytes = bytes;
            USED_BYTES.fetch_add(growth, Ordering::Relaxed);
        }
        growth
    }
}

impl Drop for SearchCache {
    fn drop(&mut self) {
        USED_BYTES.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The caches that one thread uses at a time.
#[derive(Default)]
struct CacheSet {
    by_id: BTreeMap<u64, Box<SearchCache>>,
    bytes: usize,
}

impl CacheSet {
    /// Drops idle sets, and then the own caches except that of `kept_id`, until the rest fits.
    fn make_room(&mut self, kept_id: u64) {
        while is_over_limit() {
            let Some(idle) = idle_sets().pop() else { break };
            drop(idle);
        }
        if is_over_limit() && self.bytes > pattern_cache_bytes_max() / KEPT_FRACTION {
            self.by_id.retain(|id, _| *id == kept_id);
            self.bytes = self.by_id.values().map(|cache| cache.bytes).sum();
        }
    }
}

/// Runs searches. It borrows a set of caches from its first search until it is dropped.
#[derive(Default)]
pub(super) struct Searcher(Option<CacheSet>);

impl Searcher {
    /// Whether the pattern matches a part of `text`. The growth of a cache takes steps, because
    /// patterns can evict each other.
    pub(super) fn is_match(
        &mut self,
        automaton: &Automaton,
        text: &str,
        steps: &mut Steps,
    ) -> Result<bool, OutOfSteps> {
        let set = self.0.get_or_insert_with(|| idle_sets().pop().unwrap_or_default());
        let cache = set.by_id.entry(automaton.id).or_insert_with(|| Box::new(SearchCache::new(automaton)));
        let is_match = cache.is_match(automaton, text);
        let growth = cache.count_growth(automaton);
        if growth > 0 {
            set.bytes += growth;
            set.make_room(automaton.id);
            steps.take((growth / BYTES_PER_STEP) as u64)?;
        }
        Ok(is_match)
    }
}

impl Drop for Searcher {
    fn drop(&mut self) {
        if let Some(set) = self.0.take().filter(|_| !is_over_limit()) {
            idle_sets().push(set);
        }
    }
}
