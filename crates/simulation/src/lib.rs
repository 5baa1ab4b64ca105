//! The deterministic simulation. It replaces functions of the C library, so no other program may link it.
//!
//! `kernel` stands in for the operating system. A `random_run` starts a `cluster`, lets `faults` disturb it, and has
//! the `workloads` check what their clients were promised. Some seeds have only `planned` stops. Some
//! choose a larger `layout`, and run its `operations` instead. The `scenarios` stage one known fault each.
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
mod cpu_limit;
mod damage;
mod disk;
mod faults;
mod kernel;
mod layout;
mod node;
mod operations;
mod outside;
mod plan;
mod planned;
mod process;
mod random_run;
mod rolling;
mod runner;
mod scenarios;
mod serving;
mod workloads;

pub use runner::main;
