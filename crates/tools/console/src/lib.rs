//! The web console: pages that show the state of a cluster, and one address for all REST requests.
//! Start with `OVERVIEW.md` in this crate.

mod assets;
mod audit;
mod bundle;
mod console;
mod drills;
mod elections;
mod explanations;
mod forward;
mod gate;
mod lists;
mod live;
mod login;
mod login_attempts;
mod logs;
mod mirrors;
mod move_runs;
mod moves;
mod observer;
mod overview_api;
mod permissions;
mod read_memory;
mod routes;
mod search_text;
mod server;
mod session_api;
mod sessions;
mod settings_api;
mod start;
mod tiers;
mod timeline;
mod topic_details;
mod transactions;
mod upstream;
mod user_clients;
mod watch;

use console::Console;

pub use drills::{DrillInfo, DrillProgram};
pub use routes::own_routes;
pub use start::{ConsoleOptions, start};
pub use watch::{ClusterState, ClusterWatch, ROWS_MAX};
