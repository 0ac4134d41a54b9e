//! Secure clusters: the audit log, the console, contexts, credentials that end, identity providers,
//! refusals, restarts, the same results as without security, secrets, and transactions.

mod audit;
mod console;
mod contexts;
mod credentials;
mod oidc;
mod refusals;
mod restarts;
mod same_results;
mod secrets;
mod transactions;

use crate::up::SecureCluster;

/// Each of these checks adds its own user.
#[tokio::test]
async fn users_have_the_same_permissions_everywhere() {
    let cluster = SecureCluster::start().await;
    Box::pin(console::require_login(&cluster)).await;
    Box::pin(transactions::write_to_several_topics(&cluster)).await;
    Box::pin(contexts::log_in_with_a_context(&cluster)).await;
    Box::pin(refusals::name_the_missing_permission(&cluster)).await;
    cluster.stop().await;
}
