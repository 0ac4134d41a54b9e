//! [`RouteAttack`]: the largest values of each pair of parameters, derived from the row of a route.
//!
//! A schema states neither which optional parameters a handler needs, nor its limits. The attack
//! finds both from the responses. Its requests change and delete data, so use a throwaway cluster.

#![allow(clippy::indexing_slicing, reason = "a missing part of a JSON value is `null`")]

use futures_util::{StreamExt as _, stream};
use http_api::{
    openapi,
    route::{JSON, Route, Schemas, Work},
};
use serde_json::{Map, Value};

use super::{
    Port, WorstRequest,
    rest_values::{Argument, Field, Form, SchemaReader},
};

/// The bytes for one parameter in the URL. Two of them fit into a request head of 64 KiB.
const URL_ROOM: usize = 32_000;

/// The part of a body that remains for its small fields.
const SMALL_FIELDS_BYTES: usize = 1 << 10;

/// As much as fits into the request.
const LARGEST: usize = usize::MAX;

/// The sizes that are tried until the handler accepts one.
const SIZES: [usize; 7] = [LARGEST, 1_000_000, 10_000, 1_000, 200, 100, 10];

/// The maximum number of attempts to find a valid request.
const ATTEMPTS_MAX: usize = 200;

const CONCURRENT_REQUESTS: usize = 6;

/// The requests for one route. `send` returns the status, or `None` if the connection was closed.
#[derive(Debug)]
pub struct RouteAttack {
    route: &'static Route,
    /// An object with the fields `path`, `query` and perhaps `body`.
    form: Form,
    parameters: Vec<Argument>,
    /// The optional parameters that a valid request needs.
    needed: Vec<Argument>,
    /// The status of that request.
    valid_status: Option<u16>,
    body_room: usize,
}

impl RouteAttack {
    /// Reads the row. `topic` must exist. Bodies stay below `body_bytes_max` and the row's limit.
    pub fn new(route: &'static Route, topic: &str, body_bytes_max: usize) -> Self {
        let mut schemas = Schemas::new();
        let operation = &openapi::operation(route, &mut schemas);
        let reader = SchemaReader { schemas: &schemas, resource: topic };
        let part = |name: &str, form| Field { name: name.to_owned(), is_required: true, form };
        let mut parts = Vec::new();
        for place in ["path", "query"] {
            let all = operation["parameters"].as_array().into_iter().flatten();
            let fields = all.filter(|it| it["in"] == place).map(|it| {
                let name = it["name"].as_str().unwrap_or_default().to_owned();
                Field {
                    form: reader.read(&it["schema"], &name, 0),
                    is_required: it["required"] == true,
                    name,
                }
            });
            parts.push(part(place, Form::Object(fields.collect())));
        }
        if let Some(body) = operation.get("requestBody") {
            parts.push(part("body", reader.read(&body["content"][JSON]["schema"], "body", 0)));
        }
        let form = Form::Object(parts);
        let mut parameters = Vec::new();
        form.list_parameters(&Argument::default(), &mut parameters);
        let body_room = route.cost.body_bytes_max.min(body_bytes_max).saturating_sub(SMALL_FIELDS_BYTES) / 2;
        Self { route, form, parameters, needed: Vec::new(), valid_status: None, body_room }
    }

    /// Adds up to two optional parameters, until the handler accepts the request. Returns whether
    /// it has done so. A missing resource or a conflict also shows that the request is valid.
    pub async fn find_valid(&mut self, send: &impl AsyncFn(WorstRequest) -> Option<u16>) -> bool {
        let plain: Vec<Argument> = self.parameters.iter().filter(|it| !it.repeats).cloned().collect();
        let mut candidates = vec![Vec::new()];
        candidates.extend(plain.iter().map(|it| vec![it]));
        candidates.extend(pairs(&plain).into_iter().map(Vec::from));
        for arguments in candidates.into_iter().take(ATTEMPTS_MAX) {
            let status = send(self.request(&arguments)).await;
            if matches!(status, Some(200..400 | 404 | 409 | 410)) {
                self.needed = arguments.into_iter().cloned().collect();
                self.valid_status = status;
                return true;
            }
        }
        false
    }

    /// Returns a small request. It is valid if [`find_valid`](Self::find_valid) has succeeded.
    pub fn small_request(&self) -> WorstRequest {
        self.request(&[])
    }

    /// Sends each pair twice. The largest values that fit into a request find work that precedes
    /// the validation. The largest values that the handler accepts find the work after it.
    pub async fn send_pairs(&self, send: &impl AsyncFn(WorstRequest) -> Option<u16>) {
        let mut accepted = Vec::new();
        for parameter in &self.parameters {
            for argument in SIZES.map(|size| with_size(parameter, size)) {
                let status = send(self.request(&[&argument])).await;
                if status.is_some_and(|it| it < 300 || it == 409 || status == self.valid_status) {
                    accepted.push(argument);
                    break;
                }
                // The value names a resource, so other sizes would not exist either.
                if status == Some(404) {
                    break;
                }
            }
        }
        let mut all = pairs(&accepted);
        all.retain(|pair| pair.iter().any(|it| it.size != Some(LARGEST)));
        self.send_each(all, send).await;
        self.send_largest_pairs(send).await;
    }

    /// Sends each pair with the largest values that fit into a request.
    pub async fn send_largest_pairs(&self, send: &impl AsyncFn(WorstRequest) -> Option<u16>) {
        let largest: Vec<Argument> = self.parameters.iter().map(|it| with_size(it, LARGEST)).collect();
        self.send_each(pairs(&largest), send).await;
    }

    async fn send_each(&self, pairs: Vec<[&Argument; 2]>, send: &impl AsyncFn(WorstRequest) -> Option<u16>) {
        let sent = stream::iter(pairs).map(|pair| send(self.request(&pair)));
        sent.buffer_unordered(CONCURRENT_REQUESTS).count().await;
    }

    fn request(&self, arguments: &[&Argument]) -> WorstRequest {
        let all: Vec<&Argument> = arguments.iter().copied().chain(&self.needed).collect();
        let in_url = |place: &str| {
            let json = self.form.field_json(place, &all, URL_ROOM).unwrap_or_default();
            serde_json::from_str::<Map<String, Value>>(&json).expect("a form builds valid JSON")
        };
        let mut target = self.route.path.to_owned();
        for (name, value) in in_url("path") {
            target = target.replace(&format!("{{{name}}}"), &url_text(&value));
        }
        for (index, (name, value)) in in_url("query").iter().enumerate() {
            target += &format!("{}{name}={}", if index == 0 { '?' } else { '&' }, url_text(value));
        }
        let body = self.form.field_json("body", &all, self.body_room).unwrap_or_default();
        let sizes: Vec<_> = arguments.iter().map(|it| (&it.name, it.size)).collect();
        let name = format!("{} with {sizes:?}", self.route);
        WorstRequest {
            // A probe can watch its process.
            is_endless: matches!(self.route.cost.work, Work::Stream | Work::Probe),
            ..WorstRequest::rest(name, Port::Broker, self.route.method, &target, body.into())
        }
    }
}

fn with_size(parameter: &Argument, size: usize) -> Argument {
    Argument { size: Some(size), ..parameter.clone() }
}

/// Returns all pairs of different parameters.
fn pairs(arguments: &[Argument]) -> Vec<[&Argument; 2]> {
    let mut pairs = Vec::new();
    for (index, one) in arguments.iter().enumerate() {
        let others = arguments.iter().skip(index).filter(|other| other.position != one.position);
        pairs.extend(others.map(|other| [one, other]));
    }
    pairs
}

fn url_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(url_text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use http_api::{
        rights::Right,
        route::{Audit, Cost, Param, Shape},
        routes,
    };

    use super::*;

    #[test]
    fn each_parameter_of_each_route_has_a_well_formed_request() {
        for route in routes::all() {
            let attack = RouteAttack::new(route, "own", 4 << 10);
            assert!(!attack.small_request().line.contains('{'), "{route} does not describe its path");
            for parameter in &attack.parameters {
                let WorstRequest { name, body, .. } =
                    attack.request(&[&Argument { size: Some(LARGEST), ..parameter.clone() }]);
                assert!(body.is_empty() || serde_json::from_slice::<Value>(&body).is_ok(), "{name}");
                assert!(body.len() <= 4 << 10, "{name}");
            }
        }
    }

    /// The handler needs two optional parameters, and checks the host after it has copied it.
    #[tokio::test]
    async fn the_product_of_two_parameters_is_found_behind_a_third() {
        static PLAN: Route = Route::get("/plan", Right::User, Cost::BOUNDED, Audit::Read).params(&[
            Param::Query("activity", Shape::Flag, ""),
            Param::Query("topics", Shape::Text, ""),
            Param::Query("host", Shape::Text, ""),
        ]);
        let peak_bytes = Cell::new(0);
        let handle = async |request: WorstRequest| {
            let value = |name: &str| request.line.split(['?', '&', ' ']).find_map(|it| it.strip_prefix(name));
            let Some(topics) = value("activity=").and_then(|_| value("topics=")) else { return Some(400) };
            let host_bytes = value("host=").map_or(1, str::len);
            peak_bytes.set(usize::max(peak_bytes.get(), topics.split(',').count() * host_bytes));
            Some(if host_bytes > 253 { 400 } else { 200 })
        };
        let mut attack = RouteAttack::new(&PLAN, "own", 0);
        assert!(attack.find_valid(&handle).await);
        attack.send_pairs(&handle).await;
        assert_eq!(peak_bytes.get(), 16_000 * 32_000);
    }
}
