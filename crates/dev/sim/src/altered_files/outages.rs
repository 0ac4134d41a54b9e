//! Plans the outages in which the files of a broker are altered.

use fastrand::Rng;

use super::Alteration;
use crate::{
    faults::{Fault, PlannedFault, duration},
    plan::{Plan, stream},
};

/// A shutdown usually ends within this time, and the next process has not started yet.
const SHUTDOWN_MS: u64 = 480;

impl Plan {
    /// Copies and alters the files of one broker, once or twice. No other broker may lose data.
    pub(crate) fn add_altered_files(&mut self) {
        let random = &mut stream(self.seed, 69);
        let server = random.u16(self.broker_ids());
        let first_ms = random.u64(8_000..12_000);
        // Other faults often hide this one: they prevent writes and the removal of tombstones, or
        // take the broker out of the ISR.
        let calm_until_ms = if random.u8(0..4) > 0 { first_ms + 4_000 } else { 0 };
        self.faults.retain(|planned| planned.at_ms >= calm_until_ms);
        self.triggered_faults.retain(|triggered| triggered.from_ms >= calm_until_ms);
        let second_ms =
            (random.u8(0..3) == 0).then(|| random.u64(first_ms + 2_000..self.duration_ms - 2_000));
        for at_ms in [first_ms].into_iter().chain(second_ms) {
            for age_ms in [random.u64(2_000..6_000), duration(random, 200..=2_000)] {
                self.faults.push(PlannedFault { at_ms: at_ms - age_ms, server, fault: Fault::CopyFiles });
            }
            for _ in 0..random.choice([1, 1, 2]).unwrap_or(1) {
                let fault = Fault::AlterFiles(Alteration::choose(random));
                self.faults.push(PlannedFault { at_ms, server, fault });
            }
            self.add_outage(random, server, at_ms);
        }
        self.faults.sort_by_key(|planned| planned.at_ms);
    }

    /// Stops the altered broker, and mostly the others too. Otherwise, it would just follow them.
    fn add_outage(&mut self, random: &mut Rng, altered: u16, at_ms: u64) {
        let for_ms = duration(random, 500..=1_500);
        self.add_stop(random, altered, at_ms, for_ms);
        if random.u8(0..4) == 0 {
            return;
        }
        // The last member of the ISR is elected when it returns.
        let lead_ms = random.choice([0, 50, 200]).unwrap_or(0);
        let returns_first = random.u8(0..3) > 0;
        // A replica without the newest records can join the ISR before the intact one returns.
        let lagging = random.choice(self.broker_ids()).filter(|_| random.bool());
        for other in self.broker_ids().filter(|id| *id != altered) {
            if Some(other) == lagging {
                let lag_ms = random.u64(500..=2_500);
                self.add_stop(random, other, at_ms - lag_ms, lag_ms + for_ms);
            } else {
                let for_ms = random.u64(500..=2_000) + if returns_first { for_ms } else { 0 };
                let at_ms = at_ms - random.u64(0..=lead_ms);
                self.add_stop(random, other, at_ms, for_ms);
            }
        }
    }

    /// Ends a broker with or without a shutdown, and with or without a restart of its host.
    fn add_stop(&mut self, random: &mut Rng, server: u16, mut at_ms: u64, mut for_ms: u64) {
        if random.u8(0..5) < 2 {
            self.faults.push(PlannedFault { at_ms, server, fault: Fault::Restart });
            at_ms += SHUTDOWN_MS;
            for_ms -= SHUTDOWN_MS;
        }
        let fault = if random.u8(0..3) == 0 { Fault::PowerCut { for_ms } } else { Fault::Crash { for_ms } };
        self.faults.push(PlannedFault { at_ms, server, fault });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::features::Feature;

    #[test]
    fn many_plans_alter_files_but_only_one_broker_loses_data() {
        let plans: Vec<_> =
            (0..2_000).map(Plan::from_seed).filter(|it| it.has(Feature::AlteredFiles)).collect();
        assert!(plans.len() >= 200, "{}", plans.len());
        let is_loss = |it: Fault| {
            it.is_bit_rot()
                || matches!(it, Fault::LostDisk { .. } | Fault::OldDisk { .. } | Fault::AlterFiles(_))
        };
        for plan in plans {
            let losses = plan.faults.iter().filter(|planned| is_loss(planned.fault));
            assert_eq!(losses.map(|planned| planned.server).collect::<BTreeSet<_>>().len(), 1);
        }
    }
}
