//! The web console: pages that show the state of a cluster, and one address for all REST requests.
//! Start with `OVERVIEW.md` in this crate.
//!
//! | module | purpose |
//! |---|---|
//! | `console` | starts the console, and has the state that all requests share |
//! | `server` | the routes and the security headers |
//! | `forward` | forwards REST requests to the controller or to a broker |
//! | `explanations` | adds the explanation of the cluster, a topic or a broker to a response |
//! | `upstream` | the processes of the cluster, and requests to them |
//! | `login`, `sessions`, `session_api` | users of browsers and their logins |
//! | `login_attempts` | a limit for wrong passwords |
//! | `observer` | collects the state of the cluster and one hour of its throughput |
//! | `live`, `overview_api`, `lists` | return it to the pages |
//! | `permissions`, `audit` | ACLs as sentences, reasons for decisions, the audit log |
//! | `timeline`, `settings_api` | the history in sentences, and the settings in effect |
//! | `elections` | combines the elections that all metadata nodes have observed |
//! | `drills`, `logs` | run drills on the cluster of `dmq up`, and show the logs of all processes |
//! | `moves`, `transactions`, `mirrors`, `tiers` | administration that takes several requests |
//! | `user_clients` | the clients for it, which act with the user's login |
//! | `assets`, `bundle` | scripts and styles, which are part of the program |
//! | [`ClusterWatch`] | the same state for programs without a browser |

mod assets;
mod audit;
mod bundle;
mod console;
mod drills;
mod elections;
mod explanations;
mod forward;
mod lists;
mod live;
mod login;
mod login_attempts;
mod logs;
mod mirrors;
mod moves;
mod observer;
mod overview_api;
mod permissions;
mod server;
mod session_api;
mod sessions;
mod settings_api;
mod tiers;
mod timeline;
mod topic_details;
mod transactions;
mod upstream;
mod user_clients;
mod watch;

use console::Console;

pub use console::{ConsoleOptions, start};
pub use drills::{DrillInfo, DrillProgram};
pub use watch::{ClusterState, ClusterWatch, ROWS_MAX};
