//! `?explain` for the cluster, a topic or a broker.
//!
//! The console forwards the request first, so the cluster checks the login and the permission as
//! usual. It then adds the part of the diagnosis that concerns the resource.

use std::mem;

use axum::{
    body::{Body, Bytes},
    extract::Request,
    http::{Method, StatusCode, Uri, header},
    response::Response,
};
use explain::Explanation;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use http_api::{BrokerInfo, ErrorCode, Problem, TopicInfo, route::Route, routes};
use serde::de::DeserializeOwned;

use crate::{
    Console, forward::forward, login::Login, observer::Observed, read_memory::ReadMemory,
    upstream::UpstreamError,
};

const PARAMETER: &str = "explain";

/// A kind of resource that has an explanation.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Subject {
    Cluster,
    Topic,
    Broker,
}

impl Subject {
    /// Returns `None` unless the request asks for an explanation that the console adds.
    pub(crate) fn of(method: &Method, uri: &Uri) -> Option<Self> {
        if *method != Method::GET || !parameters(uri).any(|name| name == PARAMETER) {
            return None;
        }
        match routes::find(method.as_str(), uri.path())? {
            route if *route == routes::GET_CLUSTER => Some(Self::Cluster),
            route if *route == routes::GET_TOPIC => Some(Self::Topic),
            route if *route == routes::GET_BROKER => Some(Self::Broker),
            _ => None,
        }
    }
}

/// The names of the query parameters.
fn parameters(uri: &Uri) -> impl Iterator<Item = &str> {
    let pairs = uri.query().unwrap_or_default().split('&');
    pairs.filter_map(|pair| pair.split('=').next()).filter(|name| !name.is_empty())
}

/// Returns the cluster's response with an added `explanation` field.
///
/// # Errors
/// Returns a [`Problem`] if the state of the cluster is unknown, or the user may not see it.
pub(crate) async fn get(
    console: &Console,
    route: &Route,
    login: &Login,
    subject: Subject,
    mut request: Request,
) -> Result<Response, Problem> {
    let uri = without_query(request.uri())?;
    *request.uri_mut() = uri;
    // Drop the `ETag` condition, because the explanation can change even if the metadata does not.
    request.headers_mut().remove(header::IF_NONE_MATCH);
    let response = Box::pin(forward(console, route, login, request)).await?;
    if response.status() != StatusCode::OK {
        return Ok(response);
    }
    let observed = console.observers.of(login)?.recent().await?;
    let (mut parts, body) = response.into_parts();
    let (explanation, body) = explain_body(subject, &observed, body, console.upstream.memory()).await?;
    parts.headers.remove(header::CONTENT_LENGTH);
    parts.headers.remove(header::ETAG);
    Ok(Response::from_parts(parts, with_explanation(body, &explanation)))
}

fn without_query(uri: &Uri) -> Result<Uri, Problem> {
    if let Some(other) = parameters(uri).find(|name| !matches!(*name, PARAMETER | "redirect")) {
        let other: String = other.chars().take(100).collect();
        let detail = format!("query: `{PARAMETER}` applies only to the current state; remove `{other}`");
        return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", other));
    }
    let parsed = uri.path().parse::<Uri>();
    parsed.map_err(|error| Problem::new(ErrorCode::InvalidRequest, format!("the path is invalid: {error}")))
}

/// Explains the resource in `body`. Also returns the body unchanged.
async fn explain_body(
    subject: Subject,
    observed: &Observed,
    body: Body,
    memory: &ReadMemory,
) -> Result<(Explanation, Body), Problem> {
    let Observed { image, diagnosis, .. } = observed;
    match (subject, diagnosis) {
        (Subject::Topic, _) => {
            let (topic, body) = parse::<TopicInfo>(body, memory).await?;
            let problems = diagnosis.as_ref().map_or(&[][..], |it| &it.problems);
            Ok((Explanation::of_topic(image, &topic, problems), body))
        }
        (Subject::Cluster, Some(diagnosis)) => Ok((Explanation::of_cluster(diagnosis), body)),
        (Subject::Broker, Some(diagnosis)) => {
            let (broker, body) = parse::<BrokerInfo>(body, memory).await?;
            Ok((Explanation::of_broker(image, &broker, diagnosis), body))
        }
        (Subject::Cluster | Subject::Broker, None) => {
            let detail = format!("`{PARAMETER}` requires the permission Describe on the cluster");
            Err(Problem::new(ErrorCode::PermissionDenied, detail))
        }
    }
}

/// Parses a resource from `body`. Also returns the body unchanged.
async fn parse<T: DeserializeOwned>(body: Body, memory: &ReadMemory) -> Result<(T, Body), Problem> {
    let (bytes, _parsed) = memory.read(body, "the metadata node").await.map_err(UpstreamError::from)?;
    let resource = serde_json::from_slice(&bytes).map_err(|error| invalid(&error.to_string()))?;
    Ok((resource, Body::from(bytes)))
}

fn invalid(reason: &str) -> Problem {
    Problem::new(ErrorCode::NotReady, format!("the metadata node returned an invalid response: {reason}"))
}

/// Inserts the explanation as the first field of a JSON object. A cluster image can be 20 MB, so
/// the object is neither parsed nor kept in memory.
fn with_explanation(object: Body, explanation: &Explanation) -> Body {
    // Serializing these types cannot fail.
    let json = serde_json::to_string(explanation).unwrap_or_default();
    let start = Bytes::from(format!("{{\"explanation\":{json},"));
    let mut has_brace = true;
    let rest = object.into_data_stream().map_ok(move |bytes| {
        if !bytes.is_empty() && mem::take(&mut has_brace) { bytes.slice(1..) } else { bytes }
    });
    Body::from_stream(stream::iter([Ok::<Bytes, axum::Error>(start)]).chain(rest))
}
