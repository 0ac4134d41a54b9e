//! Looks up when segments were last written. Call this before the log is asked what has expired.

use commit_log::WriteTimeLookup;

use super::Partition;

impl Partition {
    /// Returns `None` on a follower, and if the log knows all times that its age limits need.
    pub(crate) fn plan_write_times(&self) -> Option<WriteTimeLookup> {
        let now_ms = self.services.now().wall.confirmed_ms()?;
        let mut state = self.peek();
        let config = &state.desired.config;
        let is_tiered = config.remote_storage_enable || state.desired.tier().is_used();
        let of_tier = [config.local_retention_ms, config.remote_copy_lag_ms]
            .into_iter()
            .flatten()
            .filter(|_| is_tiered);
        let max_age_ms = of_tier.chain(config.retention_ms.filter(|_| config.cleanup_policy.delete)).min()?;
        let running = state.running().ok()?;
        running.replica.as_leader()?;
        running.log.plan_write_times(max_age_ms, now_ms)
    }

    /// Blocks if there is a [plan](Self::plan_write_times).
    pub(crate) fn load_write_times(&self) {
        match self.plan_write_times().map(|lookup| lookup.run(self.services.wall_clock().last_behind_ms())) {
            Some(Ok(times)) => {
                if let Ok(running) = self.peek().running() {
                    running.log.set_write_times(times);
                }
            }
            Some(Err(error)) => {
                tracing::warn!(event = "partition.age_unknown", partition = %self.name(), "{error}");
            }
            None => {}
        }
    }
}
