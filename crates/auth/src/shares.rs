//! Who holds how much of a shared pool, and who has to yield when it is full.
//!
//! A client that is alone may use a whole pool. Holders are compared on three levels: parties with each other, then the addresses of
//! one party, then the connections of one address. So more connections or more machines gain a party nothing against the others.

use std::collections::HashMap;
use std::fmt;
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;

/// What is compared first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Party {
    /// A client that has authenticated.
    User(Arc<str>),
    /// Any other client.
    Address(IpAddr),
    /// The other nodes of the cluster.
    Nodes,
}

impl Party {
    /// The user if there is one, and otherwise the address.
    pub fn of(user: Option<&str>, address: IpAddr) -> Self {
        user.map_or(Self::Address(address), |name| Self::User(name.into()))
    }
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(f, "User:{name}"),
            Self::Address(address) => write!(f, "the address {address}"),
            Self::Nodes => f.write_str("the cluster"),
        }
    }
}

/// The connection for which something is held.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Holder {
    /// Whose it is.
    pub party: Party,
    /// That of the client, also if a node forwards its requests.
    pub address: IpAddr,
    /// Higher for a newer connection.
    pub connection: u64,
}

/// The holders of one pool.
#[derive(Debug, Default)]
pub struct Shares(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    all: Sum,
    parties: HashMap<Party, Sum>,
    addresses: HashMap<(Party, IpAddr), Sum>,
    connections: HashMap<Holder, Sum>,
}

/// What the holders on the next level have together.
#[derive(Debug, Default, Clone, Copy)]
struct Sum {
    units: u64,
    /// The sum of the squares of their units. Divided by `units`, it is the size of a typical unit's holder, which no crowd of small
    /// holders pulls down. The largest holder is never below it.
    squares: u64,
}

impl Sum {
    /// Notes that one of its holders has gone from `before` to `after` units, and returns the same of itself.
    fn change(&mut self, (before, after): (u64, u64)) -> (u64, u64) {
        let own = self.units;
        *self = Self { units: own - before + after, squares: self.squares - before * before + after * after };
        (own, self.units)
    }

    fn is_small_in(self, all: Self) -> bool {
        all.units > 0 && 2 * self.units.max(1) * all.units <= all.squares
    }
}

impl Counts {
    fn change(&mut self, holder: &Holder, before: u64, after: u64) {
        let own = update(&mut self.connections, holder, |sum| {
            let own = sum.units;
            sum.units = own - before + after;
            (own, sum.units)
        });
        let address = update(&mut self.addresses, &(holder.party.clone(), holder.address), |sum| sum.change(own));
        let party = update(&mut self.parties, &holder.party, |sum| sum.change(address));
        self.all.change(party);
    }

    /// What its party, its address within that, and its connection hold.
    fn of(&self, holder: &Holder) -> [Sum; 3] {
        let address = self.addresses.get(&(holder.party.clone(), holder.address));
        [self.parties.get(&holder.party), address, self.connections.get(holder)]
            .map(|sum| sum.copied().unwrap_or_default())
    }
}

fn update<K: Clone + Eq + Hash>(
    sums: &mut HashMap<K, Sum>,
    key: &K,
    change: impl FnOnce(&mut Sum) -> (u64, u64),
) -> (u64, u64) {
    let (before, after) = change(sums.entry(key.clone()).or_default());
    if after == 0 {
        sums.remove(key);
    }
    (before, after)
}

impl Shares {
    /// Counts `units` for a holder until the result is dropped.
    pub fn take(&self, holder: Holder, units: u64) -> Share {
        let mut share = Share { counts: Arc::clone(&self.0), holder, units: 0 };
        share.resize(units);
        share
    }

    /// What all hold together.
    pub fn total(&self) -> u64 {
        self.0.lock().all.units
    }

    /// What a party holds.
    pub fn held_by(&self, party: &Party) -> u64 {
        self.0.lock().parties.get(party).map_or(0, |sum| sum.units)
    }

    /// Whether a holder may have more of a pool of which `used` is in use, and whose units end by themselves. A full pool still admits
    /// small holders, up to as much again. Each level has a third of that reserve to itself, which a party cannot take by spreading
    /// over connections or addresses.
    pub fn admits(&self, holder: &Holder, (used, limit): (usize, usize)) -> bool {
        let Some(excess) = used.checked_sub(limit) else { return true };
        let counts = self.0.lock();
        let [party, address, connection] = counts.of(holder);
        let levels = [(party, counts.all, 3), (address, party, 2), (connection, address, 1)];
        levels.into_iter().any(|(own, all, thirds)| {
            excess < limit.div_ceil(3).saturating_mul(thirds).min(limit) && own.is_small_in(all)
        })
    }

    /// As [`admits`](Self::admits). The error is for the client, and calls the `units` by that name.
    pub fn check(&self, holder: &Holder, (used, limit): (usize, usize), units: &str) -> Result<(), String> {
        if self.admits(holder, (used, limit)) {
            return Ok(());
        }
        let [party, _, connection] = self.0.lock().of(holder).map(|sum| sum.units);
        Err(format!(
            "the broker has reached its limit of {limit} {units}, and {} has {party}, {connection} of them on this connection; \
             retry later",
            holder.party
        ))
    }

    /// The party that holds most, other than `spared`, and how much.
    pub fn largest_party(&self, spared: Option<&Party>) -> Option<(Party, u64)> {
        let counts = self.0.lock();
        let parties = counts.parties.iter().filter(|(party, _)| Some(*party) != spared);
        parties.max_by_key(|(party, sum)| (sum.units, *party)).map(|(party, sum)| (party.clone(), sum.units))
    }

    /// The largest connection of a party's largest address, and the newest among equals.
    pub fn largest_of(&self, party: &Party) -> Option<Holder> {
        let counts = self.0.lock();
        let addresses = counts.addresses.iter().filter(|((of, _), _)| of == party);
        let ((_, address), _) = addresses.max_by_key(|((_, address), sum)| (sum.units, *address))?;
        let own = counts.connections.iter().filter(|(holder, _)| holder.address == *address && holder.party == *party);
        own.max_by_key(|(holder, sum)| (sum.units, holder.connection)).map(|(holder, _)| holder.clone())
    }

    /// For a pool whose units do not end by themselves: who has to give one to `newcomer`. That is a party other than `spared`, or
    /// else an address of its own party, which would still have as many as the newcomer. So two never take turns.
    pub fn who_yields_to(&self, newcomer: &Holder, spared: Option<&Party>) -> Option<Holder> {
        let [party, address, _] = self.0.lock().of(newcomer);
        if let Some((largest, _)) = self.largest_party(spared).filter(|(_, units)| *units >= party.units + 2) {
            return self.largest_of(&largest);
        }
        self.largest_of(&newcomer.party).filter(|largest| self.0.lock().of(largest)[1].units >= address.units + 2)
    }
}

/// Units of a pool, which count until it is dropped.
#[derive(Debug)]
pub struct Share {
    counts: Arc<Mutex<Counts>>,
    holder: Holder,
    units: u64,
}

impl Share {
    /// Whom it counts for.
    pub fn holder(&self) -> &Holder {
        &self.holder
    }

    /// Counts this many units from now on.
    pub fn resize(&mut self, units: u64) {
        if units != self.units {
            self.counts.lock().change(&self.holder, self.units, units);
            self.units = units;
        }
    }

    /// Counts for another holder from now on.
    pub fn transfer(&mut self, holder: Holder) {
        let units = self.units;
        self.resize(0);
        self.holder = holder;
        self.resize(units);
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.resize(0);
    }
}
