//! Reads as many pages of the history as a number of rows requires. The caller sends the requests.

use common::MetadataVersion;
use http_api::{
    HistoryEntry,
    query::{HISTORY_LIMIT_MAX, HistoryQuery},
};
use serde::Serialize;

use super::{
    DrillRecord, Health, HistoryRow, Workload,
    rows::{Change, Group, fold},
};

/// The size of the first page, which is enough unless many changes are folded.
const FIRST_PAGE: u32 = 250;

/// The maximum number of requests for one result.
const REQUESTS_MAX: usize = 20;

/// The rows to return.
#[derive(Debug, Clone, Copy)]
pub struct HistoryView {
    /// The maximum number of rows.
    pub limit: usize,
    /// Whether changes that belong together are one row. Otherwise, each row has its `entry`.
    pub is_folded: bool,
    /// Whether to include housekeeping, and automatic changes of partitions that keep a leader.
    pub has_minor_rows: bool,
}

/// The result of a [`HistoryReader`].
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// The newest row comes first, or the oldest if the query has `since`.
    pub events: Vec<HistoryRow>,
    /// The `before` of a query for further rows, or its `since` if this query had one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<MetadataVersion>,
    /// Whether minor rows were omitted.
    #[serde(skip)]
    pub omits_rows: bool,
}

/// Turns pages of `GET /api/v1/metadata/history` into rows. Send [`query`](Self::query) and pass
/// the response to [`add`](Self::add), until `query` returns `None`.
#[derive(Debug)]
pub struct HistoryReader {
    /// The query for the next page.
    query: HistoryQuery,
    /// Checked here, because the database would read all older events for it.
    from_time: u64,
    view: HistoryView,
    /// `None` until they are needed. Most histories contain no drill.
    drills: Option<Vec<DrillRecord>>,
    /// In the order of the pages.
    changes: Vec<Change>,
    /// A command with more events than fit on a page. Its first event is the cause of the others.
    long_command: Option<MetadataVersion>,
    requests: usize,
    is_complete: bool,
    has_enough: bool,
}

impl HistoryReader {
    /// `query` selects the changes. Its `limit` is ignored.
    pub fn new(mut query: HistoryQuery, view: HistoryView) -> Self {
        query.limit = Some(FIRST_PAGE);
        Self {
            from_time: query.from_time.take().unwrap_or_default(),
            query,
            view,
            drills: None,
            changes: Vec::new(),
            long_command: None,
            requests: 0,
            is_complete: false,
            has_enough: false,
        }
    }

    /// The next request, or `None` if no more are needed.
    pub fn query(&self) -> Option<HistoryQuery> {
        if let Some(MetadataVersion(version)) = self.long_command {
            let [since, before] = [version.saturating_sub(1), version.saturating_add(1)].map(MetadataVersion);
            let since = Some(since);
            let before = Some(before);
            return Some(HistoryQuery { since, before, limit: Some(1), ..self.query.clone() });
        }
        let is_done = self.is_complete || self.has_enough || self.requests >= REQUESTS_MAX;
        (!is_done).then(|| self.query.clone())
    }

    /// Adds the response to [`query`](Self::query).
    pub fn add(&mut self, mut page: Vec<HistoryEntry>) {
        self.requests += 1;
        if self.long_command.take().is_some() {
            // The page may have ended with this event already.
            let last = self.changes.last().map(|change| change.row.sentence.clone());
            page.retain(|entry| Some(super::describe(entry)) != last);
            self.add_entries(page, true);
            return;
        }
        let size = self.query.limit.replace(HISTORY_LIMIT_MAX).unwrap_or(HISTORY_LIMIT_MAX);
        let is_full = u32::try_from(page.len()).is_ok_and(|length| length >= size);
        // Times can go backwards, so one old entry does not end the search.
        self.is_complete = !is_full || page.iter().all(|entry| entry.time < self.from_time);
        let mut is_incomplete = false;
        if let Some(last) = page.last().map(|entry| entry.version).filter(|_| !self.is_complete) {
            // A full page may end within the events of a command. The next page repeats them all.
            match page.iter().position(|entry| entry.version == last) {
                Some(0) if size < HISTORY_LIMIT_MAX => return,
                Some(0) => is_incomplete = true,
                start => page.truncate(start.unwrap_or_default()),
            }
            self.long_command = (is_incomplete && self.query.since.is_none()).then_some(last);
        }
        let position = page.last().map(|entry| entry.version);
        match self.query.since {
            Some(_) => self.query.since = position.or(self.query.since),
            None => self.query.before = position,
        }
        self.add_entries(page, is_incomplete);
    }

    fn add_entries(&mut self, entries: Vec<HistoryEntry>, is_incomplete: bool) {
        let entries = entries.into_iter().filter(|entry| entry.time >= self.from_time);
        let changes = entries.map(|entry| Change::new(entry, !self.view.is_folded));
        self.changes.extend(changes.map(|mut change| {
            change.is_incomplete = is_incomplete;
            change
        }));
        // A benchmark can fill any number of pages. It has its row now, so skip the rest of it.
        let run = self.changes.last().and_then(|change| change.run.as_ref());
        if let Some((_, tag)) = run.filter(|_| self.folds_workloads()) {
            self.query.except_topics = Some(tag.clone());
        }
        self.count_rows();
    }

    fn count_rows(&mut self) {
        self.has_enough = self.groups().iter().filter(|group| self.shows(group)).count() > self.view.limit;
    }

    /// Whether the caller should now read the keys with the prefix [`DrillRecord::KEYS`], and call
    /// [`set_drills`](Self::set_drills).
    pub fn needs_drills(&self) -> bool {
        // The history of a broker has no topics that would reveal a drill.
        let may_be_drill = |change: &Change| match self.query.broker {
            Some(_) => change.row.sentence.state != Health::Ok,
            None => matches!(change.run, Some((Workload::Drill, _))),
        };
        self.drills.is_none() && self.folds_workloads() && self.changes.iter().any(may_be_drill)
    }

    pub fn set_drills(&mut self, drills: Vec<DrillRecord>) {
        self.drills = Some(drills);
        self.count_rows();
    }

    /// A user who asks for one topic wants its changes, even if a drill owns it.
    fn folds_workloads(&self) -> bool {
        self.view.is_folded && self.query.topic.is_none()
    }

    fn shows(&self, group: &Group<'_>) -> bool {
        self.view.has_minor_rows || !group.is_minor()
    }

    fn groups(&self) -> Vec<Group<'_>> {
        if !self.view.is_folded {
            return self.changes.iter().map(Group::of).collect();
        }
        let drills = self.folds_workloads().then_some(self.drills.as_deref().unwrap_or_default());
        let mut groups = fold(self.changes.iter().collect(), drills);
        if self.query.since.is_none() {
            groups.reverse();
        }
        groups
    }

    pub fn finish(self) -> History {
        let groups = self.groups();
        let shown = groups.iter().filter(|group| self.shows(group));
        let events: Vec<HistoryRow> = shown.take(self.view.limit).filter_map(Group::row).collect();
        let next = match events.last() {
            Some(last) if self.has_enough && self.query.since.is_some() => Some(last.version),
            Some(last) if self.has_enough => Some(last.first_version),
            _ => self.query.since.or(self.query.before).filter(|_| !self.is_complete),
        };
        History { events, next, omits_rows: !groups.iter().all(|group| self.shows(group)) }
    }
}
