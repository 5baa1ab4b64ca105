//! One machine takes all the connections that it gets, and keeps them. The other clients and the nodes must still get in.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;

use rocketmq_codec::request_code::{GET_BROKER_CLUSTER_INFO, GET_MAX_OFFSET};

use super::Workload;
use crate::client::{Attempt, BROKER_PORT, Client, Connection, Fields, NAME_SERVER_PORT};
use crate::kernel::network::address;
use crate::kernel::{Host, random};
use crate::layout::Group;
use crate::plan::MAX_CONNECTIONS;

const HOARDER: Host = 101;
const NEWCOMER: Host = 102;

#[derive(Default)]
struct Hoarding(BTreeMap<SocketAddrV4, Vec<Connection>>);

pub(super) fn set_up(_: &mut Client) -> Attempt<Box<dyn Workload>> {
    Ok(Box::<Hoarding>::default())
}

/// A connection that has been served.
fn join(from: Host, to: SocketAddrV4) -> Attempt<Connection> {
    let (mut connection, fields): (_, &Fields<'_>) =
        (Connection::open_from(from, to), &[("topic", &"TBW102"), ("queueId", &0)]);
    let code = if to.port() == BROKER_PORT { GET_MAX_OFFSET } else { GET_BROKER_CLUSTER_INFO };
    connection.call(code, fields, &[], &[]).map(|_| connection)
}

impl Hoarding {
    /// Connects until the server names its limit.
    fn fill(&mut self, to: SocketAddrV4) -> Attempt {
        let held = self.0.entry(to).or_default();
        for _ in 0..=MAX_CONNECTIONS {
            match join(HOARDER, to) {
                Ok(connection) => held.push(connection),
                Err(cause) if cause.contains(&format!("{MAX_CONNECTIONS} connections are open")) => return Ok(()),
                Err(cause) => return Err(cause),
            }
        }
        Err(format!("{to} takes more than {MAX_CONNECTIONS} connections"))
    }
}

impl Workload for Hoarding {
    fn step(&mut self, client: &mut Client) -> Attempt {
        let to = address(
            random::pick(&client.plan.hosts_of(Group::FIRST.set)),
            random::pick(&[BROKER_PORT, NAME_SERVER_PORT]),
        );
        match random::number(0..20) {
            0 => drop(self.0.remove(&to)),
            1..4 => self.0.entry(to).or_default().push(Connection::open_from(HOARDER, to)),
            4..8 => self.fill(to)?,
            _ => {}
        }
        Ok(())
    }

    fn check(&mut self, client: &mut Client) -> Attempt {
        let master = client.connection()?.to;
        self.fill(master)?;
        join(NEWCOMER, master).map(drop)
    }
}
