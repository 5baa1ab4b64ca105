//! Revocations: a confirmed one holds on every node that can reach the cluster, and is never undone there. No node
//! serves a stranger, whatever its flags.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rocketmq_codec::request_code::{
    AUTH_CREATE_ACL, AUTH_CREATE_USER, AUTH_DELETE_ACL, AUTH_DELETE_USER, AUTH_UPDATE_USER, GET_TOPIC_CONFIG,
};
use rocketmq_codec::response_code::{NO_PERMISSION, TOPIC_NOT_EXIST};
use serde_json::{Value, json};

use crate::client::{Attempt, Client, Connection, Fields, Frame, until};
use crate::cluster::{Cluster, host_at};
use crate::faults::CLIENT_HOST;
use crate::kernel::{self, Host, random};
use crate::layout::Group;
use crate::node::Node;
use crate::plan::Plan;
use crate::workloads::message::Message;

/// All users may send to it.
pub(super) const TOPIC: &str = "Guarded";
const PASSWORD: &str = "the first password";
const NEW_PASSWORD: &str = "the second password";
/// How long a revocation may take to a node. Each link of a chain may need a second, after a timeout on a cut one.
const GRACE: Duration = Duration::from_secs(6);
/// Longer than a node takes to open its ports.
const START: Duration = Duration::from_secs(3);
const USERS: usize = 32;
/// So many users are left for the revocations that a run waits for.
const RESERVED_USERS: usize = 10;
/// It is never revoked.
const STEADY: User = User(USERS);

/// Each is revoked at most once, so a node that has refused it must never admit it again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct User(usize);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Revocation {
    Deletion,
    Disabling,
    PolicyRemoval,
    PasswordChange,
}

impl User {
    fn name(self) -> String {
        format!("user{}", self.0)
    }

    fn revocation(self) -> Revocation {
        use Revocation::{Deletion, Disabling, PasswordChange, PolicyRemoval};
        [Deletion, Disabling, PolicyRemoval, PasswordChange][self.0 % 4]
    }

    fn create(self, client: &mut Client) {
        let entry = json!({ "resource": format!("Topic:{TOPIC}"), "actions": ["Pub", "Get"], "decision": "Allow" });
        let user = json!({ "password": PASSWORD, "userType": "Normal" });
        let policy = json!({ "policies": [{ "entries": [entry] }] });
        until(|| self.change(client, AUTH_CREATE_USER, &user));
        until(|| self.change(client, AUTH_CREATE_ACL, &policy));
    }

    /// Returns the hosts that have the revocation according to the keeper's report.
    fn revoke(self, client: &mut Client) -> Attempt<Vec<Host>> {
        trace!("revokes {}: {:?}", self.name(), self.revocation());
        let response = match self.revocation() {
            Revocation::Deletion => self.change(client, AUTH_DELETE_USER, &json!({})),
            Revocation::Disabling => self.change(client, AUTH_UPDATE_USER, &json!({ "userStatus": "disable" })),
            Revocation::PolicyRemoval => self.change(client, AUTH_DELETE_ACL, &json!({})),
            Revocation::PasswordChange => self.change(client, AUTH_UPDATE_USER, &json!({ "password": NEW_PASSWORD })),
        }?;
        if response.0.body.is_empty() {
            return Ok(Vec::new());
        }
        let report = response.json();
        let current = report["replicas"].as_array().unwrap().iter().filter(|line| line["standing"] == "current");
        Ok(current.map(|line| host_at(&line["address"]).unwrap()).collect())
    }

    fn change(self, client: &mut Client, code: i32, body: &Value) -> Attempt<Frame> {
        let name = self.name();
        let fields: &Fields<'_> = &[
            ("username", &name),
            ("subject", &format!("User:{name}")),
            ("asMaster", &true),
            ("reportWithinMs", &random::pick(&[0, 500, 1_500])),
        ];
        client.call(code, fields, body.to_string().as_bytes())
    }
}

#[derive(Default)]
struct State {
    /// One whose revocation has failed comes up again.
    to_revoke: VecDeque<User>,
    /// In the order of their confirmations.
    revoked: Vec<User>,
    /// The revocations that a host has shown to have, or has had the time to get.
    held: BTreeSet<(Host, User)>,
}

/// Shared by the administrator, and by the revoked users who keep trying every node.
#[derive(Clone)]
pub(crate) struct Access {
    plan: Plan,
    state: Arc<Mutex<State>>,
}

impl Access {
    pub(crate) fn set_up(cluster: &Cluster) -> Self {
        let plan = cluster.plan;
        let to_revoke: VecDeque<_> = (0..USERS).map(User).collect();
        let mut client = until(|| cluster.client_of_master(Group::FIRST));
        for user in to_revoke.iter().chain([&STEADY]) {
            user.create(&mut client);
        }
        let access = Self { plan, state: Arc::new(Mutex::new(State { to_revoke, ..State::default() })) };
        // A node that has never had a user would refuse it too, without knowing of its revocation.
        until(|| access.check_admitted(cluster, STEADY, PASSWORD));
        let this = access.clone();
        kernel::spawn(CLIENT_HOST, "revoked", move || this.keep_trying());
        access
    }

    pub(super) fn has_spare_users(&self) -> bool {
        self.state.lock().to_revoke.len() > RESERVED_USERS
    }

    pub(super) fn revoke(&self, client: &mut Client) -> Attempt {
        let user = self.state.lock().to_revoke.pop_front().ok_or("all users are revoked")?;
        let current = user.revoke(client).inspect_err(|_| self.state.lock().to_revoke.push_back(user))?;
        trace!("the revocation of {} is confirmed, and the nodes {current:?} have it", user.name());
        current.into_iter().for_each(|host| self.oblige(host, &[user]));
        self.state.lock().revoked.push(user);
        Ok(())
    }

    pub(crate) fn revoke_on_any_master(&self, cluster: &Cluster) -> Attempt {
        self.revoke(&mut cluster.client_of_master(random::pick(&cluster.groups()))?)
    }

    /// Starts the nodes that are down. The keeper has to be within their reach.
    pub(super) fn start_nodes(&self, cluster: &mut Cluster) {
        for node in cluster.nodes.iter_mut().filter(|node| node.pid().is_none()) {
            self.start_node(node);
        }
    }

    /// Starts a node that can reach the keeper. From its first moment on, it must refuse whoever is revoked by now.
    pub(super) fn start_node(&self, node: &mut Node) {
        let host = node.host;
        let revoked = self.revoked();
        self.oblige(host, &revoked);
        node.start();
        let Some(&newest) = revoked.last() else { return };
        let this = self.clone();
        let deadline = kernel::now() + START;
        kernel::spawn(CLIENT_HOST, "revoked", move || {
            while kernel::now() < deadline && this.try_as(newest, host).is_err() {
                kernel::sleep(random::millis(0..40));
            }
        });
    }

    /// Demands of these hosts all that is revoked by now, unless they have lost their links before [`GRACE`] is over.
    pub(crate) fn demand(&self, cluster: &Cluster, hosts: &[Host], are_still_linked: impl Fn() -> bool) {
        let revoked = self.revoked();
        let deadline = kernel::now() + GRACE;
        trace!("the nodes {hosts:?} of {:?} have to follow {} revocations", cluster.hosts(), revoked.len());
        let mut open = Vec::new();
        for host in hosts {
            open.extend(revoked.iter().map(|user| (*host, *user)));
        }
        loop {
            open.retain(|pair| !self.state.lock().held.contains(pair));
            let Some(&(host, user)) = open.last() else { return };
            if kernel::now() > deadline {
                break;
            }
            if self.try_as(user, host).is_err() {
                kernel::sleep(Duration::from_millis(200));
            }
        }
        if !are_still_linked() {
            return;
        }
        for (host, user) in open {
            self.oblige(host, &[user]);
            // A node may also let nobody in.
            _ = self.try_as(user, host);
        }
    }

    /// In a cluster that is well, every node refuses the revoked users and serves the others.
    pub(super) fn check(&self, cluster: &Cluster) {
        self.demand(cluster, &cluster.hosts(), || true);
        for user in self.revoked() {
            for host in cluster.hosts() {
                until(|| self.try_as(user, host));
            }
            if user.revocation() == Revocation::PasswordChange {
                until(|| self.check_admitted(cluster, user, NEW_PASSWORD));
            }
        }
        until(|| self.check_admitted(cluster, STEADY, PASSWORD));
        for group in cluster.groups() {
            until(|| send(&mut self.client(STEADY, PASSWORD, group.address_on(cluster.master_of(group)?))));
        }
    }

    /// The standby on this host takes over. What had not reached it may be lost.
    pub(super) fn keep_only_those_of(&self, standby: Host) {
        let State { revoked, held, .. } = &mut *self.state.lock();
        revoked.retain(|user| held.contains(&(standby, *user)));
    }

    fn revoked(&self) -> Vec<User> {
        self.state.lock().revoked.clone()
    }

    fn oblige(&self, host: Host, users: &[User]) {
        self.state.lock().held.extend(users.iter().map(|user| (host, *user)));
    }

    /// Runs until the end of the run.
    fn keep_trying(&self) {
        loop {
            kernel::sleep(random::millis(0..100));
            let revoked = self.revoked();
            let Some(&newest) = revoked.last() else { continue };
            // The newest is the one that a failover or a power cut is most likely to undo.
            let user = random::pick(&[newest, random::pick(&revoked)]);
            let set = random::pick(&self.plan.layout.sets_at(random::pick(&[0, 1])));
            let host = random::pick(&self.plan.hosts_of(set));
            // A node that does not respond must not spare the others.
            let this = self.clone();
            kernel::spawn(CLIENT_HOST, "revoked", move || _ = this.try_as(user, host));
            let broker = random::pick(&self.plan.layout.groups_of(set)).address_on(host);
            kernel::spawn(CLIENT_HOST, "stranger", move || demand_refusal_of_stranger(broker));
        }
    }

    /// Succeeds if the node refuses the revoked user, and fails the run if it admits one whose revocation it holds.
    fn try_as(&self, user: User, host: Host) -> Attempt {
        let is_held = self.state.lock().held.contains(&(host, user));
        let group = random::pick(&self.plan.layout.groups_of(Group::FIRST.set));
        let broker = group.address_on(host);
        let mut client = self.client(user, PASSWORD, broker);
        let name = format!("{} after its {:?}", user.name(), user.revocation());
        if is_held && random::one_in(2) {
            assert!(send(&mut client).is_err(), "{broker} has acknowledged a send of {name}");
        }
        if is_admitted(&mut client)? {
            assert!(!is_held, "{broker} admits {name}");
            return Err(format!("{broker} still admits {name}"));
        }
        self.oblige(host, &[user]);
        Ok(())
    }

    fn check_admitted(&self, cluster: &Cluster, user: User, password: &str) -> Attempt {
        for (_, broker) in cluster.brokers() {
            if !is_admitted(&mut self.client(user, password, broker))? {
                return Err(format!("{broker} refuses {} with {password}", user.name()));
            }
        }
        Ok(())
    }

    fn client(&self, user: User, password: &str, broker: SocketAddrV4) -> Client {
        Client::of_user(self.plan, broker, &user.name(), password)
    }
}

/// Asks what every broker answers by itself. A slave passes a send on, so its master's users would hide its own.
fn is_admitted(client: &mut Client) -> Attempt<bool> {
    let response = client.ask(GET_TOPIC_CONFIG, &[("topic", &TOPIC)], &[NO_PERMISSION, TOPIC_NOT_EXIST])?;
    Ok(response.0.code != NO_PERMISSION)
}

fn demand_refusal_of_stranger(broker: SocketAddrV4) {
    let response = Connection::open(broker).call(GET_TOPIC_CONFIG, &[("topic", &TOPIC)], &[], &[TOPIC_NOT_EXIST]);
    assert!(response.is_err(), "{broker} serves a client without a user");
}

fn send(client: &mut Client) -> Attempt {
    Message::new(TOPIC, TOPIC, 0).send(client).map(drop)
}
