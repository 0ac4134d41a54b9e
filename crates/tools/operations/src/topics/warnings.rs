//! Warns about topic settings that do not have the effect that they suggest.

use std::collections::BTreeMap;

use explain::text::count;
use http_api::TopicInfo;
use settings::topic_config::SchemaValidation;

use crate::Notify;

/// Warns about settings that are accepted, but do not have the effect that they suggest.
pub fn warn_about_settings(topic: &TopicInfo, notify: Notify) {
    if topic.configs.contains_key("schema.validation.mode")
        && !SchemaValidation::new(&topic.configs).is_enabled()
    {
        notify(&format!(
            "warning: `schema.validation.mode` has no effect on `{}` until you set \
             `confluent.value.schema.validation=true`",
            topic.topic_name
        ));
    }
    let replicas = topic.summary().replication_factor;
    if let Some(warning) = replicas.and_then(|replicas| min_insync_warning(&topic.configs, replicas)) {
        notify(&warning);
    }
}

fn min_insync_warning(configs: &BTreeMap<String, String>, replicas: usize) -> Option<String> {
    let required = configs.get("min.insync.replicas")?.trim().parse::<usize>().ok()?;
    let replicas_text = count(replicas, "replica");
    (required > replicas).then(|| {
        format!("warning: `min.insync.replicas` is {required}; a topic with {replicas_text} uses {replicas}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_large_min_insync_replicas_cause_a_warning() {
        let configs = BTreeMap::from([("min.insync.replicas".to_owned(), "4".to_owned())]);
        let warning = min_insync_warning(&configs, 3).unwrap();
        assert!(warning.ends_with("a topic with 3 replicas uses 3"), "{warning}");
        assert_eq!(min_insync_warning(&configs, 4), None);
        assert_eq!(min_insync_warning(&BTreeMap::new(), 1), None);
    }
}
