//! `GET /api/v1/problems` and the metric `dmq_problem`: the diagnosis of the cluster.
//!
//! A node collects the evidence only on request, and one collection serves all who wait for it. It
//! needs neither a controller nor its own database for this.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use access::ResourceType;
use auth::Permissions;
use axum::{Json, extract::State};
use common::{Broker, BrokerId, BrokerStatus, CollectTree as _, Topic};
use explain::{ClusterObservation, Component, FLAPPING_PERIOD_MS, Start};
use futures_util::{StreamExt as _, future::join_all, stream};
use http_api::{
    BrokerInfo, ClusterImage, ErrorCode, RaftMember, TopicInfo,
    diagnosis::{Diagnosis, Problem, Resource, Severity},
    evidence::{BrokerReport, SilentNodes},
    routes,
};
use metadata_client::{
    Call, HttpClient, api,
    survey::{self, NodeView},
};
use metadata_core::Event;
use runtime::{
    TaskKind, blocking, clock,
    metrics::Scrape,
    on_demand::{Computed, OnDemand},
};
use tokio::{sync::Semaphore, time::Instant};

use super::{
    api::Api,
    brokers,
    problem_response::{ApiResult, ProblemResponse},
    raft,
};

/// How long a process can take to respond, and how long if it has probably failed.
const TIMEOUT: Duration = Duration::from_secs(3);
const SHORT_TIMEOUT: Duration = Duration::from_millis(700);

/// A request waits for the running collection and for the next one.
const REQUEST_WAIT: Duration = Duration::from_secs(20);

/// A scrape uses an earlier collection of at most this age, if the next one takes longer than this.
const SCRAPE_WAIT: Duration = Duration::from_secs(1);
const SCRAPE_AGE_MAX: Duration = Duration::from_secs(150);

const CONCURRENT_BROKERS: usize = 128;

/// The rules need a copy of the topics. More partitions than this are copied on another thread.
const PARTITIONS_INLINE_MAX: usize = 500;

/// The evidence of the cluster, and the limit for its evaluations.
#[derive(Debug)]
pub(super) struct Diagnoses {
    evidence: OnDemand<Evidence>,
    evaluations: Semaphore,
}

impl Default for Diagnoses {
    fn default() -> Self {
        Self { evidence: OnDemand::default(), evaluations: Semaphore::new(1) }
    }
}

#[derive(Debug, Default)]
struct Evidence {
    nodes: Vec<NodeView>,
    reports: BTreeMap<BrokerId, Result<BrokerReport, String>>,
    /// The brokers as the controller returns them, if that is another node.
    controllers_view: Vec<BrokerInfo>,
    silent_links: Vec<(Component, String)>,
    starts: Vec<Start>,
    /// `None` if the node has not caught up since its start.
    state: Option<metadata_core::State>,
}

/// Starts the task that collects the evidence.
pub(super) fn start(api: &Arc<Api>) {
    let owned = Arc::clone(api);
    api.tasks.spawn(TaskKind::Background, "diagnosis", move |stop| async move {
        stop.or(owned.diagnoses.evidence.serve(|| Box::pin(collect(&owned)))).await;
    });
}

async fn collect(api: &Api) -> Evidence {
    let started = Instant::now();
    let first = ask_all(api, &Evidence::default()).await;
    // The cluster may have replaced a silent process during the wait for it.
    let evidence = if started.elapsed() >= TIMEOUT { ask_all(api, &first).await } else { first };
    Evidence { silent_links: probe_links(api, &evidence).await, starts: recent_starts(api), ..evidence }
}

/// Finds the links that would be missing after a change of the controller. While a node is silent,
/// each probe would only wait for it.
async fn probe_links(api: &Api, evidence: &Evidence) -> Vec<(Component, String)> {
    if evidence.nodes.len() < 2 || evidence.nodes.iter().any(|node| node.response.is_err()) {
        return Vec::new();
    }
    let others = evidence.nodes.iter().filter(|node| node.id != Some(api.node_id));
    let mut targets: Vec<_> =
        others.filter_map(|it| Some((Component::Node(it.id?), it.url.clone()))).collect();
    let brokers = evidence.state.iter().flat_map(metadata_core::State::brokers);
    let brokers = brokers.filter(|it| it.status == BrokerStatus::Online);
    let brokers = brokers.filter(|it| evidence.reports.get(&it.broker_id).is_some_and(Result::is_ok));
    targets.extend(brokers.map(|it| (Component::Broker(it.broker_id), it.url())));
    let probes = stream::iter(targets).map(|(process, url)| async move {
        let probe = Call::<SilentNodes>::to(&routes::PROBE_QUORUM, &[]);
        let silent = read(api.controller.http(), probe, &url, TIMEOUT).await.unwrap_or_default();
        silent.urls.into_iter().map(|url| (process, url)).collect::<Vec<_>>()
    });
    probes.buffered(CONCURRENT_BROKERS).concat().await
}

fn recent_starts(api: &Api) -> Vec<Start> {
    let now_ms = clock::unix_ms();
    let start =
        |component, time_ms| Start { component, ago_ms: now_ms.saturating_sub(time_ms), evidence: None };
    let (mut seen, mut demoted) = (BTreeSet::new(), BTreeSet::new());
    let mut starts: Vec<Start> = api.consensus.read_changes(|_, changes| {
        let recent =
            changes.latest().take_while(|(time_ms, _)| now_ms.saturating_sub(*time_ms) <= FLAPPING_PERIOD_MS);
        let starts = recent.filter_map(|(time_ms, event)| match event {
            // An expected broker has no incarnation until it starts.
            Event::BrokerRegistered { broker }
                if !broker.incarnation_id.0.is_nil() && seen.insert(broker.incarnation_id) =>
            {
                Some(start(Component::Broker(broker.broker_id), time_ms))
            }
            // A demotion can change while it lasts, and counts once.
            Event::BrokerDemotionChanged { broker_id, demotion, .. } => {
                let Some(demotion) = demotion else {
                    demoted.remove(broker_id);
                    return None;
                };
                let evidence = Some(demotion.evidence.clone());
                demoted
                    .insert(*broker_id)
                    .then(|| Start { evidence, ..start(Component::Broker(*broker_id), time_ms) })
            }
            _ => None,
        });
        starts.collect()
    });
    starts.extend(api.consensus.election_terms().iter().map(|term| start(Component::Quorum, term.since)));
    starts
}

/// Handles `PROBE_QUORUM`.
pub(super) async fn probe_quorum(State(api): State<Arc<Api>>) -> Json<SilentNodes> {
    let others = raft::current_status(&api).members.into_iter().filter(|it| it.node_id != api.node_id);
    Json(survey::silent_nodes(api.controller.http(), others.map(|it| it.url).collect()).await)
}

/// Processes that were silent in the `previous` attempt get less time.
async fn ask_all(api: &Api, previous: &Evidence) -> Evidence {
    let http = api.controller.http();
    let own = raft::current_status(api);
    let limit = |has_failed| if has_failed { SHORT_TIMEOUT } else { TIMEOUT };
    let nodes = own.members.iter().filter(|member| member.node_id != api.node_id).map(|member| {
        let RaftMember { node_id, url, .. } = member;
        let has_failed = previous.nodes.iter().any(|it| it.id == Some(*node_id) && it.response.is_err())
            || (own.is_leader && !explain::responds_to(&own, *node_id));
        async move {
            let status = api::raft_status().send_within(http, url, limit(has_failed)).await;
            NodeView::new(Some(*node_id), url.clone(), status)
        }
    });
    let brokers: Vec<Broker> = api.consensus.read(|state| state.brokers().cloned().collect());
    let reports = stream::iter(brokers).map(|broker| async move {
        let has_failed = previous.reports.get(&broker.broker_id).is_some_and(Result::is_err);
        let limit = limit(has_failed || broker.status != BrokerStatus::Online);
        (broker.broker_id, read(http, Call::to(&routes::GET_EVIDENCE, &[]), &broker.url(), limit).await)
    });
    let (mut nodes, reports) =
        tokio::join!(join_all(nodes), reports.buffer_unordered(CONCURRENT_BROKERS).collect());
    let own = raft::current_status(api);
    let controller = nodes.iter().find(|node| node.is_leader() && !own.is_leader);
    let controllers_view = match controller {
        Some(node) => read(http, api::brokers(), &node.url, SHORT_TIMEOUT).await.unwrap_or_default(),
        None => Vec::new(),
    };
    let url = own.members.iter().find(|it| it.node_id == api.node_id).map(|it| it.url.clone());
    nodes.push(NodeView::new(None, url.unwrap_or_default(), Ok(own)));
    nodes.sort_by_key(|node| node.id);
    let state = api.consensus.is_recovered().then(|| api.consensus.read(Clone::clone));
    Evidence { nodes, reports, controllers_view, state, ..Evidence::default() }
}

async fn read<T>(http: &HttpClient, call: Call<T>, url: &str, limit: Duration) -> Result<T, String> {
    call.send_within(http, url, limit).await.map_err(|error| error.to_string())
}

async fn evaluate(api: &Arc<Api>, evidence: Arc<Computed<Evidence>>, permissions: Permissions) -> Diagnosis {
    let _turn = api.diagnoses.evaluations.acquire().await;
    let is_small =
        evidence.value.state.as_ref().is_none_or(|it| it.total_partitions() <= PARTITIONS_INLINE_MAX);
    let api = Arc::clone(api);
    let diagnose = move || {
        let Evidence { nodes, reports, controllers_view, silent_links, starts, state } = &evidence.value;
        let mut image = state.as_ref().map(|state| visible_image(state, &permissions)).unwrap_or_default();
        for broker in &mut image.brokers {
            brokers::show_heartbeat(&api, broker);
            if let Some(known) = controllers_view.iter().find(|it| it.broker_epoch == broker.broker_epoch) {
                (broker.last_heartbeat, broker.condition) = (known.last_heartbeat, known.condition.clone());
                broker.last_caught_up = known.last_caught_up;
            }
        }
        explain::diagnose(&ClusterObservation {
            now_ms: clock::unix_ms(),
            observer: Some(api.node_id),
            nodes: &nodes.iter().map(NodeView::observed).collect::<Vec<_>>(),
            has_all_topics: state.as_ref().is_some_and(|state| state.topic_count() == image.topics.len()),
            image: &image,
            reports,
            silent_links,
            starts,
            sees: &|Resource { resource_type, name }| permissions.sees(*resource_type, name),
        })
    };
    if is_small { diagnose() } else { blocking::run(diagnose).await }
}

fn visible_image(state: &metadata_core::State, permissions: &Permissions) -> ClusterImage {
    let topics = state.topics().filter(|it| permissions.sees(ResourceType::Topic, it.topic_name.as_str()));
    ClusterImage {
        cluster_id: state.cluster_id().clone(),
        version: state.version(),
        feature_level: state.feature_level(),
        brokers: state.brokers().map(|broker| brokers::broker_info(state, broker)).collect(),
        broker_configs: state.broker_configs().into(),
        topics: topics.map(|topic| TopicInfo::from(Topic::clone(topic))).collect(),
        ..ClusterImage::default()
    }
}

/// Handles `LIST_PROBLEMS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    permissions: Permissions,
) -> ApiResult<Json<Diagnosis>> {
    let evidence = api.diagnoses.evidence.fresh(REQUEST_WAIT).await;
    let evidence = evidence
        .ok_or_else(|| ProblemResponse::from_code(ErrorCode::NotReady, "the node is shutting down"))?;
    Ok(Json(evaluate(&api, evidence, permissions).await))
}

/// Returns the problems for a scrape. `None` on a follower, and while they are unknown.
pub(super) async fn for_metrics(api: &Arc<Api>, permissions: Permissions) -> Option<Vec<Problem>> {
    let hint = api.consensus.leader();
    if hint.leader.is_some() && !hint.is_self {
        return None;
    }
    let source = &api.diagnoses.evidence;
    let earlier = || source.latest().filter(|it| it.started.elapsed() < SCRAPE_AGE_MAX);
    let evidence = source.fresh(SCRAPE_WAIT).await.or_else(earlier)?;
    Some(evaluate(api, evidence, permissions).await.problems)
}

pub(super) fn write_metrics(problems: Option<&[Problem]>, scrape: &mut Scrape) {
    let series = problems.into_iter().flatten().map(|problem| {
        let severity = if problem.severity == Severity::Error { "error" } else { "warning" };
        // A number in a label would restart the waiting time of an alert with each change.
        let subject = problem.subject.trim_start_matches(|it: char| it.is_ascii_digit() || it == ',');
        let subject =
            subject.strip_prefix(' ').filter(|_| problem.resource.is_none()).unwrap_or(&problem.subject);
        vec![
            ("kind", problem.kind.name()),
            ("subject", subject.to_owned()),
            ("level", severity.to_owned()),
            ("runbook", problem.runbook.clone()),
        ]
    });
    let series: BTreeSet<_> = series.collect_tree();
    let series: Vec<_> = series.into_iter().collect();
    let help = "1 for each problem that `dmq cluster status` lists. Followers do not report it.";
    scrape.each(&series, Clone::clone).gauge("dmq_problem", help, |_| 1);
    scrape.gauge(
        "dmq_problems",
        "Number of problems; absent on followers, and while it is unknown.",
        problems.map(<[_]>::len),
    );
}
