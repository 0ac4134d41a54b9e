//! DescribeUserScramCredentials (50), version 0: returns the mechanisms and iterations of users
//! with passwords (KIP-554). Users with only API tokens are omitted.

use std::{collections::BTreeSet, sync::Arc};

use access::scram::ScramCredential;
use common::{CollectTree, PrincipalName};
use kafka_wire::messages::{
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    describe_user_scram_credentials::{CredentialInfo, DescribeUserScramCredentialsResult},
};

use super::{
    prelude::*,
    shared::{
        Refusal,
        request_items::{duplicate_item, find_duplicates},
    },
};

impl Api for DescribeUserScramCredentialsRequest {
    const PERMISSION: Permission =
        Permission::new(Need::Cluster(Operation::Describe), "Describe on the cluster");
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
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let users = context.server.authorizer().rules().users;
    let names: Vec<String> = request.users.unwrap_or_default().into_iter().map(|user| user.name).collect();
    let duplicates = find_duplicates(names.iter().cloned());
    let find = |name: &str| {
        let credentials = PrincipalName::of_user(name).ok().and_then(|name| users.get(&name));
        credentials.map(|user| user.credentials.as_slice()).filter(|credentials| !credentials.is_empty())
    };
    let results = if names.is_empty() {
        let all = users.iter().filter(|(_, user)| !user.credentials.is_empty());
        all.map(|(name, user)| found(name.user(), &user.credentials)).collect()
    } else {
        let names: BTreeSet<String> = names.into_iter().collect_tree();
        let describe = |name: String| match find(&name) {
            _ if duplicates.contains(&name) => {
                refused(name, Refusal { code: ErrorCode::DUPLICATE_RESOURCE, ..duplicate_item() })
            }
            Some(credentials) => found(&name, credentials),
            None => {
                let message = format!("user {name} has no password");
                refused(name, Refusal::new(ErrorCode::RESOURCE_NOT_FOUND, message))
            }
        };
        names.into_iter().map(describe).collect()
    };
    DescribeUserScramCredentialsResponse {
        error_message: None,
        results,
        ..DescribeUserScramCredentialsResponse::default()
    }
}

fn found(name: &str, credentials: &[ScramCredential]) -> DescribeUserScramCredentialsResult {
    let info = |credential: &ScramCredential| CredentialInfo {
        mechanism: credential.mechanism.code(),
        iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
    };
    DescribeUserScramCredentialsResult {
        user: name.to_owned(),
        error_code: ErrorCode::NONE,
        error_message: None,
        credential_infos: credentials.iter().map(info).collect(),
    }
}

fn refused(user: String, refusal: Refusal) -> DescribeUserScramCredentialsResult {
    DescribeUserScramCredentialsResult {
        user,
        error_code: refusal.code,
        error_message: Some(refusal.message),
        credential_infos: Vec::new(),
    }
}

fn authorize(
    request: DescribeUserScramCredentialsRequest,
    guard: &Guard<'_>,
) -> Verdict<DescribeUserScramCredentialsRequest> {
    if guard.cluster(Operation::Describe) {
        return allowed(request);
    }
    let error_code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
    Verdict::Refused(DescribeUserScramCredentialsResponse { error_code, ..Default::default() })
}
