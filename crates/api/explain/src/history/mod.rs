//! The history of the metadata in sentences, for `dmq`, the console and the audit log.
//!
//! [`describe`] turns one change into a [`Sentence`]. A [`HistoryReader`] reads the history page by
//! page, and returns one [`HistoryRow`] for each incident, drill or benchmark.

mod access_changes;
mod effects;
mod reader;
mod rows;
mod sentences;
mod workloads;

use common::MetadataVersion;
use http_api::HistoryEntry;
use serde::Serialize;

pub use self::{
    reader::{History, HistoryReader, HistoryView},
    sentences::describe,
    workloads::{DrillRecord, DrillResult, Workload},
};

/// The effect of a change on the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    #[default]
    Ok,
    /// The cluster works, but is degraded.
    Warn,
    /// A part of the cluster does not work.
    Bad,
}

/// A change in words.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Sentence {
    /// The change, such as `Topic orders created`.
    pub text: String,
    /// Details such as `3 partitions`. Can be empty.
    pub note: String,
    pub state: Health,
    /// The object to open for more information, such as `topic:orders`. `None` if it is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// Whether this is housekeeping of the cluster, which is rarely of interest.
    pub is_routine: bool,
}

impl Sentence {
    fn new(text: String) -> Self {
        Self { text, ..Self::default() }
    }

    fn with_note(self, note: String) -> Self {
        Self { note, ..self }
    }

    /// The text and the note as one line.
    pub fn line(&self) -> String {
        if self.note.is_empty() { self.text.clone() } else { format!("{}, {}", self.text, self.note) }
    }
}

/// One setting before and after a change, with units. `None` stands for the inherited value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SettingChange {
    pub name: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

/// One change, or several that belong together.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryRow {
    /// The time of the first change, in Unix milliseconds.
    pub time: u64,
    pub first_version: MetadataVersion,
    /// The version of the last change.
    pub version: MetadataVersion,
    pub author: String,
    #[serde(flatten)]
    pub sentence: Sentence,
    /// For a change of settings, all settings of the object. Unchanged ones have equal values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<SettingChange>,
    /// Set if the row stands for the changes of a drill or a benchmark.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<Workload>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill: Option<DrillRecord>,
    /// The most important parts of a drill or a benchmark, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<HistoryRow>,
    /// The change as the REST API returns it. A folded history keeps it only for settings, so that
    /// they can be undone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entry: Option<HistoryEntry>,
}

#[cfg(test)]
mod tests;
