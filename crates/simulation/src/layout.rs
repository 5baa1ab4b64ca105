//! How the nodes of a run are arranged, and the names, addresses and directories that follow from that.

use std::net::SocketAddrV4;
use std::path::{Path, PathBuf};

use rocketmq_server::{FIRST_GROUP, PORT_STRIDE, group_directory, group_name};

use crate::client::BROKER_PORT;
use crate::disk::STORE;
use crate::kernel::Host;
use crate::kernel::network::address;
use crate::kernel::random::{one_in, pick};

pub(crate) const NODES_PER_SET: Host = 3;
/// The first site has the hosts from 1 on, and the second those from 11 on.
const HOSTS_PER_SITE: Host = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) has_users: bool,
    /// The replica groups of each set.
    pub(crate) groups: u8,
    pub(crate) sets: u8,
    /// Each set has a standby there, which takes over during the run.
    pub(crate) has_second_site: bool,
}

impl Layout {
    /// What the workloads run on.
    pub(crate) const PLAIN: Self = Self { has_users: false, groups: 1, sets: 1, has_second_site: false };

    pub(crate) fn choose() -> Self {
        let sets = pick(&[1, 2]);
        // The time of a run grows with the number of brokers.
        let groups = if sets == 1 { pick(&[1, 2, 3]) } else { pick(&[1, 1, 2]) };
        Self { has_users: true, groups, sets, has_second_site: !one_in(3) }
    }

    pub(crate) fn sets_at(self, site: u8) -> Vec<Set> {
        (0..self.sets).map(|index| Set { site, index }).collect()
    }

    pub(crate) fn groups_of(self, set: Set) -> Vec<Group> {
        (0..self.groups).map(|index| Group { set, index }).collect()
    }
}

/// The nodes that have each other in `--peers`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Set {
    pub(crate) site: u8,
    pub(crate) index: u8,
}

impl Set {
    /// The additional node set of the first site.
    pub(crate) const SECOND: Self = Self { site: 0, index: 1 };

    /// The first set of its site, which runs the name servers and controllers.
    pub(crate) fn first(self) -> Self {
        Self { index: 0, ..self }
    }

    pub(crate) fn at_other_site(self) -> Self {
        Self { site: 1 - self.site, ..self }
    }

    pub(crate) fn first_host(self) -> Host {
        self.site * HOSTS_PER_SITE + self.index * NODES_PER_SET + 1
    }

    pub(crate) fn first_group(self) -> Group {
        Group { set: self, index: 0 }
    }
}

/// A replica group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) set: Set,
    pub(crate) index: u8,
}

impl Group {
    /// The only one of the plain layout.
    pub(crate) const FIRST: Self = Self { set: Set { site: 0, index: 0 }, index: 0 };

    /// It is the same at both sites.
    pub(crate) fn name(self) -> String {
        match self.set.index {
            0 => group_name(FIRST_GROUP, self.index),
            index => group_name(&format!("set{}-a", index + 1), self.index),
        }
    }

    pub(crate) fn address_on(self, host: Host) -> SocketAddrV4 {
        address(host, BROKER_PORT + u16::from(self.index) * PORT_STRIDE)
    }

    pub(crate) fn root(self) -> PathBuf {
        group_directory(Path::new(STORE), self.index)
    }
}
