//! How long the clients of a drill wait for a metadata node.

use std::time::Duration;

use settings::services_json::TimingProfile;

/// Returns the pause between two attempts of a client that pauses for `pause` between requests.
/// Without this relation, clients with long pauses would cause the most load during an outage.
pub(crate) fn retry_pause(pause: Duration) -> Duration {
    (pause / 4).max(Duration::from_millis(5))
}

/// The timeouts that suit the election timeouts of a cluster.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// The timeout of one attempt to change a topic. It is shorter than the replacement of a paused
    /// controller, so that it adds little to the measured outage.
    pub(crate) topic_attempt: Duration,
    /// The timeout of one attempt to use a key. Another process may respond faster than a paused
    /// one.
    pub(crate) key_attempt: Duration,
    /// How long a node that cannot write may take to refuse a request. The node waits for a leader
    /// for up to 2 s, or 6 s with the profile `remote`.
    pub(crate) refusal: Duration,
    /// How long writes may fail after a majority of the nodes responds again.
    pub(crate) recovery: Duration,
}

impl Timeouts {
    /// Returns the timeouts for a cluster with this profile.
    pub(crate) const fn of(profile: TimingProfile) -> Self {
        match profile {
            TimingProfile::Local => Self {
                topic_attempt: Duration::from_millis(400),
                key_attempt: Duration::from_millis(500),
                refusal: Duration::from_secs(5),
                recovery: Duration::from_secs(5),
            },
            TimingProfile::Remote => Self {
                topic_attempt: Duration::from_millis(1_500),
                key_attempt: Duration::from_millis(1_500),
                refusal: Duration::from_secs(9),
                recovery: Duration::from_secs(10),
            },
        }
    }
}
