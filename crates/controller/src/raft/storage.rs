//! openraft's storage in two small files, `log` and `snapshot`. Entries are rare: one for each start, election or change of a set.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{LogState, RaftLogReader, RaftSnapshotBuilder};
use parking_lot::Mutex;
use rocketmq_env::Fs;

use super::convert::{Convert, Types};
use super::file::{Content, Durable};
use super::format::{
    Cluster, Entry, Image, Log, LogId, Membership, Meta, NodeId, Payload, Position, Roster, StoredMembership, Vote,
};
use super::random;
use crate::OnEvent;
use crate::state::{Outcome, State};

impl Content for Log {
    fn stamp(&mut self, created: Option<u64>) {
        self.created = created;
    }
}

impl Content for Option<Image> {}

impl Image {
    fn apply(&mut self, Entry { log_id, payload }: Entry) -> Option<Outcome> {
        self.meta.last_log_id = Some(log_id);
        match payload {
            Payload::Blank => {}
            Payload::Normal(proposal) => {
                let name = proposal.broker_name.clone();
                let outcome = self.state.apply(proposal);
                if let Some(group) = self.state.groups.get_mut(&name).filter(|group| group.epochs.master > 0)
                    && self.cluster.as_mut().is_some_and(|cluster| cluster.seeds.remove(&name).is_some())
                {
                    group.only_copy = group.master;
                }
                return Some(outcome);
            }
            Payload::Membership(membership) => {
                self.meta.last_membership = StoredMembership { log_id: Some(log_id), membership };
            }
            Payload::Cluster(cluster) => identify(&mut self.cluster, cluster),
        }
        None
    }
}

/// Of two ids that were proposed, the first counts. Only a recovery replaces it.
fn identify(current: &mut Option<Cluster>, proposed: Cluster) {
    if current.as_ref().is_none_or(|current| proposed.former_ids.contains(&current.id)) {
        *current = Some(proposed);
    }
}

/// The latest membership, and the addresses since the one that was applied last.
fn members(applied: &Meta, log: &Log) -> (Membership, Roster) {
    let StoredMembership { log_id, membership } = &applied.last_membership;
    let (mut latest, mut roster) = (membership, Roster::default());
    if let Some(at) = log_id {
        roster.record(*at, membership, true);
    }
    for entry in unapplied(applied, log) {
        if let Payload::Membership(membership) = &entry.payload {
            roster.record(entry.log_id, membership, false);
            latest = membership;
        }
    }
    (latest.clone(), roster)
}

fn unapplied<'a>(applied: &Meta, log: &'a Log) -> impl Iterator<Item = &'a Entry> + use<'a> {
    log.entries.range(applied.last_log_id.map_or(0, |last| last.index + 1)..).map(|(_, entry)| entry)
}

#[derive(Clone)]
pub(crate) struct Storage {
    pub(super) log: Arc<Durable<Log>>,
    snapshot: Arc<Durable<Option<Image>>>,
    applied: Arc<Mutex<Image>>,
    /// The log was not written here, but copied or restored.
    pub(super) is_copy: bool,
    /// The operator creates this file to continue with this node's data alone.
    pub(super) recovery_marker: PathBuf,
    pub(super) fs: Arc<dyn Fs>,
}

impl Storage {
    pub(crate) fn open(fs: Arc<dyn Fs>, directory: &Path, owner: Position, on_event: &OnEvent) -> io::Result<Self> {
        // The last process may have been killed between a rename and its sync.
        fs.sync_dir(directory)?;
        let empty = Log {
            owner,
            vote: None,
            purged: None,
            entries: BTreeMap::new(),
            node: None,
            cluster: None,
            floor: None,
            created: None,
        };
        let log = Durable::open(Arc::clone(&fs), directory, "log", empty.clone(), Arc::clone(on_event))?;
        let stored = log.get();
        let is_unused = stored.vote.is_none() && stored.last_id().is_none() && stored.cluster.is_none();
        let snapshot = Durable::open(Arc::clone(&fs), directory, "snapshot", None::<Image>, Arc::clone(on_event))?;
        let image = Option::clone(&snapshot.get()).unwrap_or_default();
        // A longer list may be that of a change which this node has missed, or which is about to be made.
        let is_extended = stored.cluster.is_some() && owner.id == stored.owner.id && owner.of > stored.owner.of;
        if stored.owner != owner && !is_unused && !is_extended && members(&image.meta, &stored).1.is_empty() {
            return Err(io::Error::other(format!(
                "the data belongs to {}, but this is {owner}: start it with its former peers, and change them with the `peers` \
                 command. A new node starts with an empty directory",
                stored.owner
            )));
        }
        if snapshot.get().is_some() && stored.vote.is_none() {
            return Err(io::Error::other(
                "log is missing; if the other controllers are running, delete the directory to copy their state",
            ));
        }
        let created = stored.created.zip(fs.created_ns(&directory.join("log")));
        let is_copy = created.is_some_and(|(written, actual)| written != actual);
        let is_empty = stored.last_id().is_none() && stored.cluster.is_none() && snapshot.get().is_none();
        if is_empty && (is_copy || stored.owner != owner || stored.node.is_none_or(|node| node < owner.of)) {
            // Above every position, and exact in any JSON parser.
            let node: NodeId = (1 + random() % ((1 << 52) / owner.of)) * owner.of + owner.id;
            log.try_update(&|log| *log = Log { node: Some(node), ..empty.clone() })?;
        }
        let applied = Arc::new(Mutex::new(image));
        Ok(Self { log, snapshot, applied, is_copy, recovery_marker: directory.join("recover"), fs })
    }

    /// Reads the local state, which may be behind the leader's.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.applied.lock().state)
    }

    /// The cluster according to the local state.
    pub(crate) fn cluster(&self) -> Option<Cluster> {
        self.applied.lock().cluster.clone()
    }

    /// The cluster that this directory belongs to. It is known before the state is.
    pub(crate) fn cluster_id(&self) -> Option<String> {
        self.log.get().cluster.clone()
    }

    /// What the state and the cluster will be if the whole log is committed.
    pub(super) fn latest(&self) -> Image {
        let (mut image, log) = (self.applied.lock().clone(), self.log.get());
        unapplied(&image.meta, &log).for_each(|entry| drop(image.apply(entry.clone())));
        image
    }

    /// The latest membership, committed or not, and the addresses in the log.
    pub(super) fn members(&self) -> (Membership, Roster) {
        members(&self.applied.lock().meta, &self.log.get())
    }

    /// Whether no change of the members is in flight.
    pub(super) fn has_applied_members(&self) -> bool {
        let log = self.log.get();
        !unapplied(&self.applied.lock().meta, &log).any(|entry| matches!(entry.payload, Payload::Membership(_)))
    }

    pub(super) fn snapshot_lacks_members(&self) -> bool {
        let saved = Option::as_ref(&self.snapshot.get()).and_then(|image| image.meta.last_membership.log_id);
        let applied = &self.applied.lock().meta.last_membership;
        applied.membership.has_addresses() && applied.log_id > saved
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.log.failure().or_else(|| self.snapshot.failure())
    }

    /// Binds an upgraded directory to its cluster, once the id is committed.
    async fn bind(&self) {
        if self.log.get().cluster.is_none()
            && let Some(Cluster { id, .. }) = self.cluster()
        {
            self.log.update(move |log| log.cluster = Some(id.clone())).await;
        }
    }

    async fn save_snapshot(&self, image: Image) {
        // A snapshot that was being built must not replace a newer one from the leader.
        let keep_newer = move |stored: &mut Option<Image>| {
            if stored.as_ref().is_none_or(|stored| stored.meta.last_log_id <= image.meta.last_log_id) {
                *stored = Some(image.clone());
            }
        };
        self.snapshot.update(keep_newer).await;
    }
}

impl RaftLogReader<Types> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>> {
        let log = self.log.get();
        let entries = log.entries.values().filter(|entry| range.contains(&entry.log_id.index));
        Ok(entries.cloned().map(Entry::into_raft).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.log.get().vote.into_raft())
    }
}

impl RaftLogStorage<Types> for Storage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = self.log.get();
        Ok(LogState { last_purged_log_id: log.purged.into_raft(), last_log_id: log.last_id().into_raft() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        let vote = Vote::from_raft(*vote);
        self.log.update(move |log| log.vote = Some(vote)).await;
        Ok(())
    }

    async fn append<I: IntoIterator<Item = EntryOf<Types>> + Send>(
        &mut self,
        entries: I,
        flushed: IOFlushed<Types>,
    ) -> io::Result<()> {
        let entries: Vec<_> = entries.into_iter().map(|entry| (entry.log_id.index, Entry::from_raft(entry))).collect();
        self.log.update(move |log| log.entries.extend(entries.clone())).await;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        self.log.update(move |log| log.entries.retain(|index, _| last.is_some_and(|last| *index <= last.index))).await;
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let purge = move |log: &mut Log| {
            log.entries.retain(|index, _| *index > last.index);
            log.purged = Some(LogId::from_raft(last));
        };
        self.log.update(purge).await;
        Ok(())
    }
}

impl RaftStateMachine<Types> for Storage {
    type SnapshotData = Image;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let meta = self.applied.lock().meta.clone();
        Ok((meta.last_log_id.into_raft(), meta.last_membership.into_raft()))
    }

    async fn apply<S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send>(
        &mut self,
        mut entries: S,
    ) -> io::Result<()> {
        while let Some((entry, responder)) = entries.try_next().await? {
            let outcome = self.applied.lock().apply(Entry::from_raft(entry));
            self.bind().await;
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, image: Image) -> io::Result<()> {
        self.save_snapshot(image.clone()).await;
        *self.applied.lock() = image;
        self.bind().await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Image>>> {
        Ok(Option::clone(&self.snapshot.get()).into_raft())
    }
}

impl RaftSnapshotBuilder<Types> for Storage {
    type SnapshotData = Image;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Image>> {
        let image = self.applied.lock().clone();
        self.save_snapshot(image.clone()).await;
        Ok(image.into_raft())
    }
}
