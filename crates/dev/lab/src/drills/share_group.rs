//! A drill in which brokers fail while the workers of a share group accept, return and reject
//! records, in a single run. At the end, the history of each record must be correct.

use common::{BrokerId, BrokerStatus};
use drill::{DrillError, DrillRun, broker_name, drills::random_kills::pause, progress};

use crate::steps::shares::{check_shares, measure_share_outage, start_shares};

/// Maximum pause between two faults, and maximum time until a broker is restarted.
const PAUSE_MS_MAX: u64 = 1_000;

/// A fault of a broker.
#[derive(Debug, Clone, Copy)]
enum BrokerFault {
    /// SIGKILL, and a restart.
    Kill,
    /// SIGSTOP until the broker is OFFLINE.
    Pause,
    /// SIGTERM, and a restart.
    Restart,
}

impl BrokerFault {
    const ALL: [Self; 3] = [Self::Kill, Self::Pause, Self::Restart];
}

/// Injects `faults` faults, one at a time, and checks the records of the group.
pub(crate) async fn share(run: &mut DrillRun<'_>, faults: usize) -> Result<(), DrillError> {
    let mut random = fastrand::Rng::new();
    let shares = start_shares(run).await?;
    let brokers = run.cluster.brokers()?;
    let mut kinds = BrokerFault::ALL;
    random.shuffle(&mut kinds);
    for (number, fault) in (1..=faults).zip(kinds.into_iter().cycle()) {
        pause(&mut random, PAUSE_MS_MAX).await;
        let victim = random.choice(&brokers).copied().unwrap_or(BrokerId(0));
        progress!("fault {number}/{faults}: {fault:?} broker {victim}");
        run.expect_offline(victim);
        inject(run, fault, victim, &mut random).await?;
        measure_share_outage(run, &shares).await?;
        run.wait_for_status(victim, BrokerStatus::Online).await?;
        run.wait_until_in_sync().await?;
    }
    run.cluster.wait_until_ready().await?;
    check_shares(run, shares).await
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
        BrokerFault::Kill => run.cluster.kill(&name).await?,
        BrokerFault::Pause => {
            run.cluster.pause(&name)?;
            run.wait_for_status(victim, BrokerStatus::Offline).await?;
            return run.cluster.resume(&name);
        }
        BrokerFault::Restart => drop(run.cluster.terminate(&name).await?),
    }
    pause(random, PAUSE_MS_MAX).await;
    run.cluster.start(&name).await
}
