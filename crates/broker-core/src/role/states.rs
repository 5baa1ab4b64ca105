//! The one list of the states that follow from the commit log.

use rocketmq_codec::operation::Operation;

use super::archive::Archive;
use super::tables::{self, ChangeLog};
use crate::context::Core;
use crate::derived::DerivedState;
use crate::persist::follower::Follower;
use crate::services::delay_levels::{self, DelayLevels};
use crate::services::firing_log;
use crate::services::timer;
use crate::services::transaction_check::Transactions;
use crate::{deduplication, lite};

/// A state with its files, whose paths are relative to the store's root.
pub struct Listed {
    /// Also that of its service, if the driver runs one for it.
    pub name: &'static str,
    /// The files with what the log cannot restore.
    pub checkpoints: &'static [&'static str],
    /// The directory of an index that log and archive restore.
    pub index: Option<&'static str>,
    /// The operation with which a slave gets its snapshot.
    pub snapshot: Option<Operation>,
    pub(crate) of: Find,
}

/// `None` for a state that is switched off.
type Find = fn(&Core) -> Option<&dyn DerivedState>;

/// Each step goes through them in this order. The archive continues the queues that offsets are compared with. The tables come next,
/// because the others look things up in them, and a slave replays the change log over all progress that was read later.
pub static STATES: [Listed; 9] = [
    state("archive", &[], |_| Some(&Archive)),
    state("tables", &tables::FILES, |_| Some(&ChangeLog)),
    state("delay levels", &[delay_levels::FILE], |_| Some(&DelayLevels)),
    state("transactions", &[tables::OFFSETS], |_| Some(&Transactions)),
    state("POP", &[tables::OFFSETS], |core| Some(&*core.groups.checkpoints)),
    state("timers", &[timer::FILE], |core| Some(&**core.timers.as_ref()?)),
    state("firing log", &[firing_log::FILE], |core| Some(&core.scheduler.firings)),
    Listed {
        index: Some(deduplication::INDEX),
        ..state("deduplication", &[], |core| Some(&core.writer.deduplication))
    },
    Listed {
        index: Some(lite::INDEX),
        snapshot: Some(Operation::CopyLiteTopics),
        ..state("lite index", &[lite::FILE], |core| Some(&*core.writer.lite))
    },
];

const fn state(name: &'static str, checkpoints: &'static [&'static str], of: Find) -> Listed {
    Listed { name, checkpoints, index: None, snapshot: None, of }
}

/// Those that a broker has.
pub(crate) fn states(core: &Core) -> impl Iterator<Item = (&'static Listed, &dyn DerivedState)> {
    STATES.iter().filter_map(|listed| Some((listed, (listed.of)(core)?)))
}

/// The state whose snapshot an operation copies.
pub(crate) fn owner_of(core: &Core, snapshot: Operation) -> std::io::Result<&dyn Follower> {
    let owner = states(core).find(|(listed, _)| listed.snapshot == Some(snapshot));
    let follower = owner.and_then(|(_, state)| state.follower());
    follower.ok_or_else(|| std::io::Error::other(format!("this broker has no snapshot {}", snapshot.name())))
}
