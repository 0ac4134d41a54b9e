//! [`Host`]: a simulated machine that runs one process at a time.

use std::{
    future::Future,
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    runtime::{Builder, Runtime},
    task::LocalSet,
    time::{Instant, advance, sleep_until},
};
use transport::simulation::{Connecting, SimulatedHost, SimulatedListener, run_on};

use crate::{logs, network::Network, speed, usage::CpuUsage};

/// The wall clock at the start of each simulation: 2026-01-01.
const START_UNIX_MS: u64 = 1_767_225_600_000;

/// A simulated machine.
pub(crate) struct Host {
    environment: Arc<Environment>,
    process: Option<Process>,
    /// The real CPU time of the steps, if it is measured.
    pub(crate) cpu: Option<CpuUsage>,
}

/// The network and the wall clock of a machine.
#[derive(Debug)]
struct Environment {
    address: Ipv4Addr,
    network: Arc<Network>,
    now_ms: AtomicU64,
    /// The skew of the wall clock.
    clock_error_ms: AtomicI64,
    /// The duration of a slow sync, and the end of that fault.
    slow_sync_ms: AtomicU64,
    slow_until_ms: AtomicU64,
}

/// A running process. Its runtime has a clock of its own.
struct Process {
    /// The task of a [script](Host::start_script).
    script: Option<LocalSet>,
    runtime: Runtime,
    started: Instant,
    /// The time since the start, according to the clock of the runtime.
    elapsed_ms: u64,
    /// The time that passed while the process was paused.
    missed_ms: u64,
}

impl SimulatedHost for Environment {
    fn connect(&self, host: &str, port: u16) -> Connecting {
        self.network.connect(self.address, host, port)
    }

    fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn SimulatedListener>> {
        self.network.listen(SocketAddrV4::new(self.address, address.port()))
    }

    fn unix_ms(&self) -> u64 {
        let now_ms = START_UNIX_MS + self.now_ms.load(Ordering::Relaxed);
        now_ms.saturating_add_signed(self.clock_error_ms.load(Ordering::Relaxed))
    }

    fn sync_time(&self) -> Duration {
        let is_slow = self.now_ms.load(Ordering::Relaxed) < self.slow_until_ms.load(Ordering::Relaxed);
        Duration::from_millis(if is_slow { self.slow_sync_ms.load(Ordering::Relaxed) } else { 1 })
    }
}

impl Host {
    pub(crate) fn new(address: Ipv4Addr, network: Arc<Network>) -> Self {
        let (now_ms, clock_error_ms, slow_sync_ms, slow_until_ms) = Default::default();
        Self {
            environment: Arc::new(Environment {
                address,
                network,
                now_ms,
                clock_error_ms,
                slow_sync_ms,
                slow_until_ms,
            }),
            process: None,
            cpu: None,
        }
    }

    pub(crate) fn address(&self) -> Ipv4Addr {
        self.environment.address
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Shifts the wall clock by `by_ms`.
    pub(crate) fn move_clock(&self, by_ms: i64) {
        self.environment.clock_error_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    pub(crate) fn slow_down_syncs(&self, sync_ms: u64, until_ms: u64) {
        self.environment.slow_sync_ms.store(sync_ms, Ordering::Relaxed);
        self.environment.slow_until_ms.store(until_ms, Ordering::Relaxed);
    }

    /// Resets the wall clock to the correct time.
    pub(crate) fn correct_clock(&self) {
        self.environment.clock_error_ms.store(0, Ordering::Relaxed);
    }

    /// Starts a process that runs `main`.
    ///
    /// # Errors
    /// Returns an error if the real machine lacks the resources to create a runtime.
    pub(crate) fn start(&mut self, main: impl Future<Output = ()> + Send + 'static) -> io::Result<()> {
        self.kill();
        // I/O is disabled, so that using a real socket causes a panic.
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build()?;
        let started = self.run(|| {
            runtime.spawn(main);
            runtime.block_on(async { Instant::now() })
        });
        self.process = Some(Process { script: None, runtime, started, elapsed_ms: 0, missed_ms: 0 });
        Ok(())
    }

    /// Like [`Host::start`], for a future that cannot be sent to another thread.
    pub(crate) fn start_script(&mut self, script: impl Future<Output = ()> + 'static) -> io::Result<()> {
        self.start(async {})?;
        if let Some(process) = &mut self.process {
            process.script.insert(LocalSet::new()).spawn_local(script);
        }
        Ok(())
    }

    /// Advances the process by 1 ms. A paused process does not run; its clock jumps when it
    /// resumes.
    pub(crate) fn step(&mut self, now_ms: u64, is_paused: bool) {
        self.environment.now_ms.store(now_ms, Ordering::Relaxed);
        logs::set_source(now_ms, self.environment.address);
        let Some(process) = &mut self.process else { return };
        if is_paused {
            process.missed_ms += 1;
            return;
        }
        let missed_ms = std::mem::take(&mut process.missed_ms);
        process.elapsed_ms += missed_ms + 1;
        let end = process.started + Duration::from_millis(process.elapsed_ms);
        let step = async {
            if missed_ms > 0 {
                advance(Duration::from_millis(missed_ms)).await;
            }
            sleep_until(end).await;
        };
        let measured = self.cpu.as_mut().map(|usage| (usage, speed::cpu_time()));
        run_on(Arc::clone(&self.environment) as Arc<dyn SimulatedHost>, || match &process.script {
            Some(script) => script.block_on(&process.runtime, step),
            None => process.runtime.block_on(step),
        });
        if let Some((usage, before)) = measured {
            usage.add_step(speed::cpu_time().saturating_sub(before));
        }
    }

    /// Lets the monotonic clock jump in the next step, as after a pause of this length.
    pub(crate) fn skip(&mut self, ms: u64) {
        if let Some(process) = &mut self.process {
            process.missed_ms += ms;
        }
    }

    /// Kills the process. The simulated operating system closes its connections.
    pub(crate) fn kill(&mut self) {
        let process = self.process.take();
        self.run(|| drop(process));
    }

    /// Runs `work` in the context of this host's process.
    pub(crate) fn run<R>(&self, work: impl FnOnce() -> R) -> R {
        run_on(Arc::clone(&self.environment) as Arc<dyn SimulatedHost>, work)
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.kill();
    }
}
