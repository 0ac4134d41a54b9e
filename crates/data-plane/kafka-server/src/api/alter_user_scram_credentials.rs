//! AlterUserScramCredentials (51), version 0: sets and deletes user passwords (KIP-554).
//!
//! Clients send a salted hash of the password. The keys are derived from it here, so that the hash
//! does not reach the controllers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use access::{
    limits::{SCRAM_ITERATIONS_MAX, SCRAM_ITERATIONS_MIN},
    scram::{ScramCredential, ScramMechanism},
};
use common::{CollectTree, MetadataVersion};
use http_api::users::SetCredentialRequest;
use kafka_wire::messages::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    alter_user_scram_credentials::{AlterUserScramCredentialsResult, ScramCredentialUpsertion},
};
use metadata_client::api;

use super::{
    prelude::*,
    shared::{METADATA_WAIT, Refusal, error_fields, request_items::duplicate_item},
};
use crate::errors;

/// A change to one password.
enum Change {
    Delete(ScramMechanism),
    Set(ScramCredential),
}

impl Change {
    fn mechanism(&self) -> ScramMechanism {
        match self {
            Self::Delete(mechanism) => *mechanism,
            Self::Set(credential) => credential.mechanism,
        }
    }
}

impl Api for AlterUserScramCredentialsRequest {
    const PERMISSION: Permission = Permission::new(Need::Cluster(Operation::Alter), "Alter on the cluster");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::History;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(
    context: Arc<RequestContext>,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let mut users: BTreeMap<String, Vec<Result<Change, Refusal>>> = BTreeMap::new();
    for deletion in request.deletions {
        let change = mechanism(deletion.mechanism).map(Change::Delete);
        users.entry(deletion.name).or_default().push(change);
    }
    for upsertion in request.upsertions {
        let change = credential(&upsertion).map(Change::Set);
        users.entry(upsertion.name).or_default().push(change);
    }
    let mut results = Vec::with_capacity(users.len());
    for (user, changes) in users {
        let (error_code, error_message) = error_fields(alter(&context, &user, changes).await);
        results.push(AlterUserScramCredentialsResult { user, error_code, error_message });
    }
    AlterUserScramCredentialsResponse { results, ..AlterUserScramCredentialsResponse::default() }
}

/// Applies the changes for one user if all of them are valid, and waits until this broker has
/// received them.
async fn alter(
    context: &RequestContext,
    user: &str,
    changes: Vec<Result<Change, Refusal>>,
) -> Result<(), Refusal> {
    if user.is_empty() {
        return Err(unacceptable("the user name is empty".to_owned()));
    }
    let changes: Vec<Change> = changes.into_iter().collect::<Result<_, _>>()?;
    for (position, change) in changes.iter().enumerate() {
        if changes.iter().skip(position + 1).any(|other| other.mechanism() == change.mechanism()) {
            return Err(Refusal { code: ErrorCode::DUPLICATE_RESOURCE, ..duplicate_item() });
        }
    }
    let mut version = MetadataVersion(0);
    for change in changes {
        let changed = match change {
            Change::Delete(mechanism) => {
                let deleted = context.call_controller(api::delete_credential(user, mechanism)).await;
                deleted.map(|deleted| deleted.metadata_version)
            }
            Change::Set(credential) => {
                let request = SetCredentialRequest { credential };
                let set = context.call_controller(api::set_credential(user, &request)).await;
                set.map(|set| set.metadata_version)
            }
        };
        version =
            changed.map_err(|error| Refusal::new(errors::from_call_error(&error), error.to_string()))?;
    }
    let known = context.server.image.wait_for(|state| (state.version() >= version).then_some(()));
    // The change is committed, but if the wait times out, this broker may briefly still accept the
    // old password.
    let _ = tokio::time::timeout(METADATA_WAIT, known).await;
    Ok(())
}

fn mechanism(code: i8) -> Result<ScramMechanism, Refusal> {
    ScramMechanism::from_code(code).ok_or_else(|| {
        let message = format!("SCRAM mechanism {code} does not exist");
        Refusal::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, message)
    })
}

/// Derives the keys for a new password.
fn credential(upsertion: &ScramCredentialUpsertion) -> Result<ScramCredential, Refusal> {
    let mechanism = mechanism(upsertion.mechanism)?;
    let iterations = u32::try_from(upsertion.iterations).unwrap_or(0);
    if !(SCRAM_ITERATIONS_MIN..=SCRAM_ITERATIONS_MAX).contains(&iterations) {
        return Err(unacceptable(format!(
            "iterations is {}; it must be between {SCRAM_ITERATIONS_MIN} and {SCRAM_ITERATIONS_MAX}",
            upsertion.iterations
        )));
    }
    let salt = &upsertion.salt;
    let salted_password = &upsertion.salted_password;
    Ok(ScramCredential::from_salted_password(mechanism, salted_password, salt, iterations))
}

fn unacceptable(message: String) -> Refusal {
    Refusal::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, message)
}

fn authorize(
    request: AlterUserScramCredentialsRequest,
    guard: &Guard<'_>,
) -> Verdict<AlterUserScramCredentialsRequest> {
    if guard.may_change_access() {
        return allowed(request);
    }
    let deleted = request.deletions.into_iter().map(|deletion| deletion.name);
    let users: BTreeSet<String> =
        deleted.chain(request.upsertions.into_iter().map(|upsertion| upsertion.name)).collect_tree();
    let refused = |user| AlterUserScramCredentialsResult {
        user,
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ..Default::default()
    };
    let results = users.into_iter().map(refused).collect();
    Verdict::Refused(AlterUserScramCredentialsResponse { results, ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_passwords_are_refused() {
        let valid = ScramCredentialUpsertion {
            name: "alice".into(),
            mechanism: 1,
            iterations: 4_096,
            salt: vec![1_u8; 16].into(),
            salted_password: vec![2_u8; 32].into(),
        };
        assert_eq!(credential(&valid).unwrap().mechanism, ScramMechanism::Sha256);
        for (upsertion, code) in [
            (
                ScramCredentialUpsertion { mechanism: 0, ..valid.clone() },
                ErrorCode::UNSUPPORTED_SASL_MECHANISM,
            ),
            (
                ScramCredentialUpsertion { iterations: 4_095, ..valid.clone() },
                ErrorCode::UNACCEPTABLE_CREDENTIAL,
            ),
            (ScramCredentialUpsertion { iterations: -1, ..valid }, ErrorCode::UNACCEPTABLE_CREDENTIAL),
        ] {
            assert_eq!(credential(&upsertion).unwrap_err().code, code);
        }
    }
}
