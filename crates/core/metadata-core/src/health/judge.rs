//! Decides when a broker is demoted and restored.
//!
//! Only the decisions are replicated. A new controller begins without reports, and starts each
//! probation again. Times are milliseconds on a clock that never decreases.

use std::collections::{BTreeMap, BTreeSet};

use common::{Broker, BrokerEpoch, BrokerId, BrokerStatus, Demotion, DemotionCause, Impairment};
use serde::{Deserialize, Serialize};
use settings::broker_config::BROKER_DEMOTION;
use utoipa::ToSchema;

use super::{
    HealthReport, ListenerProbe,
    links::silence_min_ms,
    symptoms::{self, Observation, Symptom},
};
use crate::{Command, State};

/// Shorter sessions do not make the judgement more eager.
const SESSION_MIN_MS: u64 = 3_000;

/// How long a broker must be slow. A single delay stays in the reports for up to 3 s.
const SLOW_FOR_MS: u64 = 4_000;

/// The part of that time which may precede the first report to this judge. Without it, a slow disk
/// under both a broker and the controller would be observed twice, before and after the handover.
const UNOBSERVED_MAX_MS: u64 = 3_000;

/// A load balancer or a name can take a moment to follow a restarted broker.
const UNREACHABLE_FOR_MS: u64 = 10_000;

/// The first probation. Each relapse doubles it, which allows six demotions in [`MEMORY_MS`].
const PROBATION_MS: u64 = 30_000;
const PROBATION_MAX_MS: u64 = 32 * PROBATION_MS;

/// A demotion is a relapse if the previous one has ended within this time.
const MEMORY_MS: u64 = 30 * 60_000;

/// The evidence contains paths and errors from the reports.
const EVIDENCE_CHARS_MAX: usize = 1_000;

/// The controller's knowledge about the health of the brokers.
#[derive(Debug)]
pub struct HealthJudge {
    session_ms: u64,
    /// By registration, so that a restart ends the history of a broker.
    cases: BTreeMap<(BrokerId, BrokerEpoch), Case>,
}

/// The result of [`HealthJudge::judge`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Judgement {
    /// The next demotion or restoration. It is returned again until it is applied.
    pub command: Option<Command>,
    /// Whether most brokers have slow disks or timers, so that no demotion can help.
    pub is_overloaded: bool,
}

/// Whether a broker has a symptom now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrokerCondition {
    /// The evidence of the symptom. Absent if there is none.
    pub symptom: Option<String>,
    /// The time for which the broker has had symptoms, or has had none.
    pub for_ms: u64,
}

#[derive(Debug, Default)]
struct Case {
    /// The latest report, with its time.
    report: Option<(HealthReport, u64)>,
    /// The start of the reports without a gap.
    steady_since_ms: u64,
    /// The time of the first report after the last gap.
    resumed_ms: u64,
    listeners: Option<Vec<ListenerProbe>>,
    /// See [`Observation::silent_leaders`].
    silent_leaders: BTreeSet<BrokerId>,
    /// The latest run of symptoms.
    episode: Option<Episode>,
    /// The evidence of the latest symptom.
    evidence: String,
    /// The time at which this judge first saw the current demotion.
    demoted_since_ms: Option<u64>,
    /// The last time at which the symptom had the cause of the current demotion.
    confirmed_ms: u64,
    /// The latest probation, and the last time at which it applied.
    probation: Option<(u64, u64)>,
}

#[derive(Debug, Clone, Copy)]
struct Episode {
    cause: DemotionCause,
    first_ms: u64,
    last_ms: u64,
}

impl HealthJudge {
    /// Creates a judge without reports. Its limits for silence grow with the session timeout.
    pub fn new(session_timeout_ms: u64) -> Self {
        Self { session_ms: session_timeout_ms.max(SESSION_MIN_MS), cases: BTreeMap::new() }
    }

    /// The age at which a report says nothing about the present.
    fn report_age_max_ms(&self) -> u64 {
        self.session_ms / 2
    }

    /// Records the report in a heartbeat.
    pub fn record(&mut self, now_ms: u64, registration: (BrokerId, BrokerEpoch), report: HealthReport) {
        let age_max_ms = self.report_age_max_ms();
        let case = self.cases.entry(registration).or_default();
        if case.report.is_none() && report.suspicious_for_ms > 0 {
            let first_ms = now_ms.saturating_sub(report.suspicious_for_ms.min(UNOBSERVED_MAX_MS));
            // Any cause with the same impairment continues the episode.
            case.episode = Some(Episode { cause: DemotionCause::SlowDisk, first_ms, last_ms: now_ms });
        }
        let previous_ms = case.report.replace((report, now_ms)).map(|(_, at_ms)| at_ms);
        if previous_ms.is_none_or(|at_ms| now_ms > at_ms + age_max_ms) {
            // A process that runs only for a moment between two pauses has not recovered.
            if let Some(episode) = case.episode.as_mut().filter(|it| it.last_ms >= case.resumed_ms)
                && previous_ms.is_some_and(|at_ms| at_ms < case.resumed_ms + age_max_ms)
            {
                episode.last_ms = now_ms;
            }
            (case.steady_since_ms, case.resumed_ms) = (now_ms, now_ms);
        }
    }

    /// Records the controller's attempts to connect to all addresses of a broker.
    pub fn record_listeners(&mut self, registration: (BrokerId, BrokerEpoch), probes: Vec<ListenerProbe>) {
        self.cases.entry(registration).or_default().listeners = Some(probes);
    }

    /// Whether the next report of any broker can decide a demotion.
    pub fn has_suspects(&self) -> bool {
        self.cases.values().any(|case| case.report.as_ref().is_some_and(|(report, _)| report.is_suspicious()))
    }

    /// Whether leadership may return to a broker: its listeners were probed, and it has no symptom.
    pub fn may_lead(&self, now_ms: u64, broker: &Broker) -> bool {
        self.case(broker).is_some_and(|case| {
            case.listeners.is_some()
                && case.episode.is_none_or(|it| now_ms > it.last_ms + self.report_age_max_ms())
        })
    }

    /// Returns `None` for a broker that is neither demoted nor has a symptom, and without recent
    /// reports.
    pub fn condition(&self, now_ms: u64, broker: &Broker) -> Option<BrokerCondition> {
        let case = self.case(broker)?;
        if let Some(episode) = case.episode.filter(|it| now_ms <= it.last_ms + self.session_ms) {
            let symptom = Some(case.evidence.clone()).filter(|it| !it.is_empty())?;
            return Some(BrokerCondition {
                symptom: Some(symptom),
                for_ms: now_ms.saturating_sub(episode.first_ms),
            });
        }
        (broker.demotion.is_some() && self.is_repaired(now_ms, case))
            .then(|| BrokerCondition { symptom: None, for_ms: case.good_for_ms(now_ms) })
    }

    /// Compares the latest reports. Call this at least once a second.
    pub fn judge(&mut self, now_ms: u64, state: &State) -> Judgement {
        self.cases.retain(|(id, epoch), _| state.broker(*id).is_some_and(|it| it.broker_epoch == *epoch));
        let mode = state.broker_configs().cluster_wide().get(BROKER_DEMOTION.name());
        let mode = BROKER_DEMOTION.read(mode.map(String::as_str));
        let observed: Vec<_> =
            state.brokers().filter_map(|broker| self.observe(now_ms, state, broker)).collect();
        let reporting: Vec<BrokerId> = observed.iter().map(|it| it.broker.broker_id).collect();
        let slow = observed.iter().filter(|it| it.report.is_slow()).count();
        let symptoms =
            if mode == "off" { BTreeMap::new() } else { symptoms::find(&observed, self.session_ms) };
        let is_overloaded = symptoms.is_empty() && slow > 1 && 2 * slow > observed.len();
        let gap_max_ms = self.report_age_max_ms();
        for broker in state.brokers() {
            let case = self.cases.entry((broker.broker_id, broker.broker_epoch)).or_default();
            if !reporting.contains(&broker.broker_id) {
                case.steady_since_ms = now_ms;
            }
            // Reports describe the last few seconds, so they outlast a repair.
            if mode == "off" {
                (case.steady_since_ms, case.episode) = (now_ms, None);
            }
            case.update(now_ms, broker, symptoms.get(&broker.broker_id), gap_max_ms);
            case.update_silent_leaders(state, self.session_ms);
        }
        let command = state.brokers().find_map(|broker| {
            let Broker { broker_id, broker_epoch, .. } = *broker;
            let case = self.case(broker)?;
            let report_only = mode == "report";
            let current = broker.demotion.as_deref();
            let symptom = symptoms.get(&broker_id);
            // The ISRs may need this broker in place of one that has failed since.
            let is_needed = || self.cases.values().any(|it| it.demoted_since_ms > case.demoted_since_ms);
            let is_decisive = |symptom: &&Symptom| {
                let impairment = symptom.cause.impairment();
                case.has_lasted(now_ms, impairment)
                    && match current.filter(|it| it.cause.impairment() >= impairment) {
                        None => self.can_spare(now_ms, state, broker, symptom),
                        // Another cause replaces one that has ended: at once if that affects an
                        // election, and otherwise late, so that two causes do not alternate.
                        Some(Demotion { cause, .. }) => {
                            let is_urgent = impairment == Impairment::Blocked
                                || *cause == DemotionCause::CannotFetch
                                || is_needed();
                            now_ms > case.confirmed_ms + if is_urgent { gap_max_ms } else { PROBATION_MS }
                        }
                    }
            };
            let demotion = match symptom.filter(is_decisive) {
                Some(Symptom { cause, .. }) => {
                    let evidence = case.evidence.clone();
                    let probation_ms =
                        current.map_or_else(|| case.next_probation_ms(now_ms), |it| it.probation_ms);
                    Some(Demotion { cause: *cause, evidence, probation_ms, report_only })
                }
                None => match current? {
                    it if mode == "off" || case.good_for_ms(now_ms) >= it.probation_ms => None,
                    _ if self.is_repaired(now_ms, case) && is_needed() => None,
                    it if it.report_only != report_only => Some(Demotion { report_only, ..it.clone() }),
                    _ => return None,
                },
            };
            Some(Command::SetDemotion { broker_id, broker_epoch, demotion })
        });
        Judgement { command, is_overloaded }
    }

    fn case(&self, broker: &Broker) -> Option<&Case> {
        self.cases.get(&(broker.broker_id, broker.broker_epoch))
    }

    fn is_repaired(&self, now_ms: u64, case: &Case) -> bool {
        case.good_for_ms(now_ms) > self.report_age_max_ms()
    }

    /// Whether enough brokers remain: one if `broker` blocks writes, and otherwise half of them.
    fn can_spare(&self, now_ms: u64, state: &State, broker: &Broker, symptom: &Symptom) -> bool {
        let online = || state.brokers().filter(|it| it.status == BrokerStatus::Online);
        let works = |it: &&Broker| {
            it.demotion.is_none() || self.case(it).is_some_and(|case| self.is_repaired(now_ms, case))
        };
        let remaining = online().filter(|it| it.broker_id != broker.broker_id).filter(works).count();
        remaining > 0
            && (symptom.cause.impairment() == Impairment::Blocked || 2 * remaining >= online().count())
    }

    fn observe<'a>(&'a self, now_ms: u64, state: &State, broker: &'a Broker) -> Option<Observation<'a>> {
        let case = self.case(broker)?;
        let (report, at_ms) = case.report.as_ref()?;
        let age_ms = now_ms.saturating_sub(*at_ms);
        (broker.status == BrokerStatus::Online && age_ms <= self.report_age_max_ms()).then(|| Observation {
            broker,
            report,
            listeners: case.listeners.as_deref().unwrap_or_default(),
            silent_leaders: &case.silent_leaders,
            leads: state.leader_partitions(broker.broker_id) > 0,
            age_ms,
            steady_ms: at_ms.saturating_sub(case.steady_since_ms),
            demoted_ms: case.demoted_since_ms.map_or(0, |since_ms| now_ms.saturating_sub(since_ms)),
        })
    }
}

impl Case {
    fn update(&mut self, now_ms: u64, broker: &Broker, symptom: Option<&Symptom>, gap_max_ms: u64) {
        if let Some(&Symptom { cause, ref evidence }) = symptom {
            self.evidence = evidence.chars().filter(|it| !it.is_control()).take(EVIDENCE_CHARS_MAX).collect();
            let continued = self.episode.filter(|it| {
                now_ms <= it.last_ms + gap_max_ms && it.cause.impairment() >= cause.impairment()
            });
            self.episode = Some(Episode {
                cause,
                first_ms: continued.map_or(now_ms, |it| it.first_ms),
                last_ms: now_ms,
            });
        }
        let cause = broker.demotion.as_ref().map(|it| it.cause);
        if self.demoted_since_ms.is_none() || symptom.map(|it| it.cause) == cause {
            self.confirmed_ms = now_ms;
        }
        self.demoted_since_ms = broker.demotion.as_ref().map(|_| self.demoted_since_ms.unwrap_or(now_ms));
        if let Some(demotion) = &broker.demotion {
            self.probation = Some((demotion.probation_ms, now_ms));
        }
    }

    fn update_silent_leaders(&mut self, state: &State, session_ms: u64) {
        self.silent_leaders.retain(|id| {
            let demotion = state.broker(*id).and_then(|broker| broker.demotion.as_deref());
            demotion.is_some_and(|it| it.cause == DemotionCause::BrokenLink)
        });
        let links = self.report.iter().flat_map(|(report, _)| &report.links);
        let silent = links.filter(|it| it.silent_ms >= Some(silence_min_ms(session_ms)));
        self.silent_leaders.extend(silent.map(|it| it.peer));
    }

    /// Whether the symptoms have lasted long enough for a demotion with this impairment.
    fn has_lasted(&self, now_ms: u64, impairment: Impairment) -> bool {
        let needed_ms = match impairment {
            Impairment::Unreachable => UNREACHABLE_FOR_MS,
            Impairment::Slow => SLOW_FOR_MS,
            Impairment::Blocked => 0,
        };
        self.episode.is_some_and(|it| now_ms >= it.first_ms + needed_ms)
    }

    fn good_for_ms(&self, now_ms: u64) -> u64 {
        let since_ms = self.episode.map(|it| it.last_ms).max(self.demoted_since_ms);
        now_ms.saturating_sub(since_ms.unwrap_or(0).max(self.steady_since_ms))
    }

    fn next_probation_ms(&self, now_ms: u64) -> u64 {
        let recent = self.probation.filter(|(_, at_ms)| now_ms < at_ms + MEMORY_MS);
        recent.map_or(PROBATION_MS, |(previous_ms, _)| previous_ms.saturating_mul(2).min(PROBATION_MAX_MS))
    }
}
