//! A controller whose elections the test decides, and which can ignore a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::thread;

use rocketmq_codec::body::SyncStateSet;
use rocketmq_codec::response_code::{CONTROLLER_FENCED_MASTER_EPOCH, CONTROLLER_NOT_LEADER};

use super::*;

#[derive(Default)]
pub(super) struct State {
    pub(super) master: i64,
    pub(super) epoch: i64,
    /// The time of messages on the replicas that it starts.
    pub(super) clock: Option<Arc<dyn Clock>>,
    pub(super) connection_clock: Option<Arc<dyn Clock>>,
    pub(super) polls: usize,
    pub(super) set: SyncStateSet,
    pub(super) addresses: BTreeMap<i64, String>,
    pub(super) cut_off: BTreeSet<i64>,
    /// The next change of the set is applied, but its master is cut off before the response.
    pub(super) loses_response: bool,
    /// Registrations are refused once this many have been accepted.
    pub(super) max_registrations: Option<usize>,
    pub(super) registrations: usize,
}

#[derive(Default)]
pub(super) struct Controller(pub(super) Arc<Mutex<State>>);

impl Controller {
    /// Starts replica `id`, with a port of the controller of its own.
    pub(super) fn start(&self, id: i64, fs: Arc<FaultFs>, settings: &str) -> Replica {
        let (listener, state) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::clone(&self.0));
        let address = listener.local_addr().unwrap();
        thread::spawn(move || {
            for mut peer in listener.incoming().map_while(Result::ok).map(Peer::over) {
                while let Some(request) = peer.try_receive() {
                    if request.code != BROKER_HEARTBEAT {
                        state.lock().respond(id, &request, &mut peer);
                    }
                }
            }
        });
        let clock = self.0.lock().clock.clone();
        let connection_clock = self.0.lock().connection_clock.clone();
        Replica::start_on(
            clock,
            connection_clock,
            fs,
            &format!("enableControllerMode=true controllerAddr={address} syncBrokerMetadataPeriod=30 {settings}"),
        )
    }

    pub(super) fn elect(&self, id: i64, replica: &Replica) {
        let epoch = self.0.lock().elect(id);
        until("it is the master", || replica.fact("masterEpoch") == epoch && replica.fact("brokerId") == 0);
    }

    pub(super) fn until_in_sync(&self, ids: &[i64]) {
        until(&format!("the set is {ids:?}"), || self.0.lock().set.sync_state_set.iter().eq(ids));
    }
}

impl State {
    /// Returns the new epoch.
    pub(super) fn elect(&mut self, id: i64) -> i64 {
        self.set = SyncStateSet {
            sync_state_set: [id].into(),
            sync_state_set_epoch: self.set.sync_state_set_epoch + 1,
            ..SyncStateSet::default()
        };
        (self.master, self.epoch) = (id, self.epoch + 1);
        self.epoch
    }

    fn respond(&mut self, id: i64, request: &Received, peer: &mut Peer) {
        match request.code {
            _ if self.cut_off.contains(&id) => {}
            CONTROLLER_GET_REPLICA_INFO => self.polls += 1,
            CONTROLLER_REGISTER_BROKER => {
                self.registrations += 1;
                if self.max_registrations.is_some_and(|max| self.registrations > max) {
                    return peer.answer(request, CONTROLLER_NOT_LEADER, &[], &[]);
                }
                self.addresses.insert(id, request.field("brokerAddress").to_owned());
            }
            CONTROLLER_ALTER_SYNC_STATE_SET
                if request.number("masterEpoch") != self.epoch
                    || parse::<SyncStateSet>(&request.body).sync_state_set_epoch != self.set.sync_state_set_epoch =>
            {
                return peer.answer(request, CONTROLLER_FENCED_MASTER_EPOCH, &[], &[]);
            }
            CONTROLLER_ALTER_SYNC_STATE_SET => {
                self.set = parse(&request.body);
                self.set.sync_state_set_epoch += 1;
                self.cut_off.extend(std::mem::take(&mut self.loses_response).then_some(id));
            }
            _ => {}
        }
        let code = if self.cut_off.contains(&id) { CONTROLLER_NOT_LEADER } else { SUCCESS };
        let [id, master, epoch] = [id, self.master, self.epoch].map(|number| number.to_string());
        let address = self.addresses.get(&self.master).map_or("", String::as_str);
        let fields = [
            ("isLeader", "true"),
            ("nextBrokerId", &id),
            ("masterBrokerId", &master),
            ("masterEpoch", &epoch),
            ("masterAddress", address),
        ];
        peer.answer(request, code, &fields, &serde_json::to_vec(&self.set).unwrap());
    }
}
