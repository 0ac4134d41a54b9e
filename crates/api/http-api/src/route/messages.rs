//! The parameters, bodies and responses of routes. The OpenAPI documents show them, and tests
//! derive their largest requests from them.

use serde_json::{Map, Value, json};
use utoipa::{
    IntoParams, PartialSchema as _, ToSchema,
    openapi::{RefOr, path::Parameter, schema::Schema},
};

use crate::{headers::PROBLEM_JSON, problem::Problem};

/// The media type of most bodies.
pub const JSON: &str = "application/json";
/// The media type of a body with one JSON value in each line.
pub const JSON_LINES: &str = "application/x-ndjson";
/// The media type of arbitrary data.
pub const BYTES: &str = "application/octet-stream";
/// The media type of server-sent events.
pub const EVENTS: &str = "text/event-stream";

/// JSON Schemas by name: the targets of the references `#/components/schemas/NAME`.
pub type Schemas = Map<String, Value>;

/// The form of a value.
#[derive(Debug, Clone, Copy)]
pub enum Shape {
    /// Any JSON value.
    Any,
    /// A string.
    Text,
    /// `true` or `false`.
    Flag,
    /// A signed number of 32 bits.
    Int32,
    /// A signed number of 64 bits.
    Int64,
    /// Arbitrary data.
    Bytes,
    /// An object with any keys, whose values are strings.
    TextMap,
    /// An array.
    List(&'static Shape),
    /// A value or `null`.
    Optional(&'static Shape),
    /// An object with these fields. It is for types without a derived schema.
    Object(&'static [(&'static str, Shape)]),
    /// See [`Shape::of`].
    Derived(fn(&mut Schemas) -> Value),
}

impl Shape {
    /// Returns the shape of a struct or an enum.
    pub const fn of<T: ToSchema>() -> Self {
        Self::Derived(|schemas| reference(&T::name(), T::schema, T::schemas, schemas))
    }

    /// Returns the JSON Schema, and adds those that it refers to.
    pub(crate) fn schema(self, schemas: &mut Schemas) -> Value {
        let text = json!({"type": "string"});
        match self {
            Self::Any => json!({}),
            Self::Text => text,
            Self::Flag => json!({"type": "boolean"}),
            Self::Int32 => json!({"type": "integer", "format": "int32"}),
            Self::Int64 => json!({"type": "integer", "format": "int64"}),
            Self::Bytes => json!({"type": "array", "items": u8::schema()}),
            Self::TextMap => json!({"type": "object", "additionalProperties": text, "propertyNames": text}),
            Self::List(item) => json!({"type": "array", "items": item.schema(schemas)}),
            Self::Optional(Self::Text) => json!({"type": ["string", "null"]}),
            Self::Optional(value) => json!({"oneOf": [value.schema(schemas), {"type": "null"}]}),
            Self::Object(fields) => {
                let mut properties = Map::new();
                properties.extend(fields.iter().map(|(name, it)| ((*name).to_owned(), it.schema(schemas))));
                json!({"type": "object", "properties": properties})
            }
            Self::Derived(describe) => describe(schemas),
        }
    }
}

type NamedSchemas = Vec<(String, RefOr<Schema>)>;

/// Not generic, so that it is compiled once rather than for each type.
#[inline(never)]
fn reference(
    name: &str,
    schema: fn() -> RefOr<Schema>,
    add_parts: fn(&mut NamedSchemas),
    schemas: &mut Schemas,
) -> Value {
    let mut found = vec![(name.to_owned(), schema())];
    add_parts(&mut found);
    schemas.extend(found.into_iter().map(|(name, schema)| (name, json!(schema))));
    json!({"$ref": format!("#/components/schemas/{name}")})
}

/// A parameter, with its name first and its description last.
#[derive(Debug, Clone, Copy)]
pub enum Param {
    /// One segment of the path.
    Path(&'static str, Shape, &'static str),
    /// The rest of a path without other parameters. It can contain slashes.
    Tail(&'static str, &'static str),
    /// An optional parameter of the query.
    Query(&'static str, Shape, &'static str),
    /// An optional header.
    Header(&'static str, &'static str),
    /// See [`Param::of`].
    Derived(fn() -> Vec<Parameter>),
}

impl Param {
    /// Returns the query parameters that are the fields of a struct.
    pub const fn of<T: IntoParams>() -> Self {
        Self::Derived(|| T::into_params(|| None))
    }
}

/// A response of a route.
#[derive(Debug, Clone, Copy)]
pub struct Response {
    pub(crate) status: u16,
    pub(crate) description: &'static str,
    /// The media type and the form of the body.
    pub(crate) body: Option<(&'static str, Shape)>,
    /// The name and the description of a header.
    pub(crate) header: Option<(&'static str, &'static str)>,
}

impl Response {
    /// Creates a response with any body.
    pub const fn new(status: u16, media_type: &'static str, shape: Shape) -> Self {
        Self { body: Some((media_type, shape)), ..Self::empty(status, "") }
    }

    /// Creates a response whose body is absent or not described.
    pub const fn empty(status: u16, description: &'static str) -> Self {
        Self { status, description, body: None, header: None }
    }

    /// Creates a response with a `T`.
    pub const fn json<T: ToSchema>(status: u16) -> Self {
        Self::new(status, JSON, Shape::of::<T>())
    }

    /// Creates a response with an array of `T`.
    pub const fn list<T: ToSchema>(status: u16) -> Self {
        Self::new(status, JSON, Shape::List(const { &Shape::of::<T>() }))
    }

    /// Creates a response with a [`Problem`].
    pub const fn problem(status: u16, description: &'static str) -> Self {
        Self::new(status, PROBLEM_JSON, Shape::of::<Problem>()).about(description)
    }

    /// Sets the description.
    #[must_use]
    pub const fn about(self, description: &'static str) -> Self {
        Self { description, ..self }
    }

    /// Describes a header.
    #[must_use]
    pub const fn header(self, name: &'static str, description: &'static str) -> Self {
        Self { header: Some((name, description)), ..self }
    }
}

/// Returns a problem of many routes. The document contains its schema instead of a reference.
const fn common(status: u16, description: &'static str) -> Response {
    Response::new(status, PROBLEM_JSON, Shape::Derived(|_| json!(Problem::schema()))).about(description)
}

/// Problems that any read at a metadata node can return.
pub(crate) const READ_PROBLEMS: &[Response] = &[
    common(400, "A parameter is invalid"),
    common(503, "No quorum confirmed a linearizable read, or this node has just started"),
];

/// Problems that any write at a metadata node can return.
pub(crate) const WRITE_PROBLEMS: &[Response] = &[
    common(307, "With `?redirect=true`: `Location` is the URL of the same request at the controller"),
    common(400, "A parameter, a header or the body is invalid"),
    common(413, "The body is too large"),
    common(415, "The `Content-Type` of the body is not JSON"),
    common(422, "The idempotency key was used for another request, or the cluster would exceed a limit"),
    common(
        503,
        "This node is not the controller; `X-Controller-Leader` and `X-Controller-Url` name it, if \
         it\nis known",
    ),
    common(504, "It is unknown whether the write takes effect; repeat it with the same `Idempotency-Key`"),
];

/// Problems that key-value writes can return in addition to [`READ_PROBLEMS`].
pub(crate) const KV_WRITE_PROBLEMS: &[Response] = &[
    common(404, "The session does not exist, or has ended"),
    common(409, "The key has a different revision or value, or is not an integer"),
    common(410, "An earlier attempt of the batch took effect, but its results have been dropped"),
    common(413, "The value or the body is too large"),
    common(415, "The `Content-Type` of the body is not JSON"),
    common(422, "The idempotency key was used for another request, or a limit would be exceeded"),
    common(504, "It is unknown whether the write takes effect; repeat it with the same `Idempotency-Key`"),
    common(507, "The store is full; deletions are still possible"),
];
