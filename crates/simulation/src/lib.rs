//! The deterministic simulation. It replaces functions of the C library, so no other program may link it.
//!
//! `kernel` stands in for the operating system. `scenario` starts a `cluster`, lets `faults` disturb it, and has the `workloads` check
//! what their clients were promised. Some seeds choose a larger `layout`, and run its `operations` instead.
//! `runner` gives each seed a process.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a panic is how a run fails")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line program")]

/// Prints a line of the trace.
macro_rules! trace {
    ($($argument:tt)*) => { $crate::kernel::trace(&format!($($argument)*)) };
}

mod backup;
mod client;
mod clocks;
mod cluster;
mod damage;
mod disk;
mod faults;
mod kernel;
mod layout;
mod node;
mod operations;
mod outside;
mod plan;
mod process;
mod rolling;
mod runner;
mod scenario;
mod serving;
mod workloads;

pub use runner::main;
