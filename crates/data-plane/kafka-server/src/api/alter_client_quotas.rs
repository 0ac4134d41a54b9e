//! AlterClientQuotas (49), versions 0 to 1: changes the quotas of users, client ids and addresses
//! (KIP-546, KIP-612). The response is sent once this broker is enforcing the new quotas.
//!
//! A value can have at most three decimal places. Host names are not resolved. `<default>` cannot
//! be the name of a user or a client id, because it is reserved for the default.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use access::quota::{QuotaEntity, QuotaKey, QuotaTarget, QuotaValue};
use http_api::quotas::AlterQuotasRequest;
use kafka_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse,
    alter_client_quotas::{
        OpData, RequestEntityData, RequestEntryData, ResponseEntityData, ResponseEntryData,
    },
};
use metadata_client::api;
use metadata_core::Command;
use tokio::time::timeout;

use super::{
    create_topics::decide,
    prelude::*,
    shared::{
        METADATA_WAIT, Refusal, error_fields,
        quota_entities::{CLIENT_ID, IP, USER, named_target},
        request_items::{duplicate_item, find_duplicates, run_concurrently},
    },
};
use crate::errors;

/// The rounding tolerance for a floating-point value that must be a whole number, as in Kafka.
const ROUNDING_ERROR: f64 = 1e-6;

impl Api for AlterClientQuotasRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::AlterConfigs), "AlterConfigs on the cluster");
    const COST: Cost<Self> = Cost::CALLS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: AlterClientQuotasRequest,
) -> AlterClientQuotasResponse {
    let changes: Vec<_> = request.entries.iter().map(parse_entry).collect();
    let entities = changes.iter().filter_map(|change| Some(change.as_ref().ok()?.entity.clone()));
    let duplicates = find_duplicates(entities);
    let results = request.entries.into_iter().zip(changes).map(async |(entry, change)| {
        let altered = match change {
            Ok(change) if duplicates.contains(&change.entity) => Err(duplicate_item()),
            Ok(change) => alter(&context, change, request.validate_only).await,
            Err(refusal) => Err(refusal),
        };
        let (error_code, error_message) = error_fields(altered);
        let part =
            |RequestEntityData { entity_type, entity_name }| ResponseEntityData { entity_type, entity_name };
        let entity = entry.entity.into_iter().map(part).collect();
        ResponseEntryData { error_code, error_message, entity }
    });
    AlterClientQuotasResponse {
        entries: run_concurrently(results.collect()).await,
        ..AlterClientQuotasResponse::default()
    }
}

/// Changes the quotas of an entity, and waits until this broker has received them.
async fn alter(
    context: &RequestContext,
    change: AlterQuotasRequest,
    validate_only: bool,
) -> Result<(), Refusal> {
    if validate_only {
        let AlterQuotasRequest { entity, limits } = change;
        return decide(&context.server, &Command::AlterQuotas { entity, limits }).map(drop);
    }
    let altered = context.call_controller(api::alter_quotas(&change)).await;
    let version = altered
        .map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?
        .metadata_version;
    let known = context.server.image.wait_for(|state| (state.version() >= version).then_some(()));
    // The change is committed. If the wait times out, this broker just starts enforcing it a little
    // later.
    let _ = timeout(METADATA_WAIT, known).await;
    Ok(())
}

fn parse_entry(entry: &RequestEntryData) -> Result<AlterQuotasRequest, Refusal> {
    let entity = parse_entity(&entry.entity)?;
    let limits = parse_changes(&entity, &entry.ops)?;
    Ok(AlterQuotasRequest { entity, limits })
}

fn parse_entity(parts: &[RequestEntityData]) -> Result<QuotaEntity, Refusal> {
    let mut entity = QuotaEntity::default();
    for RequestEntityData { entity_type, entity_name } in parts {
        let field = match entity_type.as_str() {
            USER => &mut entity.user,
            CLIENT_ID => &mut entity.client_id,
            IP => &mut entity.ip,
            other => {
                let message =
                    format!("entity type `{other}` does not exist; use {USER}, {CLIENT_ID} or {IP}");
                return Err(invalid(message));
            }
        };
        let target = match entity_name {
            None => QuotaTarget::Default,
            Some(name) => named_target(entity_type, name),
        };
        // The controllers would interpret this name as the default.
        if QuotaTarget::from(String::from(target.clone())) != target {
            return Err(invalid(
                "`<default>` cannot have quotas; use a null name for the default".to_owned(),
            ));
        }
        if field.replace(target).is_some() {
            return Err(invalid(format!("the entity contains type `{entity_type}` more than once")));
        }
    }
    entity.validate().map_err(|error| invalid(error.to_string()))?;
    Ok(entity)
}

fn parse_changes(
    entity: &QuotaEntity,
    operations: &[OpData],
) -> Result<BTreeMap<QuotaKey, Option<QuotaValue>>, Refusal> {
    let mut changes = BTreeMap::new();
    let mut names = BTreeSet::new();
    for OpData { key: name, value, remove } in operations {
        if !names.insert(name) {
            return Err(invalid(format!("the request changes `{name}` more than once")));
        }
        let key = QuotaKey::from_name(name).filter(|key| entity.check_keys([*key]).is_ok());
        match key {
            Some(key) if *remove => {
                changes.insert(key, None);
            }
            Some(key) => {
                changes.insert(key, Some(parse_value(key, value.get())?));
            }
            // Removing a quota that the entity cannot have is a no-op.
            None if *remove => {}
            None => return Err(invalid(format!("this entity cannot have a quota `{name}`"))),
        }
    }
    Ok(changes)
}

fn parse_value(key: QuotaKey, value: f64) -> Result<QuotaValue, Refusal> {
    let is_decimal = matches!(key, QuotaKey::RequestPercentage | QuotaKey::ControllerMutationRate);
    if !is_decimal && (value - value.round()).abs() > ROUNDING_ERROR {
        return Err(invalid(format!("`{}` is {value}; it must be a whole number", key.name())));
    }
    QuotaValue::new(value).map_err(|error| invalid(format!("`{}`: {error}", key.name())))
}

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, message)
}

fn authorize(request: AlterClientQuotasRequest, guard: &Guard<'_>) -> Verdict<AlterClientQuotasRequest> {
    if guard.cluster(Operation::AlterConfigs) {
        return allowed(request);
    }
    let part =
        |RequestEntityData { entity_type, entity_name }| ResponseEntityData { entity_type, entity_name };
    let refused = |entry: RequestEntryData| ResponseEntryData {
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        error_message: None,
        entity: entry.entity.into_iter().map(part).collect(),
    };
    let entries = request.entries.into_iter().map(refused).collect();
    Verdict::Refused(AlterClientQuotasResponse { entries, ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(
        entity: &[(&str, Option<&str>)],
        operations: &[(&str, f64, bool)],
    ) -> Result<AlterQuotasRequest, ErrorCode> {
        let part = |(entity_type, name): &(&str, Option<&str>)| RequestEntityData {
            entity_type: (*entity_type).to_owned(),
            entity_name: name.map(str::to_owned),
        };
        let operation = |(key, value, remove): &(&str, f64, bool)| OpData {
            key: (*key).to_owned(),
            value: (*value).into(),
            remove: *remove,
        };
        let entry = RequestEntryData {
            entity: entity.iter().map(part).collect(),
            ops: operations.iter().map(operation).collect(),
        };
        parse_entry(&entry).map_err(|refusal| refusal.code)
    }

    #[test]
    fn null_is_the_default_and_addresses_have_one_form() {
        let change = parse(&[(USER, None), (CLIENT_ID, Some("app"))], &[("request_percentage", 0.5, false)]);
        let change = change.unwrap();
        assert_eq!(change.entity.user, Some(QuotaTarget::Default));
        assert_eq!(change.limits[&QuotaKey::RequestPercentage].unwrap().get(), 0.5);
        let removed = [("connection_creation_rate", 0.0, true), ("producer_byte_rate", 0.0, true)];
        let change = parse(&[(IP, Some("::ffff:10.0.0.1"))], &removed).unwrap();
        assert_eq!(change.entity.ip, Some(QuotaTarget::Named("10.0.0.1".to_owned())));
        assert_eq!(change.limits, BTreeMap::from([(QuotaKey::ConnectionCreationRate, None)]));
    }

    #[test]
    fn invalid_changes_are_refused() {
        let rate = [("producer_byte_rate", 1.0, false)];
        for entity in [
            &[][..],
            &[("team", Some("a"))],
            &[(USER, Some(""))],
            &[(USER, Some("<default>"))],
            &[(USER, Some("a")), (USER, None)],
            &[(USER, Some("a")), (IP, Some("10.0.0.1"))],
            &[(IP, Some("example.com"))],
            &[(IP, Some("10.0.0.1"))],
        ] {
            assert_eq!(parse(entity, &rate), Err(ErrorCode::INVALID_REQUEST), "{entity:?}");
        }
        for operations in [
            &[("producer_byte_rate", 1.5, false)][..],
            &[("producer_byte_rate", -1.0, false)],
            &[("producer_byte_rate", f64::NAN, false)],
            &[("connection_creation_rate", 1.0, false)],
            &[("rate", 1.0, false)],
            &[("producer_byte_rate", 1.0, false), ("producer_byte_rate", 1.0, true)],
        ] {
            let changed = parse(&[(USER, Some("alice"))], operations);
            assert_eq!(changed, Err(ErrorCode::INVALID_REQUEST), "{operations:?}");
        }
    }
}
