//! A drill in which groups copy records in transactions while brokers fail, in a single run. At the
//! end, each record must have exactly one copy, in order.
//!
//! With KIP-98, a delayed request can end its producer's next transaction. A paused broker is
//! therefore not resumed before other brokers have replaced it as coordinator.

use common::{BrokerId, BrokerStatus};
use drill::{BlockedTraffic, DrillError, DrillRun, broker_name, drills::random_kills::pause, progress};

use crate::{
    copies::copy_group::CopyGroup,
    steps::copies::{check_copies, measure_copy_outage, start_copy_groups},
};

/// Maximum pause between two faults.
const PAUSE_MS_MAX: u64 = 1_000;

/// Maximum duration of faults that do not last until the broker's session expires.
const FAULT_MS_MAX: u64 = 5_000;

/// A fault of a broker.
#[derive(Debug, Clone, Copy)]
enum BrokerFault {
    Kill,
    /// Pauses the broker until it is OFFLINE.
    Pause,
    DisconnectFromPeers,
    /// Disconnects the broker from the controllers until it is OFFLINE.
    DisconnectFromControllers,
}

impl BrokerFault {
    const ALL: [Self; 4] =
        [Self::Kill, Self::Pause, Self::DisconnectFromPeers, Self::DisconnectFromControllers];
}

/// Injects `faults` faults, one at a time, and checks the copies.
pub(crate) async fn copy(run: &mut DrillRun<'_>, faults: usize) -> Result<(), DrillError> {
    let mut random = fastrand::Rng::new();
    let groups = start_copy_groups(run).await?;
    let mut kinds = BrokerFault::ALL;
    random.shuffle(&mut kinds);
    for (number, fault) in (1..=faults).zip(kinds.into_iter().cycle()) {
        pause(&mut random, PAUSE_MS_MAX).await;
        let victim = choose_victim(run, &groups, &mut random).await?;
        progress!("fault {number}/{faults}: {fault:?} broker {victim}");
        run.expect_offline(victim);
        inject(run, fault, victim, &mut random).await?;
        measure_copy_outage(run, &groups).await?;
        run.wait_for_status(victim, BrokerStatus::Online).await?;
        run.wait_until_in_sync().await?;
    }
    run.cluster.wait_until_ready().await?;
    for group in groups {
        check_copies(run, group).await?;
    }
    Ok(())
}

/// Chooses a group's coordinator half of the time, and any broker otherwise.
async fn choose_victim(
    run: &DrillRun<'_>,
    groups: &[CopyGroup],
    random: &mut fastrand::Rng,
) -> Result<BrokerId, DrillError> {
    if let Some(group) = random.choice(groups).filter(|_| random.bool())
        && let Ok(coordinator) = group.connect().coordinator(group.id()).await
    {
        return Ok(coordinator);
    }
    Ok(random.choice(run.cluster.brokers()?).unwrap_or(BrokerId(0)))
}

/// Injects a fault, then clears it.
async fn inject(
    run: &mut DrillRun<'_>,
    fault: BrokerFault,
    victim: BrokerId,
    random: &mut fastrand::Rng,
) -> Result<(), DrillError> {
    let name = broker_name(victim);
    match fault {
        BrokerFault::Kill => {
            run.cluster.kill(&name).await?;
            pause(random, FAULT_MS_MAX).await;
            run.cluster.start(&name).await
        }
        BrokerFault::Pause => {
            run.cluster.pause(&name)?;
            run.wait_for_status(victim, BrokerStatus::Offline).await?;
            run.cluster.resume(&name)
        }
        BrokerFault::DisconnectFromPeers => {
            run.cluster.block_peers(victim, BlockedTraffic::Both)?;
            pause(random, FAULT_MS_MAX).await;
            run.cluster.heal();
            run.restore_brokers().await
        }
        BrokerFault::DisconnectFromControllers => {
            run.cluster.disconnect_from_controllers(victim)?;
            run.wait_for_status(victim, BrokerStatus::Offline).await?;
            run.cluster.heal();
            Ok(())
        }
    }
}
