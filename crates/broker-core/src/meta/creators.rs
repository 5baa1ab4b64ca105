//! `config/creators.json`: which user has created a topic, group or schedule, so that a quota can count them. Super users are not
//! recorded. The change log carries an entry with the change of what it is about.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use super::journal::{Journal, Key};
use crate::error::BrokerError;
use crate::persist::Table;
use crate::persist::table_file::TableFile;

/// What a user can create.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A topic.
    Topic,
    /// A consumer group.
    Group,
    /// A schedule.
    Schedule,
}

impl Kind {
    fn key(self, name: &str) -> String {
        format!("{self:?}:{name}")
    }
}

/// Users by keys such as `Topic:Orders`.
pub type CreatorTable = BTreeMap<String, String>;

/// In the shape that [`TableFile`] requires.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct CreatorsFile {
    creator_table: CreatorTable,
    data_version: i64,
}

#[derive(Debug, Default)]
struct State {
    table: CreatorTable,
    /// User and key of each entry.
    by_user: BTreeSet<(String, String)>,
}

impl From<CreatorTable> for State {
    fn from(table: CreatorTable) -> Self {
        Self { by_user: table.iter().map(|(key, user)| (user.clone(), key.clone())).collect(), table }
    }
}

#[derive(Debug)]
pub(crate) struct Creators {
    state: Mutex<State>,
    file: TableFile,
    journal: Arc<Journal>,
}

impl Creators {
    pub(super) fn load(file: TableFile, journal: Arc<Journal>) -> Result<Self, BrokerError> {
        let table = file.file().load::<CreatorsFile>()?.unwrap_or_default().creator_table;
        Ok(Self { state: Mutex::new(table.into()), file: file.loaded(), journal })
    }

    pub(crate) fn get(&self, kind: Kind, name: &str) -> Option<String> {
        self.state.lock().table.get(&kind.key(name)).cloned()
    }

    /// The names of what a user has created.
    pub(crate) fn created_by(&self, user: &str, kind: Kind) -> Vec<String> {
        let (state, prefix) = (self.state.lock(), kind.key(""));
        let entries = state.by_user.range((user.to_owned(), prefix.clone())..);
        entries.map_while(|(of, key)| key.strip_prefix(&prefix).filter(|_| of == user).map(str::to_owned)).collect()
    }

    pub(crate) fn all(&self) -> CreatorTable {
        self.state.lock().table.clone()
    }

    /// Adds, replaces or removes an entry.
    pub(crate) fn put(&self, kind: Kind, name: &str, user: Option<String>) {
        let (State { table, by_user }, key) = (&mut *self.state.lock(), kind.key(name));
        if table.get(&key) == user.as_ref() {
            return;
        }
        let was_there = table.remove(&key).is_some_and(|former| by_user.remove(&(former, key.clone())));
        if let Some(user) = user {
            by_user.insert((user.clone(), key.clone()));
            table.insert(key.clone(), user);
        }
        self.file.changed(&key, !was_there);
        self.journal.note(|| match kind {
            Kind::Topic => Key::Topic(name.to_owned()),
            Kind::Group => Key::Group(name.to_owned()),
            Kind::Schedule => Key::Schedule(name.to_owned()),
        });
    }

    pub(crate) fn replace(&self, of_master: CreatorTable) {
        let mut state = self.state.lock();
        if state.table != of_master {
            *state = of_master.into();
            self.file.changed("", false);
        }
    }
}

impl Table for Creators {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let state = self.state.lock();
            let due = self.file.due();
            let creator_table = match &due.added {
                Some(keys) => {
                    keys.iter().filter_map(|key| Some((key.clone(), state.table.get(key)?.clone()))).collect()
                }
                None => state.table.clone(),
            };
            drop(state);
            (due, json::to_vec_pretty(&CreatorsFile { creator_table, data_version: self.file.file().now_ms() }))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("the creators of")
    }
}
