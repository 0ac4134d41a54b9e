//! Finding the controller while some nodes are down, do not respond, or are outdated.

use std::time::Duration;

use common::{NodeId, Term};
use metadata_client::{ControllerDiscovery, HttpClient};
use testkit::with_paused_clock;
use tokio::time::Instant;

use crate::support::{Node, closed_port, listen};

fn discovery(nodes: impl IntoIterator<Item = String>) -> ControllerDiscovery {
    ControllerDiscovery::new(HttpClient::default(), nodes)
}

/// How long discovery waits for a majority after the first response.
const SETTLE_TIME: Duration = Duration::from_millis(50);

#[test]
fn the_highest_term_wins_regardless_of_the_order() {
    with_paused_clock(async {
        let old = Node::start().await;
        let new = Node::start().await;
        old.set_controller("http://old/", 1, 3);
        new.set_controller("http://new/", 2, 4);
        for nodes in [[&old, &new], [&new, &old]] {
            let found = discovery(nodes.map(|node| node.url.clone())).find().await.unwrap();
            assert_eq!((found.id, found.term, found.url.as_str()), (NodeId(2), Term(4), "http://new"));
        }
    });
}

#[test]
fn unreachable_nodes_cause_no_delay() {
    with_paused_clock(async {
        let one = Node::start().await;
        let two = Node::start().await;
        one.set_controller("http://leader", 1, 7);
        two.set_controller("http://leader", 1, 7);
        let (_listener, silent) = listen().await;
        let down = closed_port().await;
        for (nodes, expected) in [
            ([&one.url, &two.url, &silent], Duration::ZERO),
            ([&down, &down, &one.url], Duration::ZERO),
            ([&silent, &one.url, &down], SETTLE_TIME),
            ([&silent, &silent, &one.url], SETTLE_TIME),
        ] {
            let started = Instant::now();
            let found = discovery(nodes.map(String::clone)).find().await.unwrap();
            assert_eq!((found.term, started.elapsed()), (Term(7), expected), "{nodes:?}");
        }
    });
}

#[test]
fn the_error_contains_the_response_of_every_node() {
    with_paused_clock(async {
        let node = Node::start().await;
        let down = closed_port().await;
        let error = discovery([node.url.clone(), down.clone()]).find().await.unwrap_err();
        let text = error.to_string();
        assert!(
            text.contains(&format!("{} is not the controller; no controller is known", node.url)),
            "{text}"
        );
        assert!(text.contains(&format!("cannot connect to {down}")), "{text}");
    });
}

#[test]
fn two_controllers_in_one_term_are_an_error() {
    with_paused_clock(async {
        let one = Node::start().await;
        let two = Node::start().await;
        one.set_controller("http://one", 4, 7);
        two.set_controller("http://two", 5, 7);
        let error = discovery([one.url.clone(), two.url.clone()]).find().await.unwrap_err();
        assert!(error.to_string().contains("both lead in term 7"), "{error}");
    });
}
