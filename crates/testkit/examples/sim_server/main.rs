//! The server of `__test__/simulation`: one machine, with name servers or brokers on [`rocketmq_env::FaultFs`] and a
//! virtual clock.
//!
//! Reads one JSON request per line from standard input, and writes responses and events to standard output in the same way.
//! Exits when its input ends. It is an example so that the users of this crate's library do not depend on the broker.
#![expect(clippy::print_stdout, reason = "standard output is the control channel")]

mod machine;
mod protocol;

use machine::Machine;
use protocol::{Output, Request};

fn main() -> machine::Result<()> {
    std::panic::set_hook(Box::new(|panic| Output::Panic { text: panic.to_string() }.send()));
    let mut machine = Machine::new()?;
    for line in std::io::stdin().lines() {
        let Request { id, command } = serde_json::from_str(&line?)?;
        if let Err(error) = machine.execute(id, command) {
            Output::failed(id, &*error).send();
        }
    }
    // Destructors could wait for a clock that nobody advances any more.
    std::process::exit(0)
}
