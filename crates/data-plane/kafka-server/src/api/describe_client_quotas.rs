//! DescribeClientQuotas (48), versions 0 to 1: returns the quotas of users, client ids and
//! addresses (KIP-546, KIP-612).

use std::sync::Arc;

use access::quota::{QuotaEntity, QuotaFilter, QuotaLimits, QuotaTarget, TargetFilter};
use kafka_wire::messages::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse,
    describe_client_quotas::{ComponentData, EntityData, EntryData, ValueData},
};

use super::{
    prelude::*,
    shared::{
        Refusal,
        quota_entities::{CLIENT_ID, IP, USER, named_target},
    },
};

/// The values of `MatchType`.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

impl Api for DescribeClientQuotasRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::DescribeConfigs), "DescribeConfigs on the cluster");
    const COST: Cost<Self> = Cost::LISTING;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let filter = match parse_filter(&request) {
        Ok(filter) => filter,
        Err(Refusal { code, message }) => {
            return DescribeClientQuotasResponse {
                error_code: code,
                error_message: Some(message),
                entries: None,
                ..DescribeClientQuotasResponse::default()
            };
        }
    };
    let quotas = context.server.image.read(|state| state.access().quotas().clone());
    let found = quotas.iter().filter(|(entity, _)| filter.matches(entity));
    DescribeClientQuotasResponse {
        error_message: None,
        entries: Some(found.map(|(entity, limits)| entry(entity, limits)).collect()),
        ..DescribeClientQuotasResponse::default()
    }
}

fn parse_filter(request: &DescribeClientQuotasRequest) -> Result<QuotaFilter, Refusal> {
    let mut filter = QuotaFilter { is_strict: request.strict, ..QuotaFilter::default() };
    for component in &request.components {
        let entity_type = component.entity_type.as_str();
        let field = match entity_type {
            USER => &mut filter.user,
            CLIENT_ID => &mut filter.client_id,
            IP => &mut filter.ip,
            "" => return Err(invalid("an entity type is empty".to_owned())),
            other => {
                let message =
                    format!("entity type `{other}` does not exist; use {USER}, {CLIENT_ID} or {IP}");
                return Err(Refusal::new(ErrorCode::UNSUPPORTED_VERSION, message));
            }
        };
        if field.replace(parse_target(component)?).is_some() {
            return Err(invalid(format!("the filter contains entity type `{entity_type}` more than once")));
        }
    }
    if filter.ip.is_some() && (filter.user.is_some() || filter.client_id.is_some()) {
        return Err(invalid(format!("a filter cannot combine {IP} with {USER} or {CLIENT_ID}")));
    }
    Ok(filter)
}

fn parse_target(component: &ComponentData) -> Result<TargetFilter, Refusal> {
    match (component.match_type, &component.r#match) {
        (EXACT, Some(name)) => Ok(TargetFilter::Exactly(named_target(&component.entity_type, name))),
        (DEFAULT, None) => Ok(TargetFilter::Exactly(QuotaTarget::Default)),
        (ANY, None) => Ok(TargetFilter::Any),
        (EXACT, None) => Err(invalid("an exact match requires a name".to_owned())),
        (DEFAULT | ANY, Some(name)) => {
            Err(invalid(format!("the name `{name}` is only allowed in an exact match")))
        }
        (other, _) => Err(invalid(format!("match type {other} does not exist"))),
    }
}

fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::INVALID_REQUEST, message)
}

fn entry(entity: &QuotaEntity, limits: &QuotaLimits) -> EntryData {
    let targets = [(USER, &entity.user), (CLIENT_ID, &entity.client_id), (IP, &entity.ip)];
    let part = |(entity_type, target): (&str, &Option<QuotaTarget>)| {
        let entity_name = match target.as_ref()? {
            QuotaTarget::Default => None,
            QuotaTarget::Named(name) => Some(name.clone()),
        };
        Some(EntityData { entity_type: entity_type.to_owned(), entity_name })
    };
    let values =
        limits.iter().map(|(key, value)| ValueData { key: key.name().to_owned(), value: value.get().into() });
    EntryData { entity: targets.into_iter().filter_map(part).collect(), values: values.collect() }
}

fn authorize(
    request: DescribeClientQuotasRequest,
    guard: &Guard<'_>,
) -> Verdict<DescribeClientQuotasRequest> {
    if guard.cluster(Operation::DescribeConfigs) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(DescribeClientQuotasResponse { error_code, ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(components: &[(&str, i8, Option<&str>)]) -> Result<QuotaFilter, ErrorCode> {
        let component = |(entity_type, match_type, name): &(&str, i8, Option<&str>)| ComponentData {
            entity_type: (*entity_type).to_owned(),
            match_type: *match_type,
            r#match: name.map(str::to_owned),
        };
        let components = components.iter().map(component).collect();
        parse_filter(&DescribeClientQuotasRequest { components, strict: true })
            .map_err(|refusal| refusal.code)
    }

    #[test]
    fn filters_are_checked_as_in_kafka() {
        let user = |target| QuotaFilter { user: Some(target), is_strict: true, ..QuotaFilter::default() };
        let alice = TargetFilter::Exactly(QuotaTarget::Named("alice".to_owned()));
        assert_eq!(parse(&[(USER, EXACT, Some("alice"))]), Ok(user(alice)));
        assert_eq!(parse(&[(USER, DEFAULT, None)]), Ok(user(TargetFilter::Exactly(QuotaTarget::Default))));
        assert_eq!(parse(&[(USER, ANY, None)]), Ok(user(TargetFilter::Any)));
        for invalid in [
            &[("", ANY, None)][..],
            &[(USER, EXACT, None)],
            &[(USER, DEFAULT, Some("alice"))],
            &[(USER, ANY, Some("alice"))],
            &[(USER, 3, None)],
            &[(USER, ANY, None), (USER, DEFAULT, None)],
            &[(IP, ANY, None), (CLIENT_ID, ANY, None)],
        ] {
            assert_eq!(parse(invalid), Err(ErrorCode::INVALID_REQUEST), "{invalid:?}");
        }
        assert_eq!(parse(&[("team", ANY, None)]), Err(ErrorCode::UNSUPPORTED_VERSION));
    }
}
