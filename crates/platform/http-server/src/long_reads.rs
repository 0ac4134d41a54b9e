//! [`LongReads`]: builds listings outside of the threads that serve connections.
//!
//! The size of a listing is known only after it is built. The cost of its route therefore decides.

use std::sync::Arc;

use auth::{ClientSession, Permissions};
use axum::{
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use http_api::{
    headers,
    route::{Route, Work},
};
use runtime::budget::{KeyedSemaphore, LongWork, Owner};

use super::endpoint::route_of;

/// The number of reads that one user can have in progress. This limits the memory of unfinished
/// listings. Finished ones count as unsent responses.
const READS_PER_USER: u16 = 16;

/// The reads in progress on one server.
#[derive(Debug)]
pub struct LongReads {
    /// Forwarded requests count separately, because reads on other brokers wait for them.
    places: KeyedSemaphore<(Owner, bool)>,
    threads: LongWork,
}

impl Default for LongReads {
    fn default() -> Self {
        Self { places: KeyedSemaphore::new(READS_PER_USER), threads: LongWork::default() }
    }
}

/// Middleware that gives the reads of each user one thread at a time. It must run after
/// [`authorize`](super::authorize()).
pub async fn limit_reads(State(reads): State<Arc<LongReads>>, request: Request, next: Next) -> Response {
    let Some(owner) = limited_reader(&request) else { return next.run(request).await };
    let is_forwarded = request.headers().contains_key(headers::FORWARDED_BY);
    let _place = reads.places.acquire((owner.clone(), is_forwarded), 1).await;
    reads.threads.thread_of(&owner).run_in_steps(Box::pin(next.run(request))).await
}

/// Whether [`limit_reads`] applies to a request.
pub fn is_long_read(request: &Request) -> bool {
    limited_reader(request).is_some()
}

/// Returns the user of a read that is limited. Nodes must not wait for clients.
fn limited_reader(request: &Request) -> Option<Owner> {
    let extensions = request.extensions();
    let route = route_of(extensions).filter(|route| route.cost.is_listing())?;
    // Without authorization, a broker may have no certificate, and share its address with clients.
    let is_broker = request.headers().contains_key(headers::BROKER_PROOF)
        && extensions.get::<Permissions>().is_some_and(Permissions::is_unlimited);
    let owner = extensions.get::<Arc<ClientSession>>()?.owner();
    is_limited(route, is_broker || owner == Owner::Cluster).then_some(owner)
}

fn is_limited(route: &Route, is_node: bool) -> bool {
    !is_node || route.cost.work == Work::CollectedListing
}

#[cfg(test)]
mod tests {
    use std::{future::pending, sync::Mutex, time::Duration};

    use axum::{Router, body::Body, middleware::from_fn_with_state};
    use common::ListenerName;
    use futures_util::{FutureExt as _, future::BoxFuture};
    use http_api::routes::{LIST_GROUPS, LIST_HOLDS, LIST_TOPICS, LIST_WRITERS, READYZ};
    use tokio::sync::Notify;
    use tower::Service as _;

    use super::*;
    use crate::endpoint::{Endpoint, endpoint, router};

    fn limited(endpoints: Vec<Endpoint<()>>) -> Router {
        router(endpoints, from_fn_with_state(Arc::new(LongReads::default()), limit_reads))
    }

    fn read(router: &Router, host: u8, path: &str) -> BoxFuture<'static, ()> {
        let mut request = Request::get(path).body(Body::empty()).unwrap();
        let session = ClientSession::anonymous(ListenerName::REST, ([10, 0, 0, host], 1).into());
        request.extensions_mut().insert(Arc::new(session));
        router.clone().call(request).map(|response| assert_eq!(response.unwrap().status(), 200)).boxed()
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    #[expect(clippy::disallowed_methods, reason = "the test awaits both tasks")]
    async fn a_listing_computes_on_one_thread_for_each_user() {
        let (finish, may_finish) = std::sync::mpsc::channel();
        let shared = Arc::new((Notify::new(), Mutex::new(may_finish)));
        let compute = async |State(shared): State<Arc<(Notify, Mutex<std::sync::mpsc::Receiver<()>>)>>| {
            shared.0.notify_one();
            shared.1.lock().unwrap().recv_timeout(Duration::from_secs(20)).unwrap();
        };
        let compute = endpoint(&LIST_TOPICS, compute).with_state(Arc::clone(&shared));
        let router = limited(vec![compute, endpoint(&LIST_GROUPS, async || ())]);
        let long = tokio::spawn(read(&router, 1, LIST_TOPICS.path));
        shared.0.notified().await;
        tokio::spawn(read(&router, 2, LIST_GROUPS.path)).await.unwrap();
        let mut of_same_user = read(&router, 1, LIST_GROUPS.path);
        assert!((&mut of_same_user).now_or_never().is_none());
        finish.send(()).unwrap();
        long.await.unwrap();
        of_same_user.await;
    }

    #[tokio::test]
    async fn reads_that_wait_take_only_the_places_of_their_user() {
        let router = limited(vec![
            endpoint(&LIST_TOPICS, pending::<()>),
            endpoint(&LIST_GROUPS, async || ()),
            endpoint(&READYZ, async || ()),
        ]);
        let is_served = |host, path| read(&router, host, path).now_or_never().is_some();
        let mut waiting = Vec::new();
        for _ in 0..READS_PER_USER {
            assert!(is_served(1, LIST_GROUPS.path));
            let mut waits = read(&router, 1, LIST_TOPICS.path);
            assert!((&mut waits).now_or_never().is_none());
            waiting.push(waits);
        }
        assert!(
            !is_served(1, LIST_GROUPS.path) && is_served(2, LIST_GROUPS.path) && is_served(1, READYZ.path)
        );
    }

    #[test]
    fn nodes_are_limited_only_in_the_listings_that_they_collect_for_clients() {
        assert!(is_limited(&LIST_WRITERS, true) && is_limited(&LIST_HOLDS, false));
        assert!(!is_limited(&LIST_HOLDS, true));
    }
}
