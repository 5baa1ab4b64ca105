//! Which brokers belong to this cluster, and which process speaks for a replica. No I/O.
//!
//! Apache's brokers make no [`StoreClaim`] and are not checked.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use rocketmq_codec::Refusal;
use rocketmq_codec::header::{BrokerHeartbeatRequestHeader, StoreClaim};
use rocketmq_codec::request_code::{CONTROLLER_GET_METADATA_INFO, CONTROLLER_REGISTER_BROKER};
use rocketmq_codec::response_code::*;

use crate::raft::format::Cluster;
use crate::state::{Group, MAX_GROUPS, MAX_NAME_BYTES, MAX_REPLICAS};

/// Apache's `controllerHeartBeatTimeoutMills`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const KEPT: &str = "Its data is unchanged. Check the peers and the data directory; to copy this cluster's data instead, start \
    the node with an empty directory";

const REFOUND: &str = "If the controllers have lost their data, empty no store: restore their directories, or delete \
    clusterIdentity*, brokerIdentity* and epochFileCheckpoint* in the last master's store and start it before the other replicas";

/// A broker's request, and what the controller knows.
pub(crate) struct Applicant<'a> {
    pub(crate) code: i32,
    pub(crate) broker_name: &'a str,
    pub(crate) claim: &'a StoreClaim<'a>,
    pub(crate) cluster: Option<&'a Cluster>,
    pub(crate) group: &'a Group,
    /// Another process is running as the claimed replica.
    pub(crate) has_twin: bool,
}

impl Applicant<'_> {
    /// # Errors
    /// `CONTROLLER_BROKER_ID_INVALID` if another process has the replica id, which tells the broker to give up its role.
    pub(crate) fn admit(&self) -> Result<(), Refusal> {
        let Self { code, broker_name, claim, cluster, group, has_twin } = *self;
        let refuse = |code, why: String| Err(Refusal::new(code, format!("the broker at {} {why}", claim.address)));
        let own = cluster.map_or("one without an id", |cluster| &cluster.id);
        if let Some(id) = claim.cluster_id.as_deref().filter(|id| !cluster.is_some_and(|own| own.has_had(id))) {
            return refuse(
                CONTROLLER_INVALID_REQUEST,
                format!("has a store of cluster {id}, but this is {own}. {KEPT}. {REFOUND}"),
            );
        }
        if code == CONTROLLER_GET_METADATA_INFO {
            return Ok(());
        }
        let survivor = cluster.and_then(|cluster| cluster.survivor_of(broker_name));
        let is_from_before = claim.cluster_id.as_deref().is_some_and(|id| id != own);
        if is_from_before && survivor.is_some_and(|id| claim.replica_id != Some(id)) {
            let why = format!(
                "has a store that was declared lost when the cluster was recovered, and may have messages that the cluster lacks. {KEPT}"
            );
            return refuse(CONTROLLER_INVALID_REQUEST, why);
        }
        let Some(id) = claim.replica_id else {
            // Epochs of two clusters can be equal, and a slave truncates by them. A log without any is compared with the master's.
            if claim.cluster_id.is_none() && claim.last_epoch > 0 {
                return refuse(
                    CONTROLLER_INVALID_REQUEST,
                    format!("has the log of a replica, but no identity. {KEPT}"),
                );
            }
            let seed = cluster.and_then(|cluster| cluster.seeds.get(broker_name));
            if seed.is_some_and(|end| claim.log_end < *end) {
                let why = format!(
                    "waits for the node that had messages or topics when the cluster was founded, which must be the first \
                     master of {broker_name}; start it, or empty the directories of the others to found the cluster again"
                );
                return refuse(CONTROLLER_MASTER_NOT_AVAILABLE, why);
            }
            return Ok(());
        };
        let (replica, registers) = (group.replicas.get(&id), code == CONTROLLER_REGISTER_BROKER);
        // A store learns the cluster's id before it applies for its own, and has put it into its check code.
        let was_bound = |check_code: &str| check_code.split(';').count() > 2;
        if claim.cluster_id.is_none() && replica.map_or(registers, |replica| was_bound(&replica.check_code)) {
            return refuse(
                CONTROLLER_INVALID_REQUEST,
                format!("has the store of replica {id} of another cluster. {KEPT}"),
            );
        }
        match replica {
            None if registers => refuse(
                CONTROLLER_BROKER_NEED_TO_BE_REGISTERED,
                format!("has the store of replica {id} of {broker_name}, which was removed. {KEPT}"),
            ),
            // It may have been frozen as the master meanwhile.
            None if id < group.next_id() => refuse(
                CONTROLLER_BROKER_ID_INVALID,
                format!("has the store of replica {id} of {broker_name}, which was removed. {KEPT}"),
            ),
            Some(replica) if (registers && has_twin) || (!registers && replica.address != claim.address) => refuse(
                CONTROLLER_BROKER_ID_INVALID,
                format!(
                    "has the identity of replica {id} of {broker_name}, which already runs at {}; stop one of them, and give a new \
                     node an empty directory instead of a copy",
                    replica.address
                ),
            ),
            _ => Ok(()),
        }
    }
}

struct Sighting {
    instance: Option<i64>,
    /// `None` once it has closed.
    connection: Option<u64>,
    until: Duration,
    epoch: i32,
}

impl Sighting {
    fn runs(&self, now: Duration) -> bool {
        self.connection.is_some() && now <= self.until
    }
}

/// The process that sends each replica's heartbeats, by broker name and id. Times count from the controller's start.
#[derive(Default)]
pub(crate) struct Processes(HashMap<String, BTreeMap<i64, Sighting>>);

impl Processes {
    pub(crate) fn has_twin(&self, broker_name: &str, id: i64, instance: i64, now: Duration) -> bool {
        let last = self.0.get(broker_name).and_then(|group| group.get(&id));
        last.is_some_and(|last| last.runs(now) && last.instance.is_some_and(|other| other != instance))
    }

    /// Returns whether the heartbeat counts: that of a twin does not.
    pub(crate) fn record(
        &mut self,
        connection: u64,
        header: &BrokerHeartbeatRequestHeader<'_>,
        instance: Option<i64>,
        now: Duration,
    ) -> bool {
        let (Some(id), Some(epoch), name) = (header.broker_id, header.epoch, &*header.broker_name) else { return true };
        if instance.is_some_and(|instance| self.has_twin(name, id, instance, now)) {
            return false;
        }
        let is_full = |groups: &HashMap<_, _>| groups.len() >= MAX_GROUPS && !groups.contains_key(name);
        if is_full(&self.0) {
            self.0.retain(|_, group| group.values().any(|last| last.runs(now)));
        }
        if name.len() <= MAX_NAME_BYTES && !is_full(&self.0) {
            let timeout = header.heartbeat_timeout_mills.and_then(|ms| u64::try_from(ms).ok());
            let until = now + timeout.map_or(DEFAULT_TIMEOUT, Duration::from_millis);
            let group = self.0.entry(name.to_owned()).or_default();
            if group.len() >= MAX_REPLICAS {
                group.retain(|_, last| last.runs(now));
            }
            if group.len() < MAX_REPLICAS || group.contains_key(&id) {
                group.insert(id, Sighting { instance, connection: Some(connection), until, epoch });
            }
        }
        true
    }

    pub(crate) fn disconnected(&mut self, connection: u64) {
        for last in self.0.values_mut().flat_map(BTreeMap::values_mut) {
            last.connection.take_if(|id| *id == connection);
        }
    }

    /// For a controller without a quorum: whether the master of `epoch` may have been replaced. A successor is in sync or
    /// eligible, so it has not while all of those are heard in its epoch. Those that were never heard are left out: after a restart
    /// the local set may be outdated.
    pub(crate) fn may_be_replaced(&self, broker_name: &str, group: &Group, epoch: i64, now: Duration) -> bool {
        let mut heard = self.0.get(broker_name).into_iter().flatten();
        i64::from(group.epochs.master) > epoch
            || heard.any(|(id, last)| i64::from(last.epoch) > epoch || (group.is_complete(*id) && !last.runs(now)))
    }
}

#[cfg(test)]
mod tests {
    use rocketmq_codec::request_code::{CONTROLLER_GET_NEXT_BROKER_ID as APPLY, CONTROLLER_GET_REPLICA_INFO as POLL};

    use super::*;
    use crate::state::{Change, Proposal, State};

    const REGISTER: i32 = CONTROLLER_REGISTER_BROKER;

    /// Replica 1 is from before the cluster had an id, and replica 2 is not.
    fn refusal(
        code: i32,
        cluster_id: Option<&str>,
        replica_id: Option<i64>,
        (log_end, last_epoch): (i64, i32),
    ) -> Option<i32> {
        let mut state = State::default();
        for (id, check_code) in [(1, "here;0"), (2, "elsewhere;0;old")] {
            let change = Change::GrantId { cluster: "c".into(), id, check_code: check_code.into() };
            state.apply(Proposal { broker_name: "b".into(), change }).unwrap();
        }
        let cluster = Cluster {
            id: "new".into(),
            former_ids: vec!["old".into()],
            seeds: [("b".into(), 100)].into(),
            ..Cluster::default()
        };
        let cluster_id = cluster_id.map(Into::into);
        let claim = StoreClaim { instance: 0, address: "here".into(), cluster_id, replica_id, log_end, last_epoch };
        let (cluster, group) = (Some(&cluster), &state.group("b"));
        Applicant { code, broker_name: "b", claim: &claim, cluster, group, has_twin: false }
            .admit()
            .err()
            .map(|why| why.code)
    }

    #[test]
    fn a_store_is_admitted_only_by_its_own_cluster() {
        let foreign = Some(CONTROLLER_INVALID_REQUEST);
        for (cluster, id, expected) in [
            (Some("new"), 2, None),
            (Some("old"), 2, None),
            (Some("other"), 2, foreign),
            (None, 1, None),
            (None, 2, foreign),
            (None, 3, foreign),
        ] {
            assert_eq!(refusal(REGISTER, cluster, Some(id), (100, 1)), expected, "{cluster:?} {id}");
        }
        assert_eq!(refusal(APPLY, None, None, (100, 1)), foreign);
    }

    #[test]
    fn a_shorter_log_waits_for_the_longest_of_the_founders() {
        assert_eq!(refusal(APPLY, None, None, (99, 0)), Some(CONTROLLER_MASTER_NOT_AVAILABLE));
        assert_eq!(refusal(APPLY, None, None, (100, 0)), None);
    }

    #[test]
    fn a_process_is_superseded_once_its_replica_has_registered_elsewhere() {
        assert_eq!(refusal(POLL, Some("new"), Some(1), (100, 1)), None);
        assert_eq!(refusal(POLL, Some("new"), Some(2), (100, 1)), Some(CONTROLLER_BROKER_ID_INVALID));
    }
}
