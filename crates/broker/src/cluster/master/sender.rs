//! The master's end of a link: sends the log, and counts the slave's reports.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rocketmq_broker_core::replicas::{Link, LinkHandle};
use rocketmq_env::sleep;
use rocketmq_remoting::ByteStream;
use rocketmq_store::Epoch;

use crate::cluster::calls::Attempt;
use crate::cluster::frames::{Header, MAX_BODY_BYTES, MasterHandshake, SlaveHandshake, take_report};
use crate::cluster::node::{Node, SILENT};

const NOT_MASTER: &str = "this broker is not the master";
const DELETED: &str = "retention has deleted the part of the log that it needs, so it has to copy the log anew";
const AHEAD: &str = "its log is longer than the master's, or it is in controller mode and the master is not";

pub(super) struct Sender<'n> {
    node: &'n Node,
    stream: ByteStream,
    link: LinkHandle,
    /// In controller mode. They do not change while the link lasts.
    epochs: Option<Vec<Epoch>>,
    /// The next byte to send.
    position: i64,
    /// The log has no damage before this position that may still be repaired.
    checked: i64,
    /// The confirm offset that the slave knows.
    confirmed: i64,
    flush_requested: i64,
}

impl<'n> Sender<'n> {
    /// Performs the handshake, and waits for the report with the start position.
    pub(super) async fn open(
        node: &'n Node,
        mut stream: ByteStream,
        peer: SocketAddr,
        greeted_as: Option<i64>,
    ) -> Attempt<Self> {
        let (store, has_epochs) = (&node.core.store, node.config.controller_mode);
        let slave = if has_epochs { Some(SlaveHandshake::read(&mut stream).await?) } else { None };
        if !node.core.meta.is_master() {
            return Err(NOT_MASTER.into());
        }
        let current_epochs = || node.core.epochs.as_ref().map(|file| file.up_to(store.max_physical_offset()));
        let epochs = current_epochs();
        if let Some(epochs) = epochs.clone() {
            MasterHandshake { epochs, log_end: store.max_physical_offset() }.write(&mut stream.output);
        }
        let acked = loop {
            match take_report(&mut stream.input, has_epochs)? {
                Some(report) => break report,
                None => stream.exchange().await?,
            }
        };
        if current_epochs() != epochs {
            return Err("the epoch changed during the handshake".into());
        }
        let (start, end) = (store.min_physical_offset(), store.max_physical_offset());
        let position = match acked {
            0 if slave.is_some_and(|slave| slave.from_last_file) => {
                end - end % store.config().commit_log_segment_bytes as i64
            }
            0 => start,
            acked if (start..=end).contains(&acked) => acked,
            acked => {
                // Any slave reports the mismatch when a frame does not start at the end of its log.
                let control = epochs.and_then(|epochs| Some((*epochs.first()?, 0)));
                Header { position: acked.clamp(start, end), len: 0, control }.write(&mut stream.output);
                // The slave may have hung up already; the cause below matters more.
                let _ = stream.exchange().await;
                return Err(if acked < start { DELETED } else { AHEAD }.into());
            }
        };
        let broker_id = slave.map(|slave| slave.broker_id).or(greeted_as);
        let link = Link::new(peer, broker_id, slave.is_some_and(|slave| slave.is_learner), acked, position);
        let link = node.core.writer.replicas.open_link(link).ok_or(NOT_MASTER)?;
        link.acked(acked)?;
        node.was_linked_since_start.store(true, Ordering::Relaxed);
        tracing::info!(%peer, broker_id, position, "a slave has connected");
        Ok(Self { node, stream, link, epochs, position, checked: position, confirmed: -1, flush_requested: 0 })
    }

    /// Runs until the link fails.
    pub(super) async fn run(mut self) -> Attempt {
        let Node { core, config, .. } = self.node;
        let (mut tick, mut heard, mut is_heartbeat_due) = (
            sleep(&core.connection_clock, config.link_heartbeat_interval),
            core.connection_clock.running_time(),
            false,
        );
        loop {
            let changed = core.writer.replicas.changed.notified();
            while let Some(report) = take_report(&mut self.stream.input, config.controller_mode)? {
                self.link.acked(report)?;
                heard = core.connection_clock.running_time();
            }
            if !self.stream.is_sending() {
                self.write_frame(std::mem::take(&mut is_heartbeat_due))?;
            }
            self.link.sending(self.position)?;
            tokio::select! {
                biased;
                exchanged = self.stream.exchange() => exchanged?,
                () = &mut tick => {
                    if core.connection_clock.running_time() - heard > config.link_timeout {
                        return Err(SILENT.into());
                    }
                    (tick, is_heartbeat_due) = (sleep(&core.connection_clock, config.link_heartbeat_interval), true);
                }
                () = changed => {}
            }
        }
    }

    /// Writes the next frame, if there is anything to send.
    fn write_frame(&mut self, is_heartbeat_due: bool) -> Attempt {
        let (Node { core, config, .. }, position) = (self.node, self.position);
        let file_bytes = core.store.config().commit_log_segment_bytes as i64;
        let next_epoch = self.epochs.iter().flatten().map(|epoch| epoch.start).find(|start| *start > position);
        // Checking further files first would give retention the time to delete this one.
        let left_in_file = (file_bytes - position % file_bytes) as usize;
        let max_bytes = config.transfer_batch_bytes.clamp(1, MAX_BODY_BYTES / 2).min(left_in_file);
        if self.checked < position + max_bytes as i64 {
            self.checked = core.store.check_log(self.checked, max_bytes)?;
        }
        let end = self.sendable_end().min(self.checked).min(next_epoch.unwrap_or(i64::MAX));
        let len = usize::try_from(end - position).unwrap_or(0).min(max_bytes);
        let control =
            self.epochs.as_deref().map(|epochs| (label(epochs, position, len), core.writer.replicas.confirm_offset()));
        let confirmed = control.map_or(self.confirmed, |(_, confirmed)| confirmed);
        if len > 0 || is_heartbeat_due || confirmed != self.confirmed {
            Header { position, len, control }.write(&mut self.stream.output);
            if core.store.read_log(position, len, &mut self.stream.output)? != len {
                return Err(DELETED.into());
            }
            (self.position, self.confirmed) = (position + len as i64, confirmed);
        }
        Ok(())
    }

    /// With `SYNC_FLUSH` only flushed bytes are sent, so that a power cut cannot leave a slave ahead of its master.
    fn sendable_end(&mut self) -> i64 {
        let store = &self.node.core.store;
        let end = store.max_physical_offset();
        if !self.node.is_sync_flush() {
            return end;
        }
        if end > self.flush_requested {
            self.flush_requested = end;
            let replicas = Arc::clone(&self.node.core.writer.replicas);
            // The store itself reports a flush that fails.
            store.when_flushed(end, Box::new(move |_| replicas.changed.notify_waiters()));
        }
        store.flushed_physical_offset()
    }
}

/// The epoch for a frame's header. An epoch is named only with its first byte: Apache's slave, once it has noted an epoch that stays
/// empty, ignores the next one.
fn label(epochs: &[Epoch], position: i64, len: usize) -> Epoch {
    let byte = if len > 0 { position } else { (position - 1).max(0) };
    epochs.iter().rfind(|epoch| epoch.start <= byte).or(epochs.first()).copied().unwrap_or_default()
}
