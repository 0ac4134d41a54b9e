//! [`Check`]: a condition of a promotion or of a switch back, and the parts that checks reuse.

use kafka_client::Cluster;
use settings::{Configs, group_config};

use crate::MirrorError;

/// A precondition for promotion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// The subject, such as `lag`, `source`, `topic orders` or `group billing`.
    pub subject: String,
    pub is_met: bool,
    /// Whether the operator should act, although the condition is met.
    pub is_warning: bool,
    /// The details, including a remedy if the condition is not met.
    pub detail: String,
}

impl Check {
    pub fn new(subject: &str, is_met: bool, detail: String) -> Self {
        Self { subject: subject.to_owned(), is_met, is_warning: false, detail }
    }

    pub fn failure(subject: &str, detail: impl Into<String>) -> Self {
        Self::new(subject, false, detail.into())
    }

    pub fn warning(subject: &str, detail: impl Into<String>) -> Self {
        Self { is_warning: true, ..Self::new(subject, true, detail.into()) }
    }

    /// Turns a failure into a warning if the operator has accepted its subject.
    pub fn accept(&mut self, subjects: &[String]) {
        if !self.is_met && subjects.contains(&self.subject) {
            self.is_met = true;
            self.is_warning = true;
        }
    }
}

/// Turns an error into a failed check, because an unknown state permits no promotion.
pub fn or_failure(subject: &str, checks: Result<Vec<Check>, MirrorError>) -> Vec<Check> {
    checks.unwrap_or_else(|error| {
        vec![Check::failure(
            subject,
            format!("cannot be checked: {error}; resolve this and run the command again"),
        )]
    })
}

/// Reports each setting that differs with `report`, and warns about those that do not exist here.
pub fn compare_settings(
    group: &str,
    expected: &Configs,
    own: &Configs,
    report: impl Fn(String) -> Check,
) -> Vec<Check> {
    let different = expected.iter().filter(|(name, value)| own.get(*name) != Some(value));
    let check = |(name, value): (&String, &String)| {
        if group_config::setting(name).is_ok() {
            let advice = format!("run `dmq group config {group} --config {name}={value}`");
            report(format!("a setting differs in this cluster; {advice}"))
        } else {
            let detail = format!("this cluster does not support its setting `{name}`");
            Check::warning(&format!("group {group}"), detail)
        }
    };
    different.map(check).collect()
}

/// Recognizes DistributedMQ by a setting of `topic` that other brokers do not have.
pub async fn is_distributed_mq(cluster: &Cluster, topic: &str) -> Result<bool, MirrorError> {
    Ok(cluster.topic_configs(topic).await?.values.contains_key("flush.policy"))
}
