//! Drills and benchmarks, which change the metadata hundreds of times.
//!
//! Their topics and groups have generated names. The history does not show the name of a drill, its
//! verdict or its faults, so the drill stores a [`DrillRecord`] in the key-value store.

use std::collections::BTreeSet;

use common::{BrokerId, NodeId};
use http_api::kv::KeyList;
use serde::{Deserialize, Serialize};

use super::{Health, Sentence};
use crate::text::{names, printable};

/// A tool that creates topics and groups for its own use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    Drill,
    Benchmark,
}

impl Workload {
    /// Recognizes a generated name: `drill-` or `bench-`, followed by a random or time-based tag.
    /// Also returns the name up to the end of the tag, which identifies the run.
    pub fn of(name: &str) -> Option<(Self, &str)> {
        let (tool, rest) = name.split_once('-')?;
        // A date also has 8 digits, so a drill's short tag needs the two numbers after it.
        let is_numbered = rest.split('-').skip(1).map(|part| part.parse::<u64>().is_ok()).eq([true, true]);
        let (workload, short_length) = match tool {
            "drill" => (Self::Drill, is_numbered.then_some(8)),
            "bench" => (Self::Benchmark, Some(13)),
            _ => return None,
        };
        let mut end = 0;
        for (position, part) in name.split(['-', '.']).enumerate() {
            end += part.len();
            let has_length = part.len() == 32 || (position == 1 && Some(part.len()) == short_length);
            if has_length && part.bytes().all(|byte| byte.is_ascii_hexdigit()) {
                return Some((workload, name.get(..end)?));
            }
            end += 1;
        }
        None
    }
}

/// How a drill ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DrillResult {
    Passed,
    Failed,
    Interrupted,
}

/// A finished drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DrillRecord {
    pub name: String,
    pub result: DrillResult,
    /// In Unix milliseconds. A drill runs on the cluster's machine, so both use the same clock.
    pub started_at: u64,
    pub ended_at: u64,
    /// The brokers that the drill has stopped or paused. Failures of others are real.
    pub brokers: BTreeSet<BrokerId>,
    /// The same for the metadata nodes.
    pub nodes: BTreeSet<NodeId>,
}

impl DrillRecord {
    /// The prefix of the keys of all records. Only administrators can write them.
    pub const KEYS: &str = "drill/runs/";

    /// How long a record is kept, in ms.
    pub const TTL_MS: u64 = 90 * 24 * 60 * 60 * 1_000;

    /// The key of this record. Newer records sort first, so that one request returns the latest.
    pub fn key(&self) -> String {
        format!("{}{:013}", Self::KEYS, 9_999_999_999_999_u64.saturating_sub(self.started_at))
    }

    /// Reads the records in a list of keys. Other values are ignored.
    pub fn parse_all(list: &KeyList) -> Vec<Self> {
        let values = list.keys.iter().filter_map(|key| serde_json::to_value(&key.value).ok());
        values.filter_map(|value| serde_json::from_value(value).ok()).collect()
    }

    pub(super) fn contains(&self, time: u64) -> bool {
        (self.started_at..=self.ended_at).contains(&time)
    }

    /// `impact` describes the effect on the topics of users.
    pub(super) fn sentence(&self, impact: Option<String>) -> Sentence {
        let (result, state) = match self.result {
            DrillResult::Passed => ("passed", Health::Ok),
            DrillResult::Failed => ("failed", Health::Bad),
            DrillResult::Interrupted => ("was interrupted", Health::Ok),
        };
        let brokers = self.brokers.iter().map(|id| format!("broker {id}"));
        let victims: Vec<String> = brokers.chain(self.nodes.iter().map(|id| format!("node {id}"))).collect();
        let faults = (!victims.is_empty()).then(|| format!("stopped {}", names(&victims)));
        let note = faults.into_iter().chain(impact).collect::<Vec<_>>().join("; ");
        Sentence { state, note, ..Sentence::new(format!("Drill {} {result}", printable(&self.name))) }
    }
}
