//! [`Usage`]: the traffic and the CPU time of the servers in a period.

use std::{collections::BTreeMap, time::Duration};

/// The work of the servers in a period.
#[derive(Debug)]
pub struct Usage {
    /// By the ids of the sender and the receiver. Clients are omitted.
    pub links: BTreeMap<(u16, u16), LinkUsage>,
    pub cpu: BTreeMap<u16, CpuUsage>,
}

/// The traffic from one server to another.
#[derive(Debug, Clone, Copy, Default)]
pub struct LinkUsage {
    /// Without the headers of TCP and TLS.
    pub bytes: u64,
    /// The connections that the sender has opened, and that exist at the end of the period.
    pub connections: u64,
}

/// The real CPU time of a server. It includes the simulator's own work for each step, and omits
/// that of a kernel, TLS and a database.
#[derive(Debug, Clone, Copy, Default)]
pub struct CpuUsage {
    pub total: Duration,
    /// The most for one simulated millisecond. A real server would need that long to respond.
    pub longest_step: Duration,
}

impl Usage {
    /// Returns the sum of the links whose sender and receiver match.
    pub fn sum(&self, matches: impl Fn(u16, u16) -> bool) -> LinkUsage {
        let links = self.links.iter().filter(|((from, to), _)| matches(*from, *to));
        links.fold(LinkUsage::default(), |sum, (_, link)| LinkUsage {
            bytes: sum.bytes + link.bytes,
            connections: sum.connections + link.connections,
        })
    }
}

impl CpuUsage {
    pub(crate) fn add_step(&mut self, time: Duration) {
        self.total += time;
        self.longest_step = self.longest_step.max(time);
    }
}
