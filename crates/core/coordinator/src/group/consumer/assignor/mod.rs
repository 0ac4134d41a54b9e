//! The assignors. Both take nearly linear time in the number of partitions, members and subscribed
//! topics, and keep existing assignments where possible.

mod range;
mod uniform;

use common::TopicId;

use crate::{InstanceId, MemberId, assignment::Assignment};

/// An assignor. The variants are listed in order of preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::group) enum Assignor {
    /// All members get the same number of partitions.
    Uniform,
    /// Each member gets a contiguous range of each topic's partitions. Topics with the same
    /// partition count are divided into the same ranges.
    Range,
}

impl Assignor {
    /// The name in Kafka's protocol.
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range].into_iter().find(|assignor| assignor.as_str() == name)
    }
}

/// The input of an assignor.
#[derive(Debug)]
pub(in crate::group) struct GroupSpec<'a> {
    /// The distinct subscriptions. Each is a list of topics with their number of partitions, sorted
    /// by topic id.
    pub(super) subscriptions: Vec<Vec<(TopicId, i32)>>,
    pub(super) members: Vec<MemberSpec<'a>>,
}

/// A member in the input of an assignor.
#[derive(Debug)]
pub(in crate::group) struct MemberSpec<'a> {
    pub(super) member_id: &'a MemberId,
    pub(super) instance_id: Option<&'a InstanceId>,
    /// The index of the member's subscription.
    pub(super) subscription: usize,
    /// The previous target assignment.
    pub(super) target: &'a Assignment,
}

impl GroupSpec<'_> {
    /// All subscribed topics with their number of partitions and their subscribers.
    fn topics(&self) -> Vec<Topic> {
        let mut topics = std::collections::BTreeMap::<TopicId, Topic>::new();
        for (number, member) in self.members.iter().enumerate() {
            for (id, partitions) in self.subscriptions.get(member.subscription).into_iter().flatten() {
                let new = || Topic { id: *id, partitions: *partitions, readers: Vec::new() };
                topics.entry(*id).or_insert_with(new).readers.push(number);
            }
        }
        topics.into_values().collect()
    }
}

/// A topic, with the indexes of the members that subscribe to it.
#[derive(Debug)]
struct Topic {
    id: TopicId,
    partitions: i32,
    readers: Vec<usize>,
}

/// Computes the target assignments, in the order of the members in `spec`.
pub(in crate::group) fn assign(assignor: Assignor, spec: &GroupSpec<'_>) -> Vec<Assignment> {
    if spec.members.is_empty() {
        return Vec::new();
    }
    match assignor {
        Assignor::Uniform => uniform::assign(spec),
        Assignor::Range => range::assign(spec),
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
