//! `dmq-lab age`: compresses a year of a cluster's life into two hours, and checks that its use of
//! resources levels off.
//!
//! | module | contents |
//! |---|---|
//! | `run` | starts everything, and checks the data at the end |
//! | `scale` | rates and expiry times |
//! | `churn`, `clients` | short-lived clients, which run from the start to the end |
//! | `ledger` | the checker of their records and jobs |
//! | `round` | faults, restarts, and the workloads of the drills |
//! | `sampler`, `series` | measurements |
//! | `trend`, `report` | the verdict |

mod churn;
mod clients;
mod ledger;
mod report;
mod round;
mod run;
mod sampler;
mod scale;
mod series;
mod trend;

pub(crate) use self::{
    run::{AgeOptions, run},
    scale::Scale,
};
