//! The kernel's view of a connection, see tcp(7).

use std::time::Duration;

use tokio::net::TcpStream;

use crate::WriteHalf;

/// The quality of a connection. The counters start with the connection, and wrap around.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TcpStatistics {
    /// The smoothed round-trip time (RFC 6298). It does not include the time of the peer's process.
    pub round_trip: Duration,
    /// The packets with data that were sent.
    pub sent: u32,
    /// The packets that were sent again, except for those that arrived twice (RFC 2883).
    pub lost: u32,
}

impl WriteHalf<'_> {
    /// Returns the statistics of the connection. Only Linux has them.
    pub fn statistics(&self) -> Option<TcpStatistics> {
        match self {
            Self::Plain(socket) => read(socket.as_ref()),
            Self::Tls(stream) => read(stream.socket()),
            Self::Simulated(stream) => stream.socket().statistics(),
        }
    }
}

#[cfg(target_os = "linux")]
fn read(socket: &TcpStream) -> Option<TcpStatistics> {
    use std::os::fd::AsRawFd as _;

    use nix::libc;

    let mut length = libc::socklen_t::try_from(size_of::<libc::tcp_info>()).ok()?;
    // SAFETY: The structure has only integers, and the kernel writes at most `length` bytes.
    #[expect(unsafe_code, reason = "neither `nix` nor `socket2` has this option")]
    let (result, info) = unsafe {
        let mut info: libc::tcp_info = std::mem::zeroed();
        let target = (&raw mut info).cast();
        (
            libc::getsockopt(socket.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, target, &raw mut length),
            info,
        )
    };
    // Kernels before 4.19 cannot tell a lost packet from a late one.
    let is_complete = length as usize > std::mem::offset_of!(libc::tcp_info, tcpi_dsack_dups);
    (result == 0 && is_complete).then(|| TcpStatistics {
        round_trip: Duration::from_micros(info.tcpi_rtt.into()),
        sent: info.tcpi_data_segs_out,
        lost: info.tcpi_total_retrans.wrapping_sub(info.tcpi_dsack_dups),
    })
}

#[cfg(not(target_os = "linux"))]
fn read(_: &TcpStream) -> Option<TcpStatistics> {
    None
}
