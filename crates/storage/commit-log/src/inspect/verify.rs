//! Verifies a log directory by reading all bytes.

use common::Offset;
use record_batch::Batch;

use super::{
    Inspector,
    inspector::Listing,
    report::{CheckedSegment, CheckpointState, Finding, FindingKind, IndexState, Verification},
};
use crate::{
    Log, LogError, OpenFiles, RecoveryReport,
    checkpoint::{CHECKPOINT_NAME, read_snapshot},
    error::{Damage, IndexError},
    journal::JOURNAL_DIR,
    segment::{ScanEnd, Segment, file_name, parse_file_name},
};

/// Maximum number of findings that are listed.
const FINDINGS_MAX: usize = 1_000;

impl Inspector {
    /// Reads all files and reports differences from a log that was cleanly shut down. Changes
    /// nothing.
    ///
    /// The real recovery decides whether a difference is damage or a torn tail.
    ///
    /// # Errors
    /// Returns an error if the disk fails. If the log cannot be opened, this is reported as a
    /// finding.
    pub fn verify(&self) -> Result<Verification, LogError> {
        let listing = self.list()?;
        let mut verification = Verification {
            dir: self.dir.clone(),
            sound: true,
            log_start: Offset(0),
            log_end: Offset(0),
            segments: Vec::new(),
            findings: Vec::new(),
            findings_left_out: 0,
        };
        let is_empty =
            listing.segments.values().all(|sizes| sizes.log.unwrap_or(0) == 0) && !listing.has_checkpoint;
        if !is_empty {
            self.check_small_files(&listing, &mut verification)?;
            // With format 1, this file means that indexes are being replaced.
            if listing.others.iter().all(|file| file.name != "swap") {
                let inspector = self.after_swap()?;
                inspector.check_indexes(&inspector.list()?, &mut verification)?;
            }
        }
        // The journal can have the only copy of a young log's records.
        if !is_empty || listing.has_empty_checkpoint {
            match self.open() {
                Ok((log, recovered)) => verification.check_log(&log, &recovered)?,
                Err(LogError::Disk(error)) => return Err(error.into()),
                Err(error) => {
                    verification.add(Finding::new(FindingKind::Unopenable, "", error.to_string()));
                }
            }
        }
        verification.findings.sort_by_key(|finding| !finding.damage);
        Ok(verification)
    }

    fn check_small_files(&self, listing: &Listing, verification: &mut Verification) -> Result<(), LogError> {
        let checkpoint = self.checkpoint(listing)?;
        let found = match checkpoint.state {
            CheckpointState::Missing => Some((FindingKind::Checkpoint, "it is missing")),
            CheckpointState::Damaged => Some((FindingKind::Checkpoint, "it is damaged")),
            CheckpointState::Open => {
                Some((FindingKind::NotClosed, "the log is in use, or was not cleanly shut down"))
            }
            CheckpointState::Emptying => {
                Some((FindingKind::NotClosed, "the log was being emptied, so all segments are obsolete"))
            }
            CheckpointState::Clean => None,
        };
        if let Some((kind, detail)) = found {
            verification.add(Finding::new(kind, CHECKPOINT_NAME, detail));
        }
        for missing in checkpoint.missing {
            let detail =
                "damage was found here during an earlier startup; the records have not been repaired yet";
            verification.add(Finding::new(FindingKind::Missing, CHECKPOINT_NAME, detail).at(missing));
        }
        for file in &listing.others {
            let suffix = parse_file_name(&file.name).map(|(_, suffix)| suffix);
            let path = self.dir.join(&file.name);
            let found = match suffix {
                Some("snapshot") if read_snapshot(&self.files, &path)?.is_none() => {
                    Some((FindingKind::Snapshot, "it is damaged"))
                }
                Some("damaged" | "torn" | "log.new" | "frames.new") => {
                    Some((FindingKind::Leftover, file.purpose))
                }
                _ if file.name.ends_with(".tmp") => Some((FindingKind::Leftover, file.purpose)),
                _ if file.name == "fenced" => Some((FindingKind::Fenced, file.purpose)),
                _ => None,
            };
            if let Some((kind, detail)) = found {
                verification.add(Finding::new(kind, &file.name, detail));
            }
        }
        Ok(())
    }

    /// Checks the indexes on disk. Above the recovery point they were never synced, so after a
    /// crash they may contain anything there.
    fn check_indexes(&self, listing: &Listing, verification: &mut Verification) -> Result<(), LogError> {
        let checkpoint = self.checkpoint(listing)?;
        if checkpoint.state == CheckpointState::Emptying {
            return Ok(());
        }
        let bases: Vec<Offset> = listing.segments.keys().copied().collect();
        for (index, (base, sizes)) in listing.segments.iter().enumerate() {
            let next = bases.get(index + 1).copied();
            let deleted = next.is_some_and(|next| next <= checkpoint.log_start);
            if sizes.log.is_none() || deleted {
                continue;
            }
            let segment = self.segment(*base, *sizes)?;
            let is_expected = checkpoint.state != CheckpointState::Clean
                && next.is_none_or(|next| next > checkpoint.recovery_point)
                && segment.end_offset >= checkpoint.recovery_point;
            let detail = match segment.index {
                IndexState::Good => continue,
                _ if is_expected => continue,
                IndexState::Behind => "it does not contain the last batches",
                IndexState::Damaged => "it is damaged",
                IndexState::Missing => "it is missing",
            };
            verification.add(Finding::new(FindingKind::Index, file_name(*base, "frames"), detail));
        }
        Ok(())
    }
}

impl Verification {
    fn add(&mut self, finding: Finding) {
        self.sound &= !finding.damage;
        if self.findings.len() < FINDINGS_MAX {
            self.findings.push(finding);
        } else {
            self.findings_left_out += 1;
        }
    }

    fn check_log(&mut self, log: &Log, recovered: &RecoveryReport) -> Result<(), LogError> {
        (self.log_start, self.log_end) = (log.log_start(), log.log_end());
        recovered.damage.iter().for_each(|damage| self.add(damage.into()));
        if let Some(reason) = log.inconsistency() {
            let detail = format!("{reason}; the broker copies the log from another replica, if there is one");
            self.add(Finding::new(FindingKind::Inconsistent, CHECKPOINT_NAME, detail));
        }
        for base in &recovered.set_aside {
            let detail = "the checkpoint does not list it; the next startup renames it";
            self.add(Finding::new(FindingKind::Leftover, file_name(*base, "log"), detail));
        }
        if recovered.replayed_bytes > 0 {
            let detail = format!("{} bytes will be restored at the next startup", recovered.replayed_bytes);
            self.add(Finding::new(FindingKind::Journaled, JOURNAL_DIR, detail));
        }
        if recovered.cut_bytes > 0 {
            let last = log.segments().last().map_or(Offset(0), |segment| segment.base);
            let detail = format!(
                "{} bytes after offset {} were never durable; they will be truncated at the next startup",
                recovered.cut_bytes,
                log.log_end()
            );
            self.add(Finding::new(FindingKind::TornTail, file_name(last, "log"), detail));
        }
        log.segments().iter().try_for_each(|segment| self.check_segment(log.files(), segment))
    }

    /// Reads a segment according to its index. If the index is damaged, reads the batches in order
    /// instead.
    fn check_segment(&mut self, files: &OpenFiles, segment: &Segment) -> Result<(), LogError> {
        let mut checked = CheckedSegment {
            base_offset: segment.base,
            end_offset: segment.end,
            good_bytes: 0,
            batches: 0,
            records: 0,
        };
        let rebuilt;
        let mut readable = segment;
        if let Err(error) = segment.check_index(files) {
            let IndexError::Damaged(_) = error else { return Err(segment.index_error(error)) };
            let name = file_name(segment.base, "frames");
            self.add(Finding::new(FindingKind::Index, name, error.to_string()));
            let end;
            (rebuilt, end) = segment.with_rebuilt_index(files)?;
            if rebuilt.end < segment.end {
                let reason = match end {
                    ScanEnd::Invalid(reason) => reason,
                    ScanEnd::Done => "the last batches are missing".to_owned(),
                };
                let range = rebuilt.end..segment.end;
                self.add((&Damage { segment: segment.base, range, reason }).into());
            }
            readable = &rebuilt;
        }
        let damages = readable.check_each(files, |bytes| {
            for batch in Batch::all(bytes).flatten() {
                checked.batches += 1;
                checked.good_bytes += batch.bytes().len() as u64;
                checked.records += u64::try_from(batch.header().record_count).unwrap_or(0);
            }
        })?;
        damages.iter().for_each(|damage| self.add(damage.into()));
        self.segments.push(checked);
        Ok(())
    }
}
