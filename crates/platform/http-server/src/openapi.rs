//! [`RouteTable`]: routes, and their description at `GET /openapi.json`.
//!
//! The document is built for its first request. Most processes never serve it, and its code is not
//! optimized, so it would delay their start.

use std::sync::{Arc, LazyLock};

use axum::{
    Router,
    body::Bytes,
    handler::Handler,
    http::header,
    routing::{MethodRouter, get},
};
use http_api::paths;
use runtime::blocking;
use utoipa::openapi::OpenApi;
use utoipa_axum::{
    PathItemExt as _,
    router::{OpenApiRouter, UtoipaMethodRouter},
};

type Describe<S> = fn() -> UtoipaMethodRouter<S>;

/// Creates a [`Resource`] from handlers whose `#[utoipa::path]` attributes have the same path.
#[macro_export]
macro_rules! resource {
    ($($module:ident::$handler:ident),+) => {{
        let resource = $crate::Resource::new(|| $crate::utoipa_axum::routes!($($module::$handler),+));
        $crate::utoipa_axum::paste! {
            resource$(.with::<$module::[<__path_ $handler>], _>($module::$handler))+
        }
    }};
}

/// The handlers of one path. Create it with [`resource!`].
pub struct Resource<S> {
    /// The pattern for the router.
    pub path: String,
    pub handlers: MethodRouter<S>,
    describe: Describe<S>,
}

impl<S: Clone + Send + Sync + 'static> Resource<S> {
    pub fn new(describe: Describe<S>) -> Self {
        Self { path: String::new(), handlers: MethodRouter::new(), describe }
    }

    /// Adds the handler of the operation `P`.
    #[must_use]
    pub fn with<P: utoipa::Path, T: 'static>(mut self, handler: impl Handler<T, S>) -> Self {
        self.path = P::path();
        for method in P::methods() {
            self.handlers = self.handlers.on(method.to_method_filter(), handler.clone());
        }
        self
    }
}

/// Defines both a router and its OpenAPI document, so that they always match.
pub struct RouteTable<S> {
    router: Router<S>,
    head: fn() -> OpenApi,
    resources: Vec<Describe<S>>,
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    /// Creates an empty table. `head` returns the document without its resources.
    pub fn new(head: fn() -> OpenApi) -> Self {
        Self { router: Router::new(), head, resources: Vec::new() }
    }

    #[must_use]
    pub fn with(mut self, resources: impl IntoIterator<Item = Resource<S>>) -> Self {
        for Resource { path, handlers, describe } in resources {
            self.router = self.router.route(&path, handlers);
            self.resources.push(describe);
        }
        self
    }

    pub fn document(&self) -> OpenApi {
        let head = OpenApiRouter::with_openapi((self.head)());
        self.resources.iter().fold(head, |all, describe| all.routes(describe())).into_openapi()
    }

    /// Returns a router that also serves the document.
    pub fn into_router(mut self) -> Router<S> {
        let router = std::mem::take(&mut self.router);
        let json = Arc::new(LazyLock::new(move || {
            Bytes::from(self.document().to_json().expect("the document can be serialized as JSON"))
        }));
        let serve = || async move {
            let json = blocking::run(move || Bytes::clone(&json)).await;
            ([(header::CONTENT_TYPE, "application/json")], json)
        };
        router.route(paths::OPENAPI, get(serve))
    }
}
