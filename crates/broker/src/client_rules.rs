//! Applies the users, ACLs and quotas in the metadata to the clients of both front ends.

use std::sync::Arc;

use auth::{AccessRules, Authorizer, QuotaLimiter};
use metadata_cache::image::SharedImage;
use replica_manager::Partitions;
use runtime::{StartError, TaskKind, Tasks};
use settings::services_json::{AuthorizationMode, SecurityConfig};

/// Creates an authorizer that follows the users and ACLs in the metadata.
pub(crate) fn new_authorizer(
    security: &SecurityConfig,
    image: &SharedImage,
    partitions: &Partitions,
) -> Result<Authorizer, StartError> {
    let metadata_image = Arc::clone(image);
    let rules = move || {
        metadata_image.read(|state| AccessRules {
            users: state.access().users().clone(),
            acls: state.access().acls().clone(),
        })
    };
    let changing_image = Arc::clone(image);
    // Use the controllers' clock if it is known.
    let clock = partitions.services().wall_clock().clone();
    let now_ms = move || u64::try_from(clock.now().ms).unwrap_or(0);
    let authorizer = Authorizer::new(security, rules)?
        .with_clock(now_ms)
        .with_rules_version(move || changing_image.change_count());
    Ok(authorizer)
}

/// Creates a limiter that follows the quotas in the metadata.
pub(crate) fn start_quotas(
    security: &SecurityConfig,
    image: &SharedImage,
    tasks: &Tasks,
) -> Arc<QuotaLimiter> {
    let limiter = Arc::new(QuotaLimiter::new(security.authorization == AuthorizationMode::Off));
    let updated = Arc::clone(&limiter);
    let image = Arc::clone(image);
    let feed = image.subscribe();
    tasks.spawn(TaskKind::Coordinator, "quotas", move |stop| async move {
        loop {
            updated.update(&image.read(|state| state.access().quotas().clone()));
            if stop.or(feed.next()).await.is_none() {
                return;
            }
        }
    });
    limiter
}
