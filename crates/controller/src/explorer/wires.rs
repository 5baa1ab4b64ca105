//! Replication links. Each direction keeps its order, and delivers what a process sent before it ended.

use std::collections::VecDeque;
use std::time::Duration;

use rocketmq_broker_core::replicas::{Leadership, Link};
use rocketmq_store::{Epoch, common_end};

use super::machine::Machine;
use super::oracle::Checked;
use super::world::World;

const LINK_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) enum Frame {
    Handshake { log_end: i64 },
    Records { position: i64, records: Vec<u64>, confirmed: i64 },
}

pub(super) struct Wire {
    key: u64,
    pub(super) master: usize,
    pub(super) slave: usize,
    slave_id: i64,
    /// The master's process, and its epochs at the handshake.
    term: (u64, Vec<Epoch>),
    pub(super) frames: VecDeque<Frame>,
    pub(super) reports: VecDeque<i64>,
    /// After the first report: the position and the confirm offset that were sent.
    sent: Option<(i64, i64)>,
    reported: i64,
    /// When both ends were last there and reached each other.
    worked: Duration,
    /// The slave's machine went down without closing it.
    pub(super) is_abandoned: bool,
}

impl World {
    fn leadership_of(&self, wire: &Wire) -> Option<&Leadership> {
        let process = self.machines[wire.master].process.as_ref().filter(|process| process.pid == wire.term.0)?;
        process
            .leadership
            .as_ref()
            .filter(|_| wire.term.1.last().is_some_and(|last| last.number == process.standing.epoch()))
    }

    fn has_slave(&self, wire: &Wire) -> bool {
        self.machines[wire.slave].process.as_ref().is_some_and(|process| process.wire == Some(wire.key))
    }

    pub(super) fn connect(&mut self, slave: usize) -> Checked {
        let (key, process) = (self.unique(), self.process(slave));
        process.may_connect = false;
        let master = process.upstream.unwrap();
        let Machine { process: Some(process), disk, .. } = &self.machines[master] else { return Ok(()) };
        if process.leadership.is_some() && !self.is_cut[slave][master] && !self.is_cut[master][slave] {
            self.wires.push(Wire {
                key,
                master,
                slave,
                slave_id: self.machines[slave].disk.id.unwrap(),
                term: (process.pid, disk.epochs()),
                frames: [Frame::Handshake { log_end: disk.end() }].into(),
                reports: VecDeque::new(),
                sent: None,
                reported: 0,
                worked: self.now,
                is_abandoned: false,
            });
            self.process(slave).wire = Some(key);
        }
        Ok(())
    }

    fn close(&mut self, wire: usize) -> Checked {
        let Wire { key, master, slave, .. } = self.wires.swap_remove(wire);
        self.machines[slave].process.iter_mut().for_each(|process| _ = process.wire.take_if(|open| *open == key));
        if let Some(process) = &mut self.machines[master].process {
            process.is_round_due |= process.leadership.as_mut().is_some_and(|leadership| leadership.close_link(key));
        }
        self.settle(master)
    }

    pub(super) fn time_out_wires(&mut self) -> Checked {
        for index in (0..self.wires.len()).rev() {
            let wire = &self.wires[index];
            let is_silent =
                wire.is_abandoned || self.is_cut[wire.master][wire.slave] || self.is_cut[wire.slave][wire.master];
            let has_ended = !self.has_slave(wire) || self.leadership_of(wire).is_none();
            if if is_silent { self.now > wire.worked + LINK_TIMEOUT } else { has_ended } {
                self.close(index)?;
            } else if !is_silent {
                let wire = &mut self.wires[index];
                wire.worked = self.now;
                // Only these reports let a slave rejoin that caught up while it was being removed, if nothing is written.
                let is_due = self.now.as_millis().is_multiple_of(self.config.link_heartbeat_interval.as_millis());
                if is_due && !self.has_faults && wire.sent.is_some() {
                    wire.reports.push_back(wire.reported);
                }
                self.transmit(index)?;
            }
        }
        Ok(())
    }

    pub(super) fn has_news(&self, wire: &Wire) -> bool {
        let (end, leadership) = (self.machines[wire.master].disk.end(), self.leadership_of(wire));
        wire.sent.zip(leadership).is_some_and(|(sent, leadership)| sent != (end, leadership.confirmed().min(end)))
    }

    pub(super) fn transmit(&mut self, index: usize) -> Checked {
        let (wire, count) = (&self.wires[index], 1 + self.steps as i64 % 16);
        let (key, master, at, has_news) = (wire.key, wire.master, self.moment(wire.master), self.has_news(wire));
        let Some((position, _)) = wire.sent.filter(|_| self.leadership_of(wire).is_some()) else { return Ok(()) };
        let (end, leadership) = (at.end.min(position + count), self.process(master).leadership.as_mut().unwrap());
        if leadership.sending(key, if has_news { end } else { position }, at).is_err() {
            return self.close(index);
        }
        if has_news {
            let confirmed = leadership.confirmed().min(at.end);
            let records = self.machines[master].disk.log[position as usize..end as usize].to_vec();
            self.wires[index].frames.push_back(Frame::Records { position, records, confirmed });
            self.wires[index].sent = Some((end, confirmed));
        }
        Ok(())
    }

    pub(super) fn receive_report(&mut self, index: usize) -> Checked {
        let position = self.wires[index].reports.pop_front().unwrap();
        let wire = &self.wires[index];
        let (key, master, id, is_first, at) =
            (wire.key, wire.master, wire.slave_id, wire.sent.is_none(), self.moment(wire.master));
        if self.leadership_of(wire).is_none() || position > at.end {
            return self.close(index);
        }
        self.wires[index].sent.get_or_insert((position, -1));
        let process = self.process(master);
        let leadership = process.leadership.as_mut().unwrap();
        if is_first {
            leadership.open_link(key, Link::new(([127, 0, 0, 1], 0).into(), Some(id), false, position, position), at);
        }
        match leadership.acked(key, position, at) {
            Ok(is_joining) => process.is_round_due |= is_joining,
            Err(_) => return self.close(index),
        }
        self.settle(master)
    }

    pub(super) fn receive_frame(&mut self, index: usize) -> Checked {
        let frame = self.wires[index].frames.pop_front().unwrap();
        if !self.has_slave(&self.wires[index]) {
            return Ok(());
        }
        let wire = &mut self.wires[index];
        let Machine { process: Some(process), disk, is_full, .. } = &mut self.machines[wire.slave] else {
            return Ok(());
        };
        match frame {
            Frame::Handshake { log_end } => {
                let common = common_end((&disk.epochs(), disk.end()), (&wire.term.1, log_end));
                let Some(common) = common.or(disk.log.is_empty().then_some(0)) else {
                    // The slave reports that it has diverged, and is emptied.
                    let slave = wire.slave;
                    self.discard_log(slave);
                    return self.close(index);
                };
                disk.log.truncate(common as usize);
                (disk.flushed, process.confirmed) = (disk.flushed.min(disk.log.len()), process.confirmed.min(common));
                // It requests its last record again, to compare it.
                wire.reported = (common - 1).max(0);
                wire.reports.push_back(wire.reported);
            }
            Frame::Records { position, records, confirmed } => {
                let (known, new) = records.split_at(records.len().min((disk.end() - position) as usize));
                if !disk.log[position as usize..].starts_with(known) {
                    return Err("two logs differ within one epoch".to_owned());
                }
                let end = disk.end() + new.len() as i64;
                let epochs: Vec<_> = wire.term.1.iter().copied().take_while(|epoch| epoch.start <= end).collect();
                if *is_full && (!new.is_empty() || epochs != disk.epochs) {
                    return self.close(index);
                }
                disk.epochs = epochs;
                disk.log.extend(new);
                disk.flushed = if self.is_sync_flush { disk.log.len() } else { disk.flushed };
                process.confirmed = process.confirmed.max(confirmed.min(end));
                if end > wire.reported {
                    wire.reported = end;
                    wire.reports.push_back(end);
                }
            }
        }
        Ok(())
    }
}
