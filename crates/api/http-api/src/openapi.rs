//! Builds the OpenAPI documents from the table of routes.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::{
    health::ProcessRole,
    route::{Param, Response, Route, Schemas, Server, Shape},
    routes,
};

const METADATA_NODE_DESCRIPTION: &str = "The control plane. All nodes serve reads from their applied \
    state. Only the controller accepts writes, registrations and heartbeats: other nodes respond with 503 \
    and name it in `X-Controller-Leader` and `X-Controller-Url`, or with 307 if you set `?redirect=true`. \
    The response to a write is sent after a majority has committed it and the controller has applied it. \
    Set `Idempotency-Key: <uuid>` to repeat a write safely. The RPCs between nodes are not part of this API.";

const METADATA_NODE_TAGS: [(&str, &str); 8] = [
    ("cluster", "Controller, full metadata, history"),
    ("topics", "Topics and their partitions"),
    ("brokers", "Registration, heartbeats, and requests from brokers to the controller"),
    ("groups", "Settings of consumer groups; brokers serve everything else about groups"),
    ("access", "ACLs, users and quotas"),
    ("key-value store", "Settings, counters, locks and leader election; brokers forward these requests"),
    ("raft", "The Raft quorum"),
    ("health", "Probes and metrics"),
];

const BROKER_DESCRIPTION: &str = "The REST API of a broker. Errors are `application/problem+json` with a \
    stable `code`. The broker also serves the key-value store, which the document of the metadata nodes \
    describes, and a schema registry with Confluent's API.";

/// Returns the document that a process serves at `GET /openapi.json`.
pub fn document(role: ProcessRole) -> Value {
    match role {
        ProcessRole::MetadataNode => {
            let servers = [Server::MetadataNode, Server::Both];
            describe("DistributedMQ metadata node", METADATA_NODE_DESCRIPTION, &METADATA_NODE_TAGS, &servers)
        }
        ProcessRole::Broker => describe("DistributedMQ broker", BROKER_DESCRIPTION, &[], &[Server::Broker]),
    }
}

fn describe(title: &str, description: &str, tags: &[(&str, &str)], servers: &[Server]) -> Value {
    let mut schemas = Schemas::new();
    let mut paths = BTreeMap::<&str, Map<String, Value>>::new();
    for route in routes::all().filter(|route| servers.contains(&route.server)) {
        let methods = paths.entry(route.path).or_default();
        methods.insert(route.method.to_ascii_lowercase(), operation(route, &mut schemas));
    }
    let license = json!({"name": env!("CARGO_PKG_LICENSE"), "identifier": env!("CARGO_PKG_LICENSE")});
    let version = env!("CARGO_PKG_VERSION");
    let tags: Value = tags.iter().map(|(name, text)| json!({"name": name, "description": text})).collect();
    without_empty_fields(json!({
        "openapi": "3.1.0",
        "info": {"title": title, "description": description, "license": license, "version": version},
        "paths": paths,
        "components": {"schemas": schemas},
        "tags": tags,
    }))
}

/// The place of the schema in a JSON response (RFC 6901).
const JSON_SCHEMA: &str = "/content/application~1json/schema";

/// Describes any route as an OpenAPI operation, and adds the schemas that it refers to.
pub fn operation(route: &Route, schemas: &mut Schemas) -> Value {
    let lines: Vec<&str> =
        route.doc_lines.iter().map(|line| line.strip_prefix(' ').unwrap_or(line)).collect();
    let text = lines.join("\n");
    let (summary, description) = text.split_once("\n\n").unwrap_or((&text, ""));
    let params: Value = route.params.iter().flat_map(|param| parameters(*param, schemas)).collect();
    let is_required = route.body.iter().any(|(_, shape)| !matches!(shape, Shape::Optional(_)));
    let body = json!({"content": content(route.body, schemas), "required": is_required.then_some(true)});
    let mut responses = Map::new();
    for listed in route.responses.iter().chain(route.problems.iter().copied().flatten()) {
        let mut described = response(listed, schemas);
        // A success can have several forms, but OpenAPI has one entry for each status.
        let earlier = responses.get(&listed.status.to_string()).filter(|_| listed.status < 300);
        let forms = (earlier.and_then(|it| it.pointer(JSON_SCHEMA)), described.pointer_mut(JSON_SCHEMA));
        if let (Some(earlier), Some(schema)) = forms {
            *schema = json!({"oneOf": [earlier, schema]});
        }
        responses.insert(listed.status.to_string(), described);
    }
    without_empty_fields(json!({
        "tags": route.operation.map(|(tag, _)| [tag]),
        "operationId": route.operation.map(|(_, id)| id),
        "summary": summary,
        "description": description,
        "parameters": params,
        "requestBody": without_empty_fields(body),
        "responses": responses,
    }))
}

fn parameters(param: Param, schemas: &mut Schemas) -> Vec<Value> {
    let (place, name, shape, description) = match param {
        Param::Path(name, shape, description) => ("path", name, shape, description),
        Param::Tail(name, description) => ("path", name, Shape::Text, description),
        Param::Query(name, shape, description) => ("query", name, shape, description),
        Param::Header(name, description) => ("header", name, Shape::Optional(&Shape::Text), description),
        Param::Derived(fields) => return fields().iter().map(|field| json!(field)).collect(),
    };
    vec![without_empty_fields(json!({
        "name": name,
        "in": place,
        "description": description,
        "required": place == "path",
        "schema": shape.schema(schemas),
    }))]
}

fn response(response: &Response, schemas: &mut Schemas) -> Value {
    let header =
        |(name, text): (&str, &str)| json!({name: {"schema": {"type": "string"}, "description": text}});
    without_empty_fields(json!({
        "description": response.description,
        "headers": response.header.map(header),
        "content": content(response.body.as_slice(), schemas),
    }))
}

fn content(forms: &[(&str, Shape)], schemas: &mut Schemas) -> Map<String, Value> {
    let mut content = Map::new();
    for (media_type, shape) in forms {
        let form = without_empty_fields(json!({"schema": shape.schema(schemas)}));
        content.insert((*media_type).to_owned(), form);
    }
    content
}

fn without_empty_fields(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| match value {
            Value::Null => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            Value::Object(fields) => !fields.is_empty(),
            Value::Bool(_) | Value::Number(_) => true,
        });
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::PRODUCE;

    #[test]
    fn both_responses_to_a_write_of_records_are_described() {
        let described = operation(&PRODUCE, &mut Schemas::new());
        let forms = &described["responses"]["200"].pointer(JSON_SCHEMA).unwrap()["oneOf"];
        assert_eq!(forms[0]["items"]["$ref"], "#/components/schemas/RecordOutcome");
        assert_eq!(forms[1]["$ref"], "#/components/schemas/BulkProduceResponse");
    }
}
