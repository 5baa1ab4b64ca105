//! What a master passes to a backup: all that a new slave would copy. [`restore`](super::restore) turns it into a store again.

use std::collections::BTreeMap;
use std::io;

use rocketmq_auth::{TlsMode, User, seal_for};
use rocketmq_codec::{Refusal, response_code};
use serde::{Deserialize, Serialize};

use crate::context::Core;
use crate::error::store_error;
use crate::meta::cluster::ClusterRecord;
use crate::meta::live_config::Update;
use crate::meta::offset_tables::Digests;
use crate::meta::progress::Progress;
use crate::persist::Table;
use crate::role::snapshot::{Tables, progress};
use crate::role::states::{owner_of, states};

const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// Each further attempt needs the deletion of a topic within a few milliseconds.
const ATTEMPTS: usize = 10;
/// What `broker --secure` generates in the folder `security`. `ts/data-directory/files.ts` has the same names.
const GENERATED_KEYS: [&str; 3] = ["credentials.json", "server.key", "server.pem"];

/// The first line of a state, which tells the caller what else to copy.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "BackupSummary"))]
pub struct Summary {
    broker_name: String,
    /// The id of the log, which all its replicas share. An emptied or restored store gets a new one.
    #[serde(default)]
    store: String,
    /// How many messages can be read from its topics, without the system's own.
    #[serde(default)]
    messages: i64,
    /// The time of the state that it was last backed up with, or restored from.
    #[serde(default)]
    last_backup_ms: Option<i64>,
    /// The replica groups of its node; empty if it is alone.
    groups: Vec<String>,
    /// See [`BrokerConfig::portable_settings`](crate::config::BrokerConfig::portable_settings).
    pub(super) settings: BTreeMap<String, String>,
    has_users: bool,
    /// See [`BrokerConfig::protective_settings`](crate::config::BrokerConfig::protective_settings).
    #[serde(default)]
    security: BTreeMap<String, String>,
    /// All that the `backup` command of 0.6.0 reads of `security`.
    #[serde(default)]
    protection: Protection,
    /// What its directory demands of a start. That is more than `security` while it is served unsecured on purpose.
    #[serde(flatten)]
    record: DirectoryRecord,
    pub(super) time_ms: i64,
    /// See [`LogRequest::term`].
    term: String,
    log_file_bytes: u64,
    pub(super) log_start: i64,
    pub(super) log_end: i64,
}

/// What a broker asks of its clients, as 0.6.0 has recorded it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct Protection {
    users: bool,
    permissions: bool,
    tls: bool,
}

/// The part of `directory.json` that a backup passes on. `ts/data-directory/record.ts` writes that file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
struct DirectoryRecord {
    inherits: BTreeMap<String, String>,
    requires: Protection,
}

fn directory_record(core: &Core) -> io::Result<DirectoryRecord> {
    match core.store.fs().read(&core.store.config().root.join("directory.json"), 1 << 20) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(DirectoryRecord::default()),
        bytes => Ok(serde_json::from_slice(&bytes?)?),
    }
}

/// The second line. The snapshots follow it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) tables: Tables,
    pub(super) progress: Progress,
    /// Earlier releases have none.
    #[serde(default)]
    pub(super) cluster: ClusterRecord,
    /// The settings that were changed at runtime. Earlier releases have none.
    #[serde(default)]
    pub(super) updates: BTreeMap<String, Update>,
    /// The part and the length of each snapshot.
    pub(super) snapshots: Vec<(String, usize)>,
}

/// All that the log and the archive do not have. Blocks.
pub fn state(core: &Core) -> io::Result<Vec<u8>> {
    let (term, mut tail, mut snapshots) = (term(core), Vec::new(), Vec::new());
    // First, so that the log has all that they cover.
    for snapshot in states(core).filter_map(|(listed, _)| listed.snapshot) {
        let before = tail.len();
        owner_of(core, snapshot)?.write(&mut tail)?;
        snapshots.push((snapshot.name().to_owned(), tail.len() - before));
    }
    // The tables are read last, so that every message has its topic. Only a deletion in between would undo that.
    let read = |_| {
        let deletions = core.store.deletions();
        let (progress, tables) = (progress(core, true, &Digests::new()), Tables::of(core));
        (core.store.deletions() == deletions).then_some((progress, tables))
    };
    let (progress, tables) =
        (0..ATTEMPTS).find_map(read).ok_or_else(|| io::Error::other("topics are being deleted; try again"))?;
    let config = core.config();
    let summary = Summary {
        broker_name: config.broker_name.clone(),
        store: durable_log_id(core)?,
        messages: count_messages(core),
        last_backup_ms: core.meta.last_backup.lock().time_ms,
        groups: config.placement.groups.clone(),
        settings: config.portable_settings(),
        has_users: config.security.acl.authentication_enabled && !config.is_further_group(),
        security: config.protective_settings(),
        protection: Protection {
            users: config.security.acl.authentication_enabled,
            permissions: config.security.acl.authorization_enabled,
            tls: config.security.tls.mode == TlsMode::Enforcing,
        },
        record: directory_record(core)?,
        time_ms: core.clock.now_ms(),
        term,
        log_file_bytes: config.store.commit_log_segment_bytes,
        log_start: progress.log_start,
        log_end: progress.log_end,
    };
    // A restored server is a new cluster, and has no former site to stop.
    let cluster = ClusterRecord { take_overs: Vec::new(), ..core.meta.cluster.lock().record.clone() };
    let state = State { tables, progress, cluster, updates: core.meta.live_config.updates(), snapshots };
    let lines = [serde_json::to_vec(&summary)?, serde_json::to_vec(&state)?, tail];
    Ok(lines.join(&b'\n'))
}

/// The generated keys by their file names, as JSON that is encrypted with the password of `requester`. Files that the
/// operator has configured elsewhere never leave the machine. Blocks.
pub fn keys(core: &Core, requester: &User) -> io::Result<Vec<u8>> {
    let (fs, folder) = (core.store.fs(), core.store.config().root.join("security"));
    let mut keys = BTreeMap::new();
    for name in GENERATED_KEYS {
        match fs.read(&folder.join(name), 1 << 20) {
            Ok(bytes) => keys.insert(name, String::from_utf8_lossy(&bytes).into_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(io::Error::other(format!("cannot read security/{name}: {error}"))),
        };
    }
    seal_for(requester, serde_json::to_vec(&keys)?).map_err(io::Error::other)
}

/// A crash after the first backup must not give the log another id, because that would start another series.
fn durable_log_id(core: &Core) -> io::Result<String> {
    let id = core.meta.checkpoint.name_log();
    core.meta.checkpoint.save_log_id()?;
    Ok(id)
}

fn count_messages(Core { store, meta, .. }: &Core) -> i64 {
    let is_counted = |topic: &str| meta.topics.contains(topic) && !meta.topics.is_system_topic(topic);
    let queues = store.queues().into_iter().filter(|queue| is_counted(queue.topic()));
    queues.map(|queue| store.offsets(&queue)).map(|(first, end)| end - first).sum()
}

/// Records that a backup of the state with this time is complete. Slaves copy the time with the master's progress.
/// `store` is the id of the log that was copied, which the command of 0.8.0 and before does not name. Blocks.
pub fn record(core: &Core, time_ms: i64, store: Option<&str>) -> Result<(), Refusal> {
    // The next backup would take an emptied store with this time for one that was restored from the copy.
    if store.is_some_and(|copied| core.meta.checkpoint.log_id().as_deref() != Some(copied)) {
        let remark = format!("broker {} has another store now; back it up again", core.config().broker_name);
        return Err(Refusal::new(response_code::INVALID_PARAMETER, remark));
    }
    // Once a planned stop has passed on the progress, the next master would not learn the time. That stop may also
    // have ended since the request passed the gate.
    let round = core.rounds.try_begin();
    if round.is_none() || !core.is_master() {
        return Err(core.not_master());
    }
    core.meta.last_backup.lock().time_ms = Some(time_ms);
    // The stop need not wait for the disk.
    drop(round);
    if !core.meta.last_backup.persist() {
        return Err(Refusal::system_error("config/lastBackup.json cannot be written"));
    }
    Ok(())
}

fn term(core: &Core) -> String {
    format!("{}-{}", core.started_ms, core.meta.topics.epoch())
}

/// A request for a page of the log.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct LogRequest {
    /// That of the state. After a restart or an election, the log may have other records at its last positions.
    term: String,
    /// The start of a record.
    from: i64,
    to: i64,
}

impl LogRequest {
    /// Four positions of 8 bytes, and then the page's [records](rocketmq_store::MessageStore::read_records). They are the starts of its
    /// last record and of the next page, and start and end of the first range that is lost to damage, or zeros. Blocks.
    ///
    /// # Errors
    /// `PULL_OFFSET_MOVED` if the caller needs a new state.
    pub fn serve(&self, core: &Core) -> Result<Vec<u8>, Refusal> {
        let mut page = vec![0; 32];
        let read = core.store.read_records(self.from..self.to, PAGE_BYTES, &mut page);
        let outdated = |cause| Err(Refusal::new(response_code::PULL_OFFSET_MOVED, cause));
        if self.term != term(core) || !core.is_master() {
            return outdated("the master has changed");
        } else if self.from < core.store.min_physical_offset() {
            return outdated("retention has deleted a file of the log");
        }
        let (last, next) = read.map_err(store_error)?;
        let lost = core.store.first_lost_range(self.from..next.max(self.from + 1)).unwrap_or_default();
        page[..32].copy_from_slice([last, next, lost.start, lost.end].map(i64::to_be_bytes).as_flattened());
        Ok(page)
    }
}
