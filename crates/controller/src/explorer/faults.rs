//! What goes wrong, and its repair.

use std::collections::BTreeSet;

use super::controllers::Body;
use super::machine::Disk;
use super::oracle::Checked;
use super::world::{CONTROLLERS, MACHINES, World};
use crate::liveness::Liveness;
use crate::state::Change;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    Clean,
    Kill,
    PowerCut,
}

impl World {
    pub(super) fn inject_fault(&mut self) -> Checked {
        let master =
            self.machines.iter().position(|machine| machine.disk.id.is_some() && machine.disk.id == self.group.master);
        let index = master.filter(|_| self.one_in(2)).unwrap_or(self.below(MACHINES));
        match self.below(20) {
            0..=3 => self.stop(index, Stop::PowerCut),
            4 | 5 => self.stop(index, Stop::Kill),
            6 | 7 => self.stop(index, Stop::Clean),
            8 => {
                let how = [Stop::Clean, Stop::Kill, Stop::PowerCut][self.below(3)];
                (0..MACHINES).for_each(|index| self.stop(index, how));
                self.restart_controllers();
            }
            9 | 10 => {
                let other = (index + 1 + self.below(MACHINES)) % (MACHINES + 1);
                let (from, to) = if self.one_in(2) { (index, other) } else { (other, index) };
                self.is_cut[from][to] = true;
                self.note(format!("nothing passes from {from} to {to}"));
            }
            11 => {
                (0..=MACHINES).for_each(|other| (self.is_cut[index][other], self.is_cut[other][index]) = (true, true));
                self.note(format!("machine {index} is isolated"));
            }
            12 => {
                self.machines[index].is_full = true;
                self.note(format!("the disk of machine {index} is full"));
            }
            13 => {
                self.liveness.swap(0, 1);
                if self.one_in(2) {
                    self.liveness[1] = Liveness::default();
                }
                let kept = self.below(self.proposed.len() + 1);
                self.proposed.truncate(kept);
                self.note("another controller leads".to_owned());
            }
            14 | 15 => self.machines[index].disk.id.into_iter().for_each(|id| self.hand_over(id)),
            16 => self.discard_log(index),
            17 if self.one_in(2) => self.replace_disk(index, Disk::default(), "an empty disk"),
            _ => self.machines[index]
                .backup
                .clone()
                .into_iter()
                .for_each(|disk| self.replace_disk(index, disk, "its backup")),
        }
        Ok(())
    }

    fn stop(&mut self, index: usize, how: Stop) {
        let (lost, machine) = (self.below(8), &mut self.machines[index]);
        if how == Stop::PowerCut {
            let disk = &mut machine.disk;
            disk.log.truncate(disk.flushed.max(disk.log.len().saturating_sub(lost * lost)));
            self.wires.iter_mut().filter(|wire| wire.slave == index).for_each(|wire| wire.is_abandoned = true);
        }
        let Some(mut process) = machine.process.take() else { return };
        if how == Stop::Clean {
            (machine.disk.flushed, machine.disk.has_abort_file) = (machine.disk.log.len(), false);
            process.runs.stop(process.confirmed);
            if !machine.is_full {
                machine.disk.runs = process.runs.clone();
            }
        }
        machine.is_in_doubt |= machine.disk.runs != process.runs || how != Stop::Clean && !self.is_sync_flush;
        let end = machine.disk.end();
        if how != Stop::PowerCut {
            self.post(index, process.pid, Body::Closed);
        }
        self.note(format!("machine {index} stops ({how:?}) with {end} records"));
    }

    fn restart_controllers(&mut self) {
        self.liveness = Default::default();
        for liveness in &mut self.liveness {
            // The world's time goes on, but they have not been listening so far.
            liveness.advance(self.now);
            liveness.discount(self.now);
        }
    }

    fn replace_disk(&mut self, index: usize, disk: Disk, what: &str) {
        let how = if self.one_in(2) { Stop::Clean } else { Stop::PowerCut };
        self.stop(index, how);
        let machine = &mut self.machines[index];
        machine.backup.take_if(|backup| backup.id != disk.id);
        (machine.disk, machine.is_in_doubt, machine.has_unseen_disk) = (disk, true, true);
        self.note(format!("machine {index} gets {what}"));
    }

    /// A slave copies its master anew.
    pub(super) fn discard_log(&mut self, index: usize) {
        let (run, machine) = (self.unique(), &mut self.machines[index]);
        let Some(process) = machine.process.as_mut().filter(|process| process.upstream.is_some() && !machine.is_full)
        else {
            return;
        };
        process.runs.start_anew(run);
        (process.wire, process.confirmed, machine.is_in_doubt) = (None, 0, true);
        machine.disk =
            Disk { id: machine.disk.id, runs: process.runs.clone(), has_abort_file: true, ..Disk::default() };
        self.note(format!("machine {index} discards its log"));
    }

    pub(super) fn repair_some(&mut self) -> Checked {
        for index in 0..MACHINES {
            let (is_due, machine) = (self.one_in(10), &self.machines[index]);
            // With SYNC_FLUSH, only heartbeats tell a copy of a running broker's directory from the directory itself.
            if is_due
                && machine.disk.id.is_some()
                && (machine.process.is_none() || !self.is_sync_flush)
                && self.one_in(4)
            {
                self.machines[index].backup = Some(self.machines[index].disk.clone());
            }
            if self.machines[index].process.is_none() && self.one_in(6) {
                self.start(index);
            }
            self.machines[index].is_full &= !self.one_in(30);
        }
        if self.one_in(25) {
            self.is_cut = Default::default();
        }
        if self.one_in(40) { self.remove_lost_replicas() } else { Ok(()) }
    }

    pub(super) fn repair_all(&mut self) {
        self.is_cut = Default::default();
        self.note("everything is repaired".to_owned());
        for index in 0..MACHINES {
            self.machines[index].is_full = false;
            if self.machines[index].process.is_none() {
                self.start(index);
            }
        }
    }

    pub(super) fn break_for_good(&mut self, index: usize) {
        let how = ["is down", "is full", "receives nothing", "reaches only the controllers"][self.below(4)];
        match how {
            "is down" => self.stop(index, Stop::PowerCut),
            "is full" => self.machines[index].is_full = true,
            "receives nothing" => (0..=CONTROLLERS).for_each(|from| self.is_cut[from][index] = true),
            _ => (0..MACHINES).for_each(|to| self.is_cut[index][to] = true),
        }
        self.note(format!("machine {index} {how} from now on"));
    }

    /// `replicas remove`, for the ids of disks that are gone.
    pub(super) fn remove_lost_replicas(&mut self) -> Checked {
        let is_lost = |id: &i64| self.machines.iter().all(|machine| machine.disk.id != Some(*id));
        let ids: BTreeSet<_> = self.group.replicas.keys().copied().filter(is_lost).collect();
        if !ids.is_empty() && ids.len() < self.group.replicas.len() {
            self.apply(Change::Remove { ids, based_on: self.group.epochs }, true)?
                .map_err(|code| format!("remove: {code}"))?;
        }
        Ok(())
    }
}
