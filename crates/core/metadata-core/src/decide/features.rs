//! The command that sets the feature level.

use super::{Decision, done};
use crate::{Event, Rejection, State};

/// Raises the feature level, up to the maximum that the controller supports. The level never
/// decreases, because the log may already contain entries that require it.
pub(super) fn set_level(state: &State, level: u16, level_max: u16) -> Decision {
    let current = state.feature_level();
    if level < current {
        let detail = format!("feature level is {level}; it must be at least the current one, {current}");
        return Err(Rejection::InvalidFeatureLevel { detail });
    }
    if level > level_max {
        let detail =
            format!("feature level is {level}; the maximum that the controller supports is {level_max}");
        return Err(Rejection::InvalidFeatureLevel { detail });
    }
    done(if level == current { Vec::new() } else { vec![Event::FeatureLevelChanged { level }] })
}
