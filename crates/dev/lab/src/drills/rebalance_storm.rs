//! A drill in which members of consumer groups join, leave and crash while brokers are killed, in a
//! single run. Each group has its own history of offsets, owners and records.

use common::BrokerId;
use drill::{DrillError, DrillRun, broker_name, drills::random_kills::pause, progress};
use local_cluster::BrokerTimings;

use crate::{
    groups::group::{Group, GroupKind, SESSION_TIMEOUT},
    steps::groups::{check_group, start_groups, wait_until_groups_are_stable},
};

/// Members of each group at the start.
const FIRST_MEMBERS: usize = 3;

/// Maximum pause between two disruptions.
const PAUSE_MS_MAX: u64 = 400;

/// Number of rounds after which all groups are given time to stabilize.
const STABLE_ROUND_INTERVAL: usize = 3;

/// Options of the drill `rebalance-storm`. The defaults suit a test.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StormOptions {
    /// Number of brokers to kill.
    pub(crate) kills: usize,
    /// Number of members to add, stop, crash or restart.
    pub(crate) churns: usize,
}

impl Default for StormOptions {
    fn default() -> Self {
        Self { kills: 4, churns: 16 }
    }
}

/// Disrupts the groups at random times, then waits until they are stable and checks their
/// histories.
pub(crate) async fn storm(run: &mut DrillRun<'_>, options: StormOptions) -> Result<(), DrillError> {
    let mut random = fastrand::Rng::new();
    let mut groups = start_groups(run, &GroupKind::ALL, FIRST_MEMBERS, &mut random).await?;
    let brokers = run.cluster.brokers()?;
    let rounds = options.kills.max(1);
    for round in 0..rounds {
        let churns = options.churns * (round + 1) / rounds - options.churns * round / rounds;
        let kills = usize::from(round < options.kills);
        let mut are_kills: Vec<bool> = [vec![true; kills], vec![false; churns]].concat();
        random.shuffle(&mut are_kills);
        for is_kill in are_kills {
            pause(&mut random, PAUSE_MS_MAX).await;
            if is_kill {
                progress!("round {}/{rounds}", round + 1);
                kill_broker(run, &brokers, &mut groups, &mut random).await?;
            } else if let Some(group) = random.choice(groups.iter_mut()) {
                group.change_members(&mut random).await;
            }
        }
        if (round + 1) % STABLE_ROUND_INTERVAL == 0 {
            wait_until_groups_are_stable(run, &groups).await;
        }
    }
    run.cluster.wait_until_ready().await?;
    wait_until_groups_are_stable(run, &groups).await;
    for group in &groups {
        check_group(run, group).await?;
    }
    Ok(())
}

/// Kills and restarts a broker, usually the coordinator of a group.
async fn kill_broker(
    run: &mut DrillRun<'_>,
    brokers: &[BrokerId],
    groups: &mut [Group],
    random: &mut fastrand::Rng,
) -> Result<(), DrillError> {
    let mut victim = random.choice(brokers).copied().unwrap_or(BrokerId(0));
    if let Some(group) = random.choice(groups.iter()).filter(|_| random.bool())
        && let Ok(coordinator) = group.connect().coordinator(&group.id).await
    {
        victim = coordinator;
    }
    let name = broker_name(victim);
    progress!("kill {name}");
    run.expect_offline(victim);
    run.cluster.kill(&name).await?;
    pause(random, PAUSE_MS_MAX).await;
    run.cluster.start(&name).await?;
    for group in groups {
        group.record_disruption();
    }
    Ok(())
}

/// Broker timings with long sessions. The group members use a lot of CPU time, so a broker can miss
/// heartbeats on a slow machine. Killed brokers are still detected before their sessions expire.
pub(crate) fn broker_timings() -> BrokerTimings {
    BrokerTimings { heartbeat_ms: 500, session_timeout_ms: 10_000, metadata_refresh_ms: 120_000 }
}

/// Broker settings with short sessions, so that the drill detects crashed members quickly.
pub fn broker_settings() -> Vec<String> {
    let session_ms = SESSION_TIMEOUT.as_millis();
    vec![
        "group.min.session.timeout.ms=1000".to_owned(),
        "group.initial.rebalance.delay.ms=300".to_owned(),
        format!("group.consumer.session.timeout.ms={session_ms}"),
        "group.consumer.heartbeat.interval.ms=300".to_owned(),
    ]
}
