//! The partition counts of repartition topics.
//!
//! The counts must equal Kafka's, even where another rule would be simpler. An application that
//! moves from Kafka brings its internal topics along, and cannot start if a count differs.

use std::collections::{BTreeMap, BTreeSet};

use common::CollectTree;

use super::{CopartitionGroup, InvalidTopology, Subtopology, TopicProblem, Topology, TopologyStatus, list};
use crate::{Topics, routing::java_hash};

/// The number of topics in the message about a copartition group.
const COUNTS_LISTED_MAX: usize = 8;

type Counts<'a> = BTreeMap<&'a str, i32>;

/// The partition counts of the topics that a topology reads.
pub(super) struct PartitionCounts<'a> {
    topics: &'a Topics,
    /// The counts that repartition topics should have.
    derived: Counts<'a>,
}

impl<'a> PartitionCounts<'a> {
    /// Derives the counts. All source topics must exist.
    pub(super) fn new(topology: &'a Topology, topics: &'a Topics) -> Result<Self, TopologyStatus> {
        let subtopologies = in_kafkas_order(topology);
        let derived = propagate(&subtopologies, |name| topics.get(name).map(|topic| topic.partitions));
        let mut counts = Self { topics, derived };
        let fixed = fixed_counts(&subtopologies).map(|(name, _)| counts.actual(name)).collect_tree();
        for subtopology in subtopologies {
            for group in &subtopology.copartition_groups {
                counts.copartition(subtopology, group, &fixed)?;
            }
        }
        Ok(counts)
    }

    /// The count that a repartition topic without a fixed count should have.
    pub(super) fn derived(&self, name: &str) -> i32 {
        self.derived.get(name).copied().unwrap_or(0)
    }

    /// The count that a topic has, or will have when it is created.
    pub(super) fn actual(&self, name: &str) -> i32 {
        self.topics.get(name).map_or_else(|| self.derived(name), |topic| topic.partitions)
    }

    /// Gives the repartition topics of a group one count. `fixed` has the counts of all repartition
    /// topics that the application has sized itself.
    fn copartition(
        &mut self,
        subtopology: &'a Subtopology,
        group: &CopartitionGroup,
        fixed: &BTreeSet<i32>,
    ) -> Result<(), TopologyStatus> {
        let with_count = |name: &'a String| (name.as_str(), self.actual(name));
        let external: Counts<'_> =
            select(&subtopology.source_topics, &group.source_topics).map(with_count).collect_tree();
        let internal = || select(&subtopology.repartition_source_topics, &group.repartition_source_topics);
        let repartition: Counts<'_> = internal().map(|topic| with_count(&topic.name)).collect_tree();
        let count = match (external.values().next(), repartition.values().max()) {
            (Some(count), _) if external.values().all(|other| other == count) => *count,
            (Some(_), _) => return Err(unequal(&external)),
            (None, None) => return Ok(()),
            // Kafka uses all fixed counts of the topology here, not only those of the group.
            (None, Some(_)) if fixed.len() > 1 => return Err(unequal(&repartition)),
            (None, Some(largest)) => *fixed.first().unwrap_or(largest),
        };
        for topic in internal() {
            let name = &topic.name;
            let actual = self.actual(&topic.name);
            if topic.partitions != 0 && actual != count {
                return Err(TopicProblem::IncorrectlyPartitionedTopics.with(format!(
                    "Number of partitions [{actual}] of repartition topic [{name}] doesn't match number of \
                     partitions [{count}] of the source topic."
                )));
            }
            self.derived.insert(name, count);
        }
        Ok(())
    }
}

/// Checks that each repartition topic gets a count once the source topics exist.
pub(super) fn check_derivable(topology: &Topology) -> Result<(), InvalidTopology> {
    let subtopologies: Vec<_> = topology.subtopologies.iter().collect();
    let counts = propagate(&subtopologies, |_| Some(1));
    let is_unknown = |name: &String| !counts.contains_key(name.as_str());
    if subtopologies.iter().flat_map(|it| &it.repartition_sink_topics).any(is_unknown) {
        return Err(InvalidTopology::Cycle);
    }
    let mut sources = subtopologies.iter().flat_map(|it| &it.repartition_source_topics);
    if sources.any(|topic| is_unknown(&topic.name)) { Err(InvalidTopology::NoWriter) } else { Ok(()) }
}

/// Passes the counts from the sources of each subtopology to the repartition topics that it writes.
///
/// Kafka visits all subtopologies in rounds. The first visit that finds a source with a count gives
/// the largest count known so far to each sink that has none. The queue has only these visits, so a
/// long chain does not take quadratic time.
fn propagate<'a>(subtopologies: &[&'a Subtopology], external: impl Fn(&str) -> Option<i32>) -> Counts<'a> {
    let mut counts: Counts<'a> = fixed_counts(subtopologies).collect_tree();
    let mut readers = BTreeMap::<&str, Vec<usize>>::new();
    for (position, subtopology) in subtopologies.iter().enumerate() {
        for topic in &subtopology.repartition_source_topics {
            readers.entry(&topic.name).or_default().push(position);
        }
    }
    let mut visits: BTreeSet<(usize, usize)> = (0..subtopologies.len()).map(|it| (0, it)).collect_tree();
    let mut finished = BTreeSet::new();
    while let Some((round, position)) = visits.pop_first() {
        let Some(subtopology) = subtopologies.get(position).filter(|_| !finished.contains(&position)) else {
            continue;
        };
        let repartition = subtopology.repartition_source_topics.iter();
        let known = repartition.filter_map(|topic| counts.get(topic.name.as_str()).copied());
        let known = known.chain(subtopology.source_topics.iter().filter_map(|name| external(name)));
        let Some(largest) = known.max() else { continue };
        finished.insert(position);
        for sink in &subtopology.repartition_sink_topics {
            if !counts.contains_key(sink.as_str()) {
                counts.insert(sink, largest);
                let readers = readers.get(sink.as_str()).into_iter().flatten();
                visits.extend(readers.map(|&reader| (round + usize::from(reader < position), reader)));
            }
        }
    }
    counts
}

/// Returns the subtopologies in the order of a Java `HashMap` that has their ids as keys. For the
/// ids 0 to 9, this is the numerical order.
fn in_kafkas_order(topology: &Topology) -> Vec<&Subtopology> {
    let mut subtopologies = topology.sorted();
    let buckets = (subtopologies.len() * 4).div_ceil(3).next_power_of_two().max(16);
    subtopologies.sort_by_cached_key(|subtopology| {
        let hash = java_hash(&subtopology.id).cast_unsigned();
        (hash ^ (hash >> 16)) as usize % buckets
    });
    subtopologies
}

fn fixed_counts<'a>(subtopologies: &[&'a Subtopology]) -> impl Iterator<Item = (&'a str, i32)> {
    let topics = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_source_topics);
    topics.filter(|topic| topic.partitions != 0).map(|topic| (topic.name.as_str(), topic.partitions))
}

fn select<'a, T>(topics: &'a [T], indexes: &[i16]) -> impl Iterator<Item = &'a T> {
    indexes.iter().filter_map(|index| topics.get(usize::try_from(*index).ok()?))
}

fn unequal(counts: &Counts<'_>) -> TopologyStatus {
    let counts = list(counts.iter().map(|(name, count)| format!("{name}={count}")), ", ", COUNTS_LISTED_MAX);
    let detail = format!("Following topics do not have the same number of partitions: [{{{counts}}}]");
    TopicProblem::IncorrectlyPartitionedTopics.with(detail)
}
