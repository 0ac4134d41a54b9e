//! The worst requests for the table of REST routes, for brokers and metadata nodes.

use bytes::Bytes;
use http_api::{
    ProcessRole,
    route::{Route, Server, Work},
    routes,
};

use super::{
    OwnResources, Port, WorstRequest,
    rest_routes::{self, RouteCase, SMALL_BYTES},
    shape::Shape,
};

/// The value of parameters such as the id of a broker. No broker, node or user has it.
const ABSENT: &str = "9";

/// To save CPU time, requests with repeated items or long names have this part of the maximum size.
const PART: usize = 8;

/// The number of connections that do not read a large response.
const UNREAD_DOWNLOADS: usize = 8;

/// The largest response: a page of records, or the result of each item of the largest request.
const RESPONSE_BYTES_MAX: usize = 32 << 20;

/// Returns the requests of all routes.
pub(super) fn requests(own: &OwnResources) -> Vec<WorstRequest> {
    let mut requests = Vec::new();
    let ports = [(ProcessRole::Broker, Port::Broker), (ProcessRole::MetadataNode, Port::MetadataNode)];
    for route in routes::all().filter(|route| route.server != Server::Raft) {
        let of_route = requests_of(route, rest_routes::case(route), own);
        for (_, port) in ports.into_iter().filter(|(role, _)| route.server.includes(*role)) {
            let at_port = |it: &WorstRequest| WorstRequest {
                name: format!("{} at {port:?}", it.name),
                port,
                ..it.clone()
            };
            requests.extend(of_route.iter().map(at_port));
        }
    }
    requests
}

fn requests_of(route: &Route, case: RouteCase, own: &OwnResources) -> Vec<WorstRequest> {
    let Route { method, path, .. } = *route;
    let single = Shape::single(own);
    let repeated = Shape { repeats: true, ..single };
    let long = Shape { has_long_names: true, ..single };
    // Deletions name something that does not exist.
    let number = usize::from(method == "DELETE");
    let request = |excess: &str, shape: Shape<'_>, body: Bytes| {
        let name = format!("{method} {path}, {excess}");
        let target = target(path, case.query, shape, number);
        let request = WorstRequest::rest(name, Port::Broker, method, &target, body);
        WorstRequest {
            response_bytes_max: RESPONSE_BYTES_MAX,
            is_endless: route.cost.work == Work::Stream,
            ..request
        }
    };
    let part = RouteCase { bytes_max: case.bytes_max.min(SMALL_BYTES.max(case.bytes_max / PART)), ..case };
    let unread = if case.has_large_response { UNREAD_DOWNLOADS } else { usize::from(method == "GET") };
    let mut many = request("many items", single, body(case, single));
    if case.item.is_empty() {
        many.unread = unread;
        return vec![many, request("long names", long, body(case, long))];
    }
    // Errors are found by a second parser.
    let invalid = format!(r#"{{"unknown":[{}0]}}"#, "0,".repeat((case.bytes_max / 2).saturating_sub(16)));
    let part = RouteCase { items_max: case.items_max.min(10_000), ..part };
    vec![
        many,
        WorstRequest { unread, ..request("repeated items", single, body(part, repeated)) },
        request("long names in the body", single, body(part, long)),
        request("long names in the path", long, body(RouteCase { items_max: 1, ..case }, single)),
        WorstRequest { is_unfinished: true, ..request("an invalid field", single, invalid.into()) },
    ]
}

/// Returns the path and the query.
fn target(path: &str, query: &str, shape: Shape<'_>, number: usize) -> String {
    let segment = |segment: &str| match segment {
        "{name}" | "{topic}" | "{queue}" => shape.topic(number),
        // Groups that are read over REST are share groups, unlike the existing one.
        "{group}" => shape.group_at(3 + number),
        "{key}" => shape.name(&shape.own.key, number),
        "{id}" if path.starts_with(routes::LIST_QUEUES.path) => shape.name(&shape.own.key, number),
        "{subject}" => shape.topic(number) + "-value",
        "{version}" => "latest".to_owned(),
        "{partition}" | "{offset}" => "0".to_owned(),
        _ if segment.starts_with('{') => shape.name(ABSENT, 0),
        _ => segment.to_owned(),
    };
    // The settings of the default context must not change.
    let context = if matches!(path, "/config" | "/mode") { "/contexts/.absent" } else { "" };
    let path = context.to_owned() + &path.split('/').map(segment).collect::<Vec<_>>().join("/");
    if query.is_empty() { path } else { format!("{path}?{}", expand(query, shape, number)) }
}

/// Returns a body with as many items as the route accepts, and at least one.
fn body(case: RouteCase, shape: Shape<'_>) -> Bytes {
    let body = expand(case.body, shape, 0);
    let Some((start, end)) = body.split_once("$items") else { return body.into() };
    let mut body = start.to_owned() + &expand(case.item, shape, 0);
    for number in 1..case.items_max {
        let item = expand(case.item, shape, if shape.repeats { 0 } else { number });
        if body.len() + 1 + item.len() + end.len() > case.bytes_max {
            break;
        }
        body.push(',');
        body.push_str(&item);
    }
    (body + end).into()
}

/// Inserts the number and the names of an item into a template.
fn expand(template: &str, shape: Shape<'_>, number: usize) -> String {
    let OwnResources { topic, group, key, .. } = shape.own;
    let mut text = template.replace("$n", &number.to_string());
    for (placeholder, existing) in [("$topic", topic), ("$group", group), ("$key", key)] {
        if text.contains(placeholder) {
            text = text.replace(placeholder, &shape.name(existing, number));
        }
    }
    text
}
