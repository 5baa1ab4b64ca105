//! openraft's storage in two small files, `log` and `snapshot`. Entries are rare: one for each start, election or change of a set.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{EntryPayload, LogState, RaftLogReader, RaftSnapshotBuilder, StoredMembership};
use parking_lot::Mutex;
use rocketmq_env::Fs;
use serde::{Deserialize, Serialize};

use super::file::Durable;
use super::{Position, Types};
use crate::state::State;

#[derive(Clone, Serialize, Deserialize)]
struct Log {
    owner: Position,
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    /// By index.
    entries: BTreeMap<u64, EntryOf<Types>>,
}

impl Log {
    fn last_id(&self) -> Option<LogIdOf<Types>> {
        self.entries.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }
}

/// The state as of a log entry.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Image {
    pub(super) meta: SnapshotMetaOf<Types>,
    pub(super) state: State,
}

impl Image {
    pub(super) fn into_snapshot(self) -> SnapshotOf<Types, State> {
        openraft::Snapshot { meta: self.meta, snapshot: self.state }
    }
}

#[derive(Clone)]
pub(crate) struct Storage {
    log: Arc<Durable<Log>>,
    snapshot: Arc<Durable<Option<Image>>>,
    applied: Arc<Mutex<Image>>,
}

impl Storage {
    pub(crate) fn open(fs: Arc<dyn Fs>, directory: &Path, owner: Position) -> io::Result<Self> {
        // The last process may have been killed between a rename and its sync.
        fs.sync_dir(directory)?;
        let log = Durable::open(
            Arc::clone(&fs),
            directory,
            "log",
            Log { owner, vote: None, purged: None, entries: BTreeMap::new() },
        )?;
        let stored = log.get().owner;
        if stored != owner {
            return Err(io::Error::other(format!(
                "the data belongs to {stored}, but this is {owner}: the number and order of the peers cannot change"
            )));
        }
        let snapshot = Durable::open(fs, directory, "snapshot", None::<Image>)?;
        let applied = Arc::new(Mutex::new(Option::clone(&snapshot.get()).unwrap_or_default()));
        Ok(Self { log, snapshot, applied })
    }

    /// Reads the local state, which may be behind the leader's.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.applied.lock().state)
    }

    pub(super) fn last_index(&self) -> Option<u64> {
        self.log.get().last_id().map(|id| id.index)
    }

    async fn save_snapshot(&self, image: Image) -> io::Result<()> {
        // A snapshot that was being built must not replace a newer one from the leader.
        let keep_newer = |stored: &mut Option<Image>| {
            if stored.as_ref().is_none_or(|stored| stored.meta.last_log_id <= image.meta.last_log_id) {
                *stored = Some(image);
            }
        };
        self.snapshot.update(keep_newer).await
    }
}

impl RaftLogReader<Types> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>> {
        Ok(self.log.get().entries.values().filter(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.log.get().vote)
    }
}

impl RaftLogStorage<Types> for Storage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.log.get();
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last_id() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let vote = *vote;
        self.log.update(move |log| log.vote = Some(vote)).await
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: IOFlushed<Types>,
    ) -> io::Result<()> {
        let entries: Vec<_> = entries.into_iter().map(|entry| (entry.log_id.index, entry)).collect();
        self.log.update(|log| log.entries.extend(entries)).await?;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log.update(move |log| log.entries.retain(|index, _| last.is_some_and(|last| *index <= last.index))).await
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let purge = move |log: &mut Log| {
            log.entries.retain(|index, _| *index > last.index);
            log.purged = Some(last);
        };
        self.log.update(purge).await
    }
}

impl RaftStateMachine<Types> for Storage {
    type SnapshotData = State;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.applied.lock().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send>(
        &mut self,
        mut entries: S,
    ) -> io::Result<()> {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut applied = self.applied.lock();
            applied.meta.last_log_id = Some(entry.log_id);
            let outcome = match entry.payload {
                EntryPayload::Blank => None,
                EntryPayload::Normal(proposal) => Some(applied.state.apply(proposal)),
                EntryPayload::Membership(members) => {
                    applied.meta.last_membership = StoredMembership::new(Some(entry.log_id), members);
                    None
                }
            };
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, state: State) -> io::Result<()> {
        let image = Image { meta: meta.clone(), state };
        self.save_snapshot(image.clone()).await?;
        *self.applied.lock() = image;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, State>>> {
        Ok(Option::clone(&self.snapshot.get()).map(Image::into_snapshot))
    }
}

impl RaftSnapshotBuilder<Types> for Storage {
    type SnapshotData = State;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, State>> {
        let image = self.applied.lock().clone();
        self.save_snapshot(image.clone()).await?;
        Ok(image.into_snapshot())
    }
}
