//! The REST client for metadata nodes and brokers. Brokers, controllers, `dmq` and the drills use
//! it.
//!
//! | type | purpose |
//! |---|---|
//! | [`MetadataClient`] | calls the metadata API: finds the controller and retries if it is safe |
//! | [`api`] | a typed function for each call of the metadata API |
//! | [`ControllerDiscovery`] | finds the controller by asking all metadata nodes at the same time |
//! | [`KeptSession`] | keeps a session of the key-value store, for locks |
//! | [`PeerWatch`] | detects within milliseconds that the process of a peer has ended |
//! | [`QuorumClock`] | finds the time on which most metadata nodes agree |
//! | [`RegistryClient`] | calls the schema registry of this cluster, or another one |
//! | [`HttpClient`] | sends a single request, with a timeout and a maximum response size |
//! | [`ForwardClient`] | forwards requests of other users, and streams the responses |
//!
//! ```no_run
//! # async fn example() -> Result<(), metadata_client::CallError> {
//! use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
//!
//! let nodes = ["http://localhost:9091".to_owned(), "http://localhost:9092".to_owned()];
//! let options = MetadataClientOptions::default();
//! let metadata = MetadataClient::new(HttpClient::default(), nodes, options);
//! let orders = metadata.call(&api::topic("orders")).await?;
//! # Ok(())
//! # }
//! ```
//!
//! No state is lost when a client is dropped. A new client finds the controller again.

pub mod api;
pub mod call;
mod connector;
pub mod discovery;
pub mod forward;
pub mod http;
mod kept_session;
pub mod metadata;
pub mod quorum_clock;
pub mod registry;
mod retry;
mod routes;
pub mod survey;
pub mod topic_origin;
pub mod watch;

pub use call::{Call, CallError, DiscoveryError, LeaderHint, Target, origin};
pub use discovery::{Controller, ControllerDiscovery};
pub use forward::{ForwardBody, ForwardClient, ForwardRequest};
pub use http::{HttpClient, HttpError, HttpOptions, HttpRequest, HttpResponse, OpenResponse};
pub use kept_session::KeptSession;
pub use metadata::{MetadataClient, MetadataClientOptions};
pub use quorum_clock::QuorumClock;
pub use registry::{RegistryCallError, RegistryClient, RegistryLogin};
pub use retry::RetryPolicy;
pub use routes::Routes;
pub use watch::{PeerLost, PeerWatch, PeerWatchOptions};
