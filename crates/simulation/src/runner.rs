//! The command line: runs seeds side by side, each in a process of its own, and reports those that fail.

use std::collections::BTreeMap;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::{faults, kernel, random_run, scenarios};

const USAGE: &str = "Usage: npm run simulate -- [options]

  --seed N         run one seed, and print its trace
  --from N         the first of several seeds (default: random)
  --runs N         stop after so many seeds
  --minutes N      stop after this time (default: 30)
  --fault NAME     strike only with this fault, such as 'slow CPUs'
  --scenario NAME  follow this script, of which a seed decides only the timing
  --layouts        only the seeds with users, replica groups, additional node sets and a second site
  --planned        only the seeds with planned stops, which may repeat nothing
  --jobs N         seeds that run at once (default: one for each core)";
const PROGRESS: Duration = Duration::from_secs(30);
/// A run that spins without a system call ends after this much CPU time. The longest runs need a few minutes on a slow machine.
const MAX_CPU_SECONDS: u64 = 900;
const LAST_LINES: usize = 12;

#[derive(Default)]
struct Tally {
    runs: u64,
    failed: Vec<u64>,
    /// How often each fault and workload occurred.
    counts: BTreeMap<String, u64>,
    reported: Duration,
}

/// What each seed runs.
#[derive(Clone, Copy)]
enum Mode {
    AllFaults,
    Fault(&'static str),
    Scenario(&'static str),
}

impl Mode {
    /// Removes its option from `words`.
    fn take(words: &mut Vec<String>) -> Result<Self, String> {
        let fault = take_name(words, "--fault", &faults::names())?;
        let scenario = take_name(words, "--scenario", &scenarios::names())?;
        match (fault, scenario) {
            (None, None) => Ok(Self::AllFaults),
            (Some(name), None) => Ok(Self::Fault(name)),
            (None, Some(name)) => Ok(Self::Scenario(name)),
            (Some(_), Some(_)) => Err("a scenario has its own faults: leave --fault out".to_owned()),
        }
    }

    fn option(self) -> Option<[&'static str; 2]> {
        match self {
            Self::AllFaults => None,
            Self::Fault(name) => Some(["--fault", name]),
            Self::Scenario(name) => Some(["--scenario", name]),
        }
    }

    fn run(self, seed: u64) {
        match self {
            Self::AllFaults => random_run::run(seed, None),
            Self::Fault(name) => random_run::run(seed, Some(name)),
            Self::Scenario(name) => scenarios::run(name),
        }
    }
}

/// Removes `option` and its value, which has to be one of `names`.
fn take_name(words: &mut Vec<String>, option: &str, names: &[&'static str]) -> Result<Option<&'static str>, String> {
    let Some(at) = words.iter().position(|word| word == option) else { return Ok(None) };
    let Some(&name) = names.iter().find(|name| words.get(at + 1).is_some_and(|word| word == *name)) else {
        return Err(format!("{option} needs one of: {}", names.join(", ")));
    };
    words.drain(at..at + 2);
    Ok(Some(name))
}

/// Runs the program.
pub fn main() -> ExitCode {
    let mut words: Vec<_> = std::env::args().skip(1).collect();
    let only_layouts = words.iter().any(|word| word == "--layouts");
    let only_planned = words.iter().any(|word| word == "--planned");
    words.retain(|word| word != "--layouts" && word != "--planned");
    let mode = match Mode::take(&mut words) {
        Ok(mode) => mode,
        Err(mistake) => {
            eprintln!("{mistake}");
            return ExitCode::from(2);
        }
    };
    let parse = |pair: &[String]| {
        let name = ["--seed", "--from", "--runs", "--minutes", "--jobs"].into_iter().find(|name| *name == pair[0])?;
        Some((name, u64::from(pair.get(1)?.parse::<u32>().ok().filter(|number| *number > 0)?)))
    };
    let options = words.chunks(2).map(parse).collect::<Option<BTreeMap<_, _>>>();
    let Some(options) = options.filter(|options| options.len() == 1 || !options.contains_key("--seed")) else {
        eprintln!("{USAGE}\n\nEach N is from 1 to {}, and --seed goes only with --fault or --scenario.", u32::MAX);
        return ExitCode::from(if words == ["--help"] { 0 } else { 2 });
    };
    let option = |name, default| options.get(name).copied().unwrap_or(default);
    if let Some(&seed) = options.get("--seed") {
        // SAFETY: no other thread runs yet, and the calls only read their arguments.
        unsafe {
            std::env::set_var("TZ", "UTC0");
            libc::signal(libc::SIGPIPE, libc::SIG_DFL);
            libc::setrlimit(
                libc::RLIMIT_CPU,
                &libc::rlimit { rlim_cur: MAX_CPU_SECONDS, rlim_max: MAX_CPU_SECONDS + 1 },
            );
        }
        kernel::boot(seed, move || mode.run(seed));
    }
    let first = option("--from", fastrand::u64(1..1_000_000_000));
    let is_wanted = |seed: &u64| {
        !(only_layouts || only_planned)
            || only_layouts && random_run::has_layout(*seed)
            || only_planned && random_run::has_only_planned_stops(*seed)
    };
    let wanted = (first..=u32::MAX.into()).filter(is_wanted);
    let seeds = Mutex::new(wanted.take(option("--runs", u64::MAX) as usize));
    let (began, time) = (Instant::now(), Duration::from_secs(60 * option("--minutes", 30)));
    let (next, tally) = (|| seeds.lock().next().filter(|_| began.elapsed() < time), Mutex::new(Tally::default()));
    println!("seeds from {first} on");
    std::thread::scope(|scope| {
        for _ in 0..option("--jobs", std::thread::available_parallelism().map_or(1, usize::from) as u64).min(1_024) {
            scope.spawn(|| std::iter::from_fn(next).for_each(|seed| run(seed, mode, &tally, began)));
        }
    });
    let Tally { runs, failed, counts, .. } = tally.into_inner();
    counts.iter().for_each(|(what, count)| println!("{count:8}  {what}"));
    println!("{runs} seeds in {} s, {} failed {failed:?}", began.elapsed().as_secs(), failed.len());
    ExitCode::from(u8::from(!failed.is_empty()))
}

fn run(seed: u64, mode: Mode, tally: &Mutex<Tally>, began: Instant) {
    // By this path the program stays the same while it is built again.
    let mut program = Command::new("/proc/self/exe");
    program.args(mode.option().into_iter().flatten());
    let output = program.args(["--seed", &seed.to_string()]).env("RUST_BACKTRACE", "0").output().unwrap();
    let (trace, tally) = (String::from_utf8_lossy(&output.stdout), &mut *tally.lock());
    for line in trace.lines() {
        if let Some(at) = line.find("FAULT ").or_else(|| line.find("WORKLOAD ")) {
            *tally.counts.entry(line[at..].split(':').next().unwrap().to_owned()).or_default() += 1;
        }
    }
    tally.runs += 1;
    if !output.status.success() {
        tally.failed.push(seed);
        let only = mode.option().map(|[option, name]| format!(" {option} '{name}'")).unwrap_or_default();
        println!(
            "\nseed {seed} failed ({}). For its whole trace: npm run simulate -- --seed {seed}{only}",
            output.status
        );
        let last = trace.lines().count().saturating_sub(LAST_LINES);
        let shown = trace.lines().enumerate().filter(|(at, line)| *at == 0 || *at >= last || line.contains("FAULT "));
        shown.for_each(|(_, line)| println!("{line}"));
        println!("{}", String::from_utf8_lossy(&output.stderr));
    }
    if began.elapsed() > tally.reported + PROGRESS {
        tally.reported = began.elapsed();
        println!("{} seeds in {} s, {} failed", tally.runs, tally.reported.as_secs(), tally.failed.len());
    }
}
