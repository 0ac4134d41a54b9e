//! Tracks the session of this broker with the controllers.

use std::{sync::Arc, time::Duration};

use common::MetadataVersion;
use metadata_cache::controller_handle::ControllerHandle;
use runtime::StopSignal;
use tokio::time::Instant;

use crate::partition::{Services, pause_gate::PauseDetector};

/// The check interval while the broker has no session. It is short because clients are waiting.
const PAUSE_WITHOUT: Duration = Duration::from_millis(25);

/// Keeps the session's expiry time in [`Services`] up to date.
///
/// The session is measured from when the last successful request was sent. The controllers measure
/// it from when they received that request, which is later, so they never consider the broker dead
/// while its session lasts. Without a session, this broker may have been replaced as a leader. An
/// expired session therefore resumes only after the partitions have caught up with the metadata.
/// It also expires if they fall behind, because a demotion replaces leaders despite heartbeats.
pub(super) async fn watch(
    services: Arc<Services>,
    link: ControllerHandle,
    session_timeout: Duration,
    stop: StopSignal,
) {
    let mut session = Renewal::default();
    let mut lease = MetadataLease::default();
    let mut pauses = PauseDetector::new(&services.session.pause_gate, session_timeout / 2);
    loop {
        if pauses.detect() {
            // A version from before the pause is too old to resume the session.
            session.resumes_at = None;
        }
        let status = link.status();
        let ends = status.last_success_sent.map(|sent| link.instant_of(sent) + session_timeout);
        let metadata = (status.known_version, services.session.metadata_version());
        let ends = lease.update(metadata, ends).min(ends).filter(|ends| *ends > Instant::now());
        // The session may have ended and started again since the last check.
        let ends = session.update(metadata, ends, !services.has_session());
        services.session.set_end(ends);
        pauses.update_gate(ends);
        let pause = if ends.is_some() { session_timeout / 6 } else { PAUSE_WITHOUT.min(session_timeout / 6) };
        if stop.or(tokio::time::sleep(pause)).await.is_none() {
            return;
        }
    }
}

/// The state of the session between two checks.
#[derive(Debug, Default)]
struct Renewal {
    lasts: bool,
    /// The metadata version that must be applied before an expired session resumes. `None` if it is
    /// not known yet.
    resumes_at: Option<MetadataVersion>,
}

impl Renewal {
    /// Returns the session's expiry time, or `None` without a session. `ends` is the expiry implied
    /// by the last contact with the controllers. `is_over` is set if the expiry returned by the
    /// previous call has passed. `known` is the latest metadata version that the controllers
    /// reported, and `applied` is the version that the partitions have applied.
    fn update(
        &mut self,
        (known, applied): (MetadataVersion, MetadataVersion),
        ends: Option<Instant>,
        is_over: bool,
    ) -> Option<Instant> {
        if ends.is_none() || (self.lasts && is_over) {
            *self = Self::default();
        }
        let ends = ends?;
        if !self.lasts {
            // This version includes every leader that was elected while there was no session.
            self.lasts = applied >= *self.resumes_at.get_or_insert(known);
        }
        self.lasts.then_some(ends)
    }
}

/// Limits the age of the applied metadata. Heartbeats can succeed while the broker cannot pull or
/// apply it.
#[derive(Debug, Default)]
struct MetadataLease {
    ends: Option<Instant>,
    /// A reported version that is not applied yet, and the expiry that applying it grants.
    pending: Option<(MetadataVersion, Option<Instant>)>,
}

impl MetadataLease {
    /// Returns when the metadata counts as outdated. See [`Renewal::update`] for the arguments.
    fn update(
        &mut self,
        (known, applied): (MetadataVersion, MetadataVersion),
        ends: Option<Instant>,
    ) -> Option<Instant> {
        if applied >= known {
            *self = Self { ends, pending: None };
        } else {
            // In a busy cluster, the broker may never have the very latest version.
            if let Some((_, granted)) = self.pending.take_if(|(version, _)| applied >= *version) {
                self.ends = granted;
            }
            self.pending.get_or_insert((known, ends));
        }
        self.ends
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(known: u64, applied: u64) -> (MetadataVersion, MetadataVersion) {
        (MetadataVersion(known), MetadataVersion(applied))
    }

    #[test]
    fn heartbeats_renew_the_lease_only_when_their_version_is_applied() {
        let mut lease = MetadataLease::default();
        let start = Instant::now();
        let at = |seconds| Some(start + Duration::from_secs(seconds));
        assert_eq!(lease.update(versions(4, 4), at(1)), at(1));
        assert_eq!(lease.update(versions(5, 4), at(2)), at(1));
        assert_eq!(lease.update(versions(6, 4), at(3)), at(1));
        assert_eq!(lease.update(versions(7, 5), at(4)), at(2));
        assert_eq!(lease.update(versions(8, 8), at(5)), at(5));
    }

    #[test]
    fn an_ended_session_starts_again_with_current_metadata() {
        let mut session = Renewal::default();
        let ends = Some(Instant::now());
        assert_eq!(session.update(versions(0, 0), None, false), None);
        assert_eq!(
            session.update(versions(4, 0), ends, true),
            None,
            "the metadata is older than the contact"
        );
        assert_eq!(session.update(versions(5, 4), ends, true), ends, "the metadata is as new as the contact");
        assert_eq!(
            session.update(versions(9, 5), ends, false),
            ends,
            "metadata can be older during a session"
        );
        assert_eq!(session.update(versions(9, 5), None, true), None);
        assert_eq!(session.update(versions(12, 9), ends, true), None);
        assert_eq!(session.update(versions(14, 11), ends, true), None);
        assert_eq!(session.update(versions(14, 12), ends, true), ends);
    }

    #[test]
    fn a_session_that_ended_between_two_checks_is_noticed() {
        let mut session = Renewal::default();
        let ends = Some(Instant::now());
        assert_eq!(session.update(versions(4, 4), ends, false), ends);
        assert_eq!(session.update(versions(9, 4), ends, true), None, "another leader may have been elected");
        assert_eq!(session.update(versions(9, 8), ends, true), None);
        assert_eq!(session.update(versions(9, 9), ends, true), ends);
        assert_eq!(session.update(versions(12, 9), ends, false), ends);
    }
}
