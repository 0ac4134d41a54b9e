//! Measures outages caused by stopping processes. The measurements run as drills, which also check
//! that no data was lost.

use drill::{COUNTER_PAUSE, Drill, DrillCluster, DrillError, DrillOptions, progress, report::Verdict};

use super::Measurement;

/// Measures how long clients stall while they increment a counter through all processes.
pub(super) async fn pause_of_counter(
    cluster: &mut DrillCluster,
    times: u32,
) -> Result<Vec<Measurement>, DrillError> {
    let name = "controller killed, longest pause of a counter";
    let timings = [(COUNTER_PAUSE, name)];
    measure_with_drill("kill-controller", cluster, times, &timings).await
}

/// Runs a drill and returns some of its timings. Each entry of `timings` holds a timing name and
/// the measurement name to report it under.
pub async fn measure_with_drill(
    name: &str,
    cluster: &mut DrillCluster,
    times: u32,
    timings: &[(&str, &str)],
) -> Result<Vec<Measurement>, DrillError> {
    let options = DrillOptions::times(usize::try_from(times).unwrap_or(usize::MAX));
    let drill = Drill::find(drill::catalogue(), name)?;
    let report = drill.run(options, cluster).await?;
    if report.verdict == Verdict::Fail {
        let details = serde_json::to_string(&report).unwrap_or_default();
        progress!("{} failed: {details}", drill.name);
        let message = format!("{} found a violation, so its timings are not valid", drill.name);
        return Err(DrillError::Violation(message));
    }
    let measurements = timings.iter().filter_map(|(timing, name)| {
        report.timings.get(timing).map(|timing| Measurement::from_timing(*name, timing))
    });
    Ok(measurements.collect())
}
