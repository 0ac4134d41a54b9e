//! API versions: what a broker supports, and the version to use (KIP-35).

use std::{collections::BTreeMap, ops::RangeInclusive};

use common::CollectTree;
use kafka_wire::{ApiKey, Request, messages::ApiVersionsResponse};

/// The feature whose level decides how transactions work (KIP-890).
const TRANSACTION_VERSION: &str = "transaction.version";

/// The versions that a broker supports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiVersions {
    apis: BTreeMap<i16, RangeInclusive<i16>>,
    transaction_version: i16,
}

impl ApiVersions {
    pub(crate) fn from_response(response: &ApiVersionsResponse) -> Self {
        let ranges = response.api_keys.iter().map(|api| (api.api_key, api.min_version..=api.max_version));
        let mut finalized = response.finalized_features.iter();
        let transaction_version = finalized.find(|feature| feature.name == TRANSACTION_VERSION);
        Self {
            apis: ranges.collect_tree(),
            transaction_version: transaction_version.map_or(0, |feature| feature.max_version_level),
        }
    }

    /// The cluster's `transaction.version` feature level at the time the connection was opened.
    pub fn transaction_version(&self) -> i16 {
        self.transaction_version
    }

    /// The highest version of `R` that both sides support, at most `max`.
    pub fn highest_common<R: Request>(&self, max: i16) -> Option<i16> {
        let supported = self.get(R::KEY)?;
        let version = max.min(*supported.end()).min(*R::VERSIONS.end());
        (supported.contains(&version) && R::VERSIONS.contains(&version)).then_some(version)
    }

    /// The versions of an API that the broker supports; `None` if it does not support the API.
    pub fn get(&self, key: ApiKey) -> Option<&RangeInclusive<i16>> {
        self.apis.get(&(key as i16))
    }
}

#[cfg(test)]
mod tests {
    use kafka_wire::messages::{FetchRequest, MetadataRequest, api_versions::ApiVersion};

    use super::*;

    fn broker(api_key: ApiKey, min_version: i16, max_version: i16) -> ApiVersions {
        let api = ApiVersion { api_key: api_key as i16, min_version, max_version };
        ApiVersions::from_response(&ApiVersionsResponse {
            api_keys: vec![api],
            ..ApiVersionsResponse::default()
        })
    }

    #[test]
    fn the_highest_common_version_is_chosen() {
        assert_eq!(broker(ApiKey::Fetch, 0, 99).highest_common::<FetchRequest>(i16::MAX), Some(18));
        assert_eq!(broker(ApiKey::Fetch, 0, 11).highest_common::<FetchRequest>(i16::MAX), Some(11));
        assert_eq!(broker(ApiKey::Fetch, 4, 16).highest_common::<FetchRequest>(12), Some(12));
    }

    #[test]
    fn there_may_be_no_common_version() {
        assert_eq!(broker(ApiKey::Fetch, 0, 3).highest_common::<FetchRequest>(i16::MAX), None);
        assert_eq!(broker(ApiKey::Fetch, 13, 17).highest_common::<FetchRequest>(12), None);
        assert_eq!(broker(ApiKey::Fetch, 4, 17).highest_common::<MetadataRequest>(i16::MAX), None);
    }
}
