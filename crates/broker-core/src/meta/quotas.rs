//! The quotas that were set, in `config/quotas.json`, and the accounts that they apply to. Apache's broker ignores the file.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::json;
use rocketmq_env::Unparker;
use serde::{Deserialize, Serialize};

use super::journal::{Journal, Key};
use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};
use crate::quota::{Account, Quota, Subject};

/// Above this many accounts, those of users without a connection are forgotten.
const KEPT_ACCOUNTS: usize = 4_096;

/// By subject.
pub type QuotaTable = BTreeMap<Subject, Quota>;

#[derive(Default, Serialize, Deserialize)]
struct QuotasFile {
    quotas: QuotaTable,
}

#[derive(Debug, Default)]
struct State {
    table: QuotaTable,
    /// The users that have connected, or have a quota.
    users: HashMap<String, Arc<Account>>,
    /// The service that measures topics.
    measurer: Option<Unparker>,
}

impl State {
    fn apply_to(&self, account: &Account) {
        let quota = |subject| self.table.get(subject);
        let default = quota(&Subject::Default).filter(|_| matches!(account.subject, Subject::User(_)));
        account.apply(quota(&account.subject).unwrap_or(&Quota::default()), default);
    }
}

/// All quotas of the broker.
#[derive(Debug)]
pub(crate) struct Quotas {
    state: Mutex<State>,
    /// The topics that have a quota. It has a lock of its own, because sends read it.
    topics: RwLock<HashMap<String, Arc<Account>>>,
    has_topics: AtomicBool,
    generation: AtomicU64,
    file: TableFile,
    journal: Arc<Journal>,
}

impl Quotas {
    pub(super) fn load(file: TableFile, journal: Arc<Journal>) -> Result<Self, BrokerError> {
        let table = file.file().load::<QuotasFile>()?.unwrap_or_default().quotas;
        let (state, topics, has_topics, generation) = Default::default();
        let quotas = Self { state, topics, has_topics, generation, file: file.loaded(), journal };
        for (subject, quota) in table {
            quotas.set(&mut quotas.state.lock(), &subject, Some(quota));
        }
        Ok(quotas)
    }

    pub(crate) fn get(&self, subject: &Subject) -> Option<Quota> {
        self.state.lock().table.get(subject).cloned()
    }

    pub(crate) fn all(&self) -> QuotaTable {
        self.state.lock().table.clone()
    }

    pub(crate) fn count(&self) -> usize {
        self.state.lock().table.len()
    }

    /// Changes whenever a quota does.
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Adds, replaces or removes an entry. One without limits is removed.
    pub(crate) fn put(&self, subject: &Subject, entry: Option<Quota>) {
        let mut state = self.state.lock();
        if self.set(&mut state, subject, entry) {
            self.note_change(subject);
        }
    }

    /// Makes the table equal to that of the master, or of the cluster.
    pub(crate) fn replace(&self, other: QuotaTable) {
        let mut state = self.state.lock();
        if state.table == other {
            return;
        }
        let removed = state.table.keys().filter(|subject| !other.contains_key(subject));
        let mut entries: Vec<_> = removed.map(|subject| (subject.clone(), None)).collect();
        entries.extend(other.into_iter().map(|(subject, quota)| (subject, Some(quota))));
        for (subject, entry) in entries {
            if self.set(&mut state, &subject, entry) {
                // Slaves of an earlier release get quotas only from their own master's log.
                self.note_change(&subject);
            }
        }
    }

    fn note_change(&self, subject: &Subject) {
        self.file.changed(&subject.to_string(), false);
        self.journal.note(|| Key::Quota(subject.clone()));
    }

    /// Changes an entry and the accounts that it applies to. Returns whether it differed.
    fn set(&self, state: &mut State, subject: &Subject, entry: Option<Quota>) -> bool {
        // Earlier releases keep a removed quota as an empty one.
        let entry = entry.filter(|quota| !quota.limits.is_empty());
        if state.table.get(subject) == entry.as_ref() {
            return false;
        }
        match entry {
            Some(quota) => state.table.insert(subject.clone(), quota),
            None => state.table.remove(subject),
        };
        match subject {
            Subject::Default => state.users.values().for_each(|account| state.apply_to(account)),
            Subject::User(name) => state.users.get(name).into_iter().for_each(|account| state.apply_to(account)),
            Subject::Topic(name) => self.apply_to_topic(state, subject, name),
        }
        self.generation.fetch_add(1, Ordering::Release);
        state.measurer.iter().for_each(Unparker::unpark);
        true
    }

    fn apply_to_topic(&self, state: &State, subject: &Subject, name: &str) {
        let mut topics = self.topics.write();
        let account = topics.remove(name).unwrap_or_else(|| Arc::new(Account::new(subject.clone())));
        // Also if it has lost its quota, because a send or the measuring service may still hold it.
        state.apply_to(&account);
        if state.table.contains_key(subject) {
            topics.insert(name.to_owned(), account);
        }
        self.has_topics.store(!topics.is_empty(), Ordering::Release);
    }

    /// The account of a user, with or without a quota.
    pub(crate) fn user(&self, name: &str) -> Arc<Account> {
        let mut state = self.state.lock();
        if let Some(account) = state.users.get(name) {
            return Arc::clone(account);
        }
        if state.users.len() >= KEPT_ACCOUNTS && state.users.len() == state.users.capacity() {
            state.users.retain(|_, account| Arc::strong_count(account) > 1);
        }
        let account = Arc::new(Account::new(Subject::User(name.to_owned())));
        state.apply_to(&account);
        state.users.insert(name.to_owned(), Arc::clone(&account));
        account
    }

    pub(crate) fn users(&self) -> Vec<Arc<Account>> {
        self.state.lock().users.values().cloned().collect()
    }

    /// The account of a topic that has a quota.
    #[inline]
    pub(crate) fn topic(&self, name: &str) -> Option<Arc<Account>> {
        self.has_topics.load(Ordering::Acquire).then(|| self.topics.read().get(name).cloned()).flatten()
    }

    pub(crate) fn topics(&self) -> Vec<Arc<Account>> {
        self.topics.read().values().cloned().collect()
    }

    /// `measurer` is woken by every change.
    pub(crate) fn set_measurer(&self, measurer: Unparker) {
        self.state.lock().measurer = Some(measurer);
    }

    /// Runs `then` when all changes so far are on disk, or could not be written.
    pub(crate) fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }
}

impl Table for Quotas {
    fn persist(&self) -> bool {
        // The version of the file first: a change in between is then written again.
        self.file.write(|| (self.file.due(), json::to_vec_pretty(&QuotasFile { quotas: self.all() })))
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("quotas")
    }
}
