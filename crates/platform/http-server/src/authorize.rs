//! Identifies the sender of each request, and checks its permission for the route.
//!
//! A client logs in with `Authorization: Bearer` and an API token or an OIDC token, with
//! `Authorization: Basic`, or with the certificate of its connection. A login takes precedence over
//! the certificate.

use std::sync::{Arc, OnceLock};

use access::{ApiToken, Operation, PlainLogin, ResourceType, binding::CLUSTER_NAME};
use auth::{
    ClientSession,
    authorizer::{Authorizer, Login, Permissions},
    refusals::{denied, lacking, lacking_any_key},
};
use axum::{
    extract::{FromRequestParts, RawPathParams, Request, State},
    http::{HeaderMap, HeaderValue, header, request::Parts},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use common::{BrokerId, CertificateHolder, ClusterMember, PrincipalName};
use futures_util::future::BoxFuture;
use http_api::{
    ErrorCode, ForwardedUser, Problem,
    diagnosis::Resource,
    headers,
    rights::Right,
    route::{Route, Work},
    routes,
};
use runtime::{
    budget::{Class, Owner},
    connections, cpu,
};
use settings::services_json::AuthorizationMode;

use super::{ProblemResponse, audit::AuditedRequest, endpoint::route_of};

/// An extension of a request, in which [`authorize`] notes the user and the resource in the path.
/// An outer middleware can thus attribute a refusal.
#[derive(Debug, Clone, Default)]
pub struct Requester(pub Arc<OnceLock<(PrincipalName, Option<Resource>)>>);

/// Middleware that rejects unauthorized requests. Handlers receive the user's session and
/// [`Permissions`].
pub async fn authorize(State(authorizer): State<Arc<Authorizer>>, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let permissions = match check(&authorizer, &mut parts).await {
        Ok(permissions) => permissions,
        Err(problem) => return refuse(problem),
    };
    let audited = AuditedRequest::begin(&authorizer, &mut parts);
    tokio::select! {
        response = next.run(Request::from_parts(parts, body)) => {
            if let Some(audited) = audited {
                audited.finish(response.status());
            }
            response
        }
        // A request may still be waiting for records when its user is deleted.
        () = permissions.login_end() => {
            let detail = "the password or token was changed, was deleted or expired during the request";
            refuse(Problem::new(ErrorCode::NotAuthenticated, detail))
        }
    }
}

/// Authenticates the client and authorizes the request. Returns the client's permissions.
async fn check(authorizer: &Arc<Authorizer>, parts: &mut Parts) -> Result<Permissions, Problem> {
    let session = parts.extensions.get::<Arc<ClientSession>>().cloned();
    let session = session
        .ok_or_else(|| Problem::new(ErrorCode::Internal, "no client session is attached to the request"))?;
    let session = identify(authorizer, &session, &mut parts.headers).await?;
    let permissions = authorizer.permissions(&session);
    let route = route_of(&parts.extensions)
        .ok_or_else(|| Problem::new(ErrorCode::Internal, "no route is attached to the request"))?;
    if let Some(Requester(noted)) = parts.extensions.remove() {
        let resource_type = match route.right {
            Right::Topic(_) => Some(ResourceType::Topic),
            Right::Group(_) => Some(ResourceType::Group),
            Right::Key(_) => Some(ResourceType::Key),
            _ => None,
        };
        let name = resource_name(parts).await;
        _ = noted.set((session.principal().name().clone(), resource_type.map(|it| Resource::new(it, name))));
    }
    let owner = session.owner();
    let class = permissions.budget_class();
    let is_vital = matches!(owner, Owner::Network(_)) && is_vital(route, parts, &permissions);
    connections::record_request_with_turns(
        &owner,
        class,
        if is_vital { Class::Administrator } else { class },
    );
    cpu::take_turn().await;
    if !permissions.is_unlimited() {
        let is_detailed = *route == routes::READYZ && parts.uri.query().is_some();
        let right = if is_detailed { Right::Cluster(Operation::Describe) } else { route.right };
        let resource = resource_name(parts).await;
        if !allows(&permissions, right, &resource) {
            return Err(refusal(&session, right, &resource));
        }
    }
    parts.extensions.insert(session);
    parts.extensions.insert(permissions.clone());
    Ok(permissions)
}

/// Whether a request without a login is a health check, or comes from a node without a certificate.
/// It must not wait behind the clients at the same address.
fn is_vital(route: &Route, parts: &Parts, permissions: &Permissions) -> bool {
    route.cost.work == Work::Probe
        || (permissions.is_unlimited()
            && (parts.headers.contains_key(headers::BROKER_PROOF) || route.right == Right::Node))
}

/// Returns the topic, group or key named in the path. In every route that has one, it is the first
/// parameter.
async fn resource_name(parts: &mut Parts) -> String {
    let params = RawPathParams::from_request_parts(parts, &()).await;
    let first = params.ok().and_then(|params| params.iter().next().map(|(_, value)| value.to_owned()));
    first.unwrap_or_default()
}

fn allows(permissions: &Permissions, right: Right, resource: &str) -> bool {
    let has_login = || permissions.user() != Some(&PrincipalName::anonymous());
    match right {
        Right::Anyone => true,
        Right::User => has_login() || permissions.allow_without("a login"),
        // Refuse up front: an empty list would mask the missing login, and reading a body costs
        // memory.
        Right::Contents(_) => has_login() || permissions.has_any() || permissions.allow_without("a login"),
        // Nodes have unlimited permissions and never reach this check.
        Right::Node => permissions.allow_without("the certificate of a node"),
        Right::Everything => [Operation::Describe, Operation::DescribeConfigs].into_iter().all(|operation| {
            permissions.cluster(operation)
                && permissions.all(operation, ResourceType::Topic)
                && permissions.all(operation, ResourceType::Group)
        }),
        Right::Cluster(operation) => permissions.cluster(operation),
        Right::Access => permissions.may_change_access(),
        Right::Topic(operations) => {
            operations.iter().all(|operation| permissions.topic(*operation, resource))
        }
        Right::Group(operation) => permissions.allow(operation, ResourceType::Group, resource),
        Right::Key(operation) => permissions.allow(operation, ResourceType::Key, resource),
        Right::AnyKey(operation) => permissions.any(operation, ResourceType::Key),
    }
}

/// Returns the response to a refused request. A client that has not logged in gets a 401.
fn refusal(session: &ClientSession, right: Right, resource: &str) -> Problem {
    if *session.principal().name() == PrincipalName::anonymous() {
        let detail = "log in with a user name and password, an API token or a client certificate";
        return Problem::new(ErrorCode::NotAuthenticated, detail);
    }
    let user = session.principal().name().as_str();
    match right {
        Right::Anyone | Right::Contents(_) | Right::User => lacking("this request", "`dmq allow`"),
        Right::Node => {
            let detail = "only nodes can send this request; their certificates identify them";
            Problem::new(ErrorCode::PermissionDenied, detail)
        }
        Right::Everything => {
            let user = user.strip_prefix("User:").unwrap_or(user);
            let permission = "Describe and DescribeConfigs on the cluster, all topics and all groups";
            lacking(permission, &format!("`dmq allow {user} monitor`"))
        }
        Right::Cluster(operation) => denied(user, &[operation], ResourceType::Cluster, CLUSTER_NAME),
        Right::Access => denied(user, &[Operation::Alter], ResourceType::Cluster, CLUSTER_NAME),
        Right::Topic(operations) => denied(user, operations, ResourceType::Topic, resource),
        Right::Group(operation) => denied(user, &[operation], ResourceType::Group, resource),
        Right::Key(operation) => denied(user, &[operation], ResourceType::Key, resource),
        Right::AnyKey(operation) => lacking_any_key(user, operation),
    }
}

/// Returns the session of the user who sent the request.
async fn identify(
    authorizer: &Authorizer,
    session: &Arc<ClientSession>,
    headers: &mut HeaderMap,
) -> Result<Arc<ClientSession>, Problem> {
    if let Some(node) = session.node() {
        return Ok(forwarded_session(session, node, headers)?.map_or_else(|| Arc::clone(session), Arc::new));
    }
    let is_off = authorizer.mode() == AuthorizationMode::Off;
    let login = match headers.get(header::AUTHORIZATION) {
        // In a cluster without users, the header can only be meant for a proxy.
        Some(value) if !is_off || authorizer.has_logins() => Some(log_in(authorizer, session, value).await?),
        _ => None,
    };
    let identified = match login {
        Some(login) => {
            let session = session.logged_in(login);
            authorizer.record_login(&session);
            Arc::new(session)
        }
        None => authorizer.identify(session).ok_or_else(|| {
            let detail = "no rule in `security.certificateNames` maps the certificate's subject to a user";
            Problem::new(ErrorCode::NotAuthenticated, detail)
        })?,
    };
    if !is_off {
        // Only nodes may act on behalf of another user. Overwrite the header, so that requests
        // forwarded to other brokers carry the verified user.
        let user = identified.to_forwarded_user().to_string();
        let user = HeaderValue::from_bytes(user.as_bytes()).map_err(|_| unknown_user())?;
        headers.insert(headers::ON_BEHALF_OF, user);
    }
    Ok(identified)
}

/// A request for an unknown user must never run with the permissions of the node that sends it.
fn unknown_user() -> Problem {
    Problem::new(ErrorCode::NotAuthenticated, "the user of the forwarded request is invalid")
}

/// Returns the session of a user whose request a node has forwarded, or `None` for its own request.
fn forwarded_session(
    session: &ClientSession,
    node: CertificateHolder,
    headers: &HeaderMap,
) -> Result<Option<ClientSession>, Problem> {
    let Some(user) = headers.get(headers::ON_BEHALF_OF) else { return Ok(None) };
    let parse_user = || ForwardedUser::parse(user.as_bytes()).ok_or_else(unknown_user);
    if headers.contains_key(headers::FORWARD_TO) {
        return Ok(Some(session.forwarded_by_metadata_node(parse_user()?)));
    }
    // Requests to controllers lack this header. The broker has already checked the permission.
    let Some(sender) = headers.get(headers::FORWARDED_BY) else { return Ok(None) };
    let broker = match node {
        CertificateHolder::Member(ClusterMember::Broker(broker)) => broker,
        // The id only appears in logs. Without a valid one, the user must still not get the
        // permissions of the broker.
        CertificateHolder::AnyBroker => {
            BrokerId(sender.to_str().ok().and_then(|id| id.parse().ok()).unwrap_or(-1))
        }
        CertificateHolder::Member(ClusterMember::MetadataNode(_)) | CertificateHolder::AnyMetadataNode => {
            return Ok(None);
        }
    };
    Ok(Some(session.forwarded_by_node(broker, parse_user()?)))
}

/// Returns a boxed future, so that the code is compiled once here rather than in every crate that
/// builds a router.
fn log_in<'a>(
    authorizer: &'a Authorizer,
    session: &'a ClientSession,
    value: &'a HeaderValue,
) -> BoxFuture<'a, Result<Login, Problem>> {
    Box::pin(async move {
        if !session.is_private() {
            let detail = "a login requires TLS; use https:// instead of http://, and replace the password";
            return Err(Problem::new(ErrorCode::NotAuthenticated, detail));
        }
        let credentials = parse(value);
        // Tokens cannot be guessed, so a valid one need not wait for the failures of its address.
        if let Some(Credentials::Token(token)) = &credentials
            && let Some(login) = authorizer.log_in_with_token(token)
        {
            return Ok(login);
        }
        let user = match &credentials {
            Some(Credentials::Password(login)) => Some(login.user().to_owned()),
            _ => None,
        };
        let attempt = authorizer.begin_login(session, user.as_deref()).await;
        let login = match credentials {
            Some(Credentials::Oidc(token)) => authorizer.log_in_with_oidc(&token).await,
            Some(Credentials::Password(login)) => authorizer.log_in(login).await,
            Some(Credentials::Token(_)) | None => None,
        };
        if let Some(login) = login {
            authorizer.end_login(&attempt);
            return Ok(login);
        }
        authorizer.delay_failed_login(session, user.as_deref(), &attempt).await;
        Err(Problem::new(ErrorCode::NotAuthenticated, "the user name, the password or the token is wrong"))
    })
}

/// The content of an `Authorization` header.
enum Credentials {
    Token(ApiToken),
    Oidc(String),
    Password(PlainLogin),
}

fn parse(value: &HeaderValue) -> Option<Credentials> {
    let (scheme, rest) = value.to_str().ok()?.split_once(' ')?;
    let rest = rest.trim();
    if scheme.eq_ignore_ascii_case("bearer") {
        let token = ApiToken::parse(rest).map(Credentials::Token);
        // Only OIDC tokens contain dots.
        return token.or_else(|| rest.contains('.').then(|| Credentials::Oidc(rest.to_owned())));
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let text = String::from_utf8(STANDARD.decode(rest).ok()?).ok()?;
    let (user, password) = text.split_once(':')?;
    Some(Credentials::Password(PlainLogin::new(user.to_owned(), password.to_owned())))
}

/// Returns the response for a problem. A missing login also gets the header that asks for one.
pub fn refuse(problem: Problem) -> Response {
    let must_log_in = problem.code == ErrorCode::NotAuthenticated;
    let mut response = ProblemResponse::from(problem).into_response();
    if must_log_in {
        let methods = HeaderValue::from_static("Basic realm=\"dmq\", charset=\"UTF-8\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, methods);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_for_an_unknown_user_does_not_run_as_the_node() {
        let session = ClientSession::anonymous(common::ListenerName::REST, ([10, 0, 0, 1], 1).into());
        for mark in [headers::FORWARDED_BY, headers::FORWARD_TO] {
            let forward = |user: &'static str| {
                let mut sent = HeaderMap::new();
                sent.insert(mark, HeaderValue::from_static("101"));
                sent.insert(headers::ON_BEHALF_OF, HeaderValue::from_static(user));
                forwarded_session(&session, CertificateHolder::AnyBroker, &sent)
            };
            assert_eq!(forward("10.0.0.7 User:alice").unwrap().unwrap().principal().name().user(), "alice");
            assert_eq!(forward("10.0.0.7 new User:alice").unwrap_err().code, ErrorCode::NotAuthenticated);
        }
    }

    #[test]
    fn refusals_name_the_permission_and_the_command() {
        let detail = |operations: &[Operation], resource_type: ResourceType, name: &str| {
            denied("User:alice", operations, resource_type, name).detail
        };
        assert_eq!(
            detail(&[Operation::Create], ResourceType::Topic, "orders"),
            "you lack the permission for Create on topic `orders`; an administrator can add it with \
             `dmq acl add alice Create --topic orders`"
        );
        let both = detail(&[Operation::Read, Operation::Write], ResourceType::Topic, "orders");
        assert!(both.contains("Read and Write on topic `orders`"), "{both}");
        assert!(
            both.ends_with("`dmq allow alice consume orders` and `dmq allow alice produce orders`"),
            "{both}"
        );
        let cluster = detail(&[Operation::Alter], ResourceType::Cluster, CLUSTER_NAME);
        assert!(cluster.ends_with(
            "Alter on the cluster; an administrator can add it with `dmq acl add alice Alter --cluster`"
        ));
    }

    #[test]
    fn the_authorization_header_has_a_password_or_a_token() {
        let parse = |text: &str| parse(&HeaderValue::from_str(text).unwrap());
        let Some(Credentials::Password(login)) = parse("basic YWxpY2U6cGU6bg==") else { panic!("basic") };
        assert_eq!((login.user(), login.password()), ("alice", "pe:n"));
        let token = ApiToken::new([1; 20]);
        assert!(
            matches!(parse(&format!("Bearer {}", token.expose())), Some(Credentials::Token(it)) if it == token)
        );
        assert!(matches!(parse("Bearer a.b.c"), Some(Credentials::Oidc(it)) if it == "a.b.c"));
        for text in ["", "Basic", "Basic ?", "Basic YWxpY2U=", "Bearer abc", "Digest x"] {
            assert!(parse(text).is_none(), "{text}");
        }
    }
}
