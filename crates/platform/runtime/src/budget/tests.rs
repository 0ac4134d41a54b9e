//! Tests of shares, reserves and queues.

use std::{net::Ipv4Addr, time::Duration};

use futures_util::{FutureExt, future::join};

use super::*;

const MIB: usize = 1 << 20;

fn budget() -> Budget {
    Budget::new("test", 128 * MIB)
}

fn account(budget: &Budget, number: u8, class: Class) -> Account {
    budget.account(Owner::Network(Ipv4Addr::new(10, 0, 0, number).into()), class)
}

/// Takes reservations of one size until the next one would wait.
fn exhaust(account: &Account, bytes: usize) -> Vec<Reservation> {
    std::iter::from_fn(|| account.reserve(bytes).now_or_never()).collect()
}

#[test]
fn busy_owners_converge_to_equal_shares() {
    let budget = budget();
    let accounts = [1, 2].map(|number| account(&budget, number, Class::Ordinary));
    let mut held = accounts.each_ref().map(|account| exhaust(account, MIB));
    assert_eq!(held.each_ref().map(Vec::len), [67, 16]);
    for _ in 0..100 {
        for (account, held) in accounts.iter().zip(&mut held) {
            held.remove(0);
            held.extend(exhaust(account, MIB));
        }
    }
    assert!(held[0].len().abs_diff(held[1].len()) <= 4, "{} and {}", held[0].len(), held[1].len());
    drop(held);
    assert!(budget.lock().usage.owners.is_empty());
}

#[test]
fn reserves_remain_when_many_owners_take_all_they_can() {
    let budget = budget();
    let fill = |class| Vec::from_iter((10..100).map(|it| exhaust(&account(&budget, it, class), MIB / 8)));
    let _guests = fill(Class::Guest);
    assert!(budget.lock().usage.used.total() <= 8 * MIB);
    let _users = fill(Class::Ordinary);
    let fits = |class, bytes| account(&budget, 10, class).reserve(bytes).now_or_never().is_some();
    assert!(!fits(Class::Ordinary, MIB));
    assert!(fits(Class::Ordinary, 60_000));
    assert!(fits(Class::Administrator, MIB));
    assert!(fits(Class::Replication, 100 * MIB));
}

#[test]
fn owners_take_turns_with_reservations_above_the_budget() {
    let budget = budget();
    let [greedy, other] = [1, 2].map(|number| account(&budget, number, Class::Ordinary));
    let mut held = greedy.reserve(200 * MIB).now_or_never().unwrap();
    let mut waiting = [&greedy, &greedy, &other].map(|account| account.reserve(200 * MIB).boxed());
    assert!(waiting.iter_mut().all(|it| it.now_or_never().is_none()));
    assert!(greedy.reserve(MIB).now_or_never().is_some(), "smaller reservations pass");
    for next in [0, 2, 1] {
        drop(held);
        held = (&mut waiting[next]).now_or_never().unwrap();
        assert_eq!(budget.lock().usage.used.total(), 200 * MIB);
    }
}

#[test]
fn a_cancelled_wait_returns_what_it_was_granted() {
    let budget = budget();
    let account = account(&budget, 1, Class::Ordinary);
    let held = exhaust(&account, MIB);
    let mut waiting = account.reserve(MIB).boxed();
    assert!((&mut waiting).now_or_never().is_none());
    drop(held);
    assert_eq!(budget.lock().usage.used.total(), MIB);
    drop(waiting);
    let ledger = budget.lock();
    assert_eq!((ledger.usage.used.total(), ledger.waiter_count(), account.held_bytes()), (0, 0, 0));
}

#[test]
fn offers_follow_the_remaining_share() {
    let account = account(&budget(), 1, Class::Ordinary);
    let mut held = Reservation::default();
    assert!(account.try_grow(&mut held, 60 * MIB));
    held.merge(account.reserve(2 * MIB).now_or_never().unwrap());
    assert_eq!(account.offer(50 * MIB), MIB);
    held.shrink_to(2 * MIB);
    assert_eq!((account.offer(50 * MIB), account.offer(100)), (16 * MIB, 100));
}

#[tokio::test(start_paused = true)]
async fn only_the_owner_that_causes_a_shortage_must_release_memory() {
    let budget = budget();
    let [greedy, modest, new] = [1, 2, 3].map(|number| account(&budget, number, Class::Ordinary));
    let _held = (modest.reserve(MIB).await, exhaust(&greedy, MIB));
    for waiter in [&greedy, &new] {
        let mut waiting = waiter.reserve(50 * MIB).boxed();
        assert!((&mut waiting).now_or_never().is_none());
        assert!(!greedy.causes_shortage());
        tokio::time::advance(Budget::SHORTAGE_TIMEOUT).await;
        assert!(greedy.causes_shortage() && !modest.causes_shortage());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[expect(clippy::disallowed_methods, reason = "the test awaits both tasks")]
async fn long_work_does_not_block_other_tasks() {
    let (started, has_started) = tokio::sync::oneshot::channel();
    let (finish, may_finish) = std::sync::mpsc::channel();
    let work = async move {
        started.send(()).unwrap();
        may_finish.recv_timeout(Duration::from_secs(20))
    };
    let thread = LongWork::default().thread_of(&Owner::Cluster);
    let long = tokio::spawn(async move { thread.run(work.boxed()).await });
    has_started.await.unwrap();
    let (long, _) = join(long, tokio::spawn(async move { finish.send(()) })).await;
    assert_eq!(long.unwrap(), Ok(()));
}
