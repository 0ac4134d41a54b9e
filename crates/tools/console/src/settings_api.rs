//! `GET /api/v1/settings`: the settings in effect for the cluster, a broker or a topic.

use std::sync::Arc;

use axum::{Json, extract::State};
use common::{BrokerId, BrokerStatus, TopicName};
use explain::effective_settings::{BrokerLayers, EffectiveValue, has_effect_on_topics, value_text};
use futures_util::future::join_all;
use http_api::{
    BrokerInfo, ErrorCode, Problem, TopicInfo,
    broker_configs::{BrokerConfigsInfo, StartupSettings},
    routes,
};
use http_server::{NoQueryParams, ProblemResponse, QueryParams};
use itertools::Itertools as _;
use metadata_client::api;
use serde::{Deserialize, Serialize};
use settings::{
    Configs, Setting, SettingFamily,
    broker_config::{self, UpdateMode},
    topic_config,
};
use utoipa::IntoParams;

use crate::{
    Console,
    login::{Caller, Login},
    upstream::READ_TIMEOUT,
};

/// Number of brokers that are queried concurrently.
const CONCURRENT_BROKERS: usize = 16;

/// Without a parameter, the request is for the cluster.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct SettingsQuery {
    #[param(inline)]
    topic: Option<TopicName>,
    #[param(inline)]
    broker: Option<BrokerId>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SettingList {
    settings: Vec<SettingRow>,
    /// The brokers whose start options are unknown.
    missing_brokers: Vec<BrokerId>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct SettingRow {
    name: &'static str,
    #[serde(flatten)]
    effective: EffectiveValue,
    /// The value with its unit.
    text: String,
    /// The stored value of the topic, the broker or the cluster, which a reset removes.
    #[serde(skip_serializing_if = "Option::is_none")]
    own: Option<String>,
    /// The brokers on which another value applies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exceptions: Vec<Exception>,
    /// Why the setting cannot be changed here.
    #[serde(skip_serializing_if = "Option::is_none")]
    locked: Option<&'static str>,
    allowed: String,
    doc: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Exception {
    broker_id: BrokerId,
    #[serde(flatten)]
    effective: EffectiveValue,
    text: String,
}

/// The settings of the cluster, and of each broker that the request concerns.
#[derive(Debug, Default)]
struct Sources {
    shared: BrokerLayers,
    brokers: Vec<(BrokerId, BrokerLayers)>,
    missing: Vec<BrokerId>,
}

/// `GET /api/v1/settings/names`: the declared names, which are the same in each cluster.
pub(crate) async fn names(_: NoQueryParams) -> Json<serde_json::Value> {
    let names = |family: SettingFamily| {
        let settings = family.settings().into_iter().filter(|setting| !setting.is_fixed());
        settings.map(|setting| setting.name).collect_vec()
    };
    Json(serde_json::json!({"broker": names(SettingFamily::Broker), "topic": names(SettingFamily::Topic)}))
}

pub(crate) async fn get(
    State(console): State<Arc<Console>>,
    Caller { login, .. }: Caller,
    QueryParams(query): QueryParams<SettingsQuery>,
) -> Result<Json<SettingList>, ProblemResponse> {
    let (settings, sources) = match (query.topic, query.broker) {
        (Some(_), Some(_)) => {
            let detail = "query: use either `topic` or `broker`";
            return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "broker").into());
        }
        (Some(name), None) => {
            let topic: TopicInfo =
                console.upstream.get_metadata(&login, &api::topic(name.as_str()).path).await?;
            let has_replica = |id| topic.partitions.iter().any(|partition| partition.replicas.contains(&id));
            let sources = read_sources(&console, &login, has_replica).await?;
            (sources.topic_rows(&topic), sources)
        }
        (None, Some(id)) => {
            let _: BrokerInfo = console.upstream.get_metadata(&login, &api::broker(id).path).await?;
            let sources = read_sources(&console, &login, |other| other == id).await?;
            (sources.broker_rows(true), sources)
        }
        (None, None) => {
            let sources = read_sources(&console, &login, |_| true).await?;
            (sources.broker_rows(false), sources)
        }
    };
    Ok(Json(SettingList { settings, missing_brokers: sources.missing }))
}

async fn read_sources(
    console: &Console,
    login: &Login,
    is_selected: impl Fn(BrokerId) -> bool,
) -> Result<Sources, Problem> {
    let cluster: BrokerConfigsInfo =
        console.upstream.get_metadata(login, routes::GET_CLUSTER_BROKER_CONFIGS.path).await?;
    let mut brokers: Vec<BrokerInfo> =
        console.upstream.get_metadata(login, routes::LIST_BROKERS.path).await?;
    brokers.retain(|broker| is_selected(broker.broker_id));
    let shared = BrokerLayers { cluster: cluster.configs, ..BrokerLayers::default() };
    let mut sources = Sources { shared, ..Sources::default() };
    for some in brokers.chunks(CONCURRENT_BROKERS) {
        let responses = join_all(some.iter().map(|broker| read_broker(console, login, broker))).await;
        for (broker, response) in some.iter().zip(responses) {
            let (own, startup) = response?;
            sources.missing.extend(startup.is_none().then_some(broker.broker_id));
            let layers =
                BrokerLayers { broker: own, startup: startup.unwrap_or_default(), ..sources.shared.clone() };
            sources.brokers.push((broker.broker_id, layers));
        }
    }
    Ok(sources)
}

/// Returns the stored settings of a broker, and its start options if it responds.
async fn read_broker(
    console: &Console,
    login: &Login,
    broker: &BrokerInfo,
) -> Result<(Configs, Option<Configs>), Problem> {
    let path = api::broker_configs(Some(broker.broker_id)).path;
    let stored: BrokerConfigsInfo = console.upstream.get_metadata(login, &path).await?;
    if broker.status == BrokerStatus::Offline {
        return Ok((stored.configs, None));
    }
    let url = broker.url();
    let startup =
        console.upstream.get::<StartupSettings>(login, &url, routes::STARTUP_SETTINGS.path, READ_TIMEOUT);
    Ok((stored.configs, startup.await.ok().map(|startup| startup.configs)))
}

impl Sources {
    fn topic_rows(&self, topic: &TopicInfo) -> Vec<SettingRow> {
        let replicas = topic.summary().replication_factor.unwrap_or(1);
        let settings = topic_config::SETTINGS.iter().filter(|setting| has_effect_on_topics(setting.name));
        let row = |setting| {
            self.row(setting, &topic.configs, |layers| layers.topic_value(setting, &topic.configs, replicas))
        };
        settings.map(row).collect()
    }

    fn broker_rows(&self, is_one_broker: bool) -> Vec<SettingRow> {
        let own = match self.brokers.first() {
            Some((_, layers)) if is_one_broker => &layers.broker,
            _ => &self.shared.cluster,
        };
        let settings = broker_config::settings().iter().filter(|it| !it.setting.is_fixed());
        let rows = settings.map(|it| {
            let locked = match it.update_mode {
                UpdateMode::ReadOnly => Some("only at the start"),
                UpdateMode::ClusterWide if is_one_broker => Some("only for all brokers"),
                UpdateMode::SingleBroker if !is_one_broker => Some("only for one broker"),
                _ => None,
            };
            SettingRow { locked, ..self.row(&it.setting, own, |layers| layers.broker_value(&it.setting)) }
        });
        rows.collect()
    }

    /// If all brokers agree, their value applies. Otherwise, the row has the value of the cluster,
    /// and lists the brokers that differ.
    fn row(
        &self,
        setting: &'static Setting,
        own: &Configs,
        value_in: impl Fn(&BrokerLayers) -> EffectiveValue,
    ) -> SettingRow {
        let values = self.brokers.iter().map(|(id, layers)| (*id, value_in(layers))).collect_vec();
        let agreed = values.iter().map(|(_, value)| value).all_equal_value().ok().cloned();
        let effective = agreed.unwrap_or_else(|| value_in(&self.shared));
        let others = values.into_iter().filter(|(_, value)| *value != effective);
        let text = |effective: &EffectiveValue| value_text(Some(setting), &effective.value);
        SettingRow {
            name: setting.name,
            exceptions: others
                .map(|(broker_id, effective)| Exception { broker_id, text: text(&effective), effective })
                .collect(),
            text: text(&effective),
            effective,
            own: own.get(setting.name).cloned(),
            locked: None,
            allowed: setting.kind.to_string(),
            doc: setting.doc,
        }
    }
}

#[cfg(test)]
mod tests {
    use explain::effective_settings::SettingSource;

    use super::*;

    #[test]
    fn brokers_that_differ_are_exceptions() {
        let retention = |value: &str| Configs::from([("log.retention.ms".to_owned(), value.to_owned())]);
        let started = BrokerLayers { startup: retention("3600000"), ..BrokerLayers::default() };
        let mut sources = Sources { brokers: vec![(BrokerId(101), started)], ..Sources::default() };
        let row = |sources: &Sources| {
            sources.broker_rows(false).into_iter().find(|row| row.name == "log.retention.ms").unwrap()
        };
        let agreed = row(&sources);
        assert_eq!((agreed.text.as_str(), agreed.effective.source), ("1 h", SettingSource::Startup));
        assert!(agreed.exceptions.is_empty() && agreed.own.is_none());
        sources.brokers.push((BrokerId(102), BrokerLayers::default()));
        let mixed = row(&sources);
        assert_eq!(mixed.effective.source, SettingSource::Default);
        let exceptions = mixed.exceptions.iter().map(|it| (it.broker_id, it.text.as_str())).collect_vec();
        assert_eq!(exceptions, [(BrokerId(101), "1 h")]);
    }
}
