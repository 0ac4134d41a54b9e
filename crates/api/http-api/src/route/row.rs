//! [`Route`]: all that servers, clients, documents and tests know about one request.

use std::fmt::{self, Display, Write as _};

use utoipa::ToSchema;

use super::{
    cost::Cost,
    messages::{JSON, Param, Response, Shape},
};
use crate::{health::ProcessRole, rights::Right};

/// The part of the system that serves a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Server {
    /// The public API of metadata nodes.
    MetadataNode,
    /// The RPCs between metadata nodes.
    Raft,
    /// The API of brokers.
    Broker,
    /// The schema registry of brokers.
    Registry,
    /// Metadata nodes and brokers. The document of the metadata nodes describes the route.
    Both,
    /// The web console.
    Console,
}

impl Server {
    /// Whether a process with this role serves the route.
    pub fn includes(self, role: ProcessRole) -> bool {
        match self {
            Self::MetadataNode | Self::Raft => role == ProcessRole::MetadataNode,
            Self::Broker | Self::Registry => role == ProcessRole::Broker,
            Self::Both => true,
            Self::Console => false,
        }
    }
}

/// How the request of a user reaches the audit log. Refusals are always recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audit {
    /// It changes nothing, and gets no entry.
    Read,
    /// The server records the method, the path and the notes of the handler.
    Request,
    /// The history of the metadata records the change.
    History,
    /// The handler writes the entries, because one request can need several.
    Handler,
    /// Producers, consumers, workers, backups or nodes send it too often for an entry.
    Traffic,
}

/// One method at one path. Declare it in a [`route_table!`](crate::route_table).
#[derive(Debug, Clone, Copy)]
pub struct Route {
    /// Set by the table that contains the row.
    pub server: Server,
    /// In upper case. A `GET` route also serves `HEAD`.
    pub method: &'static str,
    /// A template with `{name}` placeholders.
    pub path: &'static str,
    /// The permission. It applies to the first parameter of the path.
    pub right: Right,
    /// The limits that the server applies.
    pub cost: Cost,
    /// Whether the server records the request.
    pub audit: Audit,
    pub(crate) doc_lines: &'static [&'static str],
    /// The tag and the id in the OpenAPI document.
    pub(crate) operation: Option<(&'static str, &'static str)>,
    pub(crate) params: &'static [Param],
    /// The form of the body for each media type.
    pub(crate) body: &'static [(&'static str, Shape)],
    pub(crate) responses: &'static [Response],
    pub(crate) problems: &'static [&'static [Response]],
}

impl Route {
    /// Creates a `GET` route.
    pub const fn get(path: &'static str, right: Right, cost: Cost, audit: Audit) -> Self {
        Self {
            server: Server::Both,
            method: "GET",
            path,
            right,
            cost,
            audit,
            doc_lines: &[],
            operation: None,
            params: &[],
            body: &[],
            responses: &[],
            problems: &[],
        }
    }

    /// Creates a `POST` route.
    pub const fn post(path: &'static str, right: Right, cost: Cost, audit: Audit) -> Self {
        Self { method: "POST", ..Self::get(path, right, cost, audit) }
    }

    /// Creates a `PUT` route.
    pub const fn put(path: &'static str, right: Right, cost: Cost, audit: Audit) -> Self {
        Self { method: "PUT", ..Self::get(path, right, cost, audit) }
    }

    /// Creates a `PATCH` route.
    pub const fn patch(path: &'static str, right: Right, cost: Cost, audit: Audit) -> Self {
        Self { method: "PATCH", ..Self::get(path, right, cost, audit) }
    }

    /// Creates a `DELETE` route.
    pub const fn delete(path: &'static str, right: Right, cost: Cost, audit: Audit) -> Self {
        Self { method: "DELETE", ..Self::get(path, right, cost, audit) }
    }

    /// Sets the tag and the id in the OpenAPI document.
    #[must_use]
    pub const fn operation(self, tag: &'static str, id: &'static str) -> Self {
        Self { operation: Some((tag, id)), ..self }
    }

    /// Sets the parameters in the path, the query and the headers.
    #[must_use]
    pub const fn params(self, params: &'static [Param]) -> Self {
        Self { params, ..self }
    }

    /// Sets the form of the body for each media type.
    #[must_use]
    pub const fn body(self, body: &'static [(&'static str, Shape)]) -> Self {
        Self { body, ..self }
    }

    /// Sets the type of a JSON body.
    #[must_use]
    pub const fn json<T: ToSchema>(self) -> Self {
        self.body(const { &[(JSON, Shape::of::<T>())] })
    }

    /// Sets the type of a JSON body that can be omitted.
    #[must_use]
    pub const fn optional_json<T: ToSchema>(self) -> Self {
        self.body(const { &[(JSON, Shape::Optional(const { &Shape::of::<T>() }))] })
    }

    /// Sets the responses. The document shows the last one of each status.
    #[must_use]
    pub const fn responses(self, responses: &'static [Response]) -> Self {
        Self { responses, ..self }
    }

    /// Adds the problems that the route has in common with others.
    #[must_use]
    pub const fn fails_with(self, problems: &'static [&'static [Response]]) -> Self {
        Self { problems, ..self }
    }

    /// Adds the facts that only [`route_table!`](crate::route_table) knows.
    #[must_use]
    pub const fn declared(self, server: Server, doc_lines: &'static [&'static str]) -> Self {
        Self { server, doc_lines, ..self }
    }

    /// Returns the path with percent-encoded `values` in its placeholders.
    ///
    /// # Panics
    /// The number of values differs from the number of placeholders.
    pub fn path_with(&self, values: &[&(dyn Display + Sync)]) -> String {
        let mut literals = self.path.split(['{', '}']).step_by(2);
        let mut path = literals.next().unwrap_or_default().to_owned();
        assert_eq!(values.len(), literals.clone().count(), "the parameters of {self}");
        for (value, literal) in values.iter().zip(literals) {
            let value = segment(&value.to_string());
            let keeps_slashes = literal.is_empty() && self.before_tail().is_some();
            path += &if keeps_slashes { value.replace("%2F", "/") } else { value };
            path += literal;
        }
        path
    }

    /// Returns the path before a [`Param::Tail`], if the route has one.
    pub fn before_tail(&self) -> Option<&'static str> {
        let has_tail = self.params.iter().any(|param| matches!(param, Param::Tail(..)));
        has_tail.then(|| self.path.rsplit_once('{'))?.map(|(prefix, _)| prefix)
    }

    /// Whether a request belongs to this route. The segments of `path` are percent-encoded.
    pub fn matches(&self, method: &str, path: &str) -> bool {
        if self.method != if method == "HEAD" { "GET" } else { method } {
            return false;
        }
        if let Some(prefix) = self.before_tail() {
            let is_valid =
                |tail: &str| !tail.is_empty() && !tail.split('/').any(|it| matches!(it, "." | ".."));
            return path.strip_prefix(prefix).is_some_and(is_valid);
        }
        let mut segments = path.split('/');
        let starts_alike = self.path.split('/').all(|expected| {
            let fits =
                |it: &str| it == expected || (expected.starts_with('{') && !matches!(it, "" | "." | ".."));
            segments.next().is_some_and(fits)
        });
        starts_alike && segments.next().is_none()
    }
}

/// Routes are equal if a client cannot tell their requests apart.
impl PartialEq for Route {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.path == other.path && self.method == other.method
    }
}

impl Eq for Route {}

impl Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

/// Percent-encodes a path segment, except for the unreserved characters of RFC 3986.
pub(crate) fn segment(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-' | b'~') {
            out.push(char::from(byte));
        } else {
            // Writing to a String cannot fail.
            let _ = write!(out, "%{byte:02X}");
        }
    }
    out
}
