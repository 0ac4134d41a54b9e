//! Tests of turns and pacing in simulated time.

use std::{
    future::{Future, pending},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use common::pool::{Class, Owner};
use futures_util::FutureExt as _;
use tokio::{
    task::JoinSet,
    time::{Instant, advance, sleep, timeout},
};

use super::{
    pacing::{PERIOD, Pacer, PeriodWork, UserLoad},
    share::CpuShare,
    utilization::{CpuTimes, idle_seconds},
    *,
};

const MS: Duration = Duration::from_millis(1);

fn user(name: &str) -> Owner {
    format!("User:{name}").parse().unwrap()
}

/// Lets time pass without yielding.
fn compute(duration: Duration) {
    let _ = advance(duration).now_or_never();
}

fn connection<F: Future<Output = ()>>(
    scheduler: &Arc<CpuScheduler>,
    name: &'static str,
    serve: F,
) -> impl Future<Output = ()> + use<F> {
    let serving = async move {
        charge_to(&user(name), Class::Ordinary);
        serve.await;
    };
    metered(Some(Arc::clone(scheduler)), Owner::Cluster, Box::pin(serving))
}

#[tokio::test(start_paused = true)]
async fn a_thousand_busy_connections_delay_another_user_like_one() {
    let scheduler = Arc::new(CpuScheduler::new(false));
    let mut tasks = JoinSet::new();
    let served = Arc::new(AtomicUsize::new(0));
    let started = Instant::now();
    for _ in 0..1_000 {
        let served = Arc::clone(&served);
        tasks.spawn(connection(&scheduler, "mallory", async move {
            for _ in 0..3 {
                take_turn().await;
                compute(MS);
                served.fetch_add(1, Ordering::Relaxed);
            }
        }));
    }
    tasks.spawn(connection(&scheduler, "alice", async move {
        for _ in 0..10 {
            sleep(MS).await;
            take_turn().await;
            compute(MS);
        }
        assert!(served.load(Ordering::Relaxed) < 100, "{served:?}");
    }));
    tasks.join_all().await;
    assert_eq!(started.elapsed(), 3_010 * MS, "the thread is never idle");
}

#[tokio::test(start_paused = true)]
async fn turns_are_longer_while_no_other_user_works() {
    let scheduler = CpuScheduler::new(false);
    let [alice, bob] = ["alice", "bob"].map(|name| scheduler.share_of(&user(name), Class::Ordinary).unwrap());
    for (of_alice, of_bob, must_wait) in
        [(MS, 0, false), (MS / 10, 1, true), (MS / 10, 0, false), (MS, 0, true)]
    {
        sleep(PERIOD).await;
        let now = Instant::now();
        alice.charge(of_alice, Duration::ZERO, now);
        bob.charge(of_bob * MS, Duration::ZERO, now);
        scheduler.adjust_if_due(now);
        assert_eq!(alice.must_wait(true, now), must_wait);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_that_is_no_longer_polled_stops_no_other_connection() {
    let scheduler = Arc::new(CpuScheduler::new(false));
    let mut tasks = JoinSet::new();
    tasks.spawn(connection(&scheduler, "alice", async {
        compute(MS);
        let mut turn = Box::pin(take_turn());
        assert!((&mut turn).now_or_never().is_none());
        pending().await
    }));
    tasks.spawn(connection(&scheduler, "alice", async {
        compute(MS);
        take_turn().await;
    }));
    timeout(1_000 * MS, tasks.join_next()).await.unwrap().unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_paced_user_pauses_except_for_its_records() {
    for (record_bytes, expected) in [(0, 50 * MS), (1 << 20, 5 * MS)] {
        let scheduler = Arc::new(CpuScheduler::new(false));
        let started = Instant::now();
        scheduler.share_of(&user("alice"), Class::Ordinary).unwrap().set_limit(Some(0.1), started);
        let request = async {
            credit_records(record_bytes);
            compute(5 * MS);
            take_turn().await;
        };
        connection(&scheduler, "alice", request).await;
        assert_eq!(started.elapsed(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_passes_the_pause_of_others_until_it_forfeits_its_credit() {
    let scheduler = Arc::new(CpuScheduler::new(false));
    let started = Instant::now();
    let share = scheduler.share_of(&user("alice"), Class::Ordinary).unwrap();
    share.set_limit(Some(0.1), started);
    share.charge(5 * MS, Duration::ZERO, started);
    let requests = async {
        credit_login();
        take_turn().await;
        assert_eq!(started.elapsed(), Duration::ZERO);
        sleep(MS).await;
        forfeit_credit();
        take_turn().await;
    };
    connection(&scheduler, "alice", requests).await;
    assert_eq!(started.elapsed(), 50 * MS);
}

#[tokio::test(start_paused = true)]
async fn an_expensive_request_causes_a_pause_of_at_most_a_second() {
    let share = Arc::new(CpuShare::new(user("alice"), Class::Ordinary, 1));
    let started = Instant::now();
    share.set_limit(Some(0.04), started);
    share.charge(500 * MS, Duration::ZERO, started);
    share.wait_for_turn(true).await;
    assert_eq!(started.elapsed(), 1_000 * MS);
}

fn work(load: f64, has_paused: bool) -> PeriodWork {
    PeriodWork { total: PERIOD.mul_f64(load), paced: PERIOD.mul_f64(load), has_paused }
}

/// Returns the loads that a user who wants one thread gets in 400 periods. Each of its threads adds
/// `weight` to the utilization `base`. `other` returns the load of a second user in a period.
fn granted(class: Class, base: f64, weight: f64, other: fn(usize) -> Option<f64>) -> Vec<f64> {
    let mut pacer = Pacer::default();
    let mut limit = None::<f64>;
    let mut users = [UserLoad::new(&user("heavy"), class), UserLoad::new(&user("other"), Class::Ordinary)];
    let period = |number| {
        let load = limit.filter(|_| users[0].is_paced()).map_or(1.0, |limit| limit.min(1.0));
        users[0].record(work(load, load < 1.0), PERIOD);
        users[1].record(work(other(number).unwrap_or(0.0), false), PERIOD);
        limit = pacer.next_limit(users.iter(), (base + weight * load).min(1.0), 2.0);
        load
    };
    (0..400).map(period).collect()
}

#[test]
fn the_limit_settles_just_below_overload_and_ends_with_the_light_user() {
    let loads = granted(Class::Ordinary, 0.25, 1.0, |number| (number < 300).then_some(0.01));
    assert!(loads[100..300].iter().all(|load| (0.4..0.65).contains(load)), "{loads:?}");
    let overloads = loads[100..300].iter().filter(|load| **load > 0.6).count();
    assert!(overloads <= 6, "{overloads}");
    assert!(loads[310..].iter().all(|load| *load == 1.0));
}

#[test]
fn pacing_needs_saturation_and_a_steady_light_user() {
    for (case, loads) in [
        ("spare cores", granted(Class::Ordinary, 0.4, 0.5, |_| Some(0.01))),
        ("idle consumer", granted(Class::Ordinary, 0.2, 1.0, |number| (number % 5 == 0).then_some(0.01))),
        ("two heavy users", granted(Class::Ordinary, 0.2, 1.0, |_| Some(0.5))),
        ("administrator", granted(Class::Administrator, 0.2, 1.0, |_| Some(0.01))),
    ] {
        assert!(loads.iter().all(|load| *load == 1.0), "{case}");
    }
}

#[test]
fn pacing_gives_up_if_the_load_has_another_source() {
    let loads = granted(Class::Ordinary, 1.0, 0.1, |_| Some(0.01));
    assert!(loads[20] < 1.0 && loads[50..330].iter().all(|load| *load == 1.0), "{loads:?}");
}

#[test]
fn bursts_and_exempt_work_of_others_do_not_push_a_heavy_user_out() {
    for (exempt_load, usual_utilization) in [(0.0, 0.3), (0.6, 0.75)] {
        let mut users = ["heavy", "light", "other"].map(|name| UserLoad::new(&user(name), Class::Ordinary));
        let mut pacer = Pacer::default();
        let mut limit = None;
        for number in 0..80 {
            users[0].record(work(0.1, true), PERIOD);
            users[1].record(work(0.01, false), PERIOD);
            users[2].record(PeriodWork { paced: Duration::ZERO, ..work(exempt_load, false) }, PERIOD);
            limit =
                pacer.next_limit(users.iter(), if number % 5 == 0 { 1.0 } else { usual_utilization }, 2.0);
        }
        assert!(limit > Some(0.5), "{limit:?}");
    }
}

#[test]
fn utilization_is_that_of_the_machine_or_of_the_cgroup() {
    assert_eq!(idle_seconds("cpu  9 9 9 300 100 9\ncpu0 1\ncpu1 1\nintr 5"), Some(2.0));
    assert_eq!(["", "cpu 1 2", "cpu  0 0 0 0 0\ncpu0 0"].map(idle_seconds), [None; 3]);
    let earlier = CpuTimes { of_process: 0.0, idle: Some(1.0) };
    let after = |of_process, idle| CpuTimes { of_process, idle }.utilization_since(earlier, 1_000 * MS, 2.0);
    assert_eq!([after(0.5, Some(1.25)), after(2.0, Some(1.75)), after(1.0, None)], [0.75, 1.0, 0.5]);
}
