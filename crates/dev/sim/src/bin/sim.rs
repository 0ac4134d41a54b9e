//! The program behind `cargo xtask sim`.

fn main() -> std::process::ExitCode {
    sim::run_command()
}
