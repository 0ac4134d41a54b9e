//! Measures outages of the control plane.

use std::time::Instant;

use bench::{Measurement, failover::measure_with_drill};
use drill::{DrillCluster, DrillError};

/// Measures the outage after the controller is killed.
pub(super) async fn kill_controller(
    cluster: &mut DrillCluster,
    times: u32,
) -> Result<Vec<Measurement>, DrillError> {
    let timings = [("outage", "controller killed, next acknowledged write")];
    measure_with_drill("kill-controller", cluster, times, &timings).await
}

/// Measures how long it takes to replace a killed broker.
pub(super) async fn kill_broker(
    cluster: &mut DrillCluster,
    times: u32,
) -> Result<Vec<Measurement>, DrillError> {
    let timings = [
        ("broker is OFFLINE after", "broker killed, OFFLINE"),
        ("partitions have new leaders after", "broker killed, new partition leaders"),
    ];
    measure_with_drill("kill-broker", cluster, times, &timings).await
}

/// Measures how long all processes take to start.
pub(super) async fn restart_all(
    cluster: &mut DrillCluster,
    times: u32,
) -> Result<Vec<Measurement>, DrillError> {
    let mut samples = Vec::new();
    for _ in 0..times {
        let names: Vec<String> = cluster.members()?.into_iter().map(|member| member.name).collect();
        // Iterate in reverse, so that the brokers, which are last in the list, stop first.
        for name in names.iter().rev() {
            cluster.terminate(name).await?;
        }
        let begun = Instant::now();
        for name in &names {
            cluster.start(name).await?;
        }
        cluster.wait_until_ready().await?;
        samples.push(begun.elapsed());
    }
    Ok(vec![Measurement::from_samples("start of all processes to ready", &samples)])
}
