//! The log files of a cluster: one for each process, such as `logs/broker-101.log`.
//!
//! A full file is renamed to `broker-101.log.1`, which replaces the previous one. [`LogReader`]
//! reads both files, and follows further rotations.

use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom, Write as _},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use chrono::DateTime;
use http_api::logs::{LogLevel, LogLine};
use serde_json::Value;

/// The subdirectory of the cluster's directory that contains the logs.
pub const LOGS_DIRECTORY: &str = "logs";

/// The size at which a file is rotated.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Output without a line feed is split after this length.
pub(crate) const LINE_BYTES_MAX: u64 = 64 * 1024;

/// Returns the path of the log of a process. `logs` is the directory of all logs.
pub fn log_path(logs: &Path, process: &str) -> PathBuf {
    logs.join(format!("{process}.log"))
}

/// Returns the path that a log has after its rotation.
pub fn rotated_path(log: &Path) -> PathBuf {
    log.with_extension("log.1")
}

/// Returns the sorted names of the processes that have a log in the directory `logs`.
///
/// # Errors
/// Returns an error if the directory cannot be read.
pub fn list_processes(logs: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(logs)? {
        let file = entry?.file_name();
        names.extend(file.to_str().and_then(|file| file.strip_suffix(".log")).map(str::to_owned));
    }
    names.sort();
    Ok(names)
}

/// Appends to a log, and rotates it.
#[derive(Debug)]
pub struct LogWriter {
    path: PathBuf,
    file: File,
    length: u64,
    length_max: u64,
}

impl LogWriter {
    /// Opens a log. Creates it and its directory if they are missing.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn open(path: &Path) -> io::Result<Self> {
        if let Some(directory) = path.parent() {
            runtime::private_directory::create(directory)?;
        }
        let file = open_for_append(path)?;
        let length = file.metadata()?.len();
        let mut writer = Self { path: path.to_owned(), file, length, length_max: FILE_BYTES_MAX };
        writer.rotate_if_full()?;
        Ok(writer)
    }

    /// The current file. Output that goes directly to it does not cause a rotation.
    pub fn file(&self) -> &File {
        &self.file
    }

    pub(crate) fn append(&mut self, line: &[u8]) -> io::Result<()> {
        self.file.write_all(line)?;
        self.length += line.len() as u64;
        self.rotate_if_full()
    }

    fn rotate_if_full(&mut self) -> io::Result<()> {
        if self.length < self.length_max {
            return Ok(());
        }
        match fs::rename(&self.path, rotated_path(&self.path)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        (self.file, self.length) = (open_for_append(&self.path)?, 0);
        Ok(())
    }
}

fn open_for_append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

/// Reads the lines of a log, oldest first.
#[derive(Debug)]
pub struct LogReader {
    path: PathBuf,
    file: BufReader<File>,
    /// The start of a line whose end has not been written yet.
    incomplete: Vec<u8>,
    /// The time of the last line, in Unix milliseconds.
    last_time: u64,
}

impl LogReader {
    /// Opens a log at the first line that is at most `bytes_max` bytes before its end.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn open(path: &Path, bytes_max: u64) -> io::Result<Self> {
        let current_length = fs::metadata(path).map_or(0, |metadata| metadata.len());
        let (file, bytes_max) = match File::open(rotated_path(path)) {
            Ok(rotated) if current_length < bytes_max => (rotated, bytes_max - current_length),
            _ => (File::open(path)?, bytes_max),
        };
        let metadata = file.metadata()?;
        let mut file = BufReader::new(file);
        if let Some(before) = metadata.len().checked_sub(bytes_max.saturating_add(1)) {
            file.seek(SeekFrom::Start(before))?;
            file.skip_until(b'\n')?;
        }
        let created = metadata.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let last_time = created.map_or(0, runtime::clock::as_ms);
        Ok(Self { path: path.to_owned(), file, incomplete: Vec::new(), last_time })
    }

    /// Returns the next line, or `None` if no further line has been written yet.
    ///
    /// Other output, such as the reason why a process refused to start, is returned as an error
    /// with the time of the previous line.
    ///
    /// # Errors
    /// Returns the I/O error.
    pub fn next_line(&mut self) -> io::Result<Option<LogLine>> {
        while !self.read_line()? {
            let Some(successor) = self.open_successor()? else { return Ok(None) };
            // The writer may have added lines before it rotated the file.
            if self.read_line()? {
                break;
            }
            self.file = BufReader::new(successor);
        }
        let bytes = std::mem::take(&mut self.incomplete);
        let text = String::from_utf8_lossy(&bytes);
        let text = text.trim_end();
        let line = parse_line(text).unwrap_or_else(|| LogLine {
            time: self.last_time,
            level: LogLevel::Error,
            target: String::new(),
            event: None,
            message: text.to_owned(),
            fields: BTreeMap::new(),
        });
        self.last_time = line.time;
        Ok(Some(line))
    }

    /// Returns whether the line is complete.
    fn read_line(&mut self) -> io::Result<bool> {
        let room = LINE_BYTES_MAX.saturating_sub(self.incomplete.len() as u64);
        self.file.by_ref().take(room).read_until(b'\n', &mut self.incomplete)?;
        Ok(self.incomplete.ends_with(b"\n") || self.incomplete.len() as u64 >= LINE_BYTES_MAX)
    }

    /// Opens the file that follows the open one, if the log has been rotated.
    fn open_successor(&self) -> io::Result<Option<File>> {
        let inode = self.file.get_ref().metadata()?.ino();
        let open_other = |path: &Path| {
            File::open(path).ok().filter(|file| file.metadata().is_ok_and(|other| other.ino() != inode))
        };
        Ok(open_other(&self.path).map(|current| open_other(&rotated_path(&self.path)).unwrap_or(current)))
    }
}

/// Parses a log line in either format. Returns `None` for other output.
pub fn parse_line(text: &str) -> Option<LogLine> {
    parse_text(text).or_else(|| parse_json(text))
}

/// Parses `2026-12-01T10:00:00.123456Z  INFO broker: started event="up" id=1`. The other fields
/// stay in the message, because their values can contain spaces.
fn parse_text(line: &str) -> Option<LogLine> {
    let (time, rest) = line.split_once(' ')?;
    let (level, text) = rest.trim_start().split_once(' ')?;
    let is_target = |text: &str| text.chars().all(|char| char.is_ascii_alphanumeric() || "_:".contains(char));
    let (target, text) = text.split_once(": ").filter(|(target, _)| is_target(target)).unwrap_or(("", text));
    let parts = text.split_once(" event=\"").and_then(|(before, rest)| Some((before, rest.split_once('"')?)));
    let (message, event) = match parts {
        Some((before, (event, after))) => (format!("{before}{after}"), Some(event.to_owned())),
        None => (text.to_owned(), None),
    };
    let time = parse_time(time)?;
    let level = level_of(level)?;
    Some(LogLine { time, level, target: target.to_owned(), event, message, fields: BTreeMap::new() })
}

/// Parses `{"timestamp":"2026-12-01T10:00:00.123456Z","level":"INFO","message":"started",...}`.
fn parse_json(line: &str) -> Option<LogLine> {
    let mut fields: BTreeMap<String, Value> = serde_json::from_str(line).ok()?;
    let mut take = |name: &str| match fields.remove(name) {
        Some(Value::String(text)) => Some(text),
        _ => None,
    };
    let time = parse_time(&take("timestamp")?)?;
    let level = level_of(&take("level")?)?;
    let target = take("target").unwrap_or_default();
    let message = take("message").unwrap_or_default();
    let event = take("event");
    Some(LogLine { time, level, target, event, message, fields })
}

/// Returns the time in Unix milliseconds.
fn parse_time(text: &str) -> Option<u64> {
    u64::try_from(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis()).ok()
}

fn level_of(name: &str) -> Option<LogLevel> {
    match name {
        "ERROR" => Some(LogLevel::Error),
        "WARN" => Some(LogLevel::Warn),
        "INFO" => Some(LogLevel::Info),
        "DEBUG" => Some(LogLevel::Debug),
        "TRACE" => Some(LogLevel::Trace),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(reader: &mut LogReader) -> Vec<LogLine> {
        std::iter::from_fn(|| reader.next_line().unwrap()).collect()
    }

    fn read_messages(reader: &mut LogReader) -> String {
        read_all(reader).into_iter().map(|line| line.message).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn both_formats_and_other_output_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = log_path(directory.path(), "a");
        let text = "2026-12-01T10:00:00.123456Z  WARN broker: slow event=\"disk.slow\" ms=7\ndmq: refused\n\
                    {\"timestamp\":\"2026-12-01T10:00:01.000000Z\",\"level\":\"INFO\",\"event\":\"up\",\
                    \"message\":\"started\",\"target\":\"broker\"}\n";
        fs::write(&path, text).unwrap();
        let lines = read_all(&mut LogReader::open(&path, u64::MAX).unwrap());
        let found: Vec<_> =
            lines.iter().map(|line| (line.time - lines[0].time, line.level, line.text())).collect();
        let expected = [
            (0, LogLevel::Warn, "broker: slow ms=7 event=\"disk.slow\"".to_owned()),
            (0, LogLevel::Error, "dmq: refused".to_owned()),
            (877, LogLevel::Info, "broker: started event=\"up\"".to_owned()),
        ];
        assert_eq!(found, expected);
        assert_eq!((lines[0].target.as_str(), lines[0].event.as_deref()), ("broker", Some("disk.slow")));
    }

    #[test]
    fn a_reader_follows_rotations_and_waits_for_the_end_of_a_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = log_path(directory.path(), "a");
        let mut writer = LogWriter { length_max: 6, ..LogWriter::open(&path).unwrap() };
        let mut reader = LogReader::open(&path, u64::MAX).unwrap();
        let mut append =
            |parts: &[&str]| parts.iter().try_for_each(|it| writer.append(it.as_bytes())).unwrap();
        append(&["1\n", "2"]);
        assert_eq!(read_messages(&mut reader), "1");
        append(&["\n", "3\n", "4\n", "5\n", "6\n", "7\n"]);
        assert_eq!(read_messages(&mut reader), "2 3 4 5 6 7");

        let read_end = |bytes_max| read_messages(&mut LogReader::open(&path, bytes_max).unwrap());
        assert_eq!([u64::MAX, 5, 4, 2].map(read_end), ["4 5 6 7", "6 7", "6 7", "7"]);
        assert_eq!(list_processes(directory.path()).unwrap(), ["a"]);
    }
}
