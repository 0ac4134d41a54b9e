//! [`RouteTable`]: one table for both the router and the OpenAPI document, so they always match.
//!
//! The document is built at its first request. Most processes never receive one, so they do not
//! spend time or memory on it.

use std::sync::{Arc, LazyLock};

use axum::{
    Router,
    body::Bytes,
    handler::Handler,
    http::header,
    routing::{MethodFilter, MethodRouter, get},
};
use http_api::paths;
use utoipa::{
    __dev::{SchemaReferences, Tags},
    openapi::{HttpMethod, OpenApi, RefOr, path::Operation, schema::Schema},
};

use crate::blocking;

/// Creates the [`Resource`](crate::http::Resource) for the handlers of one path, as in
/// `routes!(topics::create, topics::list)`.
///
/// Each handler needs the attribute `utoipa::path`, which generates the type `__path_<handler>`.
#[macro_export]
macro_rules! routes {
    ($($module:ident :: $handler:ident),+) => {
        $crate::http::paste! {
            $crate::http::Resource::default()
                $(.with::<$module::[<__path_ $handler>], _, _>($module::$handler))+
        }
    };
}

type Schemas = Vec<(String, RefOr<Schema>)>;

/// The functions that describe one operation.
struct Description {
    path: fn() -> String,
    methods: fn() -> Vec<HttpMethod>,
    tags: fn() -> Vec<&'static str>,
    operation: fn() -> Operation,
    schemas: fn(&mut Schemas),
}

/// The operations of one path, for a router with the state `S`.
pub struct Resource<S> {
    path: String,
    handlers: MethodRouter<S>,
    descriptions: Vec<Description>,
}

impl<S: Clone + Send + Sync + 'static> Default for Resource<S> {
    fn default() -> Self {
        Self { path: String::new(), handlers: MethodRouter::new(), descriptions: Vec::new() }
    }
}

impl<S: Clone + Send + Sync + 'static> Resource<S> {
    /// Adds the handler that `P` describes. Use [`routes!`](crate::routes) instead.
    #[must_use]
    pub fn with<P, H, T>(self, handler: H) -> Self
    where
        P: utoipa::Path + Tags<'static> + SchemaReferences,
        H: Handler<T, S>,
        T: 'static,
    {
        let description = Description {
            path: P::path,
            methods: P::methods,
            tags: P::tags,
            operation: P::operation,
            schemas: P::schemas,
        };
        let handlers = MethodRouter::new().on(description.filter(), handler);
        self.with_described(description, handlers)
    }

    /// Kept separate from [`Self::with`], so that it is compiled once rather than per handler.
    #[inline(never)]
    fn with_described(mut self, description: Description, handlers: MethodRouter<S>) -> Self {
        let path = (description.path)();
        assert!(self.path.is_empty() || self.path == path, "{path} is listed with {}", self.path);
        self.descriptions.push(description);
        Self { path, handlers: self.handlers.merge(handlers), descriptions: self.descriptions }
    }

    /// The template of the path.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Lets the router match `pattern` instead of the path in the document.
    #[must_use]
    pub fn matching(self, pattern: &str) -> Self {
        Self { path: pattern.to_owned(), ..self }
    }

    /// Changes the handlers, for example to add a layer.
    #[must_use]
    pub fn map_handlers(self, change: impl FnOnce(MethodRouter<S>) -> MethodRouter<S>) -> Self {
        Self { path: self.path, handlers: change(self.handlers), descriptions: self.descriptions }
    }
}

impl Description {
    fn filter(&self) -> MethodFilter {
        let filters = (self.methods)().into_iter().map(|method| match method {
            HttpMethod::Get => MethodFilter::GET,
            HttpMethod::Post => MethodFilter::POST,
            HttpMethod::Put => MethodFilter::PUT,
            HttpMethod::Delete => MethodFilter::DELETE,
            HttpMethod::Options => MethodFilter::OPTIONS,
            HttpMethod::Head => MethodFilter::HEAD,
            HttpMethod::Patch => MethodFilter::PATCH,
            HttpMethod::Trace => MethodFilter::TRACE,
        });
        filters.reduce(MethodFilter::or).expect("`utoipa::path` requires a method")
    }
}

/// The routes of a server with their descriptions.
pub struct RouteTable<S> {
    router: Router<S>,
    descriptions: Vec<Description>,
}

impl<S: Clone + Send + Sync + 'static> Default for RouteTable<S> {
    fn default() -> Self {
        Self { router: Router::new(), descriptions: Vec::new() }
    }
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    /// Serves and describes the operations of a path.
    #[must_use]
    pub fn routes(mut self, resource: Resource<S>) -> Self {
        self.descriptions.extend(resource.descriptions);
        Self { router: self.router.route(&resource.path, resource.handlers), descriptions: self.descriptions }
    }

    /// Describes the operations of a path that is served elsewhere.
    #[must_use]
    pub fn describe(mut self, resource: Resource<S>) -> Self {
        self.descriptions.extend(resource.descriptions);
        self
    }

    /// Adds the routes of another table.
    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.descriptions.extend(other.descriptions);
        Self { router: self.router.merge(other.router), descriptions: self.descriptions }
    }

    /// Changes the routes that were added so far, for example to add a layer.
    #[must_use]
    pub fn map_router(self, change: impl FnOnce(Router<S>) -> Router<S>) -> Self {
        Self { router: change(self.router), descriptions: self.descriptions }
    }

    /// Returns `base` with the descriptions of all operations.
    pub fn document(&self, base: OpenApi) -> OpenApi {
        document(base, &self.descriptions)
    }

    /// Returns the router. It also serves the document, which starts with the result of `base`.
    pub fn into_router(self, base: fn() -> OpenApi) -> Router<S> {
        let Self { router, descriptions } = self;
        let json = Arc::new(LazyLock::new(move || {
            let json = document(base(), &descriptions).to_json();
            Bytes::from(json.expect("the document can be serialized as JSON"))
        }));
        let handler = move || async move {
            let json = blocking::run(move || Bytes::clone(&json)).await;
            ([(header::CONTENT_TYPE, "application/json")], json)
        };
        router.route(paths::OPENAPI, get(handler))
    }
}

fn document(mut base: OpenApi, descriptions: &[Description]) -> OpenApi {
    for description in descriptions {
        let mut operation = (description.operation)();
        for tag in (description.tags)() {
            operation.tags.get_or_insert_default().push(tag.to_owned());
        }
        base.paths.add_path_operation((description.path)(), (description.methods)(), operation);
        let mut schemas = Schemas::new();
        (description.schemas)(&mut schemas);
        base.components.get_or_insert_default().schemas.extend(schemas);
    }
    base
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::{body::Body, http::Request};
    use http_api::Livez;
    use http_body_util::BodyExt as _;
    use serde_json::Value;
    use tower::ServiceExt as _;

    use super::*;

    static DOCUMENTS: AtomicUsize = AtomicUsize::new(0);

    fn base() -> OpenApi {
        DOCUMENTS.fetch_add(1, Ordering::Relaxed);
        utoipa::openapi::OpenApiBuilder::new().build()
    }

    /// Read the thing
    #[utoipa::path(get, path = "/thing", tag = "things", responses((status = 200, body = Livez)))]
    async fn read() -> &'static str {
        "read"
    }

    /// Write the thing
    #[utoipa::path(put, path = "/thing", tag = "things", responses((status = 200, description = "Done")))]
    async fn write() -> &'static str {
        "written"
    }

    async fn send(router: &Router, method: &str, path: &str) -> Bytes {
        let request = Request::builder().method(method).uri(path).body(Body::empty()).unwrap();
        let response = router.clone().oneshot(request).await.unwrap();
        response.into_body().collect().await.unwrap().to_bytes()
    }

    #[tokio::test]
    async fn the_document_is_built_once_at_its_first_request() {
        let table = RouteTable::<()>::default().routes(crate::routes!(self::read, self::write));
        let router = table.into_router(base);
        assert_eq!(send(&router, "GET", "/thing").await, "read");
        assert_eq!(send(&router, "PUT", "/thing").await, "written");
        assert_eq!(DOCUMENTS.load(Ordering::Relaxed), 0);

        let json = send(&router, "GET", paths::OPENAPI).await;
        assert_eq!(send(&router, "GET", paths::OPENAPI).await, json);
        assert_eq!(DOCUMENTS.load(Ordering::Relaxed), 1);
        let document: Value = serde_json::from_slice(&json).unwrap();
        assert_eq!(document["paths"]["/thing"]["get"]["summary"], "Read the thing");
        assert_eq!(document["paths"]["/thing"]["put"]["tags"][0], "things");
        assert!(document["components"]["schemas"]["Livez"].is_object(), "{document}");
    }
}
