//! `/livez` and `/readyz` of metadata nodes and brokers.

use common::{BrokerPublicKey, IncarnationId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The kind of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ProcessRole {
    /// A metadata node.
    MetadataNode,
    /// A broker.
    Broker,
}

/// `GET /livez`: reports that the process is alive.
///
/// With `?watch=true`, the response starts with this object and stays open until the process exits,
/// so a client detects a crash immediately.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Livez {
    /// Always `true`.
    pub alive: bool,
    /// The kind of process that responds.
    pub role: ProcessRole,
    /// Node id or broker id.
    pub id: u64,
    /// Identifies this run of the process. It changes with each start.
    pub incarnation_id: IncarnationId,
    /// The public key used to verify requests from this broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<BrokerPublicKey>,
    /// The highest feature level that this process supports. Earlier releases do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_feature_level: Option<u16>,
}

/// `GET /readyz?verbose`: whether the process is ready, and if not, why. The status is 503 if it is
/// not ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Readiness {
    /// Whether all checks passed.
    pub ready: bool,
    /// The checks. Without `?verbose`, only degraded checks are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<Check>,
}

/// The result of one readiness check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Check {
    /// Name of the check, such as `leader`, `applied` or `storage`.
    pub name: String,
    /// Whether the check passed.
    pub ok: bool,
    /// A sentence that describes the result.
    pub detail: String,
    /// The process works, but with a restriction that an operator should remove. Such checks are
    /// listed even without `?verbose`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub degraded: bool,
}

impl Check {
    /// The name of the check that fails until a broker has joined the ISRs of its replicas.
    pub const IN_SYNC: &str = "in-sync";

    /// The end of the detail of the check `certificates` once a certificate is no longer valid.
    pub const HAS_EXPIRED: &str = "has expired";

    /// The names of a broker's checks of its link to the controller. They fail until the broker has
    /// joined its ISRs. Afterwards they are only degraded.
    pub const LINK: [&str; 4] = ["controller", "registration", "heartbeat", "metadata"];

    /// Whether the check failed or is degraded.
    pub fn has_problem(&self) -> bool {
        !self.ok || self.degraded
    }
}

impl Readiness {
    /// Combines checks: the process is ready if all of them passed.
    pub fn of(checks: Vec<Check>) -> Self {
        Self { ready: checks.iter().all(|check| check.ok), checks }
    }

    /// Whether the process works and has a controller. Requires the checks of `?verbose`.
    ///
    /// This differs from `ready` only for brokers: one that is still catching up is not ready, and
    /// one that has lost the controller is.
    pub fn is_connected(&self) -> bool {
        self.checks.iter().all(|check| match check.name.as_str() {
            Check::IN_SYNC => true,
            name if Check::LINK.contains(&name) => !check.has_problem(),
            _ => check.ok,
        })
    }

    /// Removes the details, for users who lack Describe permission on the cluster. Details can name
    /// partitions and hosts, and anyone may send the request.
    pub fn hide_details(&mut self) {
        for check in &mut self.checks {
            check.detail = "viewing the reason requires Describe permission on the cluster".to_owned();
        }
    }
}
