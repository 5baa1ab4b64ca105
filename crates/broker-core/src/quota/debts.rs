//! Who has used a rate ahead of time. Amounts are the time that the whole rate needs for them.
//!
//! The rate repays all parties that are in debt equally, and a party's part repays its clients equally. So a client
//! waits only for its own debt, and more connections gain a party nothing against the others.

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;

/// A rate that was idle has this much for whoever comes first.
const BURST: Duration = Duration::from_secs(1);
/// So many parties at a time may run up a debt that is larger than their share.
const MAX_LARGE_DEBTS: usize = 8;
/// Further parties, and further clients of one party, count as one.
const MAX_DEBTORS: usize = 1_024;
const FURTHER_DEBTORS: u64 = 0;

/// One client of one party.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Debtor {
    party: u64,
    client: u64,
}

impl Debtor {
    pub(crate) fn new(party: impl Hash, client: impl Hash) -> Self {
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        Self { party: hasher.hash_one(party), client: hasher.hash_one(client) }
    }
}

/// Debtors that are repaid equally, each with a `T`.
#[derive(Debug, Default)]
struct Level<T> {
    /// What each debtor was repaid, if it had been in debt from the start.
    repaid: Duration,
    total: Duration,
    /// The value of `repaid` at which each debt ends.
    debtors: HashMap<u64, (Duration, T)>,
    by_end: BTreeSet<(Duration, u64)>,
}

impl<T: Default> Level<T> {
    /// Returns what is left of the amount.
    fn repay(&mut self, mut amount: Duration) -> Duration {
        while let Some(&(end, key)) = self.by_end.first() {
            let count = self.by_end.len() as u32;
            let each = (amount / count).min(end - self.repaid);
            self.repaid += each;
            self.total -= each * count;
            amount -= each * count;
            if self.repaid < end {
                break;
            }
            self.by_end.pop_first();
            self.debtors.remove(&key);
        }
        amount
    }

    fn key_of(&self, key: u64) -> u64 {
        if self.debtors.len() < MAX_DEBTORS || self.debtors.contains_key(&key) { key } else { FURTHER_DEBTORS }
    }

    fn debt_of(&self, key: u64) -> Duration {
        self.debtors.get(&self.key_of(key)).map_or(Duration::ZERO, |(end, _)| *end - self.repaid)
    }

    /// How much all are repaid together, at most, until this one is repaid `amount`.
    fn time_for(&self, key: u64, amount: Duration) -> Duration {
        let own = self.debt_of(key);
        let others = self.debtors.len() - usize::from(!own.is_zero());
        amount + (amount * others as u32).min(self.total - own)
    }

    fn add(&mut self, key: u64, amount: Duration) -> &mut T {
        let key = self.key_of(key);
        let (end, inner) = self.debtors.entry(key).or_insert_with(|| (self.repaid, T::default()));
        self.by_end.remove(&(*end, key));
        *end += amount;
        self.by_end.insert((*end, key));
        self.total += amount;
        inner
    }
}

/// The debts of one rate. Times are uptimes of the connection clock.
#[derive(Debug, Default)]
pub(super) struct Debts {
    /// How much of the burst is used up.
    spent: Duration,
    repaid_at: Duration,
    parties: Level<Level<()>>,
}

impl Debts {
    /// Repays what the rate has earned since the last call. The other methods describe that moment.
    pub(super) fn at(&mut self, now: Duration) -> &mut Self {
        let left = self.parties.repay(now.saturating_sub(self.repaid_at));
        self.spent = self.spent.saturating_sub(left);
        self.repaid_at = self.repaid_at.max(now);
        self
    }

    /// The clients of a party catch up with its repayments only when it is looked at.
    fn clients_of(&mut self, party: u64) -> Option<&Level<()>> {
        let debt = self.parties.debt_of(party);
        let (_, clients) = self.parties.debtors.get_mut(&self.parties.key_of(party))?;
        clients.repay(clients.total.saturating_sub(debt));
        Some(clients)
    }

    /// How long it takes until a client's debt and `more` are repaid, unless others run up further debts.
    pub(super) fn wait(&mut self, Debtor { party, client }: Debtor, more: Duration) -> Duration {
        let of_party =
            self.clients_of(party).map_or(more, |clients| clients.time_for(client, clients.debt_of(client) + more));
        self.parties.time_for(party, of_party)
    }

    /// Zero if a request of this cost may run now, and otherwise the time after which any request may.
    ///
    /// One that its client's share repays within `patience` always may. So that a large message can pass, any other may
    /// too, unless its party is further behind than that already. A new connection therefore does not buy another large
    /// request.
    pub(super) fn until_admitted(&mut self, debtor: Debtor, cost: Duration, patience: Duration) -> Duration {
        let excess = self.parties.total.saturating_sub(patience);
        if excess.is_zero() || self.wait(debtor, cost) <= patience {
            return Duration::ZERO;
        }
        let party_wait = self.parties.time_for(debtor.party, self.parties.debt_of(debtor.party));
        if party_wait <= patience && self.parties.debtors.len() < MAX_LARGE_DEBTS { Duration::ZERO } else { excess }
    }

    /// Counts a request, and returns its client's [`wait`](Self::wait).
    pub(super) fn charge(&mut self, debtor: Debtor, cost: Duration) -> Duration {
        let from_burst = cost.min(BURST - self.spent);
        self.spent += from_burst;
        let debt = cost - from_burst;
        if !debt.is_zero() {
            self.clients_of(debtor.party);
            self.parties.add(debtor.party, debt).add(debtor.client, debt);
        }
        self.wait(debtor, Duration::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(2);

    /// Who makes the request with a number.
    type DebtorAt = fn(u64) -> Debtor;

    fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn admits(debts: &mut Debts, debtor: Debtor, cost: Duration) -> bool {
        debts.until_admitted(debtor, cost, PATIENCE).is_zero()
    }

    /// What each debtor gets in 1,000 s, if it asks every 10 ms until it is refused. It may be another client each
    /// time.
    fn served<const N: usize>(greedy: [(DebtorAt, Duration); N]) -> [u64; N] {
        let (mut debts, mut totals, mut serial) = (Debts::default(), [Duration::ZERO; N], 0);
        for step in 0..100_000 {
            debts.at(ms(step * 10));
            for ((debtor_of, cost), total) in greedy.iter().zip(&mut totals) {
                while admits(&mut debts, debtor_of(serial), *cost) {
                    debts.charge(debtor_of(serial), *cost);
                    *total += *cost;
                    serial += 1;
                }
            }
        }
        totals.map(|total| total.as_secs())
    }

    #[test]
    fn a_large_request_delays_only_its_own_client() {
        let mut debts = Debts::default();
        assert_eq!(debts.charge(Debtor::new("import", 1), ms(51_000)), ms(50_000));
        assert!(!admits(&mut debts, Debtor::new("import", 1), ms(5)));
        for (quiet, wait) in [(Debtor::new("shop", 2), ms(10)), (Debtor::new("import", 3), ms(15))] {
            assert!(admits(&mut debts, quiet, ms(5)));
            assert_eq!(debts.charge(quiet, ms(5)), wait);
        }
    }

    #[test]
    fn a_party_has_one_large_request_at_a_time_and_only_a_few_parties_have_one() {
        let mut debts = Debts::default();
        for party in 0..MAX_LARGE_DEBTS {
            assert!(admits(&mut debts, Debtor::new(party, 1), ms(50_000)));
            debts.charge(Debtor::new(party, 1), ms(50_000));
            assert!(!admits(&mut debts, Debtor::new(party, 2), ms(50_000)));
        }
        assert!(!admits(&mut debts, Debtor::new("late", 1), ms(50_000)));
        assert!(admits(&mut debts, Debtor::new("late", 1), ms(100)));
    }

    #[test]
    fn new_connections_gain_a_party_nothing() {
        let (steady, changing) = (|_| Debtor::new("steady", 0), |serial| Debtor::new("changing", serial));
        for cost in [ms(7), ms(300), ms(20_000)] {
            let [steady, changing] = served([(steady, ms(7)), (changing, cost)]);
            assert!((495..=505).contains(&steady) && (495..=525).contains(&changing), "{steady} and {changing}");
        }
    }

    #[test]
    fn ever_new_parties_do_not_escape_the_rate() {
        for (cost, most) in [(ms(1), 1_005), (ms(300), 1_005), (ms(20_000), 1_161)] {
            let [all] = served([(|serial| Debtor::new(serial, 0), cost)]);
            assert!((1_000..=most).contains(&all), "{all} for requests of {cost:?}");
        }
    }

    #[test]
    fn further_clients_count_as_one() {
        let mut debts = Debts::default();
        debts.charge(Debtor::new("shop", 0), BURST);
        for client in 0..3 * MAX_DEBTORS {
            debts.charge(Debtor::new("shop", client), ms(1));
        }
        let clients = debts.clients_of(Debtor::new("shop", 0).party).unwrap();
        assert_eq!((clients.debtors.len(), clients.total), (MAX_DEBTORS + 1, ms(3 * MAX_DEBTORS as u64)));
    }
}
