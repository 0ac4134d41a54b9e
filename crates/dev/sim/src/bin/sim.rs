//! The program behind `cargo xtask sim`.

/// The simulated servers allocate many small blocks, for which the C library is slower.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    sim::run_command()
}
