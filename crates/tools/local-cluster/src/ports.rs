//! Reserves ports for processes that are killed and restarted.
//!
//! A free port from the operating system is not enough. It belongs to the ephemeral range, and
//! while the process is down, an outgoing connection may use it as its source port. The ports
//! reserved here are below that range. A lock file for each port prevents conflicts between the
//! clusters of several test processes.

use std::{
    fs::{File, OpenOptions},
    io,
    net::{Ipv4Addr, TcpListener},
    process,
    sync::atomic::{AtomicU16, Ordering},
};

/// The range is below Linux's ephemeral ports (32768 and up) and above the ports of well-known
/// servers.
const FIRST_PORT: u16 = 14_000;
const PORTS: u16 = 16_000;

/// A port that no other cluster uses while this value exists.
#[derive(Debug)]
pub struct ReservedPort {
    port: u16,
    /// The lock is released when the file is closed.
    _lock: File,
}

impl ReservedPort {
    /// Finds a free port.
    ///
    /// # Errors
    /// Returns an error if all ports are in use, or no lock file can be created in the temporary
    /// directory.
    pub fn find() -> io::Result<Self> {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        // Other users could not create files in this directory.
        let directory = std::env::temp_dir().join(format!("dmq-ports-{}", nix::unistd::geteuid()));
        std::fs::create_dir_all(&directory)?;
        // Each process starts at a different port to avoid conflicts.
        let offset = u16::try_from(process::id().wrapping_mul(97) % u32::from(PORTS)).unwrap_or_default();
        for _ in 0..PORTS {
            let step = NEXT.fetch_add(1, Ordering::Relaxed).wrapping_add(offset) % PORTS;
            let port = FIRST_PORT + step;
            let lock = OpenOptions::new()
                .create(true)
                .truncate(false)
                .write(true)
                .open(directory.join(port.to_string()))?;
            if lock.try_lock().is_ok() && TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
                return Ok(Self { port, _lock: lock });
            }
        }
        Err(io::Error::new(
            io::ErrorKind::AddrInUse,
            format!("no free port from {FIRST_PORT} to {}", FIRST_PORT + PORTS - 1),
        ))
    }

    pub fn number(&self) -> u16 {
        self.port
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_ports_are_unique_before_a_process_listens() {
        let ports: Vec<_> = (0..20).map(|_| ReservedPort::find().unwrap()).collect();
        let mut numbers: Vec<_> = ports.iter().map(ReservedPort::number).collect();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), 20);
    }
}
