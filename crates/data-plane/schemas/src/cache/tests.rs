//! The cache in simulated time.

use std::{sync::Arc, time::Duration};

use common::{
    SchemaId,
    pool::{Class, Owner},
    schemas::{SchemaFormat::Avro, SchemaKey},
};
use futures_util::{FutureExt as _, future::join_all};
use http_api::schemas::TextForm;
use registry::{RegistryCode, Scope};
use runtime::{Tasks, memory::MemoryShare};
use tokio::time::{Instant, sleep};

use super::{
    SchemaCache,
    handle::REFRESH_AGE,
    requests::{MISS_PAUSE, REQUESTS_PER_USER_MAX, RequestLimits, SharedRequests},
    testing::{FakeOwner, ROUND_TRIP, guid_of},
};

const NOT_FOUND: Result<String, RegistryCode> = Err(RegistryCode::SCHEMA_NOT_FOUND);

async fn text(cache: &Arc<SchemaCache>, id: i32, hint: &str) -> Result<String, RegistryCode> {
    let found = cache.get(SchemaKey::Id(SchemaId(id)), &hint.parse().unwrap()).await;
    found.map(|it| it.details.schema.schema.clone()).map_err(|error| error.code)
}

fn ok(text: &str) -> Result<String, RegistryCode> {
    Ok(text.to_owned())
}

/// sr#437, sr#406: one node did not know an id that another had assigned.
#[tokio::test(start_paused = true)]
async fn a_hit_needs_no_request_and_a_miss_is_never_stored() {
    let (owner, cache) = FakeOwner::with_cache();
    assert_eq!(text(&cache, 1, "").await, NOT_FOUND);
    assert_eq!(cache.memory_bytes(), 0);
    owner.add("a", 1, Avro, "one");
    for hint in ["", "", "a"] {
        assert_eq!(text(&cache, 1, hint).await, ok("one"));
    }
    for _ in 0..2 {
        assert_eq!(cache.get(SchemaKey::Guid(guid_of(1)), &Scope::Global).await.unwrap().details.id.0, 1);
    }
    assert_eq!(owner.state().requests, 3);
}

#[tokio::test(start_paused = true)]
async fn concurrent_misses_share_a_request_that_starts_after_they_arrived() {
    let (owner, cache) = FakeOwner::with_cache();
    let later = async {
        sleep(ROUND_TRIP / 2).await;
        owner.add("a", 1, Avro, "one");
        join_all((0..100).map(|_| text(&cache, 1, ""))).await
    };
    let (early, later) = tokio::join!(text(&cache, 1, ""), later);
    assert_eq!((early, later), (NOT_FOUND, vec![ok("one"); 100]));
    assert_eq!(owner.state().requests, 2);
}

#[tokio::test(start_paused = true)]
async fn only_entries_in_use_are_refreshed_and_a_refresh_notices_a_deletion() {
    let (owner, cache) = FakeOwner::with_cache();
    owner.add("a", 1, Avro, "one");
    text(&cache, 1, "").await.unwrap();
    for _ in 0..100 {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(text(&cache, 1, "").now_or_never(), Some(ok("one")), "a refresh delays no read");
    }
    assert_eq!(owner.state().requests, 4);
    sleep(REFRESH_AGE).await;
    owner.state().versions.clear();
    assert_eq!(text(&cache, 1, "").await, ok("one"));
    sleep(2 * ROUND_TRIP).await;
    assert_eq!((text(&cache, 1, "").await, cache.memory_bytes()), (NOT_FOUND, 0));

    owner.add("a", 2, Avro, "two");
    text(&cache, 2, "").await.unwrap();
    *owner.state() = Default::default();
    sleep(100 * REFRESH_AGE).await;
    assert_eq!(owner.state().requests, 0);
    assert_eq!(text(&cache, 2, "").await, NOT_FOUND, "an entry that was not in use is confirmed first");
}

#[tokio::test(start_paused = true)]
async fn cached_schemas_are_served_without_an_owner_and_a_miss_waits_for_one() {
    let (owner, cache) = FakeOwner::with_cache();
    owner.add("a", 1, Avro, "one");
    owner.add("a", 2, Avro, "two");
    text(&cache, 1, "").await.unwrap();
    owner.state().is_down = true;
    sleep(100 * REFRESH_AGE).await;
    assert_eq!(text(&cache, 1, "").await, ok("one"));
    assert_eq!(text(&cache, 1, "copy-value").now_or_never(), Some(ok("one")), "the owner is known to fail");

    let started = Instant::now();
    assert_eq!(text(&cache, 2, "").await, Err(RegistryCode::UNAVAILABLE));
    assert!((2_900..=3_000).contains(&started.elapsed().as_millis()), "{:?}", started.elapsed());
    let elect = async {
        sleep(Duration::from_secs(2)).await;
        owner.state().is_down = false;
    };
    assert_eq!(tokio::join!(text(&cache, 2, ""), elect).0, ok("two"));
}

#[tokio::test(start_paused = true)]
async fn a_hint_selects_the_context_and_is_not_a_filter() {
    let (owner, cache) = FakeOwner::with_cache();
    owner.add("a", 1, Avro, "default");
    text(&cache, 1, "").await.unwrap();
    owner.add(":.eu:b", 1, Avro, "eu");
    let mut requests = Vec::new();
    for _ in 0..2 {
        for (hint, expected) in
            [("b", "eu"), (":.eu:", "eu"), (":.eu:b", "eu"), ("a", "default"), ("c", "default")]
        {
            assert_eq!(text(&cache, 1, hint).await, ok(expected), "{hint}");
        }
        requests.push(owner.state().requests);
    }
    assert_eq!(requests, [3, 3]);
    assert_eq!(text(&cache, 1, ":.us:").await, NOT_FOUND);
    assert_eq!(text(&cache, 1, "").now_or_never(), Some(ok("default")));
}

#[tokio::test(start_paused = true)]
async fn only_a_possible_deletion_clears_the_cache() {
    let (owner, cache) = FakeOwner::with_cache();
    owner.add("a", 1, Avro, "text");
    // The status, and whether it clears the cache without and with the permission to delete.
    let cases = [
        (RegistryCode::DENIED.status(), [false, false]),
        (RegistryCode::SUBJECT_NOT_FOUND.status(), [false, false]),
        (RegistryCode::UNAVAILABLE.status(), [false, false]),
        (RegistryCode::OUTCOME_UNKNOWN.status(), [false, true]),
        // `report` mode needs no permission.
        (200, [true, true]),
    ];
    for (status, expected) in cases {
        for (may_delete, clears) in [false, true].into_iter().zip(expected) {
            text(&cache, 1, "").await.unwrap();
            cache.observe_deletion(&"a".parse().unwrap(), status, may_delete);
            assert_eq!(cache.memory_bytes() == 0, clears, "{status}, {may_delete}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_from_before_a_deletion_does_not_restore_the_schema() {
    let (owner, cache) = FakeOwner::with_cache();
    for (subject, id) in [("a", 1), ("a", 2), ("b", 3)] {
        owner.add(subject, id, Avro, "text");
    }
    let _ = tokio::join!(text(&cache, 1, ""), text(&cache, 3, ""));
    let delete = async {
        sleep(ROUND_TRIP / 2).await;
        owner.state().versions.drain(..2);
        cache.observe_deletion(&"a".parse().unwrap(), 200, true);
    };
    assert_eq!(tokio::join!(text(&cache, 2, ""), delete).0, ok("text"));
    assert_eq!([text(&cache, 1, "").await, text(&cache, 2, "").await], [NOT_FOUND, NOT_FOUND]);
    assert_eq!(text(&cache, 3, "").now_or_never(), Some(ok("text")));
}

#[tokio::test(start_paused = true)]
async fn the_least_recently_used_schemas_are_evicted() {
    let (owner, cache) = FakeOwner::with_cache();
    let large = "x".repeat(1 << 20);
    for id in 1..=40 {
        owner.add("a", id, Avro, &large);
        text(&cache, id, "").await.unwrap();
        assert!(text(&cache, 1, "").now_or_never().is_some());
        assert!(cache.memory_bytes() <= MemoryShare::SchemaCache.bytes());
    }
    let is_cached = |id| cache.cached(SchemaKey::Id(SchemaId(id)), &Scope::Global).is_some();
    assert_eq!([1, 2, 20, 40].map(is_cached), [true, false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn invented_ids_reach_the_owner_at_a_limited_rate() {
    let (owner, cache) = FakeOwner::with_cache();
    let flood = join_all((1..=2_000).map(|id| text(&cache, id, "")));
    assert!(tokio::time::timeout(Duration::from_secs(1), flood).await.is_err());
    let per_turn = usize::try_from(1_000 / (ROUND_TRIP + MISS_PAUSE).as_millis()).unwrap() + 1;
    let requests = owner.state().requests;
    assert!((per_turn..=per_turn * REQUESTS_PER_USER_MAX).contains(&requests), "{requests}");
}

#[tokio::test(start_paused = true)]
async fn a_schema_is_parsed_once_and_counts_with_its_parsed_form() {
    let (owner, cache) = FakeOwner::with_cache();
    owner.add("a", 1, Avro, r#"{"type":"array","items":"int"}"#);
    let key = SchemaKey::Id(SchemaId(1));
    let subject = "a".parse().unwrap();
    assert!(!cache.get(key, &Scope::Global).await.unwrap().is_parsed());
    let unparsed_bytes = cache.memory_bytes();
    assert!(cache.version(&subject, None).await.unwrap().parsed().is_ok());
    assert!(cache.memory_bytes() > unparsed_bytes);
    assert!(cache.fetch(key, &Scope::Global).await.unwrap().is_parsed(), "a refresh keeps it");
    owner.add("a", 2, Avro, "{");
    let latest = cache.version(&subject, None).await.unwrap();
    assert!(latest.parsed().unwrap_err().starts_with("schema 2 cannot be parsed"));
    assert_eq!(cache.text(&latest, TextForm::Resolved).await.unwrap_err().code, RegistryCode::INVALID_SCHEMA);
}

#[tokio::test(start_paused = true)]
async fn a_request_never_waits_in_the_queue_of_another_user() {
    let requests = SharedRequests::new(&Arc::new(RequestLimits::new(&Tasks::new())));
    let start = |host: u8, key: usize| {
        let client = (Owner::Network([10, 0, 0, host].into()), Class::Administrator);
        requests.start_for(client, key, || sleep(ROUND_TRIP).map(Ok).boxed())
    };
    for key in 0..=100 {
        start(1, key);
    }
    assert!(start(2, 100).wait(Instant::now() + 2 * ROUND_TRIP).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn versions_are_found_by_the_name_of_their_subject() {
    let (owner, cache) = FakeOwner::with_cache();
    for subject in ["d", "b", "bb", "a", "b"] {
        owner.add(subject, 1, Avro, "one");
    }
    let schema = cache.get(SchemaKey::Id(SchemaId(1)), &Scope::Global).await.unwrap();
    let indexes = |name| schema.versions_named(name).map(|(index, _)| index).collect::<Vec<_>>();
    assert_eq!(["a", "b", "c", "d", "e"].map(indexes), [vec![3], vec![1, 4], vec![], vec![0], vec![]]);
}

#[tokio::test(start_paused = true)]
async fn one_schema_that_exceeds_the_cache_stays_beside_the_others() {
    let (owner, cache) = FakeOwner::with_cache();
    let large = "x".repeat(MemoryShare::SchemaCache.bytes());
    let is_cached = |id| cache.cached(SchemaKey::Id(SchemaId(id)), &Scope::Global).is_some();
    for (id, schema) in [(1, "small"), (2, large.as_str()), (3, "small")] {
        owner.add("a", id, Avro, schema);
        text(&cache, id, "").await.unwrap();
    }
    assert_eq!([1, 2, 3].map(is_cached), [true; 3]);
    owner.add("a", 4, Avro, &large);
    text(&cache, 4, "").await.unwrap();
    assert_eq!([1, 2, 3, 4].map(is_cached), [true, false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn evicted_schemas_count_until_their_requests_end() {
    let (owner, cache) = FakeOwner::with_cache();
    owner.add("a", 1, Avro, r#""int""#);
    let schema = cache.get(SchemaKey::Id(SchemaId(1)), &Scope::Global).await.unwrap();
    let mut evicted = cache.parsed.charge(&Owner::Cluster, 2 * MemoryShare::SchemaWork.bytes());
    assert_eq!(cache.parse(&schema).await.unwrap_err().code, RegistryCode::UNAVAILABLE);
    evicted.transfer(&"User:other".parse().unwrap());
    cache.parse(&schema).await.unwrap();
    drop(evicted);
    cache.observe_deletion(&"a".parse().unwrap(), 200, true);
    assert_eq!(cache.memory_bytes(), 0);
    assert_eq!(cache.parsed.used(), schema.parsed().unwrap().memory_bytes());
    drop(schema);
    assert_eq!(cache.parsed.used(), 0);
}
