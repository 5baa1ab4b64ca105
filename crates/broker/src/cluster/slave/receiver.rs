//! The slave's end of a link: receives the log, and reports its position (`DefaultHAClient`, `AutoSwitchHAClient`).
//!
//! A *report* tells the master that this slave has the log up to a position, and the master acknowledges sends on the
//! strength of it. The first report also says where the transfer begins. Only [`Receiver::report`] moves the position
//! on; the slave's heartbeats repeat it.

use std::time::Duration;

use rocketmq_broker_core::role::slave::Copied;
use rocketmq_env::{Sleep, sleep};
use rocketmq_remoting::ByteStream;
use rocketmq_store::Epoch;

use crate::cluster::calls::{Attempt, Failure};
use crate::cluster::frames::{Header, write_report};
use crate::cluster::node::{Node, SILENT};

const READ_BYTES: usize = 1024 * 1024;
pub(super) const AHEAD: &str = "this slave has diverged: its log is longer than the master's";
pub(super) const DELETED: &str = "the master has deleted the part of the log that this slave needs next";
pub(super) const START_ANEW: &str = "Nothing was changed. Make sure that the master has every message you need; then, to copy it anew, start this slave on an empty directory";

pub(super) struct Receiver<'n> {
    node: &'n Node,
    stream: ByteStream,
    /// Received bytes of the log that are not appended or compared yet, and the position of the first.
    pending: Vec<u8>,
    position: i64,
    /// The master's, in controller mode.
    epochs: Vec<Epoch>,
    noted_epochs: Option<usize>,
    confirm_offset: Option<i64>,
    /// The end of this log when the link opened.
    first_end: i64,
    /// The position of the last report, which is behind the end of the log while the gate is closed.
    reported: i64,
    /// Heartbeats since the last bytes.
    heartbeats: u32,
    heard: Duration,
    tick: Sleep,
}

impl<'n> Receiver<'n> {
    /// Requests the log from the record at `position` on.
    pub(super) fn start(
        node: &'n Node,
        mut stream: ByteStream,
        address: &str,
        epochs: Vec<Epoch>,
        position: i64,
    ) -> Attempt<Self> {
        let (core, mut pending) = (&node.core, Vec::new());
        if position == 0 {
            // A report of 0 means an empty log, so a non-empty log requests from its second byte.
            core.store.read_log(0, 1, &mut pending)?;
        }
        stream.input.reserve(READ_BYTES);
        address.clone_into(&mut core.writer.replicas.upstream.lock().address);
        Ok(Self {
            node,
            stream,
            reported: position + pending.len() as i64,
            pending,
            position,
            epochs,
            noted_epochs: None,
            confirm_offset: None,
            first_end: core.store.max_physical_offset(),
            heartbeats: 0,
            heard: core.connection_clock.running_time(),
            tick: sleep(&core.connection_clock, Duration::ZERO),
        })
    }

    /// Reports the end of this log and ends the link, so that the master can report the problem too.
    pub(super) async fn give_up(mut self, cause: &str) -> Failure {
        write_report(self.first_end, self.node.config.controller_mode, &mut self.stream.output);
        // `cause` matters more than a failure to send this.
        let _ = self.stream.exchange().await;
        format!("{cause}. {START_ANEW}").into()
    }

    /// Receives up to the end of this log, and fails if the master's differs.
    pub(super) async fn compare(&mut self) -> Attempt {
        while self.position < self.first_end {
            self.receive().await?;
            // Apache's master sends only heartbeats when it lacks the position.
            if self.heartbeats > 2 {
                return Err(
                    format!("the master does not have position {} of this log. {START_ANEW}", self.position).into()
                );
            }
            self.consume(self.node.core.store.compare_copy(self.position, &self.pending)?);
        }
        Ok(())
    }

    /// Waits for at least one frame. The first call sends the first report.
    pub(super) async fn receive(&mut self) -> Attempt {
        let Node { core, config, .. } = self.node;
        while !self.take_frames()? {
            tokio::select! {
                biased;
                () = &mut self.tick => {
                    if core.connection_clock.running_time() - self.heard > config.link_timeout {
                        return Err(SILENT.into());
                    }
                    self.tick = sleep(&core.connection_clock, config.link_heartbeat_interval);
                    self.write_report();
                }
                exchanged = self.stream.exchange() => exchanged?,
            }
        }
        self.heard = core.connection_clock.running_time();
        let mut upstream = core.writer.replicas.upstream.lock();
        (upstream.last_read_ms, upstream.log_end) =
            (core.connection_clock.now_ms(), upstream.log_end.max(self.position));
        Ok(())
    }

    fn take_frames(&mut self) -> Attempt<bool> {
        let mut rest = self.stream.input.as_slice();
        while let Some((header, body)) = Header::split(&mut rest, self.node.config.controller_mode)? {
            match self.position + self.pending.len() as i64 {
                expected if header.position == expected => {}
                0 if body.is_empty() => {}
                0 => {
                    self.position = header.position;
                    self.node
                        .warn(format!("this slave's log begins at {}; it does not get older messages", self.position));
                }
                expected => {
                    return Err(
                        format!("{}. {START_ANEW}", if header.position < expected { AHEAD } else { DELETED }).into()
                    );
                }
            }
            self.pending.extend_from_slice(body);
            self.heartbeats = if body.is_empty() { self.heartbeats.saturating_add(1) } else { 0 };
            if let Some((epoch, confirm_offset)) = header.control {
                self.confirm_offset = Some(confirm_offset);
                if self.epochs.last().is_none_or(|last| last.number < epoch.number) {
                    self.epochs.push(epoch);
                }
            }
        }
        let taken = self.stream.input.len() - rest.len();
        self.stream.input.drain(..taken);
        Ok(taken > 0)
    }

    /// Appends the complete records that have arrived.
    pub(super) fn append(&mut self) -> Attempt<Copied> {
        let Node { core, runtime, .. } = self.node;
        // An epoch is on disk before its first byte. Otherwise a crash would leave its records in the epoch before, and
        // the next handshake would compare the logs by the wrong epochs.
        let reached = self.epochs.partition_point(|epoch| epoch.start <= self.position + self.pending.len() as i64);
        if let Some(file) = &core.epochs
            && self.noted_epochs != Some(reached)
        {
            file.replace(&self.epochs[..reached])?;
            self.noted_epochs = Some(reached);
        }
        let mut copied = Copied::default();
        let appended = runtime.append_copy(self.position, &self.pending, &mut copied)?;
        self.consume(appended);
        runtime.show_copied(self.confirm_offset);
        Ok(copied)
    }

    /// Acknowledges what was appended; with `SYNC_FLUSH` once it is on disk. Returns whether the link has proved to work.
    pub(super) fn report(&mut self) -> Attempt<bool> {
        let core = &self.node.core;
        let end = core.store.max_physical_offset();
        if end > self.reported {
            // With `SYNC_FLUSH` a replica still counts as complete after a power cut. If it reported first, the master
            // could acknowledge a message that the power cut then takes from this log, and this replica be elected.
            if self.node.is_sync_flush() {
                core.store.flush()?;
            }
            self.reported = end;
            self.write_report();
        }
        if end > self.first_end || self.heartbeats > 0 {
            return Ok(true);
        }
        let has_masters_log = end > 0 && end >= core.writer.replicas.upstream.lock().log_end;
        Ok(has_masters_log)
    }

    fn write_report(&mut self) {
        write_report(self.reported, self.node.config.controller_mode, &mut self.stream.output);
        self.node.core.writer.replicas.upstream.lock().last_write_ms = self.node.core.connection_clock.now_ms();
    }

    fn consume(&mut self, bytes: usize) {
        self.pending.drain(..bytes);
        self.position += bytes as i64;
    }
}
