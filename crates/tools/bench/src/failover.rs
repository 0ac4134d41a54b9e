//! Measures outages caused by stopping processes. The measurements run as drills, which also check
//! that no data was lost.

use std::time::Instant;

use drill::{COUNTER_PAUSE, Drill, DrillCluster, DrillError, DrillOptions, progress, report::Verdict};

use super::Measurement;

/// Measures the outage after the controller is killed.
pub(super) async fn kill_controller(
    cluster: &mut DrillCluster,
    times: u32,
) -> Result<Vec<Measurement>, DrillError> {
    let timings = [("outage", "controller killed, next acknowledged write")];
    measure_with_drill(Drill::KillController, cluster, times, &timings).await
}

/// Measures how long clients stall while they increment a counter through all processes.
pub(super) async fn pause_of_counter(
    cluster: &mut DrillCluster,
    times: u32,
) -> Result<Vec<Measurement>, DrillError> {
    let name = "controller killed, longest pause of a counter";
    let timings = [(COUNTER_PAUSE, name)];
    measure_with_drill(Drill::KillController, cluster, times, &timings).await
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
    measure_with_drill(Drill::KillBroker, cluster, times, &timings).await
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

/// Runs a drill and returns some of its timings. Each entry of `timings` holds a timing name and
/// the measurement name to report it under.
async fn measure_with_drill(
    drill: Drill,
    cluster: &mut DrillCluster,
    times: u32,
    timings: &[(&str, &str)],
) -> Result<Vec<Measurement>, DrillError> {
    let options = DrillOptions::times(usize::try_from(times).unwrap_or(usize::MAX));
    let report = drill.run(options, cluster).await?;
    if report.verdict == Verdict::Fail {
        let details = serde_json::to_string(&report).unwrap_or_default();
        progress!("{} failed: {details}", drill.name());
        let message = format!("{} found a violation, so its timings are not valid", drill.name());
        return Err(DrillError::Violation(message));
    }
    let measurements = timings.iter().filter_map(|(timing, name)| {
        report.timings.get(timing).map(|timing| Measurement::from_timing(*name, timing))
    });
    Ok(measurements.collect())
}
