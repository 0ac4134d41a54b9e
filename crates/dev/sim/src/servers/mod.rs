//! The servers of the cluster, and the faults of their disks.

pub(crate) mod broker;
mod broker_files;
pub(crate) mod closed_segments;
mod metadata;
pub(crate) mod object_store;
mod observed_disk;
mod observed_journal;

use std::io;

use commit_log::disk::sim::Fault as DiskFault;
use metadata_node::simulation::MemoryFault;
use runtime::StartError;

pub use self::broker_files::{BrokerFile, BrokerFiles};
pub(crate) use self::{broker::BrokerServer, metadata::MetadataServer};
use crate::{faults::StoreFault, machine::Process};

/// The main function of a process.
pub(crate) type ServerMain = std::pin::Pin<Box<dyn Future<Output = Result<(), StartError>> + Send>>;

/// The contents of a replacement disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DiskContent {
    Empty,
    /// The previous disk's contents from before the server's last start.
    Copy,
}

/// A server with its disk, which outlives the processes.
pub(crate) enum Server {
    Metadata(Box<MetadataServer>),
    Broker(Box<BrokerServer>),
}

impl Server {
    /// Returns the main function of a new process.
    pub(crate) fn start(&mut self, process: &Process) -> io::Result<ServerMain> {
        match self {
            Self::Metadata(server) => Ok(server.start(process.clone())),
            Self::Broker(server) => server.start(process.clone()),
        }
    }

    /// Disconnects the disk from the current process, which is about to be killed. A power failure
    /// also loses some of the unsynced data.
    pub(crate) fn crash(&mut self, is_power_cut: bool) {
        match self {
            Self::Metadata(server) => server.crash(),
            Self::Broker(server) => server.crash(is_power_cut),
        }
    }

    /// Whether the current process may end with an error.
    pub(crate) fn may_fail(&self) -> bool {
        match self {
            Self::Metadata(server) => server.may_fail(),
            Self::Broker(server) => server.may_fail(),
        }
    }

    /// Whether this is a broker that may refuse to start, because its files were altered.
    pub(crate) fn has_altered_files(&self) -> bool {
        matches!(self, Self::Broker(server) if server.has_altered_files())
    }

    /// Ends the disk faults that have expired.
    pub(crate) fn end_faults(&mut self, now_ms: u64) {
        match self {
            Self::Metadata(server) => server.end_faults(now_ms),
            Self::Broker(server) => server.end_faults(now_ms),
        }
    }

    /// Slows down the commits of a metadata node.
    pub(crate) fn slow_disk(&mut self, commit_ms: u64, until_ms: u64) {
        if let Self::Metadata(server) = self {
            server.slow_disk(commit_ms, until_ms);
        }
    }

    /// Fills the disk that holds the database or the logs.
    pub(crate) fn fill_disk(&mut self, until_ms: u64) {
        match self {
            Self::Metadata(server) => server.fail_database(MemoryFault::Full, until_ms),
            Self::Broker(server) => server.fill_disk(until_ms),
        }
    }

    /// Fails one of the next calls to the disk of a broker.
    pub(crate) fn fail_disk(&mut self, after_calls: u64, fault: DiskFault) {
        if let Self::Broker(server) = self {
            server.disk().fail_after(after_calls, fault);
        }
    }

    /// Cancels a [failure of the disk](Self::fail_disk) that has not occurred yet.
    pub(crate) fn cancel_disk_fault(&mut self) {
        if let Self::Broker(server) = self {
            server.disk().clear_fault();
        }
    }

    /// Disturbs the requests of a broker to the object store.
    pub(crate) fn disturb_store(&mut self, fault: StoreFault, until_ms: u64) {
        if let Self::Broker(server) = self {
            server.disturb_store(fault, until_ms);
        }
    }

    /// Damages a replicated record on the disk of a broker, or the newest one of each partition.
    pub(crate) fn damage_record(&mut self, at_end: bool) {
        if let Self::Broker(server) = self {
            if at_end { server.damage_newest_records() } else { server.damage_record() }
        }
    }

    /// Whether the power has failed in a call to the disk.
    pub(crate) fn has_lost_power(&self) -> bool {
        matches!(self, Self::Broker(server) if server.disk().is_off())
    }

    /// Replaces the disk of a stopped broker.
    ///
    /// # Errors
    /// Returns an error if its small files cannot be replaced.
    pub(crate) fn replace_disk(&mut self, content: DiskContent) -> io::Result<()> {
        match self {
            // Plans replace only the disks of brokers.
            Self::Metadata(_) => Ok(()),
            Self::Broker(server) => server.replace_disk(content),
        }
    }
}
