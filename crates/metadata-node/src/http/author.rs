//! [`Author`]: the user or broker that sent a request, for the history and for idempotency keys.

use std::{fmt, sync::Arc};

use auth::{ClientSession, Permissions};
use axum::{
    extract::FromRequestParts,
    http::{HeaderValue, request::Parts},
};
use common::{
    BrokerId, PrincipalName,
    pool::{Class, Owner},
};
use http_api::{ErrorCode, ForwardedUser, Problem, headers};

use super::{api::Api, problem_response::ProblemResponse, sender_proof::SenderProof};

/// The author of a change.
#[derive(Debug, Clone)]
pub(crate) enum Author {
    /// A user, either directly or through a broker.
    User(Arc<ClientSession>),
    /// A broker acting on its own behalf.
    Broker(BrokerId),
}

impl FromRequestParts<Arc<Api>> for Author {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ProblemResponse> {
        let session = parts.extensions.get::<Arc<ClientSession>>().cloned();
        let session = session.ok_or_else(|| {
            ProblemResponse::from_code(ErrorCode::Internal, "no client session is attached to the request")
        })?;
        if !parts.headers.contains_key(headers::ON_BEHALF_OF) {
            return Ok(Self::User(session));
        }
        // Any client can set the on-behalf-of header, so it is trusted only in requests from a
        // broker.
        let sender = SenderProof::from_request_parts(parts, api).await?;
        let Some(broker) = sender.identify_broker(api) else { return Ok(Self::User(session)) };
        let user = forwarded_user(parts)?;
        Ok(Self::User(Arc::new(session.forwarded_by(broker, user))))
    }
}

/// Parses the user on whose behalf a broker forwarded the request.
fn forwarded_user(parts: &Parts) -> Result<ForwardedUser, ProblemResponse> {
    let mut values = parts.headers.get_all(headers::ON_BEHALF_OF).iter().map(HeaderValue::as_bytes);
    let user = match (values.next(), values.next()) {
        (Some(value), None) => ForwardedUser::parse(value),
        _ => None,
    };
    user.ok_or_else(|| {
        let detail = "header X-On-Behalf-Of must have one value, such as `10.0.0.7 User:alice`";
        Problem::new(ErrorCode::InvalidParameter, detail).with("header", "X-On-Behalf-Of").into()
    })
}

impl Author {
    /// Returns the name of the user. `None` for a broker.
    pub(crate) fn principal(&self) -> Option<&PrincipalName> {
        match self {
            Self::User(session) => Some(session.principal().name()),
            Self::Broker(_) => None,
        }
    }

    /// Returns the party that is charged for the request.
    pub(crate) fn owner(&self) -> Owner {
        match self {
            Self::User(session) => session.owner(),
            Self::Broker(_) => Owner::Cluster,
        }
    }

    /// Returns the reserves that the author can use, given its permissions.
    pub(crate) fn class(&self, permissions: &Permissions) -> Class {
        if self.owner() == Owner::Cluster { Class::Administrator } else { permissions.budget_class() }
    }
}

impl fmt::Display for Author {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(session) => fmt::Display::fmt(session, f),
            Self::Broker(id) => write!(f, "broker:{id}"),
        }
    }
}
