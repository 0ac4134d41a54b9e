//! [`Endpoint`]: a handler together with its row in the table of routes.
//!
//! Each request carries its row, from which the layers read the permission, the limits and the
//! audit rule.

use std::convert::Infallible;

use axum::{
    Extension, Router,
    extract::Request,
    handler::Handler,
    http::{Extensions, Method},
    response::IntoResponse,
    routing::{self, MethodFilter, MethodRouter},
};
use http_api::route::{Cost, Route};
use tower::{Layer, Service};

/// The handler of a route. It needs a state of type `S`.
pub struct Endpoint<S> {
    route: &'static Route,
    handler: MethodRouter<S>,
}

/// Attaches a handler to a route.
pub fn endpoint<S: Clone + Send + Sync + 'static, T: 'static>(
    route: &'static Route,
    handler: impl Handler<T, S>,
) -> Endpoint<S> {
    Endpoint { route, handler: routing::on(method_filter(route), handler) }
}

fn method_filter(route: &Route) -> MethodFilter {
    let filter = route.method.parse::<Method>().ok().and_then(|method| method.try_into().ok());
    filter.expect("routes have standard methods")
}

impl<S: Clone + Send + Sync + 'static> Endpoint<S> {
    pub fn route(&self) -> &'static Route {
        self.route
    }

    /// Wraps the handler. The layers of [`router`] run first.
    #[must_use]
    pub fn layer<L>(self, layer: L) -> Self
    where
        L: Layer<routing::Route> + Clone + Send + Sync + 'static,
        L::Service: Service<Request, Error = Infallible> + Clone + Send + Sync + 'static,
        <L::Service as Service<Request>>::Response: IntoResponse + 'static,
        <L::Service as Service<Request>>::Future: Send + 'static,
    {
        Self { route: self.route, handler: self.handler.route_layer(layer) }
    }

    /// Provides the state, so that the endpoint fits into any router.
    pub fn with_state<Other>(self, state: S) -> Endpoint<Other> {
        Endpoint { route: self.route, handler: self.handler.with_state(state) }
    }
}

/// Creates a router. `layers` wrap each endpoint, but not unknown paths and methods. Pass several
/// layers as a tuple, which allocates less for each request than separate ones.
pub fn router<S, L>(endpoints: Vec<Endpoint<S>>, layers: L) -> Router<S>
where
    S: Clone + Send + Sync + 'static,
    L: Layer<routing::Route> + Clone + Send + Sync + 'static,
    L::Service: Service<Request, Error = Infallible> + Clone + Send + Sync + 'static,
    <L::Service as Service<Request>>::Response: IntoResponse + 'static,
    <L::Service as Service<Request>>::Future: Send + 'static,
{
    endpoints.into_iter().fold(Router::new(), |router, Endpoint { route, handler }| {
        let opening = if route.before_tail().is_some() { "{*" } else { "{" };
        let handler = handler.route_layer((Extension(route), layers.clone()));
        router.route(&route.path.replace('{', opening), handler)
    })
}

/// Checks at the start of a server that it serves exactly its part of the table.
///
/// # Panics
/// A row has no handler, or a handler belongs to another server.
pub fn assert_complete<S>(rows: impl IntoIterator<Item = &'static Route>, endpoints: &[Endpoint<S>]) {
    let mut surplus: Vec<&Route> = endpoints.iter().map(|endpoint| endpoint.route).collect();
    for row in rows {
        assert!(surplus.contains(&row), "`{row}` has no handler; add an `endpoint` to the router");
        surplus.retain(|route| *route != row);
    }
    assert!(surplus.is_empty(), "these routes belong to another server: {surplus:?}");
}

/// Returns the row of a request that has passed a [`router`].
#[inline]
pub fn route_of(request: &Extensions) -> Option<&'static Route> {
    request.get().copied()
}

/// Returns the size of the largest body that the route of a request accepts.
#[inline]
pub fn body_bytes_max(request: &Extensions) -> usize {
    route_of(request).map_or(Cost::BOUNDED, |route| route.cost).body_bytes_max
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use http_api::routes::{GET_KEY, PUT_KEY, RENEW_SESSION};
    use serde_json::Value;

    use super::*;
    use crate::json::JsonBody;

    #[tokio::test]
    async fn the_row_decides_the_method_the_path_and_the_largest_body() {
        let parse = async |_: JsonBody<Value>| ();
        let mut router: Router = router(vec![endpoint(&PUT_KEY, parse), endpoint(&RENEW_SESSION, parse)], ());
        let body = " ".repeat(RENEW_SESSION.cost.body_bytes_max) + "{}";
        let cases = [("PUT", "keys/a/b", 200), ("POST", "keys/a", 405), ("POST", "sessions/1", 413)];
        for (method, path, status) in cases {
            let request = Request::builder().method(method).uri(format!("/api/v1/kv/{path}"));
            let response = router.call(request.body(Body::from(body.clone())).unwrap()).await.unwrap();
            assert_eq!(response.status(), status, "{method} {path}");
        }
    }

    #[test]
    #[should_panic(expected = "`PUT /api/v1/kv/keys/{key}` has no handler")]
    fn a_server_does_not_start_if_a_row_lacks_its_handler() {
        assert_complete::<()>([&GET_KEY, &PUT_KEY], &[endpoint(&GET_KEY, async || ())]);
    }
}
