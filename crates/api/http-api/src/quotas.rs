//! Quotas of users, client ids and addresses: `/api/v1/metadata/quotas`.

use std::{collections::BTreeMap, fmt};

use access::quota::{QuotaEntity, QuotaKey, QuotaLimits, QuotaValue};
use common::MetadataVersion;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{self, Error as _, Visitor},
};
use settings::Quantity;
use utoipa::ToSchema;

/// The quotas of one entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuotaInfo {
    /// The clients to which the quotas apply.
    pub entity: QuotaEntity,
    /// The quotas, keyed by their Kafka names.
    #[schema(value_type = BTreeMap<String, f64>)]
    pub limits: QuotaLimits,
}

impl From<(&QuotaEntity, &QuotaLimits)> for QuotaInfo {
    fn from((entity, limits): (&QuotaEntity, &QuotaLimits)) -> Self {
        Self { entity: entity.clone(), limits: limits.clone() }
    }
}

/// The quotas of all entities.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuotaList {
    /// The quotas, sorted by entity.
    pub quotas: Vec<QuotaInfo>,
    /// Metadata version of this response.
    pub metadata_version: MetadataVersion,
}

/// Changes the given quotas of one entity and leaves the others unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AlterQuotasRequest {
    /// The clients to which the quotas apply.
    pub entity: QuotaEntity,
    /// New values, keyed by their Kafka names. `null` removes a quota. A value is a number, or text
    /// with a unit, such as `1MB/s`.
    #[schema(value_type = BTreeMap<String, QuotaInput>)]
    #[serde(deserialize_with = "limits_with_units")]
    pub limits: BTreeMap<QuotaKey, Option<QuotaValue>>,
}

/// Parses the value of a quota: a number, `1MB/s` for bytes, `50%` for time, or `100/s`.
///
/// # Errors
/// Returns a message if the text is not a valid value of this quota.
pub fn parse_quota(key: QuotaKey, text: &str) -> Result<QuotaValue, String> {
    let quantity = match key {
        QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate => Some(Quantity::BytesPerSecond),
        QuotaKey::ControllerMutationRate | QuotaKey::ConnectionCreationRate => Some(Quantity::PerSecond),
        QuotaKey::RequestPercentage => None,
    };
    let plain = text.trim().trim_end_matches(if quantity.is_some() { "/s" } else { "%" });
    let value = plain.parse().ok().or_else(|| Some(quantity?.parse(text)? as f64)).ok_or_else(|| {
        let expected = quantity.map_or("a percentage such as 50%", Quantity::description);
        format!("`{}` is `{text:.40}`; expected {expected}", key.name())
    })?;
    QuotaValue::new(value).map_err(|error| error.to_string())
}

/// The value of a quota in a request.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
enum QuotaInput {
    Number(f64),
    Text(String),
    Null,
}

// The derived code would buffer a value of any type and size before it refuses it.
impl<'de> Deserialize<'de> for QuotaInput {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(QuotaInputVisitor)
    }
}

struct QuotaInputVisitor;

impl Visitor<'_> for QuotaInputVisitor {
    type Value = QuotaInput;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a number, or text such as \"1MB/s\"")
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<QuotaInput, E> {
        Ok(QuotaInput::Number(number))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<QuotaInput, E> {
        self.visit_f64(number as f64)
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<QuotaInput, E> {
        self.visit_f64(number as f64)
    }

    fn visit_unit<E: de::Error>(self) -> Result<QuotaInput, E> {
        Ok(QuotaInput::Null)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<QuotaInput, E> {
        Ok(QuotaInput::Text(text.to_owned()))
    }
}

fn limits_with_units<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<QuotaKey, Option<QuotaValue>>, D::Error> {
    let convert = |(key, input): (QuotaKey, QuotaInput)| {
        let value = match input {
            QuotaInput::Number(number) => Some(QuotaValue::new(number).map_err(D::Error::custom)?),
            QuotaInput::Text(text) => Some(parse_quota(key, &text).map_err(D::Error::custom)?),
            QuotaInput::Null => None,
        };
        Ok((key, value))
    };
    BTreeMap::deserialize(deserializer)?.into_iter().map(convert).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn stored(limits: &Value) -> Result<Value, String> {
        let request = json!({"entity": {"user": "alice"}, "limits": limits});
        let request: AlterQuotasRequest = serde_json::from_value(request).map_err(|it| it.to_string())?;
        Ok(json!(request.limits))
    }

    #[test]
    fn quotas_with_units_become_numbers() {
        let limits = json!({"producer_byte_rate": "1MB/s", "consumer_byte_rate": 5, "request_percentage": "12.5%",
                            "controller_mutation_rate": "0.5/s", "connection_creation_rate": null});
        let numbers = json!({"producer_byte_rate": 1_000_000, "consumer_byte_rate": 5, "request_percentage": 12.5,
                             "controller_mutation_rate": 0.5, "connection_creation_rate": null});
        assert_eq!(stored(&limits), Ok(numbers));
    }

    #[test]
    fn each_quota_has_its_own_units() {
        let error = stored(&json!({"request_percentage": "1MB"})).unwrap_err();
        assert_eq!(error, "`request_percentage` is `1MB`; expected a percentage such as 50%");
        for value in [json!("50%"), json!("0MB"), json!("NaN"), json!(-1), json!([1])] {
            assert!(stored(&json!({"producer_byte_rate": value})).is_err(), "{value}");
        }
    }
}
