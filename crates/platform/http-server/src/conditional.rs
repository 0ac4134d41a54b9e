//! [`only_if`]: middleware that costs almost nothing for the requests that it does not concern.
//!
//! For each request, a middleware function of axum clones all inner layers and allocates its
//! future. Most limits concern few requests, but would slow down all of them.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use axum::extract::Request;
use futures_util::future::Either;
use tower::{Layer, Service};

type Condition = Arc<dyn Fn(&Request) -> bool + Send + Sync>;

/// Applies `layer` only to requests that meet `condition`. The services must always be ready, as
/// those of axum are.
pub fn only_if<L>(
    condition: impl Fn(&Request) -> bool + Send + Sync + 'static,
    layer: L,
) -> ConditionalLayer<L> {
    ConditionalLayer { condition: Arc::new(condition), layer }
}

/// The layer that [`only_if`] returns.
#[derive(Clone)]
pub struct ConditionalLayer<L> {
    condition: Condition,
    layer: L,
}

impl<S: Clone, L: Layer<S>> Layer<S> for ConditionalLayer<L> {
    type Service = ConditionalService<L::Service, S>;

    fn layer(&self, inner: S) -> Self::Service {
        ConditionalService(Arc::new((Arc::clone(&self.condition), self.layer.layer(inner.clone()), inner)))
    }
}

/// A service with and without a layer. A clone copies neither.
#[derive(Clone)]
pub struct ConditionalService<Layered, Plain>(Arc<(Condition, Layered, Plain)>);

impl<Layered, Plain> Service<Request> for ConditionalService<Layered, Plain>
where
    Plain: Service<Request> + Clone,
    Layered: Service<Request, Response = Plain::Response, Error = Plain::Error> + Clone,
{
    type Response = Plain::Response;
    type Error = Plain::Error;
    type Future = Either<Layered::Future, Plain::Future>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let (condition, layered, plain) = &*self.0;
        if condition(&request) {
            Either::Left(layered.clone().call(request))
        } else {
            Either::Right(plain.clone().call(request))
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::{
        Router,
        body::Body,
        http::StatusCode,
        middleware::{Next, from_fn},
    };

    use super::*;

    #[tokio::test]
    async fn only_matching_requests_pass_through_the_layer() {
        let refuse = from_fn(async |_: Request, _: Next| StatusCode::TOO_MANY_REQUESTS);
        let layer = only_if(|request| request.uri().path() == "/limited", refuse);
        let mut router: Router = Router::new().fallback(async || StatusCode::OK).layer(layer);
        for (path, status) in [("/limited", StatusCode::TOO_MANY_REQUESTS), ("/other", StatusCode::OK)] {
            let request = Request::get(path).body(Body::empty()).unwrap();
            assert_eq!(router.call(request).await.unwrap().status(), status, "{path}");
        }
    }
}
