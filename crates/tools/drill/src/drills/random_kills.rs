//! Drills that kill random brokers at random times in a single run. All acknowledged records must
//! be present at the end.

use std::time::{Duration, Instant};

use common::BrokerId;

use super::partition_leaders;
use crate::{
    cluster::broker_name,
    error::DrillError,
    progress,
    records::history::HistoryMark,
    run::{DEADLINE, DrillRun},
};

/// Maximum pause before a kill and before the restart.
const PAUSE_MS_MAX: u64 = 500;

/// The state of the cluster when a broker is killed. The drill cycles through these states.
#[derive(Debug, Clone, Copy)]
enum KillCondition {
    /// All replicas are in sync.
    InSync,
    /// Every partition acknowledges records, but previously killed brokers may still be catching
    /// up.
    Acknowledging,
    /// Any state. The victim may be the last replica with all records, or may not be ready itself.
    Any,
}

impl KillCondition {
    const ALL: [Self; 3] = [Self::InSync, Self::Acknowledging, Self::Any];

    /// The timing names for the producer outage and the consumer outage.
    fn timings(self) -> (&'static str, &'static str) {
        match self {
            Self::InSync => {
                ("producers' outage, all in sync before", "consumer's outage, all in sync before")
            }
            Self::Acknowledging => {
                ("producers' outage, some catching up before", "consumer's outage, some catching up before")
            }
            Self::Any => {
                ("producers' outage, killed at any moment", "consumer's outage, killed at any moment")
            }
        }
    }
}

/// Whether partitions are moving to other brokers when a broker is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moves {
    Yes,
    No,
}

/// With three brokers and three replicas, partitions have nowhere to move.
const MOVES_BROKERS_MIN: usize = 4;

/// Maximum time between the start of a move and the kill. Small partitions move quickly.
const MOVE_MS_MAX: u64 = 50;

/// A broker that was killed.
struct Kill {
    condition: KillCondition,
    at: Instant,
    /// The position in the history just after the kill.
    since: HistoryMark,
}

/// Kills and restarts `kills` random brokers, one at a time. Then kills all of them at once.
pub(crate) async fn kill(run: &mut DrillRun<'_>, kills: usize, moves: Moves) -> Result<(), DrillError> {
    let mut random = fastrand::Rng::new();
    let brokers = run.cluster.brokers()?;
    if moves == Moves::Yes && brokers.len() < MOVES_BROKERS_MIN {
        return Err(DrillError::usage(format!(
            "this drill needs at least {MOVES_BROKERS_MIN} brokers: --brokers 5"
        )));
    }
    let partitions = run.record_partitions();
    let mut done: Vec<Kill> = Vec::new();
    for (number, condition) in (1..=kills).zip(KillCondition::ALL.into_iter().cycle()) {
        match (condition, done.last()) {
            (KillCondition::InSync, _) => run.wait_until_in_sync().await?,
            (KillCondition::Acknowledging, Some(last)) => {
                run.wait_for_records(&last.since, &partitions).await?;
            }
            _ => {}
        }
        pause(&mut random, PAUSE_MS_MAX).await;
        if moves == Moves::Yes {
            run.move_records(&mut random).await?;
            pause(&mut random, MOVE_MS_MAX).await;
        }
        let victim = random.choice(&brokers).copied().unwrap_or(BrokerId(0));
        let name = broker_name(victim);
        progress!("kill {number}/{kills}: {name}");
        run.expect_offline(victim);
        let at = Instant::now();
        run.cluster.kill(&name).await?;
        done.push(Kill { condition, at, since: run.mark_records()? });
        pause(&mut random, PAUSE_MS_MAX).await;
        run.cluster.start(&name).await?;
    }
    for Kill { condition, at, since } in done {
        let (written, read) = run.wait_for_records(&since, &partitions).await?;
        let (producers, consumer) = condition.timings();
        run.add_timing(producers, written.duration_since(at));
        run.add_timing(consumer, read.duration_since(at));
        let outage = written.duration_since(at);
        run.check("records are acknowledged again soon after each kill", outage < DEADLINE, || {
            format!("after {} ms", outage.as_millis())
        });
    }
    run.cluster.wait_until_ready().await?;
    progress!("kill all brokers at once");
    partition_leaders::kill_all(run).await
}

/// Sleeps for a random time.
pub async fn pause(random: &mut fastrand::Rng, ms_max: u64) {
    tokio::time::sleep(Duration::from_millis(random.u64(0..=ms_max))).await;
}
