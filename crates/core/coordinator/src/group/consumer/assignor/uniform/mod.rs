//! The `uniform` assignor: all members get the same number of partitions if their
//! subscriptions allow it, and keep as many of their partitions as possible.

mod heterogeneous;
mod homogeneous;

use super::GroupSpec;
use crate::assignment::Assignment;

pub(super) fn assign(spec: &GroupSpec<'_>) -> Vec<Assignment> {
    match spec.subscriptions.as_slice() {
        [topics] => homogeneous::assign(topics, spec),
        _ => heterogeneous::assign(spec),
    }
}
