//! Three name servers with controllers, and brokers that are only sockets.

use rocketmq_auth::SecurityConfig;
use rocketmq_env::SystemClock;
use rocketmq_namesrv::ControllerConfig;

use super::*;

struct Cluster {
    nodes: [Option<NameServer>; 3],
    peers: Vec<String>,
    directory: tempfile::TempDir,
    loops: Arc<EventLoops>,
}

fn eventually<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn ext<'a>(response: &'a Answer, name: &str) -> &'a str {
    response.ext.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
}

fn call(peer: &mut Peer, code: i32, fields: &[(&str, &str)], body: &str) -> Answer {
    peer.call(code, &[&[("clusterName", "C"), ("brokerName", "b")], fields].concat(), body.as_bytes())
}

impl Cluster {
    fn new() -> Self {
        let peers = (0..3).map(|_| ports::free_address().to_string()).collect();
        let loops = EventLoops::new(1, "test-loop").unwrap();
        let mut cluster = Self { nodes: Default::default(), peers, directory: tempfile::tempdir().unwrap(), loops };
        (0..3).for_each(|index| cluster.start(index));
        cluster
    }

    fn directory_of(&self, index: usize) -> PathBuf {
        self.directory.path().join(index.to_string())
    }

    /// The peers talk to each other with TLS and credentials.
    fn start(&mut self, index: usize) {
        let security = "tls.enable=true\nnamesrvCredentials={\"accessKey\":\"nodes\",\"secretKey\":\"secret\"}";
        let config = NameServerConfig {
            listen: self.peers[index].parse().unwrap(),
            security: SecurityConfig::parse(security, &mut Vec::new()).unwrap(),
            controller: Some(ControllerConfig {
                peers: self.peers.clone(),
                index,
                directory: self.directory_of(index),
                brokers: 0,
            }),
            ..NameServerConfig::default()
        };
        self.nodes[index] = Some(NameServer::start(config, &self.loops, Arc::new(SystemClock::new())).unwrap());
    }

    fn stop(&mut self, index: usize) {
        self.loops.first().block_on(self.nodes[index].take().unwrap().shutdown());
    }

    fn connect(&self, index: usize) -> Option<Peer> {
        Some(Peer { signer: Some(Signer::new("nodes", "secret", None)), ..Peer::to(self.nodes[index].as_ref()?) })
    }

    fn leader(&self) -> usize {
        let leads =
            |mut peer| ext(&call(&mut peer, request_code::CONTROLLER_GET_METADATA_INFO, &[], ""), "isLeader") == "true";
        eventually(|| (0..3).find(|index| self.connect(*index).is_some_and(leads)))
    }

    /// Retries until a leader gives a definite response.
    fn request(&self, code: i32, fields: &[(&str, &str)], body: &str) -> Answer {
        let unsure = [response_code::CONTROLLER_NOT_LEADER, response_code::SYSTEM_ERROR];
        eventually(|| {
            Some(call(&mut self.connect(self.leader())?, code, fields, body))
                .filter(|response| !unsure.contains(&response.code))
        })
    }

    /// Its address is not one that could be connected to.
    fn grant(&self, id: &str) {
        let fields = [("appliedBrokerId", id), ("registerCheckCode", "unreachable;0")];
        assert_eq!(self.request(request_code::CONTROLLER_APPLY_BROKER_ID, &fields, "").code, response_code::SUCCESS);
    }

    /// A broker that is alive until its connections are dropped.
    fn broker(&self, id: &str) -> [Peer; 3] {
        self.grant(id);
        let fields = [
            ("brokerAddr", "unreachable"),
            ("brokerId", id),
            ("epoch", "0"),
            ("maxOffset", id),
            ("heartbeatTimeoutMills", "600000"),
        ];
        [0, 1, 2].map(|index| {
            let mut peer = self.connect(index).unwrap();
            call(&mut peer, request_code::BROKER_HEARTBEAT, &fields, "");
            peer
        })
    }

    fn until_status(&self, index: usize, part: &str) {
        let status = || self.connect(index).unwrap().call(request_code::CONTROLLER_GET_STATUS, &[], &[]).body;
        eventually(|| String::from_utf8_lossy(&status()).contains(part).then_some(()));
    }

    fn next_id(&self) -> String {
        ext(&self.request(request_code::CONTROLLER_GET_NEXT_BROKER_ID, &[], ""), "nextBrokerId").to_owned()
    }
}

#[test]
fn an_in_sync_replica_takes_over_when_master_and_leader_fail_together() {
    let mut cluster = Cluster::new();
    let [master, _in_sync, _behind] = ["1", "2", "3"].map(|id| cluster.broker(id));
    let designate = |id| {
        cluster.request(request_code::CONTROLLER_ELECT_MASTER, &[("brokerId", id), ("designateElect", "true")], "")
    };
    assert_eq!(ext(&designate("1"), "masterEpoch"), "1");
    let (alter, as_master) =
        (request_code::CONTROLLER_ALTER_SYNC_STATE_SET, [("masterBrokerId", "1"), ("masterEpoch", "1")]);
    cluster.request(alter, &as_master, r#"{"syncStateSet":[1,2],"syncStateSetEpoch":1}"#);
    assert_eq!(designate("3").code, response_code::CONTROLLER_ELECT_MASTER_FAILED);

    cluster.stop(cluster.leader());
    drop(master);
    let info = eventually(|| {
        Some(cluster.request(request_code::CONTROLLER_GET_REPLICA_INFO, &[], ""))
            .filter(|info| ext(info, "masterEpoch") == "2")
    });
    assert_eq!(ext(&info, "masterBrokerId"), "2");
    let deposed = cluster.request(alter, &as_master, r#"{"syncStateSet":[1],"syncStateSetEpoch":2}"#);
    assert_eq!(deposed.code, response_code::CONTROLLER_INVALID_MASTER);
}

#[test]
fn the_state_survives_restarts_and_the_loss_of_each_disk_in_turn() {
    let mut cluster = Cluster::new();
    // Enough entries for a snapshot, so that the last one is in the log alone.
    (0..45).for_each(|_| cluster.grant("1"));
    cluster.grant("2");
    for index in 0..3 {
        cluster.stop(index);
        std::fs::remove_dir_all(cluster.directory_of(index)).unwrap();
        cluster.start(index);
        cluster.until_status(index, r#""state":"follower""#);
    }
    (0..3).for_each(|index| cluster.stop(index));
    (0..2).for_each(|index| cluster.start(index));
    assert_eq!(cluster.next_id(), "3");
}

#[test]
fn a_leader_without_a_majority_refuses_reads() {
    let mut cluster = Cluster::new();
    cluster.grant("1");
    let leader = cluster.leader();
    (1..3).for_each(|step| cluster.stop((leader + step) % 3));
    let response = call(&mut cluster.connect(leader).unwrap(), request_code::CONTROLLER_GET_REPLICA_INFO, &[], "");
    assert_eq!(response.code, response_code::CONTROLLER_NOT_LEADER);
}

#[test]
fn a_single_controller_keeps_its_quorum_while_it_is_idle() {
    let mut cluster = Cluster::new();
    (0..3).for_each(|index| cluster.stop(index));
    (cluster.directory, cluster.peers) = (tempfile::tempdir().unwrap(), cluster.peers[..1].to_vec());
    cluster.start(0);
    cluster.until_status(0, r#""hasQuorum":true"#);
    // Longer than a quorum lasts without an acknowledgement, on the real clock of Raft.
    std::thread::sleep(Duration::from_millis(2_500));
    let status = cluster.connect(0).unwrap().call(request_code::CONTROLLER_GET_STATUS, &[], &[]).body;
    assert!(String::from_utf8_lossy(&status).contains(r#""hasQuorum":true"#));
}

#[test]
fn a_controller_from_before_0_4_0_is_refused_and_one_of_0_6_0_is_not() {
    let cluster = Cluster::new();
    let leader = cluster.leader();
    let send = |message: &str| {
        let envelope = format!(r#"{{"to":{{"id":{leader},"of":3}},"message":{message}}}"#);
        call(&mut cluster.connect(leader).unwrap(), rocketmq_controller::RAFT_REQUEST, &[], &envelope)
    };
    let vote = r#"{"leader_id":{"term":99,"node_id":0},"committed":false}"#;
    let refusal = send(&format!(r#"{{"Vote":{{"vote":{vote},"last_log_id":null,"leadership_transfer":false}}}}"#));
    assert!(refusal.remark.contains("Upgrade every node to 0.6.0 first"), "{}", refusal.remark);
    assert_eq!(send(r#""Hello""#).code, response_code::SUCCESS);
}
