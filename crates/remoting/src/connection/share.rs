//! Whom an accepted connection counts for in the [pool](crate::ConnectionPool). An outgoing one is in no pool.

use rocketmq_auth::{Holder, Party};

use super::{Connection, Trust};
use crate::pool::Slot;

impl Connection {
    pub(crate) fn slot(&self) -> Option<&Slot> {
        self.slot.get()
    }

    pub(crate) fn set_slot(&self, slot: Slot) {
        self.slot.get_or_init(|| slot);
    }

    /// Whom all that it holds counts for.
    pub fn holder(&self) -> Holder {
        let address = self.peer().ip();
        self.slot()
            .map_or_else(|| Holder { party: Party::Address(address), address, connection: self.id }, Slot::holder)
    }

    /// Records a user that has signed a request. The connection counts for the first. Cheap enough to call for every request.
    pub fn authenticated_as(&self, name: &str) {
        self.raise_trust(Trust::Authenticated);
        if let Some(slot) = self.slot().filter(|slot| !slot.is_identified()) {
            slot.count_for(Party::User(name.into()), self.peer().ip());
        }
    }

    /// Records that the peer is another node of the cluster.
    pub fn identify_node(&self) {
        if let Some(slot) = self.slot().filter(|slot| !slot.is_identified()) {
            slot.count_for(Party::Nodes, self.peer().ip());
        }
    }

    /// Whether it should be sent nothing more for now, because memory for responses is short and its holder has much of that.
    pub fn exceeds_share(&self) -> bool {
        self.slot().is_some_and(|slot| slot.exceeds_share(self.outbound_bytes()))
    }
}
