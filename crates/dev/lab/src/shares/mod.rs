//! A share group under a drill. Its workers use the REST API.
//!
//! | module | contents |
//! |---|---|
//! | [`history`] | the checker of deliveries, replies and dead letters. Pure |
//! | [`workload`] | the group, and the end of its workload |
//! | [`worker`] | reads records, accepts, returns and rejects them, and crashes |

pub(crate) mod history;
mod worker;
pub(crate) mod workload;
