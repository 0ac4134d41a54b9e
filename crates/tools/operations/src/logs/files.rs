//! Reads the log files of `dmq up`.

use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    io,
    path::PathBuf,
};

use cli_support::exit::Failure;
use local_cluster::log_files::{LogReader, list_processes, log_path};

use super::selection::{ProcessLine, Selection};

/// The logs in a directory, and the position in each.
pub struct LogFiles {
    directory: PathBuf,
    readers: BTreeMap<String, LogReader>,
}

impl LogFiles {
    pub fn open(directory: PathBuf, selection: &Selection) -> Result<Self, Failure> {
        let files = Self { directory, readers: BTreeMap::new() };
        selection.check(&list_processes(&files.directory).map_err(|error| files.failure(&error))?)?;
        Ok(files)
    }

    /// Returns the last `tail` new lines of each process, including processes that were added.
    pub fn read(&mut self, selection: &Selection, tail: usize) -> Result<Vec<Vec<ProcessLine>>, Failure> {
        self.read_files(selection, tail).map_err(|error| self.failure(&error))
    }

    fn read_files(&mut self, selection: &Selection, tail: usize) -> io::Result<Vec<Vec<ProcessLine>>> {
        for process in list_processes(&self.directory)?.into_iter().filter(|it| selection.includes(it)) {
            if let Entry::Vacant(entry) = self.readers.entry(process) {
                let reader = LogReader::open(&log_path(&self.directory, entry.key()), u64::MAX)?;
                entry.insert(reader);
            }
        }
        let mut processes = Vec::new();
        for (process, reader) in &mut self.readers {
            let mut lines = VecDeque::new();
            while let Some(line) = reader.next_line()? {
                if selection.query.selects(&line) {
                    lines.push_back(ProcessLine { process: process.clone(), line });
                }
                if lines.len() > tail {
                    lines.pop_front();
                }
            }
            processes.push(lines.into());
        }
        Ok(processes)
    }

    fn failure(&self, error: &io::Error) -> Failure {
        Failure::failed(format!("cannot read the logs in {}: {error}", self.directory.display()))
    }
}
