//! Apache's controller protocol (`ControllerRequestProcessor.java`).

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use rocketmq_codec::body::{
    BrokerMemberGroup, BrokerReplicasInfo, ElectMasterResponseBody, ReplicaIdentity, ReplicasInfo, SyncStateSet,
};
use rocketmq_codec::header::{
    AlterSyncStateSetRequestHeader, ApplyBrokerIdRequestHeader, CLUSTER_ID_FIELD, CONTROLLERS_FIELD,
    CleanControllerBrokerDataRequestHeader, ClockReading, ClockVerdict, ElectMasterRequestHeader,
    GetMetaDataResponseHeader, GetNextBrokerIdResponseHeader, Header, MasterHeader,
    RegisterBrokerToControllerRequestHeader,
};
use rocketmq_codec::response_code::*;
use rocketmq_codec::{Command, EncodeHeader, Refusal, json, request_code};
use rocketmq_remoting::reply::{Responder, field, header, json_body};
use serde::Serialize;

use crate::election::{Alteration, Chooser};
use crate::liveness::Status;
use crate::node::Node;
use crate::raft::Consensus;
use crate::state::{Change, Epochs, Group, MAX_GROUPS, MAX_NAME_BYTES, require};
use crate::{Event, RAFT_REQUEST};

const RAFT_GROUP: &str = "controller";
const MAX_RUNS: usize = 64;
const MAX_SUCCESSOR_CHARS: usize = 1_024;

pub(crate) struct Response {
    code: i32,
    remark: Option<&'static str>,
    header: Box<dyn EncodeHeader + Send>,
    clock: Option<ClockVerdict>,
    body: Vec<u8>,
}

impl Response {
    fn new(header: impl EncodeHeader + Send + 'static, body: Vec<u8>) -> Self {
        Self { code: SUCCESS, remark: None, header: Box::new(header), clock: None, body }
    }

    fn of(group: &Group) -> Self {
        Self::new(master_header(group), in_sync_body(group))
    }

    fn json(body: &impl Serialize) -> Responded {
        Ok(Self::new((), serde_json::to_vec(body).map_err(Refusal::system_error)?))
    }

    /// With `cluster`, it tells one of this package's brokers the cluster's id, its controllers and its keeper.
    pub(crate) fn send(self, responder: &Responder, cluster: Option<&Consensus>) {
        responder.send(&responder.frame(self.code, self.remark, |frame| {
            self.header.encode(frame);
            self.clock.inspect(|verdict| verdict.encode(frame));
            cluster.and_then(|own| own.storage.cluster_id()).inspect(|id| frame.ext_str(CLUSTER_ID_FIELD, id));
            cluster.and_then(Consensus::changed_peers).inspect(|peers| frame.ext_str(CONTROLLERS_FIELD, peers));
            cluster.and_then(Consensus::keeper).inspect(|keeper| keeper.encode(frame));
            frame.begin_body().extend_from_slice(&self.body);
        }));
    }
}

type Responded = Result<Response, Refusal>;

/// Decodes a request. The future executes it, and has to run on the controller's thread.
pub(crate) fn handle(
    node: Arc<Node>,
    connection: u64,
    request: &Command<'_>,
) -> Result<BoxFuture<'static, Responded>, Refusal> {
    let name = || bounded(field(request, "brokerName")?);
    Ok(match request.code {
        RAFT_REQUEST => {
            let envelope = json_body(request)?;
            async move { Ok(Response::new((), node.consensus.receive(connection, envelope).await?)) }.boxed()
        }
        request_code::CONTROLLER_GET_STATUS => async move { Response::json(&node.consensus.status()) }.boxed(),
        request_code::CONTROLLER_CHANGE_PEERS => {
            let change = json_body(request)?;
            async move { Response::json(&node.consensus.change_peers(change).await?) }.boxed()
        }
        request_code::CONTROLLER_RECOVER => {
            let recovery = json_body(request)?;
            async move { Response::json(&node.consensus.recover(recovery).await?) }.boxed()
        }
        request_code::CONTROLLER_SUPERSEDE => {
            let cluster_id = bounded(field(request, CLUSTER_ID_FIELD)?)?;
            let successor: Option<String> =
                request.ext.get("successor").map(|text| text.chars().take(MAX_SUCCESSOR_CHARS).collect());
            async move { Response::json(&node.supersede(&cluster_id, successor.as_deref())?) }.boxed()
        }
        request_code::CONTROLLER_GET_METADATA_INFO => metadata(node).boxed(),
        request_code::CONTROLLER_GET_NEXT_BROKER_ID => next_id(node, name()?).boxed(),
        request_code::CONTROLLER_APPLY_BROKER_ID => {
            let header: ApplyBrokerIdRequestHeader<'_> = header(request)?;
            let (name, cluster, check_code) =
                (name()?, bounded(&header.cluster_name)?, bounded(&header.register_check_code)?);
            let change = Change::GrantId { cluster, id: header.applied_broker_id, check_code };
            async move { Ok(Response::of(&node.consensus.write(&name, change).await?)) }.boxed()
        }
        request_code::CONTROLLER_REGISTER_BROKER => {
            let header: RegisterBrokerToControllerRequestHeader<'_> = header(request)?;
            let (address, runs) = (bounded(&header.broker_address)?, parse_runs(&header.runs.unwrap_or_default())?);
            register(node, name()?, header.broker_id, address, runs, header.max_offset).boxed()
        }
        request_code::CONTROLLER_GET_REPLICA_INFO => {
            let reading = ClockReading::decode(&request.ext).ok().filter(|reading| reading.replica_id > 0);
            replica_info(node, name()?, reading).boxed()
        }
        request_code::CONTROLLER_ELECT_MASTER => {
            let header: ElectMasterRequestHeader<'_> = header(request)?;
            elect(node, name()?, header.broker_id, header.designate_elect).boxed()
        }
        request_code::CONTROLLER_ALTER_SYNC_STATE_SET => {
            let header: AlterSyncStateSetRequestHeader<'_> = header(request)?;
            let set: SyncStateSet = json_body(request)?;
            let alteration = Alteration {
                master: header.master_broker_id,
                in_sync: set.sync_state_set,
                based_on: Epochs { master: header.master_epoch, in_sync: set.sync_state_set_epoch },
                min_in_sync: header.min_in_sync_replicas,
                is_retry: header.is_retry,
            };
            alter_in_sync(node, name()?, alteration).boxed()
        }
        request_code::CONTROLLER_GET_SYNC_STATE_DATA => {
            let names: Vec<String> = json_body(request)?;
            if names.len() > MAX_GROUPS {
                return Err(Refusal::new(CONTROLLER_INVALID_REQUEST, format!("more than {MAX_GROUPS} broker names")));
            }
            sync_state(node, names.iter().map(|name| bounded(name)).collect::<Result<_, _>>()?).boxed()
        }
        request_code::CLEAN_BROKER_DATA => {
            let header: CleanControllerBrokerDataRequestHeader<'_> = header(request)?;
            let ids = parse_ids(&header.broker_controller_ids_to_clean.unwrap_or_default())?;
            remove(node, name()?, ids, header.is_clean_living_broker).boxed()
        }
        request_code::GET_CONTROLLER_CONFIG => async move { Ok(settings(&node)) }.boxed(),
        code => return Err(Refusal::not_supported(code)),
    })
}

fn bounded(text: &str) -> Result<String, Refusal> {
    if text.len() > MAX_NAME_BYTES {
        return Err(Refusal::new(
            CONTROLLER_INVALID_REQUEST,
            format!("a name or address exceeds {MAX_NAME_BYTES} bytes"),
        ));
    }
    Ok(text.to_owned())
}

fn parse_ids(text: &str) -> Result<BTreeSet<i64>, Refusal> {
    let ids = text.split(';').map(str::trim).filter(|id| !id.is_empty()).map(str::parse).collect::<Result<_, _>>();
    ids.map_err(|error| {
        Refusal::new(CONTROLLER_INVALID_CLEAN_BROKER_METADATA, format!("expected broker ids such as 1;2: {error}"))
    })
}

fn parse_runs(text: &str) -> Result<Vec<u64>, Refusal> {
    let runs: Option<Vec<_>> = text.split_terminator(';').take(MAX_RUNS + 1).map(|run| run.parse().ok()).collect();
    runs.filter(|runs| runs.len() <= MAX_RUNS).ok_or_else(|| {
        Refusal::new(CONTROLLER_INVALID_REQUEST, format!("intactRuns must be at most {MAX_RUNS} numbers, such as 1;2"))
    })
}

pub(crate) fn master_header(group: &Group) -> MasterHeader<'static> {
    MasterHeader {
        master_broker_id: group.master,
        master_address: group.master_address().map(Into::into),
        master_epoch: Some(group.epochs.master),
        sync_state_set_epoch: Some(group.epochs.in_sync),
    }
}

pub(crate) fn in_sync_body(group: &Group) -> Vec<u8> {
    json::to_vec(&group.sync_state_set())
}

fn peer_id(peers: &[String], address: &str) -> String {
    peers.iter().position(|each| each == address).map(|index| format!("n{index}")).unwrap_or_default()
}

fn peer_list(peers: &[String], separator: char) -> String {
    let peers: Vec<_> =
        peers.iter().map(|address| format!("{}{separator}{address}", peer_id(peers, address))).collect();
    peers.join(";")
}

async fn metadata(node: Arc<Node>) -> Responded {
    let (leader, is_leader) = node.consensus.leader().await.unzip();
    let peers = node.consensus.peer_addresses();
    let header = GetMetaDataResponseHeader {
        group: Some(RAFT_GROUP.into()),
        controller_leader_id: leader.as_ref().map(|address| peer_id(&peers, address).into()),
        controller_leader_address: leader.map(Into::into),
        is_leader: is_leader == Some(true),
        peers: Some(peer_list(&peers, ':').into()),
    };
    Ok(Response::new(header, Vec::new()))
}

fn settings(node: &Node) -> Response {
    let peers = node.consensus.peer_addresses();
    let text = format!(
        "controllerDLegerGroup={RAFT_GROUP}\ncontrollerDLegerPeers={}\ncontrollerDLegerSelfId={}\nenableElectUncleanMaster=false\n",
        peer_list(&peers, '-'),
        peer_id(&peers, &node.consensus.own_address),
    );
    Response::new((), text.into_bytes())
}

async fn next_id(node: Arc<Node>, name: String) -> Responded {
    let next_broker_id = node.consensus.group(&name).await?.next_id();
    Ok(Response::new(GetNextBrokerIdResponseHeader { next_broker_id }, Vec::new()))
}

async fn register(
    node: Arc<Node>,
    name: String,
    id: i64,
    address: String,
    runs: Vec<u64>,
    log_end: Option<i64>,
) -> Responded {
    let before = node.consensus.storage.read(|state| state.group(&name));
    let change = node.decide(&name, &before, |election| election.register(id, address, runs, log_end));
    let mut group = node.consensus.write(&name, change).await?;
    if group.epochs != before.epochs {
        node.notify(&group);
    }
    group.master.take_if(|master| node.liveness().status(&name, *master) == Status::Dead);
    Ok(Response::of(&group))
}

async fn existing_group(node: &Node, name: &str, code: i32) -> Result<Group, Refusal> {
    let group = node.consensus.group(name).await?;
    require(group.exists(), code, "no such broker is registered").map_err(|why| why.about(name))?;
    Ok(group)
}

async fn replica_info(node: Arc<Node>, name: String, reading: Option<ClockReading>) -> Responded {
    // Before the wait for the other controllers, which would make the reading look late.
    let verdict = reading.map(|reading| node.liveness().compare_clock(&name, &reading));
    let group = existing_group(&node, &name, CONTROLLER_BROKER_METADATA_NOT_EXIST).await?;
    Ok(Response { clock: verdict.filter(|_| group.replicas.len() > 1), ..Response::of(&group) })
}

async fn elect(node: Arc<Node>, name: String, id: i64, is_designated: bool) -> Responded {
    let before = existing_group(&node, &name, CONTROLLER_BROKER_NEED_TO_BE_REGISTERED).await?;
    let designated = Some(id).filter(|id| is_designated && *id >= 0);
    let chosen = node.decide(&name, &before, |election| match designated {
        Some(id) if election.may_be_designated(id) => Ok(id),
        Some(id) => Err(format!("replica {id} is not both alive and in sync")),
        None => election.requested_by(id).map_err(|why| why.to_string()),
    });
    let code = if id < 0 { CONTROLLER_MASTER_NOT_AVAILABLE } else { CONTROLLER_ELECT_MASTER_FAILED };
    let winner = chosen.map_err(|why| Refusal::new(code, format!("{name}: {why}")))?;
    let (group, code, remark) = if before.master == Some(winner) {
        (before, CONTROLLER_MASTER_STILL_EXIST, Some("the master is alive and keeps its role"))
    } else {
        let chooser = if designated.is_some() { Chooser::Operator } else { Chooser::Controller };
        (node.promote(&name, &before, winner, chooser).await?, SUCCESS, None)
    };
    let header = master_header(&group);
    let broker_addrs = group.replicas.into_iter().map(|(id, replica)| (id, replica.address)).collect();
    let members = BrokerMemberGroup { broker_addrs, broker_name: name, cluster: group.cluster };
    let body = ElectMasterResponseBody { broker_member_group: Some(members), sync_state_set: group.in_sync };
    // mqadmin skips the member group, and fastjson2 cannot skip unquoted keys.
    Ok(Response { code, remark, ..Response::new(header, json::to_vec_strict(&body)) })
}

async fn alter_in_sync(node: Arc<Node>, name: String, request: Alteration) -> Responded {
    let before = existing_group(&node, &name, CONTROLLER_ALTER_SYNC_STATE_SET_FAILED).await?;
    let change = node.decide(&name, &before, |election| election.alter(request)).map_err(|why| why.about(&name))?;
    let group = node.consensus.write(&name, change).await?;
    let event = if group.in_sync.is_superset(&before.in_sync) { Event::Change } else { Event::Problem };
    (node.on_event)(event(format!("{name}: the in-sync replicas are {:?}", group.in_sync)));
    Ok(Response::of(&group))
}

async fn sync_state(node: Arc<Node>, names: Vec<String>) -> Responded {
    node.consensus.confirm_leadership().await?;
    let describe = |name: String| {
        let group = node.consensus.storage.read(|state| state.groups.get(&name).cloned())?;
        let replicas = group.replicas.iter().map(|(id, replica)| ReplicaIdentity {
            alive: node.decide(&name, &group, |election| election.liveness.is_alive(&name, *id)),
            broker_address: replica.address.clone(),
            broker_id: *id,
            broker_name: name.clone(),
            eligible: Some(group.is_complete(*id)),
            impaired: node.decide(&name, &group, |election| election.is_impaired(*id)),
            wrong_clock: node.decide(&name, &group, |election| election.has_only_wrong_clock(*id)),
            preferred: node.decide(&name, &group, |election| election.is_preferred(*id)),
            draining: node.decide(&name, &group, |election| election.is_draining(*id)),
            standby: node.liveness().is_standby(&name, *id),
        });
        let (in_sync_replicas, not_in_sync_replicas) =
            replicas.partition(|replica| group.in_sync.contains(&replica.broker_id));
        let info = ReplicasInfo {
            held: node.decide(&name, &group, |election| {
                election.is_held() && group.replicas.keys().any(|id| election.is_preferred(*id))
            }),
            awaits_first_copy: group.only_copy.is_some(),
            in_sync_replicas,
            not_in_sync_replicas,
            master_address: group.master_address(),
            master_broker_id: group.master,
            master_epoch: group.epochs.master,
            no_master_cause: node.decide(&name, &group, |election| election.winner()).err().map(|why| why.to_string()),
            sync_state_set_epoch: group.epochs.in_sync,
        };
        Some((name, info))
    };
    Ok(Response::new(
        (),
        json::to_vec(&BrokerReplicasInfo { replicas_info_table: names.into_iter().filter_map(describe).collect() }),
    ))
}

async fn remove(node: Arc<Node>, name: String, mut ids: BTreeSet<i64>, even_alive: bool) -> Responded {
    let group = node.consensus.group(&name).await?;
    if ids.is_empty() {
        ids.extend(group.replicas.keys());
    }
    let may_live = |id: &i64| group.replicas.contains_key(id) && node.liveness().status(&name, *id) != Status::Dead;
    require(
        even_alive || !ids.iter().any(may_live),
        CONTROLLER_INVALID_CLEAN_BROKER_METADATA,
        "the replica is alive; stop it first",
    )
    .map_err(|why| why.about(&name))?;
    node.consensus.write(&name, Change::Remove { ids, based_on: group.epochs }).await?;
    Ok(Response::new((), Vec::new()))
}
