//! Runs whole nodes of the product and their clients, so that a seed decides every thread switch, packet, file call and fault.

use std::process::ExitCode;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn main() -> ExitCode {
    rocketmq_simulation::main()
}

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
#[expect(clippy::print_stderr, reason = "a command line program")]
fn main() -> ExitCode {
    eprintln!("the simulation replaces functions of glibc: run it on Linux, for example in a container");
    ExitCode::FAILURE
}
