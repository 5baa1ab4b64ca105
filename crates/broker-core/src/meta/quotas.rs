//! The quotas that were set, in `config/quotas.json`, and the accounts that they apply to. Apache's broker ignores the file.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};
use rocketmq_codec::json;
use rocketmq_env::Unparker;
use serde::{Deserialize, Serialize};

use super::journal::{Journal, Key};
use super::node_wide::NodeWide;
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

/// The quotas of a node.
#[derive(Debug)]
struct NodeQuotas {
    state: Mutex<State>,
    generation: AtomicU64,
}

#[derive(Debug)]
struct State {
    table: QuotaTable,
    /// Those of each replica group.
    accounts: Vec<Weak<Accounts>>,
}

/// What one broker has of its own: it counts its own use, and writes its own file.
#[derive(Debug)]
struct Accounts {
    /// The users that have connected, or have a quota.
    users: Mutex<HashMap<String, Arc<Account>>>,
    /// The topics that have a quota.
    topics: RwLock<HashMap<String, Arc<Account>>>,
    has_topics: AtomicBool,
    /// The service that measures topics.
    measurer: Mutex<Option<Unparker>>,
    file: TableFile,
    journal: Arc<Journal>,
}

fn apply_to(account: &Account, table: &QuotaTable) {
    let is_of_user = matches!(account.subject, Subject::User(_));
    let default = if is_of_user { table.get(&Subject::Default) } else { None };
    account.apply(table.get(&account.subject).unwrap_or(&Quota::default()), default);
}

impl Accounts {
    /// Gives the accounts that `subject` stands for their limits.
    fn apply(&self, subject: &Subject, table: &QuotaTable) {
        match subject {
            Subject::Default => self.users.lock().values().for_each(|account| apply_to(account, table)),
            Subject::User(name) => self.users.lock().get(name).into_iter().for_each(|account| apply_to(account, table)),
            Subject::Topic(name) => self.apply_to_topic(subject, name, table),
        }
    }

    fn apply_to_topic(&self, subject: &Subject, name: &str, table: &QuotaTable) {
        let mut topics = self.topics.write();
        let account = topics.remove(name).unwrap_or_else(|| Arc::new(Account::new(subject.clone())));
        // Also if it has lost its quota, because a send or the measuring service may still hold it.
        apply_to(&account, table);
        if table.contains_key(subject) {
            topics.insert(name.to_owned(), account);
        }
        self.has_topics.store(!topics.is_empty(), Ordering::Release);
    }

    fn note_change(&self, subject: &Subject) {
        self.measurer.lock().iter().for_each(Unparker::unpark);
        self.file.changed(&subject.to_string(), false);
        self.journal.note(|| Key::Quota(subject.clone()));
    }
}

/// The quotas of a node, and this broker's accounts.
#[derive(Debug)]
pub(crate) struct Quotas {
    node: NodeWide<NodeQuotas>,
    own: Arc<Accounts>,
}

impl Quotas {
    pub(super) fn load(file: TableFile, journal: Arc<Journal>) -> Result<Self, BrokerError> {
        let mut table = file.file().load::<QuotasFile>()?.unwrap_or_default().quotas;
        // Earlier releases keep a removed quota as an empty one.
        table.retain(|_, quota| !quota.limits.is_empty());
        let (users, topics, has_topics, measurer) = Default::default();
        let own = Arc::new(Accounts { users, topics, has_topics, measurer, file: file.loaded(), journal });
        table.keys().for_each(|subject| own.apply(subject, &table));
        let state = Mutex::new(State { table, accounts: vec![Arc::downgrade(&own)] });
        Ok(Self { node: NodeWide::new(NodeQuotas { state, generation: AtomicU64::new(0) }), own })
    }

    /// From now on this broker has the table of `first`, the first replica group of its node.
    pub(crate) fn join(&self, first: &Self) {
        let mut state = first.node.state.lock();
        self.replace(state.table.clone());
        state.accounts.push(Arc::downgrade(&self.own));
        self.node.join(&first.node);
    }

    pub(crate) fn get(&self, subject: &Subject) -> Option<Quota> {
        self.node.state.lock().table.get(subject).cloned()
    }

    pub(crate) fn all(&self) -> QuotaTable {
        self.node.state.lock().table.clone()
    }

    pub(crate) fn count(&self) -> usize {
        self.node.state.lock().table.len()
    }

    /// Changes whenever a quota does.
    pub(crate) fn generation(&self) -> u64 {
        self.node.generation.load(Ordering::Acquire)
    }

    /// Adds, replaces or removes an entry. One without limits is removed.
    pub(crate) fn put(&self, subject: &Subject, entry: Option<Quota>) {
        self.set(&mut self.node.state.lock(), subject, entry);
    }

    /// Makes the table equal to that of the master, or of the cluster.
    pub(crate) fn replace(&self, other: QuotaTable) {
        let mut state = self.node.state.lock();
        let removed = state.table.keys().filter(|subject| !other.contains_key(subject));
        let mut entries: Vec<_> = removed.map(|subject| (subject.clone(), None)).collect();
        entries.extend(other.into_iter().map(|(subject, quota)| (subject, Some(quota))));
        for (subject, entry) in entries {
            self.set(&mut state, &subject, entry);
        }
    }

    fn set(&self, state: &mut State, subject: &Subject, entry: Option<Quota>) {
        let entry = entry.filter(|quota| !quota.limits.is_empty());
        if state.table.get(subject) == entry.as_ref() {
            return;
        }
        match entry {
            Some(quota) => state.table.insert(subject.clone(), quota),
            None => state.table.remove(subject),
        };
        let groups: Vec<_> = state.accounts.iter().filter_map(Weak::upgrade).collect();
        groups.iter().for_each(|accounts| accounts.apply(subject, &state.table));
        self.node.generation.fetch_add(1, Ordering::Release);
        groups.iter().for_each(|accounts| accounts.note_change(subject));
    }

    /// The account of a user, with or without a quota.
    pub(crate) fn user(&self, name: &str) -> Arc<Account> {
        let state = self.node.state.lock();
        let mut users = self.own.users.lock();
        if let Some(account) = users.get(name) {
            return Arc::clone(account);
        }
        if users.len() >= KEPT_ACCOUNTS && users.len() == users.capacity() {
            users.retain(|_, account| Arc::strong_count(account) > 1);
        }
        let account = Arc::new(Account::new(Subject::User(name.to_owned())));
        apply_to(&account, &state.table);
        users.insert(name.to_owned(), Arc::clone(&account));
        account
    }

    pub(crate) fn users(&self) -> Vec<Arc<Account>> {
        self.own.users.lock().values().cloned().collect()
    }

    /// The account of a topic that has a quota.
    #[inline]
    pub(crate) fn topic(&self, name: &str) -> Option<Arc<Account>> {
        self.own.has_topics.load(Ordering::Acquire).then(|| self.own.topics.read().get(name).cloned()).flatten()
    }

    pub(crate) fn topics(&self) -> Vec<Arc<Account>> {
        self.own.topics.read().values().cloned().collect()
    }

    /// `measurer` is woken by every change.
    pub(crate) fn set_measurer(&self, measurer: Unparker) {
        *self.own.measurer.lock() = Some(measurer);
    }

    /// Runs `then` when all changes so far are in this broker's file, or could not be written.
    pub(crate) fn when_written(&self, then: Written) {
        self.own.file.when_written(then);
    }
}

impl Table for Quotas {
    fn persist(&self) -> bool {
        let file = &self.own.file;
        // The version of the file first: a change in between is then written again.
        file.write(|| (file.due(), json::to_vec_pretty(&QuotasFile { quotas: self.all() })))
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.own.file.unsaved_changes("quotas")
    }
}
