//! The state machine of the store: examples, and properties of random sequences of commands.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use common::{PrincipalName, Revision, SessionId, pool::Owner};
use proptest::prelude::*;

use super::{
    limits::{BATCH_OPERATIONS_MAX, COUNTER_MAX, SESSION_KEYS_MAX, VALUE_BYTES_MAX},
    *,
};
use crate::{Allowance, RequestId, Sender};

fn key(text: &str) -> Key {
    Key::new(text).unwrap()
}

fn user(name: &str) -> PrincipalName {
    format!("User:{name}").parse().unwrap()
}

fn sender(name: &str, allowance: Allowance) -> Sender {
    Sender { owner: Owner::User(user(name)), allowance }
}

fn session(id: u128) -> SessionId {
    SessionId(RequestId::from_u128(id))
}

fn put(name: &str, json: &str) -> KvOperation {
    KvOperation::Put { key: key(name), value: JsonText::new(json).unwrap(), session: None, ttl_ms: None }
}

fn put_in(name: &str, id: SessionId) -> KvOperation {
    KvOperation::Put { key: key(name), value: JsonText::integer(1), session: Some(id), ttl_ms: None }
}

fn add(name: &str, by: i64) -> KvOperation {
    KvOperation::Add { key: key(name), by }
}

fn at(name: &str, revision: u64) -> KvCondition {
    KvCondition { key: key(name), revision: Some(Revision(revision)), value: None }
}

fn batch(conditions: Vec<KvCondition>, operations: Vec<KvOperation>) -> KvCommand {
    KvCommand::Batch(KvBatch { conditions, operations, otherwise: Vec::new() })
}

/// A store to which commands of `User:alice` are applied.
#[derive(Default)]
struct Applier {
    store: KeyValueStore,
    index: u64,
}

impl Applier {
    fn apply_as(&mut self, name: &str, request_id: Option<u128>, kv: KvCommand) -> AppliedKvCommand {
        self.index += 1;
        let proposal = KvProposal {
            time_ms: self.index,
            author: "test".to_owned(),
            principal: Some(user(name)),
            sender: Some(sender(name, Allowance::Share)),
            request_id: request_id.map(RequestId::from_u128),
            is_final: false,
            kv,
        };
        let applied = self.store.apply(Revision(self.index), &proposal);
        self.store.check_invariants().unwrap();
        applied
    }

    fn apply(&mut self, kv: KvCommand) -> Result<KvOutcome, KvRejection> {
        self.apply_as("alice", None, kv).result.result
    }

    /// Applies a command without checking the invariants, which takes time for a large store.
    fn send(&mut self, sender: Option<Sender>, kv: KvCommand) -> Result<KvOutcome, KvRejection> {
        self.index += 1;
        let proposal = KvProposal {
            time_ms: 0,
            author: String::new(),
            principal: None,
            sender,
            request_id: None,
            is_final: false,
            kv,
        };
        self.store.apply(Revision(self.index), &proposal).result.result
    }

    /// Sends commands until the user's share is full. Returns the number of accepted ones.
    fn fill(&mut self, name: &str, allowance: Allowance, command: impl Fn(u64) -> KvCommand) -> usize {
        let mut accepted = 0;
        loop {
            match self.send(Some(sender(name, allowance)), command(self.index)) {
                Ok(_) => accepted += 1,
                Err(KvRejection::ShareFull { .. }) => return accepted,
                Err(other) => panic!("{name} has reached a limit of all users: {other}"),
            }
        }
    }

    fn value(&self, name: &str) -> Option<&str> {
        self.store.get(name).map(|entry| entry.value.get())
    }
}

fn done(results: impl Into<Arc<[OperationResult]>>) -> Result<KvOutcome, KvRejection> {
    Ok(KvOutcome::Done { results: results.into() })
}

#[test]
fn revisions_continue_above_a_raised_one() {
    let mut kv = Applier::default();
    let raise = |revision| KvCommand::RaiseRevision { revision: Revision(revision) };
    kv.apply(raise(1_000)).unwrap();
    kv.apply(raise(500)).unwrap();
    assert!(kv.apply(raise(u64::MAX)).is_err());
    assert_eq!(kv.store.revision(), Revision(1_000));
    kv.store = KeyValueStore::from_records(kv.store.records().map(Ok::<_, Infallible>)).unwrap();
    kv.apply(batch(vec![], vec![put("a", "1")])).unwrap();
    assert_eq!(kv.store.get("a").unwrap().revision, Revision(1_003));
    kv.store.raise_revision(Revision(5_000));
    assert_eq!(kv.store.revision_at(5_001), Revision(5_001), "a recovered quorum has a higher index");
}

#[test]
fn a_batch_succeeds_completely_or_changes_nothing() {
    let mut kv = Applier::default();
    assert_eq!(kv.apply(batch(vec![at("a", 0)], vec![put("a", "1")])), done([OperationResult::Put]));
    let failed = kv.apply(batch(vec![at("a", 1), at("b", 1)], vec![put("a", "2"), put("b", "2")]));
    let otherwise = |name: &str, revision, results: Vec<OperationResult>| {
        Ok(KvOutcome::Otherwise { key: key(name), revision: Revision(revision), results: results.into() })
    };
    assert_eq!(failed, otherwise("b", 0, vec![]));
    let rejected = kv.apply(batch(vec![], vec![put("b", "true"), add("a", 1), add("b", 1)]));
    assert_eq!(rejected, Err(KvRejection::NotANumber { key: key("b") }));
    assert_eq!((kv.value("a"), kv.value("b"), kv.store.revision()), (Some("1"), None, Revision(1)));

    let swap = KvCommand::Batch(KvBatch {
        conditions: vec![KvCondition { value: Some(JsonText::integer(2)), ..at("a", 1) }],
        operations: vec![put("a", "3")],
        otherwise: vec![
            add("a", 5),
            KvOperation::Get { key: key("a") },
            KvOperation::Delete { key: key("a") },
        ],
    });
    let Ok(KvOutcome::Otherwise { results, .. }) = kv.apply(swap) else { panic!("the value is 1") };
    let OperationResult::Entry(Some(read)) = &results[1] else { panic!("{results:?}") };
    assert_eq!((read.value.get(), read.created_revision), ("6", Revision(1)));
    assert_eq!((&results[0], &results[2]), (&OperationResult::Number(6), &OperationResult::Deleted(true)));
    assert!(kv.store.is_empty());
}

#[test]
fn a_request_is_applied_once_for_each_user() {
    let mut kv = Applier::default();
    let increment = || batch(vec![], vec![add("n", 1)]);
    let first = kv.apply_as("alice", Some(1), increment());
    kv.apply(increment()).unwrap();
    let retry = kv.apply_as("alice", Some(1), increment());
    assert_eq!((retry.result, retry.changes), (first.result, vec![]));
    assert_eq!(kv.value("n"), Some("2"));
    let reused = kv.apply_as("alice", Some(1), batch(vec![], vec![add("n", 2)])).result.result;
    assert!(matches!(reused, Err(KvRejection::IdempotencyKeyReused { .. })));
    kv.apply_as("bob", Some(1), increment());
    assert_eq!(kv.value("n"), Some("3"));
    // A request without effect can be repeated when it is possible.
    let lock = || batch(vec![at("n", 0)], vec![put("n", "0")]);
    kv.apply_as("bob", Some(2), lock());
    kv.apply(batch(vec![], vec![KvOperation::Delete { key: key("n") }])).unwrap();
    assert_eq!(kv.apply_as("bob", Some(2), lock()).result.result, done([OperationResult::Put]));
}

#[test]
fn large_results_do_not_evict_requests() {
    let mut kv = Applier::default();
    kv.apply(batch(vec![], vec![put("large", &format!("\"{}\"", "a".repeat(VALUE_BYTES_MAX - 2)))])).unwrap();
    let increment = || batch(vec![], vec![add("n", 1)]);
    let operations = [vec![add("m", 1)], vec![KvOperation::Get { key: key("large") }; 8]].concat();
    // The condition holds only for the first batch.
    let read = KvCommand::Batch(KvBatch {
        conditions: vec![at("m", 0)],
        operations: operations.clone(),
        otherwise: operations,
    });
    let first = kv.apply_as("alice", Some(1), increment()).result;
    let reads: Vec<KvResult> = (0..40).map(|id| kv.apply_as("bob", Some(id), read.clone()).result).collect();
    let restored = KeyValueStore::from_records(kv.store.records().map(Ok::<_, Infallible>)).unwrap();
    for store in [kv.store.clone(), restored] {
        kv.store = store;
        assert_eq!(kv.apply_as("alice", Some(1), increment()).result, first);
        for (id, succeeded, revision) in [(0, true, reads[0].revision), (1, false, reads[1].revision)] {
            let forgotten = KvResult { result: Ok(KvOutcome::Forgotten { succeeded }), revision };
            assert_eq!(kv.apply_as("bob", Some(id), read.clone()).result, forgotten);
        }
        assert_eq!(kv.apply_as("bob", Some(39), read.clone()).result, reads[39]);
        assert_eq!((kv.value("n"), kv.value("m")), (Some("1"), Some("40")));
    }
}

#[test]
fn a_snapshot_loads_although_its_results_exceed_the_limit() {
    let mut kv = Applier::default();
    for id in 0..3 {
        kv.apply_as("alice", Some(id), batch(vec![], vec![add("n", 1)]));
    }
    let results = vec![OperationResult::Put; limits::LARGE_RESULTS_BYTES_MAX / 40];
    let large = KvOutcome::Done { results: results.into() };
    let records = kv.store.records().map(|mut record| {
        if let KvRecord::Request { outcome, .. } = &mut record {
            outcome.clone_from(&large);
        }
        Ok::<_, Infallible>(record)
    });
    let restored = KeyValueStore::from_records(records).unwrap();
    let is_forgotten = restored.requests.iter().map(|it| matches!(it.outcome, KvOutcome::Forgotten { .. }));
    assert_eq!(is_forgotten.collect::<Vec<_>>(), [true, false, false]);
}

#[test]
fn a_delayed_deletion_does_not_delete_a_later_value() {
    let mut kv = Applier::default();
    let delete = || batch(vec![], vec![KvOperation::Delete { key: key("a") }]);
    let first = kv.apply_as("alice", Some(1), delete()).result;
    assert_eq!(first.result, done([OperationResult::Deleted(false)]));
    kv.store = KeyValueStore::from_records(kv.store.records().map(Ok::<_, Infallible>)).unwrap();
    kv.apply(batch(vec![], vec![put("a", "1")])).unwrap();
    assert_eq!(kv.apply_as("alice", Some(1), delete()).result, first);
    assert_eq!(kv.value("a"), Some("1"));
}

#[test]
fn keys_end_with_their_session() {
    let mut kv = Applier::default();
    let [id, other] = [1, 2].map(session);
    for session in [id, other] {
        kv.apply(KvCommand::StartSession { session, ttl_ms: 5_000 }).unwrap();
    }
    let unknown = KvRejection::UnknownSession { session: session(3) };
    assert_eq!(kv.apply(batch(vec![], vec![put_in("x", session(3))])), Err(unknown));
    kv.apply(batch(vec![], vec![put_in("a", id), put_in("b", id), put_in("c", id)])).unwrap();
    kv.apply(batch(vec![], vec![put_in("b", other), put("c", "1")])).unwrap();
    let foreign = kv.apply_as("bob", None, KvCommand::EndSession { session: id }).result.result;
    assert_eq!(foreign, Err(KvRejection::UnknownSession { session: id }));
    let ended = kv.apply_as("alice", None, KvCommand::EndSession { session: id });
    assert_eq!(ended.changes, [KeyChange { revision: Revision(kv.index), key: key("a"), entry: None }]);
    assert_eq!((kv.value("a"), kv.value("b"), kv.value("c")), (None, Some("1"), Some("1")));

    let names: Vec<_> = (0..=SESSION_KEYS_MAX).map(|n| put_in(&n.to_string(), other)).collect();
    let results = names.chunks(100).map(|names| kv.apply(batch(vec![], names.to_vec())));
    let refused: Vec<_> = results.filter_map(Result::err).collect();
    assert!(matches!(&refused[..], [KvRejection::LimitExceeded { .. }]), "{refused:?}");
}

#[test]
fn limits_are_checked() {
    let mut kv = Applier::default();
    assert_eq!(
        kv.apply(batch(vec![], vec![add("n", COUNTER_MAX)])),
        done([OperationResult::Number(COUNTER_MAX)])
    );
    for refused in [
        batch(vec![], vec![add("n", 1)]),
        batch(vec![], vec![add("n", i64::MIN), add("n", i64::MIN)]),
        batch(vec![], vec![add("n", -1); BATCH_OPERATIONS_MAX + 1]),
        batch(vec![at("n", 1)], vec![add("n", -1); BATCH_OPERATIONS_MAX]),
        KvCommand::StartSession { session: session(1), ttl_ms: 0 },
    ] {
        assert!(matches!(kv.apply(refused), Err(KvRejection::LimitExceeded { .. })));
    }
}

#[test]
fn the_size_of_a_command_includes_its_conditions() {
    let condition = KvCondition { value: Some(JsonText::new("12345").unwrap()), ..at("abc", 1) };
    assert_eq!(batch(vec![condition], vec![put("d", "67"), add("e", 1)]).bytes(), 8 + 3 + 1);
}

#[test]
fn a_full_store_accepts_only_smaller_changes() {
    let mut kv = Applier::default();
    let large = format!("\"{}\"", "a".repeat(60 * 1_024));
    let refused = (0..2_000).find_map(|n| {
        // The invariants are checked at the end, because that takes time for a large store.
        kv.index += 1;
        let kv_command = batch(vec![], vec![put(&n.to_string(), &large)]);
        let proposal = KvProposal {
            time_ms: 0,
            author: String::new(),
            principal: None,
            sender: None,
            request_id: None,
            is_final: false,
            kv: kv_command,
        };
        kv.store.apply(Revision(kv.index), &proposal).result.result.err()
    });
    assert!(matches!(refused, Some(KvRejection::StoreFull { .. })), "{refused:?}");
    // The marks of a restore neither need the space of other keys nor take it.
    kv.apply(batch(vec![], vec![put("_restores/a", &large), put("_restores/b", &large)])).unwrap();
    kv.apply(batch(vec![], vec![put("0", "1")])).unwrap();
    kv.apply(batch(vec![], vec![KvOperation::Delete { key: key("1") }])).unwrap();
    kv.send(None, batch(vec![], vec![put("1", &large)])).unwrap();
}

/// A JSON string of about `bytes` bytes.
fn text(bytes: usize) -> String {
    format!("\"{}\"", "a".repeat(bytes))
}

#[test]
fn users_leave_room_for_each_other_and_for_administrators() {
    let mut kv = Applier::default();
    let write = |bytes: usize| move |n: u64| batch(vec![], vec![put(&n.to_string(), &text(bytes))]);
    assert_eq!(kv.fill("eve", Allowance::Share, write(60_000)), 786);
    assert_eq!(kv.fill("alice", Allowance::Share, write(60_000)), 196);
    for number in 0..20 {
        kv.fill(&format!("user-{number}"), Allowance::Share, write(60_000));
    }
    assert!(kv.fill("admin", Allowance::Reserve, write(60_000)) >= 50);
    kv.send(None, write(60_000)(kv.index)).unwrap();
    kv.store.check_invariants().unwrap();

    // A restore writes the keys of each owner, whatever the shares are.
    let mut restored = Applier::default();
    let keys: Vec<_> = kv.store.with_prefix("").collect();
    for (key, entry) in keys.into_iter().rev() {
        let sender = Sender { owner: entry.owner.clone(), allowance: Allowance::Unlimited };
        restored.send(Some(sender), batch(vec![], vec![put(key.as_str(), entry.value.get())])).unwrap();
    }
    assert_eq!(restored.store.shares(false), kv.store.shares(false));

    // Key `0` belongs to eve, and key `800` to alice.
    let mut as_eve =
        |operation| kv.send(Some(sender("eve", Allowance::Share)), batch(vec![], vec![operation]));
    for name in ["0", "800"] {
        as_eve(put(name, &text(60_000))).unwrap();
        as_eve(put(name, &text(100))).unwrap();
        assert!(matches!(as_eve(put(name, &text(101))), Err(KvRejection::ShareFull { .. })), "{name}");
        as_eve(KvOperation::Delete { key: key(name) }).unwrap();
    }
}

#[test]
fn small_keys_sessions_and_the_keys_of_restores_have_shares() {
    let mut kv = Applier::default();
    let start = |n: u64| KvCommand::StartSession { session: session(n.into()), ttl_ms: 5_000 };
    assert_eq!(kv.fill("eve", Allowance::Share, start), 11_520);
    assert_eq!(kv.fill("alice", Allowance::Share, start), 2_880);
    kv.send(Some(sender("eve", Allowance::Share)), KvCommand::EndSession { session: session(0) }).unwrap();

    let mark = |n: u64| batch(vec![], vec![put(&format!("_restores/{n}"), &text(60_000))]);
    kv.fill("eve", Allowance::Share, mark);
    kv.send(Some(sender("admin", Allowance::Reserve)), mark(kv.index)).unwrap();

    kv.apply(batch(vec![], vec![put("a", "1")])).unwrap();
    assert_eq!(kv.store.key_usage().bytes, limits::KEY_SHARE_BYTES_MIN);
    let loaded = KeyValueStore::from_records(kv.store.records().map(Ok::<_, Infallible>)).unwrap();
    assert_eq!(
        (&loaded.session_shares, loaded.shares(true)),
        (&kv.store.session_shares, kv.store.shares(true))
    );
}

#[test]
fn sessions_and_keys_expire_after_their_full_time() {
    let mut kv = Applier::default();
    let ms = Duration::from_millis;
    kv.apply(KvCommand::StartSession { session: session(1), ttl_ms: 5_000 }).unwrap();
    let with_ttl = |ttl_ms| KvOperation::Put {
        key: key("t"),
        value: JsonText::integer(1),
        session: None,
        ttl_ms: Some(ttl_ms),
    };
    kv.apply(batch(vec![], vec![with_ttl(1_000), put_in("s", session(1)), put("p", "1")])).unwrap();
    let mut deadlines = Deadlines::default();
    deadlines.restart(ms(0), &kv.store, Deadlines::of_keys(ms(0), &kv.store));
    assert_eq!((deadlines.next(), deadlines.expire(ms(999), &kv.store)), (Some(ms(1_000)), None));
    // A later write restarts the time of the key, and a renewal that of the session.
    let changes = kv.apply_as("alice", None, batch(vec![], vec![add("t", 1)])).changes;
    deadlines.record(ms(500), &changes);
    assert_eq!(deadlines.renew(ms(4_000), session(1), &kv.store), Some(5_000));
    assert_eq!(deadlines.expire(ms(1_499), &kv.store), None);
    let command = deadlines.expire(ms(1_500), &kv.store).unwrap();
    assert_eq!(deadlines.expire(ms(1_500), &kv.store), None, "the command is in progress");
    assert_eq!(deadlines.next(), Some(ms(2_500)), "it may fail");
    kv.apply(command).unwrap();
    assert_eq!((kv.value("t"), kv.value("s")), (None, Some("1")));
    assert_eq!(deadlines.expire(ms(8_999), &kv.store), None);
    let command = deadlines.expire(ms(9_000), &kv.store).unwrap();
    assert_eq!(deadlines.renew(ms(9_000), session(1), &kv.store), None, "another client can get its locks");
    deadlines.restart(ms(9_000), &kv.store, Deadlines::of_keys(ms(9_000), &kv.store));
    assert_eq!(deadlines.renew(ms(9_000), session(1), &kv.store), None);
    kv.apply(command).unwrap();
    assert_eq!((kv.value("s"), kv.value("p"), kv.store.session_count()), (None, Some("1"), 0));
    assert_eq!((deadlines.expire(ms(20_000), &kv.store), deadlines.next()), (None, None));
}

#[test]
fn ended_sessions_and_deleted_keys_keep_no_deadline() {
    let mut kv = Applier::default();
    let now = Duration::ZERO;
    let ms = Duration::from_millis;
    for (id, ttl_ms) in [(1, 5_000), (2, 9_000)] {
        kv.apply(KvCommand::StartSession { session: session(id), ttl_ms }).unwrap();
    }
    let value = JsonText::integer(1);
    let with_ttl = KvOperation::Put { key: key("t"), value, session: None, ttl_ms: Some(7_000) };
    kv.apply(batch(vec![], vec![with_ttl])).unwrap();
    let mut deadlines = Deadlines::of_keys(now, &kv.store);
    deadlines.add_sessions(now, &kv.store);
    kv.apply(KvCommand::EndSession { session: session(1) }).unwrap();
    deadlines.add_sessions(ms(1), &kv.store);
    assert_eq!(deadlines.next(), Some(ms(7_000)));
    kv.apply(batch(vec![], vec![KvOperation::Delete { key: key("t") }])).unwrap();
    deadlines.add_keys(ms(2), &kv.store);
    assert_eq!(deadlines.next(), Some(ms(9_000)));
}

#[test]
fn pages_contain_all_keys_of_a_prefix_once() {
    let mut kv = Applier::default();
    let names = ["a", "a/1", "a/2", "a/2/x", "a0", "b"];
    kv.apply(batch(vec![], names.map(|name| put(name, "1")).to_vec())).unwrap();
    let page = |after: &'static str| -> Vec<&str> {
        kv.store.after(after, "a/").map(|(key, _)| key.as_str()).take(2).collect()
    };
    assert_eq!(
        (page(""), page("a/2"), page("a/2/x"), page("b")),
        (vec!["a/1", "a/2"], vec!["a/2/x"], vec![], vec![])
    );
    assert_eq!(kv.store.with_prefix("").count(), names.len());
}

/// The JSON form of commands and results in the Raft log, in snapshots and between nodes.
#[test]
fn json_forms_do_not_change() {
    let command = KvCommand::Batch(KvBatch {
        conditions: vec![KvCondition { value: Some(JsonText::new("null").unwrap()), ..at("a", 0) }],
        operations: vec![put_in("a", session(1)), add("n", -2), KvOperation::Delete { key: key("b") }],
        otherwise: vec![KvOperation::Get { key: key("a") }],
    });
    let proposal = KvProposal {
        time_ms: 5,
        author: "t".to_owned(),
        principal: None,
        sender: None,
        request_id: None,
        is_final: false,
        kv: command,
    };
    let json = concat!(
        r#"{"timeMs":5,"author":"t","kv":{"batch":{"if":[{"key":"a","revision":0,"value":null}],"#,
        r#""do":[{"put":{"key":"a","value":1,"session":"00000000-0000-0000-0000-000000000001"}},"#,
        r#"{"add":{"key":"n","by":-2}},{"delete":{"key":"b"}}],"else":[{"get":{"key":"a"}}]}}}"#
    );
    assert_eq!(serde_json::to_string(&proposal).unwrap(), json);
    assert_eq!(serde_json::from_str::<KvProposal>(json).unwrap(), proposal);

    let entry = KeyEntry {
        value: JsonText::integer(1),
        revision: Revision(7),
        created_revision: Revision(6),
        session: None,
        ttl_ms: None,
        owner: Owner::Cluster,
    };
    let result = KvResult {
        result: done([OperationResult::Put, OperationResult::Entry(Some(Arc::new(entry)))]),
        revision: Revision(7),
    };
    let json = concat!(
        r#"{"result":{"Ok":{"done":{"results":["put","#,
        r#"{"entry":{"value":1,"revision":7,"createdRevision":6}}]}}},"revision":7}"#
    );
    assert_eq!(serde_json::to_string(&result).unwrap(), json);
    assert_eq!(serde_json::from_str::<KvResult>(json).unwrap(), result);
}

/// A random command about a few keys and sessions.
fn command() -> impl Strategy<Value = KvCommand> {
    let name = || (0..6_u8).prop_map(|n| format!("k{n}"));
    let id = || (0..3_u128).prop_map(session);
    let operation = prop_oneof![
        (name(), any::<bool>(), prop::option::of(id())).prop_map(|(name, is_number, session)| {
            let value = JsonText::new(if is_number { "7" } else { "[true]" }).unwrap();
            KvOperation::Put { key: key(&name), value, session, ttl_ms: None }
        }),
        (name(), -3..9_i64).prop_map(|(name, by)| add(&name, by)),
        name().prop_map(|name| KvOperation::Delete { key: key(&name) }),
        name().prop_map(|name| KvOperation::Get { key: key(&name) }),
    ];
    let operations = prop::collection::vec(operation, 0..4);
    let conditions = prop::collection::vec((name(), 0..3_u64).prop_map(|(name, at_)| at(&name, at_)), 0..2);
    let batch =
        (conditions, operations.clone(), operations).prop_map(|(conditions, operations, otherwise)| {
            KvCommand::Batch(KvBatch { conditions, operations, otherwise })
        });
    prop_oneof![
        8 => batch,
        1 => id().prop_map(|session| KvCommand::StartSession { session, ttl_ms: 1_000 }),
        1 => id().prop_map(|session| KvCommand::EndSession { session }),
        1 => (name(), 0..50_u64, id()).prop_map(|(name, revision, session)| KvCommand::Expire {
            keys: vec![(key(&name), Revision(revision))],
            sessions: vec![session],
        }),
    ]
}

proptest! {
    /// Another node that reads the commands from JSON has the same state, also if it starts from a
    /// snapshot. The changes are complete: a client that follows them knows all keys.
    #[test]
    fn nodes_and_clients_agree(
        commands in prop::collection::vec((command(), prop::option::of(0..5_u128)), 0..60),
        restart_at in 0..60_usize,
    ) {
        let mut kv = Applier::default();
        let mut other = KeyValueStore::default();
        let mut client: BTreeMap<Key, Arc<KeyEntry>> = BTreeMap::new();
        for (step, (command, request_id)) in commands.into_iter().enumerate() {
            if step == restart_at {
                let lines = other.records().map(|record| serde_json::to_string(&record).unwrap());
                let lines: Vec<String> = lines.collect();
                let records = lines.iter().map(|line| Ok::<_, Infallible>(serde_json::from_str(line).unwrap()));
                other = KeyValueStore::from_records(records).unwrap();
            }
            let revision = kv.store.revision();
            let applied = kv.apply_as("alice", request_id, command.clone());
            let proposal = KvProposal {
                time_ms: kv.index,
                author: "test".to_owned(),
                principal: Some(user("alice")), sender: Some(sender("alice", Allowance::Share)),
                request_id: request_id.map(RequestId::from_u128), is_final: false,
                kv: command,
            };
            let json = serde_json::to_string(&proposal).unwrap();
            let same = other.apply(Revision(kv.index), &serde_json::from_str(&json).unwrap());
            prop_assert_eq!(&same, &applied);
            prop_assert_eq!(other.digest(), kv.store.digest());
            prop_assert!(applied.changes.is_empty() || kv.store.revision() == Revision(kv.index));
            prop_assert!(applied.result.result.is_ok() || kv.store.revision() == revision);
            for KeyChange { key, entry, .. } in applied.changes {
                match entry {
                    Some(entry) => client.insert(key, entry),
                    None => client.remove(&key),
                };
            }
            prop_assert!(client.iter().eq(kv.store.with_prefix("")));
        }
    }

    /// The value of a counter is the sum of the successful additions, regardless of retries.
    #[test]
    fn a_counter_is_the_sum_of_its_acknowledged_additions(
        additions in prop::collection::vec((0..20_u128, 1..9_i64), 0..60),
    ) {
        let mut kv = Applier::default();
        let mut acknowledged = BTreeMap::new();
        for (request_id, by) in additions {
            if kv.apply_as("alice", Some(request_id), batch(vec![], vec![add("n", by)])).result.result.is_ok() {
                acknowledged.insert(request_id, by);
            }
        }
        let sum: i64 = acknowledged.values().sum();
        let value = kv.value("n").map_or(0, |value| value.parse().unwrap());
        prop_assert_eq!(value, sum);
    }
}

#[test]
fn a_limit_is_named_as_a_minimum_or_a_maximum() {
    let text = |value| KvRejection::LimitExceeded { what: "ttl".to_owned(), value, bound: 100 }.to_string();
    assert_eq!(text(0), "ttl: 0 is below the minimum of 100");
    assert_eq!(text(101), "ttl: 101 exceeds the limit of 100");
}

#[test]
fn small_keys_of_one_user_leave_memory_for_others() {
    let write = |name: &str| batch(Vec::new(), vec![put(name, "1")]);
    let fits = |applier: &Applier, name: &str, kv, bytes_max| {
        let sender = Some(sender(name, Allowance::Share));
        let proposal = KvProposal {
            time_ms: 0,
            author: String::new(),
            principal: None,
            sender,
            request_id: None,
            is_final: false,
            kv,
        };
        applier.store.refusal_for_memory(&proposal, bytes_max).is_none()
    };
    let mut applier = Applier::default();
    for number in 0..400 {
        let command = write(&format!("k{number}"));
        if fits(&applier, "alice", command.clone(), 100_000) {
            applier.apply(command).unwrap();
        }
    }
    assert!((260..280).contains(&applier.store.len()), "{}", applier.store.len());
    assert!(fits(&applier, "bob", write("other"), 100_000));
    // Under a lower limit, only growth is refused.
    assert!(!fits(&applier, "bob", write("other"), 1));
    assert!(fits(&applier, "alice", write("k0"), 1));
    assert!(fits(&applier, "alice", batch(Vec::new(), vec![KvOperation::Delete { key: key("k0") }]), 1));
}
