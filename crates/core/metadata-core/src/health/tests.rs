use common::{
    Broker, BrokerEpoch, BrokerId, BrokerStatus, ClusterId, DemotionCause, IncarnationId, MetadataVersion,
};
use uuid::Uuid;

use super::*;
use crate::{Command, Event, State};

const HEARTBEAT_MS: u64 = 500;

/// Brokers that send a report with each heartbeat, and the decisions about them.
struct Cluster {
    state: State,
    judge: HealthJudge,
    now_ms: u64,
    /// `None` for a broker that sends no heartbeats.
    reports: Vec<Option<HealthReport>>,
    decisions: Vec<(u64, i32, Option<DemotionCause>)>,
}

fn healthy() -> HealthReport {
    let disk =
        DiskReport { sync_us: Some(1_000), synced_ago_ms: Some(5), longest_ms: 3, ..DiskReport::default() };
    let process = ProcessReport { timer_delay_us: Some(1_000), cpu_percent: 20 };
    HealthReport { process, disks: vec![disk], ..HealthReport::default() }
}

fn link(peer: i32) -> LinkReport {
    LinkReport {
        peer: BrokerId(peer),
        silent_ms: None,
        error: None,
        round_trip_us: None,
        sent_packets: 0,
        lost_packets: 0,
    }
}

impl Cluster {
    /// Creates brokers with the ids 0, 1 and so on, which have been healthy for a while.
    fn new(racks: &[&str]) -> Self {
        let mut state = State::new(ClusterId("test".to_owned()));
        for (id, rack) in (0..).zip(racks) {
            let broker = Broker {
                broker_id: BrokerId(id),
                broker_epoch: BrokerEpoch(id.into()),
                incarnation_id: IncarnationId(Uuid::nil()),
                directory_id: None,
                directory_stamp: None,
                disk_lost_at: None,
                public_key: None,
                host: "localhost".to_owned(),
                port: 8081,
                kafka_port: None,
                listeners: Vec::new(),
                rack: Some((*rack).to_owned()),
                remote_storage: false,
                capacity: None,
                status: BrokerStatus::Online,
                demotion: None,
            };
            state.evolve(MetadataVersion(1), &Event::BrokerRegistered { broker });
        }
        let reports = vec![Some(healthy()); racks.len()];
        let mut cluster =
            Self { state, judge: HealthJudge::new(3_000), now_ms: 0, reports, decisions: Vec::new() };
        cluster.run(10_000);
        cluster
    }

    fn report(&mut self, id: usize) -> &mut HealthReport {
        self.reports[id].get_or_insert_with(healthy)
    }

    /// Returns the demoted brokers after this time.
    fn run(&mut self, ms: u64) -> Vec<(i32, DemotionCause)> {
        for _ in 0..ms / HEARTBEAT_MS {
            self.now_ms += HEARTBEAT_MS;
            for (id, report) in (0..).zip(self.reports.clone()) {
                report.into_iter().for_each(|it| {
                    self.judge.record(self.now_ms, (BrokerId(id), BrokerEpoch(id.into())), it)
                });
            }
            while let Some(Command::SetDemotion { broker_id, broker_epoch, demotion }) =
                self.judge.judge(self.now_ms, &self.state).command
            {
                self.decisions.push((self.now_ms, broker_id.0, demotion.as_ref().map(|it| it.cause)));
                self.state.evolve(
                    MetadataVersion(2),
                    &Event::BrokerDemotionChanged { broker_id, broker_epoch, demotion },
                );
            }
        }
        self.state.brokers().filter_map(|it| Some((it.broker_id.0, it.demotion.as_ref()?.cause))).collect()
    }
}

#[test]
fn a_disk_is_slow_only_above_the_floor_and_in_relation_to_its_load() {
    // The sync time of broker 0, that of the others, and the load of broker 0 in MiB/s.
    for (own_ms, others_ms, load, is_slow) in
        [(50, 1, 0, true), (20, 0, 0, false), (200, 60, 0, false), (200, 1, 80, false), (200, 1, 8, true)]
    {
        let mut cluster = Cluster::new(&["a"; 3]);
        for (id, ms) in [own_ms, others_ms, others_ms].into_iter().enumerate() {
            cluster.report(id).disks[0].sync_us = Some(ms * 1_000);
        }
        cluster.report(0).disks[0].bytes_per_second = load << 20;
        assert_eq!(cluster.run(4_000), []);
        assert_eq!(
            cluster.run(500) == [(0, DemotionCause::SlowDisk)],
            is_slow,
            "{own_ms} {others_ms} {load}"
        );
        assert_eq!(cluster.judge.judge(cluster.now_ms, &cluster.state).is_overloaded, others_ms == 60);
    }
}

#[test]
fn peers_with_less_load_do_not_hide_a_slow_disk() {
    let mut cluster = Cluster::new(&["a"; 5]);
    (0..3).for_each(|id| cluster.report(id).disks[0].bytes_per_second = 80 << 20);
    cluster.report(0).disks[0].sync_us = Some(100_000);
    assert_eq!(cluster.run(5_000), [(0, DemotionCause::SlowDisk)]);
}

#[test]
fn the_evidence_is_short_and_printable() {
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).disks[0].path = "\0\x1b[2J".repeat(10_000);
    cluster.report(0).disks[0].waiting_ms = 5_000;
    cluster.run(500);
    let evidence = &cluster.state.broker(BrokerId(0)).unwrap().demotion.as_ref().unwrap().evidence;
    assert!(evidence.len() <= 1_000 && !evidence.contains(char::is_control));
}

#[test]
fn a_stall_counts_only_if_the_peers_have_synced_since_it_began() {
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).disks[0].waiting_ms = 1_200;
    cluster.report(1).disks[0].synced_ago_ms = Some(1_100);
    assert_eq!(cluster.run(500), [], "an idle peer proves nothing");
    cluster.report(1).disks[0] = DiskReport { longest_ms: 1_300, ..healthy().disks.remove(0) };
    assert_eq!(cluster.run(500), [], "the peer has had the same stall");
    cluster.reports[1] = Some(healthy());
    assert_eq!(cluster.run(500), [(0, DemotionCause::StalledDisk)]);
}

#[test]
fn a_broker_is_demoted_once_all_its_disks_return_errors() {
    let mut cluster = Cluster::new(&["a"; 3]);
    let failed = DiskReport { error: Some("EIO".to_owned()), ..healthy().disks.remove(0) };
    cluster.report(0).disks.insert(0, failed.clone());
    assert_eq!(cluster.run(10_000), []);
    cluster.report(0).disks[1] = failed;
    assert_eq!(cluster.run(HEARTBEAT_MS), [(0, DemotionCause::StalledDisk)]);
}

#[test]
fn a_busy_process_is_not_starved() {
    for (cpu_percent, expected) in [(95, vec![]), (10, vec![(2, DemotionCause::Starved)])] {
        let mut cluster = Cluster::new(&["a"; 3]);
        cluster.report(2).process = ProcessReport { timer_delay_us: Some(45_000), cpu_percent };
        assert_eq!(cluster.run(10_000), expected);
    }
}

#[test]
fn the_busiest_process_on_saturated_cores_is_not_starved() {
    for (own_ms, others_ms, is_starved) in [(30, 7, false), (45, 5, false), (45, 3, true), (450, 7, true)] {
        let mut cluster = Cluster::new(&["a"; 3]);
        for (id, ms) in [own_ms, others_ms, others_ms].into_iter().enumerate() {
            cluster.report(id).process.timer_delay_us = Some(ms * 1_000);
        }
        assert_eq!(cluster.run(10_000) == [(0, DemotionCause::Starved)], is_starved, "{own_ms} {others_ms}");
    }
}

#[test]
fn the_broker_that_most_broken_links_have_in_common_is_demoted() {
    let silent = |peer, ms| LinkReport { silent_ms: Some(ms), ..link(peer) };
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).links = vec![silent(1, 3_000), silent(2, 2_500)];
    assert_eq!(cluster.run(60_000), [(0, DemotionCause::CannotFetch)]);
    cluster.report(1).links = vec![silent(0, 3_000)];
    assert_eq!(cluster.run(2_000), [(0, DemotionCause::BrokenLink)]);
    let mut cluster = Cluster::new(&["a"; 3]);
    (0..3).for_each(|id| cluster.report(id).links = (0..3).map(|peer| silent(peer, 9_000)).collect());
    assert_eq!(cluster.run(60_000), [], "no demotion repairs the whole network");
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.reports[1] = None;
    cluster.run(2_500);
    cluster.report(0).links = vec![silent(1, 3_000)];
    cluster.report(1);
    assert_eq!(cluster.run(1_000), [], "the pause of the leader explains its silence");
}

#[test]
fn a_follower_that_cannot_fetch_from_the_next_leader_either_is_demoted() {
    let silent = |peer| vec![LinkReport { silent_ms: Some(3_000), ..link(peer) }];
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(2).links = silent(0);
    assert_eq!(cluster.run(1_000), [(0, DemotionCause::BrokenLink)]);
    cluster.report(2).links.clear();
    cluster.run(3_000);
    cluster.report(2).links = silent(1);
    assert_eq!(cluster.run(3_000), [(2, DemotionCause::CannotFetch)]);
}

#[test]
fn leaders_that_become_unreachable_in_turn_do_not_get_a_follower_demoted() {
    let silent = |peer| vec![LinkReport { silent_ms: Some(3_000), ..link(peer) }];
    // Several followers complain about either the first leader or the second one.
    for (first, second) in [([2, 3].as_slice(), [2].as_slice()), (&[2], &[2, 3])] {
        let mut cluster = Cluster::new(&["a"; 5]);
        for (leader, followers) in [(0, first), (1, second)] {
            followers.iter().for_each(|id| cluster.report(*id).links = silent(leader));
            cluster.run(3_000);
            followers.iter().for_each(|id| cluster.report(*id).links.clear());
        }
        let demoted = cluster.decisions.iter().filter_map(|(_, id, cause)| Some((*id, (*cause)?)));
        assert_eq!(demoted.collect::<Vec<_>>(), [0, 1].map(|id| (id, DemotionCause::BrokenLink)));
    }
}

#[test]
fn the_last_complaint_about_a_demoted_leader_does_not_count_against_its_follower() {
    let silent = |peer, ms| LinkReport { silent_ms: Some(ms), ..link(peer) };
    let mut cluster = Cluster::new(&["a"; 4]);
    cluster.report(2).links = vec![silent(0, 2_800)];
    cluster.report(3).links = vec![silent(0, 3_000)];
    assert_eq!(cluster.run(HEARTBEAT_MS), [(0, DemotionCause::BrokenLink)]);
    cluster.report(2).links.clear();
    cluster.report(3).links.push(silent(1, 1_700));
    assert_eq!(cluster.run(1_000), [(0, DemotionCause::BrokenLink)]);
}

#[test]
fn the_probation_of_a_repaired_leader_does_not_explain_a_later_silence() {
    let silent = |peer| LinkReport { silent_ms: Some(3_000), ..link(peer) };
    let mut cluster = Cluster::new(&["a"; 3]);
    (1..3).for_each(|id| cluster.report(id).links = vec![silent(0)]);
    assert_eq!(cluster.run(1_000), [(0, DemotionCause::BrokenLink)]);
    (1..3).for_each(|id| cluster.report(id).links.clear());
    cluster.run(8_000);
    cluster.report(2).links = vec![silent(0), silent(1)];
    assert_eq!(cluster.run(2_000), [(2, DemotionCause::CannotFetch)]);
}

#[test]
fn a_second_broken_link_does_not_restore_an_unreachable_broker() {
    let silent = |peer| LinkReport { silent_ms: Some(3_000), ..link(peer) };
    let mut cluster = Cluster::new(&["a"; 3]);
    (1..3).for_each(|id| cluster.report(id).links = vec![silent(0)]);
    cluster.run(1_000);
    cluster.report(2).links.push(silent(1));
    assert_eq!(cluster.run(60_000), [(0, DemotionCause::BrokenLink)]);
}

#[test]
fn a_higher_load_explains_lost_packets_and_a_stall_only_in_proportion() {
    for (load, is_demoted) in [(8, true), (80, false)] {
        let mut lossy = healthy();
        lossy.links.push(LinkReport { sent_packets: 1_000, lost_packets: 100, ..link(1) });
        let mut stalled = healthy();
        stalled.disks[0].waiting_ms = 2_000;
        for mut report in [lossy, stalled] {
            let mut cluster = Cluster::new(&["a"; 3]);
            report.disks[0].bytes_per_second = load << 20;
            cluster.reports[0] = Some(report);
            assert_eq!(cluster.run(5_000).len(), usize::from(is_demoted), "{load}");
        }
    }
}

#[test]
fn a_kind_of_disk_that_all_brokers_have_is_no_fault() {
    let normal = healthy().disks.remove(0);
    let slow = DiskReport { sync_us: Some(50_000), ..normal.clone() };
    for second in [slow, DiskReport { waiting_ms: 2_000, ..normal }] {
        let mut cluster = Cluster::new(&["a"; 3]);
        (0..3).for_each(|id| cluster.report(id).disks.push(second.clone()));
        assert_eq!(cluster.run(10_000), []);
    }
}

#[test]
fn a_milder_cause_replaces_an_earlier_one_when_another_broker_fails() {
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).disks[0].waiting_ms = 3_000;
    cluster.run(500);
    cluster.report(0).disks[0] = DiskReport { sync_us: Some(50_000), ..healthy().disks.remove(0) };
    assert_eq!(cluster.run(10_000), [(0, DemotionCause::StalledDisk)]);
    cluster.report(1).disks[0].waiting_ms = 3_000;
    assert_eq!(cluster.run(500), [(0, DemotionCause::SlowDisk), (1, DemotionCause::StalledDisk)]);
}

#[test]
fn a_milder_cause_replaces_one_that_was_absent_for_the_probation() {
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).disks[0].waiting_ms = 3_000;
    assert_eq!(cluster.run(500), [(0, DemotionCause::StalledDisk)]);
    cluster.report(0).disks[0] = DiskReport { sync_us: Some(50_000), ..healthy().disks.remove(0) };
    assert_eq!(cluster.run(29_000), [(0, DemotionCause::StalledDisk)]);
    assert_eq!(cluster.run(2_000), [(0, DemotionCause::SlowDisk)]);
}

#[test]
fn a_slow_broker_that_can_fetch_again_is_no_longer_preferred_as_a_leader() {
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).links = [1, 2].map(|id| LinkReport { silent_ms: Some(3_000), ..link(id) }).into();
    assert_eq!(cluster.run(1_000), [(0, DemotionCause::CannotFetch)]);
    cluster.report(0).links.clear();
    cluster.report(0).disks[0].sync_us = Some(50_000);
    assert_eq!(cluster.run(10_000), [(0, DemotionCause::SlowDisk)]);
}

#[test]
fn a_new_controller_replaces_a_slow_broker_with_repaired_ones() {
    let mut cluster = Cluster::new(&["a"; 3]);
    for id in [1, 2] {
        cluster.report(id).disks[0].waiting_ms = 3_000;
        assert_eq!(cluster.run(500).len(), id);
    }
    cluster.judge = HealthJudge::new(3_000);
    cluster.reports.fill(Some(healthy()));
    cluster.report(0).disks[0].sync_us = Some(200_000);
    assert_eq!(cluster.run(5_000), [(0, DemotionCause::SlowDisk)]);
}

#[test]
fn a_process_is_starved_if_it_runs_only_for_a_moment_between_long_pauses() {
    for (running_ms, demotions) in [(500, 1), (2_000, 0)] {
        let mut cluster = Cluster::new(&["a"; 3]);
        for _ in 0..2 {
            cluster.reports[0] = None;
            cluster.run(3_500);
            cluster.report(0).process.timer_delay_us = Some(500_000);
            cluster.run(running_ms);
        }
        assert_eq!(cluster.decisions.len(), demotions);
    }
}

#[test]
fn distance_is_no_fault() {
    for (rack, ms, is_slow) in
        [("b", 30, false), ("b", 200, false), ("b", 600, true), ("a", 30, false), ("a", 200, true)]
    {
        let mut cluster = Cluster::new(&["a", "a", rack]);
        cluster.report(2).links =
            [0, 1].map(|peer| LinkReport { round_trip_us: Some(ms * 1_000), ..link(peer) }).to_vec();
        assert_eq!(cluster.run(10_000) == [(2, DemotionCause::SlowLink)], is_slow, "{rack} {ms}");
    }
}

#[test]
fn a_broker_without_reports_is_not_restored() {
    let mut cluster = Cluster::new(&["a"; 3]);
    cluster.report(0).disks[0].waiting_ms = 5_000;
    assert_eq!(cluster.run(500).len(), 1);
    cluster.reports[0] = None;
    assert_eq!(cluster.run(100_000).len(), 1);
    cluster.report(0);
    assert_eq!(cluster.run(30_000).len(), 1);
    assert_eq!(cluster.run(1_000).len(), 0);
}

#[test]
fn symptoms_count_only_from_the_time_at_which_demotion_is_turned_on() {
    let mut broken_link = healthy();
    broken_link.links.push(LinkReport { silent_ms: Some(9_000), ..link(1) });
    let mut slow_disk = healthy();
    slow_disk.disks[0].sync_us = Some(200_000);
    for report in [broken_link, slow_disk] {
        let mut cluster = Cluster::new(&["a"; 3]);
        cluster.reports[0] = Some(report);
        assert_eq!(cluster.run(5_000).len(), 1);
        for (mode, ms) in [("off", 500), ("on", 2_500)] {
            let configs = [("broker.demotion".to_owned(), mode.to_owned())].into();
            let event = Event::BrokerConfigsChanged { broker_id: None, configs };
            cluster.state.evolve(MetadataVersion(3), &event);
            assert_eq!(cluster.run(ms), [], "{mode}");
        }
        assert_eq!(cluster.run(2_500).len(), 1);
    }
}

#[test]
fn a_fault_that_comes_and_goes_causes_at_most_six_demotions_in_half_an_hour() {
    const HALF_HOUR_MS: u64 = 30 * 60_000;
    for good_ms in [0, 20_000, 200_000, 400_000, 1_000_000, HALF_HOUR_MS] {
        let mut cluster = Cluster::new(&["a"; 3]);
        while cluster.now_ms < 6 * HALF_HOUR_MS {
            cluster.report(0).disks[0].waiting_ms = 2_000;
            cluster.run(500);
            cluster.reports[0] = Some(healthy());
            while !cluster.run(500).is_empty() {}
            cluster.run(good_ms);
        }
        let times: Vec<u64> = cluster.decisions.iter().filter(|it| it.2.is_some()).map(|it| it.0).collect();
        assert!(times.len() > 5 && times.windows(7).all(|it| it[6] - it[0] > HALF_HOUR_MS), "{times:?}");
    }
}

#[test]
fn extreme_values_cause_no_panic() {
    let mut cluster = Cluster::new(&["a"; 3]);
    let max = u64::MAX;
    let disk = DiskReport {
        path: String::new(),
        sync_us: Some(max),
        synced_ago_ms: Some(max),
        waiting_ms: max,
        longest_ms: max,
        bytes_per_second: max,
        error: None,
    };
    for id in 0..3 {
        let links = vec![LinkReport { round_trip_us: Some(max), lost_packets: max, ..link(1) }, link(77)];
        let process = ProcessReport { timer_delay_us: Some(max), cpu_percent: max };
        *cluster.report(id) =
            HealthReport { process, disks: vec![disk.clone(); 2], links, suspicious_for_ms: max };
        cluster.run(5_000);
    }
}
