//! The operating system of the simulated machines. The product's threads are real, but only one runs at a time, and the seed says which.
//! Time jumps ahead when all of them wait. `calls` brings their calls of the C library here, so the product needs no hooks.

mod calls;
pub(crate) mod network;
pub(crate) mod random;
mod scheduler;
mod socket_calls;
mod threads;

use std::sync::Mutex;
use std::time::Duration;

use network::Network;
pub(crate) use scheduler::{Host, Pid};
use scheduler::{Scheduler, Wait};

/// The wall time at which every run begins: 2030-01-01.
const WALL_START: Duration = Duration::from_secs(1_893_456_000);

pub(crate) struct Kernel {
    scheduler: Scheduler,
    network: Network,
}

static KERNEL: Mutex<Option<Kernel>> = Mutex::new(None);

/// `work` must not block, or read a clock.
pub(crate) fn with<T>(work: impl FnOnce(&mut Kernel) -> T) -> T {
    work(KERNEL.try_lock().expect("only one thread runs").as_mut().expect("the kernel has booted"))
}

/// Runs `main` in the first simulated process, on host 0, and exits. Any panic ends the run as a failure.
pub(crate) fn boot(seed: u64, main: impl FnOnce() + Send + 'static) -> ! {
    *KERNEL.lock().unwrap() = Some(Kernel { scheduler: Scheduler::new(seed), network: Network::default() });
    std::panic::set_hook(Box::new(|panic| {
        threads::leave();
        let backtrace = std::backtrace::Backtrace::capture();
        if backtrace.status() == std::backtrace::BacktraceStatus::Captured {
            println!("{backtrace}");
        }
        println!("FAILED: {} {}", std::thread::current().name().unwrap_or("?"), panic.to_string().replace('\n', " "));
        std::process::exit(1);
    }));
    threads::adopt_first();
    // On a new thread, whose hashers get their keys from the seed.
    let _ = std::thread::Builder::new().name("scenario".to_owned()).spawn(main).unwrap().join();
    let (switches, digest) = with(|kernel| (kernel.scheduler.switches, kernel.scheduler.digest));
    trace!("passed after {switches} thread switches with the digest {digest:016x}");
    threads::leave();
    std::process::exit(0)
}

/// Starts a process on a machine, which gets power if it had none. The process ends when `main` returns.
pub(crate) fn spawn(host: Host, name: &str, main: impl FnOnce() + Send + 'static) -> Pid {
    let pid = with(|kernel| {
        kernel.power_on(host);
        kernel.scheduler.add_process(host, name)
    });
    let run = move || {
        with(|kernel| kernel.scheduler.move_to(pid));
        // The process may have been killed already.
        sleep(Duration::ZERO);
        main();
        kill(pid);
    };
    std::thread::Builder::new().name(name.to_owned()).spawn(run).unwrap();
    pid
}

/// Runs a command on a machine, and waits for its result.
pub(crate) fn run<T: Send + 'static>(host: Host, name: &str, command: impl FnOnce() -> T + Send + 'static) -> T {
    let (done, result) = std::sync::mpsc::channel();
    spawn(host, name, move || done.send(command()).unwrap());
    result.recv().unwrap()
}

/// As `kill -9`: its threads never run again, and its sockets are closed.
pub(crate) fn kill(pid: Pid) {
    with(|kernel| {
        kernel.scheduler.processes[pid].is_alive = false;
        kernel.close_files_of(pid);
    });
    if pid == own_pid() {
        sleep(Duration::ZERO);
    }
}

pub(crate) fn own_pid() -> Pid {
    with(|kernel| kernel.scheduler.pid())
}

pub(crate) fn is_alive(pid: Pid) -> bool {
    with(|kernel| kernel.scheduler.processes[pid].is_alive)
}

/// As `SIGSTOP`, and `SIGCONT` after `time`.
pub(crate) fn freeze(pid: Pid, time: Duration) {
    with(|kernel| kernel.scheduler.processes[pid].frozen_until = kernel.scheduler.now + time);
}

pub(crate) fn is_frozen(pid: Pid) -> bool {
    with(|kernel| kernel.scheduler.processes[pid].frozen_until > kernel.scheduler.now)
}

/// Lets time pass with nothing running, as if all machines were suspended.
pub(crate) fn leap(time: Duration) {
    with(|kernel| kernel.scheduler.now += time);
}

/// Lets the true wall time and all wall clocks jump, but no monotonic clock.
pub(crate) fn leap_wall_time(time: Duration) {
    with(|kernel| kernel.scheduler.wall_start += time);
}

/// Steps a machine's wall clock.
pub(crate) fn step_clock(host: Host, by_ms: i64) {
    with(|kernel| *kernel.scheduler.clock_errors.entry(host).or_default() += by_ms);
}

/// The time since the run began.
pub(crate) fn now() -> Duration {
    with(|kernel| kernel.scheduler.now)
}

/// The true wall time.
pub(crate) fn now_ms() -> i64 {
    with(|Kernel { scheduler, .. }| scheduler.wall_start + scheduler.now).as_millis() as i64
}

pub(crate) fn sleep(time: Duration) {
    threads::block(Wait::Time, Some(now() + time));
}

pub(crate) use threads::preempt;

/// Waits for news on a socket. Returns false at the deadline.
pub(crate) fn wait_for(socket: network::Fd, deadline: Duration) -> bool {
    threads::block(Wait::File(socket), Some(deadline))
}

pub(crate) fn trace(text: &str) {
    let (now, name) =
        with(|Kernel { scheduler, .. }| (scheduler.now, scheduler.processes[scheduler.pid()].name.clone()));
    println!("{:9.4} {name:<12} {text}", now.as_secs_f64());
}
