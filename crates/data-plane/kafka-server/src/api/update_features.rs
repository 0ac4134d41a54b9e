//! UpdateFeatures (57), versions 0 to 2: raises the feature level. The level can never be lowered,
//! because the metadata may already contain changes that need it. Kafka's features, such as
//! `group.version`, have only one level and cannot be changed. An upgrade to Kafka 4.4 succeeds and
//! changes nothing.

use std::sync::Arc;

use http_api::features::SetFeatureLevelRequest;
use kafka_wire::messages::{
    UpdateFeaturesRequest, UpdateFeaturesResponse,
    update_features::{FeatureUpdateKey, UpdatableFeatureResult},
};
use metadata_client::api;
use metadata_core::command::{FEATURE_LEVEL_INITIAL, FEATURE_LEVEL_MAX};

use super::{
    prelude::*,
    shared::{
        METADATA_WAIT, Refusal, error_fields,
        features::{FEATURE, FIXED_FEATURES},
        request_items::find_duplicates,
    },
};
use crate::errors;

/// `FeatureUpdate.UpgradeType` of an upgrade.
const UPGRADE: i8 = 1;

/// The level by which `kafka-features.sh` names Kafka 4.4.
const RELEASE: (&str, i16) = ("metadata.version", 33);

/// The other features that `--release-version 4.4` requests, apart from the fixed ones. Eligible
/// leader replicas and a quorum with changing members are always enabled.
const RELEASE_FEATURES: [(&str, i16); 2] = [("eligible.leader.replicas.version", 1), ("kraft.version", 1)];

/// First version that returns one result for all features.
const SINGLE_RESULT_SINCE: i16 = 2;

impl Api for UpdateFeaturesRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::AfterCatchUp;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: UpdateFeaturesRequest) -> UpdateFeaturesResponse {
    let (error_code, error_message) = error_fields(update(&context, &request).await);
    if context.version() >= SINGLE_RESULT_SINCE || request.feature_updates.is_empty() {
        return UpdateFeaturesResponse { error_code, error_message, ..UpdateFeaturesResponse::default() };
    }
    // Either all updates succeed, or none does.
    let result = |update: FeatureUpdateKey| UpdatableFeatureResult {
        feature: update.feature,
        error_code,
        error_message: error_message.clone(),
    };
    let results = request.feature_updates.into_iter().map(result).collect();
    UpdateFeaturesResponse { error_message: None, results, ..UpdateFeaturesResponse::default() }
}

async fn update(context: &RequestContext, request: &UpdateFeaturesRequest) -> Result<(), Refusal> {
    let server = &context.server;
    let current = server.image.read(metadata_core::State::feature_level);
    let Some(level) = check_updates(&request.feature_updates, current)? else { return Ok(()) };
    if request.validate_only {
        return Ok(());
    }
    let raised = context.call_controller(api::set_feature_level(&SetFeatureLevelRequest { level })).await;
    let raised = raised.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?;
    let known = server.image.wait_for(|state| (state.feature_level() >= raised.level).then_some(()));
    let _ = tokio::time::timeout(METADATA_WAIT, known).await;
    Ok(())
}

/// Checks all updates. Returns the requested feature level, if there is one.
fn check_updates(updates: &[FeatureUpdateKey], current: u16) -> Result<Option<u16>, Refusal> {
    let invalid = |message: String| Err(Refusal::new(ErrorCode::INVALID_REQUEST, message));
    if updates.is_empty() {
        return invalid("the request contains no feature updates".to_owned());
    }
    if let Some(feature) = find_duplicates(updates.iter().map(|update| update.feature.as_str())).first() {
        return invalid(format!("the request contains `{feature:.100}` more than once"));
    }
    // `--release-version` sends all of Kafka's features. This one explains best why that fails.
    let release = updates.iter().find(|update| update.feature == RELEASE.0);
    if release.is_some_and(|update| (update.max_version_level, update.upgrade_type) != (RELEASE.1, UPGRADE)) {
        let message = format!("the release version is fixed at Kafka 4.4; only `{FEATURE}` can be raised");
        return Err(Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, message));
    }
    let mut level = None;
    for update in updates {
        let requested = (update.feature.as_str(), update.max_version_level);
        let is_current = FIXED_FEATURES.contains(&requested)
            || release.is_some() && (requested == RELEASE || RELEASE_FEATURES.contains(&requested));
        if update.upgrade_type != UPGRADE || !is_current {
            level = Some(requested_level(update, current)?);
        }
    }
    Ok(level)
}

/// Returns the requested level if it is valid.
fn requested_level(update: &FeatureUpdateKey, current: u16) -> Result<u16, Refusal> {
    let FeatureUpdateKey { feature, max_version_level, upgrade_type, allow_downgrade } = update;
    let refused = |message: String| Err(Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, message));
    if feature != FEATURE {
        return refused(format!(
            "`{feature:.100}` cannot be set to {max_version_level}; only `{FEATURE}` can be raised"
        ));
    }
    if *upgrade_type != UPGRADE || *allow_downgrade {
        return refused(format!("`{FEATURE}` cannot be downgraded"));
    }
    match u16::try_from(*max_version_level) {
        Ok(level) if (FEATURE_LEVEL_INITIAL..=FEATURE_LEVEL_MAX).contains(&level) && level >= current => {
            Ok(level)
        }
        _ => refused(format!(
            "`{FEATURE}` cannot be set to {max_version_level}; use a level from {current} (the current \
             level) to {FEATURE_LEVEL_MAX} (the highest that this broker supports)"
        )),
    }
}

fn authorize(request: UpdateFeaturesRequest, guard: &Guard<'_>) -> Verdict<UpdateFeaturesRequest> {
    if guard.cluster(Operation::Alter) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(UpdateFeaturesResponse { error_code, ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::shared::features::level_number;

    #[test]
    fn several_updates_are_checked_together() {
        let check = |updates: &[(&str, i16)]| {
            let update = |&(feature, max_version_level): &(&str, i16)| FeatureUpdateKey {
                feature: feature.to_owned(),
                max_version_level,
                upgrade_type: UPGRADE,
                ..FeatureUpdateKey::default()
            };
            check_updates(&updates.iter().map(update).collect::<Vec<_>>(), 1).map_err(|it| it.message)
        };
        let share = ("share.version", 2);
        let own = (FEATURE, level_number(FEATURE_LEVEL_MAX));
        assert_eq!(check(&[share, ("streams.version", 1)]), Ok(None));
        assert_eq!(check(&[own, share]), Ok(Some(FEATURE_LEVEL_MAX)));
        assert!(check(&[own, ("share.version", 3)]).unwrap_err().starts_with("`share.version` cannot"));
        assert!(check(&[own, own]).unwrap_err().contains("more than once"));
        let quorum = ("kraft.version", 1);
        let replicas = ("eligible.leader.replicas.version", 1);
        assert_eq!(check(&[replicas, quorum, ("metadata.version", 33), share]), Ok(None));
        assert!(check(&[quorum]).unwrap_err().starts_with("`kraft.version` cannot"));
        assert!(check(&[("kraft.version", 0), RELEASE]).unwrap_err().starts_with("`kraft.version` cannot"));
        for other in [30, 34] {
            let release = check(&[quorum, ("metadata.version", other), ("share.version", 1)]);
            assert!(release.unwrap_err().contains("fixed at Kafka 4.4"));
        }
    }

    #[test]
    fn level_can_be_raised_up_to_the_highest_supported_one() {
        let update = |feature: &str, max_version_level, upgrade_type| FeatureUpdateKey {
            feature: feature.to_owned(),
            max_version_level,
            upgrade_type,
            ..FeatureUpdateKey::default()
        };
        let max = level_number(FEATURE_LEVEL_MAX);
        assert_eq!(requested_level(&update(FEATURE, max, UPGRADE), 1).unwrap(), FEATURE_LEVEL_MAX);
        for invalid in [
            update("metadata.version", 1, UPGRADE),
            update(FEATURE, 0, UPGRADE),
            update(FEATURE, -1, UPGRADE),
            update(FEATURE, max + 1, UPGRADE),
            update(FEATURE, 1, 2),
            update(FEATURE, 1, 3),
        ] {
            let refusal = requested_level(&invalid, 1).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::INVALID_UPDATE_VERSION, "{invalid:?}");
        }
        let refusal = requested_level(&update(FEATURE, 1, UPGRADE), 2).unwrap_err();
        assert!(refusal.message.contains("from 2 (the current level)"), "{}", refusal.message);
    }
}
