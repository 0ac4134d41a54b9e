//! ApiVersions (18): the APIs and versions that this broker supports. Clients send it first on each
//! connection.
//!
//! The response always has header version 0. A request with an unsupported version gets a version 0
//! response that contains UNSUPPORTED_VERSION and the supported versions of this API (KIP-511). A
//! newer client then retries with a version that both sides support.
//!
//! Since version 5, a client can name the cluster and the broker that it expects. If the address
//! now belongs to another one, the client is asked to bootstrap again (KIP-1242).

use std::sync::Arc;

use kafka_wire::{
    ApiKey,
    messages::{
        ApiVersionsRequest, ApiVersionsResponse,
        api_versions::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey},
    },
    registry,
};
use metadata_core::command::{FEATURE_LEVEL_INITIAL, FEATURE_LEVEL_MAX};

use super::{
    prelude::*,
    shared::features::{self, FEATURE},
};

/// First version that contains the name and version of the client software.
const SOFTWARE_SINCE: i16 = 3;

impl Api for ApiVersionsRequest {
    const PERMISSION: Permission = Permission::new(Need::Nothing, "none");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Prompt;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: ApiVersionsRequest) -> ApiVersionsResponse {
    let settings = &context.server.settings;
    if let Err(error_code) =
        check(&request, context.version(), (&settings.cluster_id.0, settings.broker_id.0))
    {
        return ApiVersionsResponse { error_code, ..ApiVersionsResponse::default() };
    }
    let (feature_level, version) =
        context.server.image.read(|state| (state.feature_level(), state.version()));
    let level = features::level_number(feature_level);
    let feature =
        FinalizedFeatureKey { name: FEATURE.to_owned(), max_version_level: level, min_version_level: level };
    let supported = SupportedFeatureKey {
        name: FEATURE.to_owned(),
        min_version: features::level_number(FEATURE_LEVEL_INITIAL),
        max_version: features::level_number(FEATURE_LEVEL_MAX),
    };
    let session = &context.client.session;
    if context.version() >= SOFTWARE_SINCE {
        session.set_software(&request.client_software_name, &request.client_software_version);
    }
    tracing::debug!(
        event = "kafka.client", peer = %session.peer(), listener = %session.listener(),
        principal = %session.principal().name(), client_id = context.header.client_id,
        software = session.software().map(ToString::to_string), "client connected",
    );
    let mut response = supported_versions();
    response.supported_features.push(supported);
    response.finalized_features.push(feature);
    response.finalized_features_epoch = i64::try_from(version.0).unwrap_or(i64::MAX);
    response
}

/// Checks a request to the broker with this cluster id and broker id. As in Kafka, a request must
/// name both ids or neither.
fn check(request: &ApiVersionsRequest, version: i16, own: (&str, i32)) -> Result<(), ErrorCode> {
    let names = [&request.client_software_name, &request.client_software_version];
    if version >= SOFTWARE_SINCE && !names.into_iter().all(|name| is_software_name(name)) {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    match (request.cluster_id.as_deref(), request.node_id) {
        (None, -1) => Ok(()),
        (None, _) | (_, -1) => Err(ErrorCode::INVALID_REQUEST),
        (Some(cluster_id), node_id) if (cluster_id, node_id) == own => Ok(()),
        _ => Err(ErrorCode::REBOOTSTRAP_REQUIRED),
    }
}

/// Returns the response to an unsupported version. If it listed other APIs, franz-go would not ask
/// again, and would miss the features.
pub(crate) fn unsupported() -> ApiVersionsResponse {
    let mut api_keys = supported_versions().api_keys;
    api_keys.retain(|api| api.api_key == ApiKey::ApiVersions as i16);
    ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys,
        ..ApiVersionsResponse::default()
    }
}

fn supported_versions() -> ApiVersionsResponse {
    let version = |served: &registry::SupportedApi| ApiVersion {
        api_key: served.key as i16,
        min_version: *served.advertised.start(),
        max_version: *served.advertised.end(),
    };
    let supported = |(name, level): (&str, i16)| SupportedFeatureKey {
        name: name.to_owned(),
        min_version: level,
        max_version: level,
    };
    let finalized = |(name, level): (&str, i16)| FinalizedFeatureKey {
        name: name.to_owned(),
        max_version_level: level,
        min_version_level: level,
    };
    ApiVersionsResponse {
        api_keys: registry::all().iter().map(version).collect(),
        supported_features: features::FIXED_FEATURES.map(supported).into(),
        finalized_features: features::FIXED_FEATURES.map(finalized).into(),
        ..ApiVersionsResponse::default()
    }
}

/// Checks Kafka's rule for software names: letters and digits, plus `-` and `.` anywhere but at the
/// start or end.
fn is_software_name(name: &str) -> bool {
    let (Some(first), Some(last)) = (name.chars().next(), name.chars().next_back()) else { return false };
    first.is_ascii_alphanumeric()
        && last.is_ascii_alphanumeric()
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '.')
}

fn authorize(request: ApiVersionsRequest, _: &Guard<'_>) -> Verdict<ApiVersionsRequest> {
    allowed(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_expects_another_broker_must_bootstrap_again() {
        let error = |cluster_id: Option<&str>, node_id| {
            let request = ApiVersionsRequest {
                client_software_name: "test".to_owned(),
                client_software_version: "1".to_owned(),
                cluster_id: cluster_id.map(str::to_owned),
                node_id,
            };
            check(&request, 5, ("ours", 101)).err()
        };
        assert_eq!([error(None, -1), error(Some("ours"), 101)], [None; 2]);
        let other = [error(Some("ours"), 102), error(Some("theirs"), 101)];
        assert_eq!(other, [Some(ErrorCode::REBOOTSTRAP_REQUIRED); 2]);
        assert_eq!([error(None, 101), error(Some("ours"), -1)], [Some(ErrorCode::INVALID_REQUEST); 2]);
    }

    #[test]
    fn software_names_are_checked_as_in_kafka() {
        assert!(["librdkafka", "apache-kafka-java", "4.0.0", "a"].into_iter().all(is_software_name));
        assert!(["", "-a", "a-", "a b", "ä", "v1.0."].into_iter().all(|name| !is_software_name(name)));
    }
}
