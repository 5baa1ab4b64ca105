//! A small blocking client of the remoting protocol. It repeats nothing by itself, so that a workload knows what may have arrived.

use std::fmt::Display;
use std::net::SocketAddrV4;
use std::time::Duration;

use rocketmq_codec::compression::wire::{self, Inflater};
use rocketmq_codec::message::{MessageRecord, decode_record};
use rocketmq_codec::{
    Command, FLAG_ONEWAY, FrameWriter, Head, MAX_FRAME_BYTES, SerializeType, Signer, frame_length, json, request_code,
};
use rocketmq_remoting::OwnedCommand;
use serde_json::{Value, json};

use crate::kernel::network::{Fd, address};
use crate::kernel::{self, Host, random};
use crate::layout::Group;
use crate::outside;
use crate::plan::Plan;

pub(crate) const ADMIN: &str = "admin";
pub(crate) const ADMIN_PASSWORD: &str = "the password of the administrator";
pub(crate) const BROKER_PORT: u16 = 10_911;
pub(crate) const METRICS_PORT: u16 = 5_557;
pub(crate) const NAME_SERVER_PORT: u16 = 9_876;
/// The first byte of each message that opens a tunnel.
const TUNNEL_MARK: u8 = 0xF7;
/// Of real clients. It outlasts the time for which a hand-over holds requests.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a healthy cluster may take for anything.
const PATIENCE: Duration = Duration::from_secs(60);

/// An error may be temporary. A broken promise is a panic.
pub(crate) type Attempt<T = ()> = Result<T, String>;
pub(crate) type Fields<'a> = [(&'a str, &'a dyn Display)];

/// Repeats `attempt` until it succeeds, and fails the run if that takes too long.
pub(crate) fn until<T>(mut attempt: impl FnMut() -> Attempt<T>) -> T {
    let began = kernel::now();
    loop {
        match (attempt(), kernel::now() - began) {
            (Ok(value), _) => return value,
            (Err(cause), waited) if waited > PATIENCE => panic!("no progress in {PATIENCE:?}: {cause}"),
            (_, waited) => kernel::sleep(Duration::from_millis(30) + waited / 10),
        }
    }
}

fn admin_of(plan: Plan) -> Option<Signer> {
    plan.layout.has_users.then(|| Signer::new(ADMIN, ADMIN_PASSWORD, None))
}

/// A response, or a request of the broker.
pub(crate) struct Frame(pub(crate) OwnedCommand);

impl Frame {
    pub(crate) fn text(&self, field: &str) -> &str {
        self.0.ext_field(field).unwrap_or_else(|| panic!("{field} is missing in {:?}", self.0))
    }

    pub(crate) fn has(&self, field: &str) -> bool {
        self.0.ext_field(field).is_some()
    }

    pub(crate) fn number(&self, field: &str) -> i64 {
        self.text(field).parse().unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        json::from_slice(&self.0.body).unwrap()
    }

    pub(crate) fn records(&self) -> Vec<MessageRecord<'_>> {
        let (mut rest, mut records) = (&self.0.body[..], Vec::new());
        while !rest.is_empty() {
            let (record, size) = decode_record(rest, true).expect("a served record is intact");
            records.push(record);
            rest = &rest[size..];
        }
        records
    }
}

pub(crate) struct Connection {
    pub(crate) to: SocketAddrV4,
    /// What the broker has asked meanwhile.
    pub(crate) requests: Vec<Frame>,
    signer: Option<Signer>,
    timeout: Duration,
    socket: Fd,
    input: Vec<u8>,
    /// Set once the connection is compressed.
    inflater: Option<Inflater>,
    opaque: i32,
}

impl Connection {
    pub(crate) fn open(to: SocketAddrV4) -> Self {
        Self::over(kernel::with(|kernel| kernel.open()), to)
    }

    /// Its requests are the administrator's, if the plan has users.
    pub(crate) fn open_as_admin(plan: Plan, to: SocketAddrV4) -> Self {
        Self::open_signed(to, admin_of(plan))
    }

    fn open_signed(to: SocketAddrV4, signer: Option<Signer>) -> Self {
        let mut connection = Self::open(to);
        connection.signer = signer;
        connection
    }

    /// Waits until the name server at `entry` has opened a tunnel to `to`.
    fn open_through(entry: SocketAddrV4, to: SocketAddrV4, signer: Option<Signer>) -> Attempt<Self> {
        let mut connection = Self::open_signed(entry, signer);
        connection.to = to;
        let request = json::to_vec(&json!({ "open": { "target": to.to_string() } }));
        connection.send(&[&[TUNNEL_MARK, 0, request.len() as u8], &request[..]].concat())?;
        let deadline = kernel::now() + connection.timeout;
        loop {
            let response = connection.read_tunnel_message(deadline)?;
            if response == "opened" {
                return Ok(connection);
            }
            if response.get("entered").is_none() {
                return Err(format!("no tunnel to {to} through {entry}: {response}"));
            }
        }
    }

    fn read_tunnel_message(&mut self, deadline: Duration) -> Attempt<Value> {
        loop {
            if let [TUNNEL_MARK, high, low, rest @ ..] = &self.input[..]
                && let Some(text) = rest.get(..u16::from_be_bytes([*high, *low]).into())
            {
                let (message, length) = (serde_json::from_slice(text).unwrap(), 3 + text.len());
                self.input.drain(..length);
                return Ok(message);
            }
            self.receive(deadline)?;
        }
    }

    /// Waits until the broker has agreed to compress, and then does the same.
    fn compress(&mut self) -> Attempt {
        let mut bytes = Vec::new();
        let mut greeting = FrameWriter::begin(&mut bytes, SerializeType::Json, Head::response(0, -1));
        greeting.ext_str("dialedHost", "");
        greeting.ext_str("compression", "lz4");
        greeting.finish().unwrap();
        self.send(&bytes)?;
        let deadline = kernel::now() + self.timeout;
        while self.input.len() < wire::MARK.len() {
            self.receive(deadline)?;
        }
        let received = std::mem::take(&mut self.input);
        let blocks = received.strip_prefix(&wire::MARK).expect("the broker compresses from its first byte");
        self.send(&wire::MARK)?;
        self.inflater = Some(Inflater::default());
        self.add_input(blocks);
        // The response to the greeting comes first.
        self.opaque = -1;
        self.read(deadline).map(drop)
    }

    fn add_input(&mut self, bytes: &[u8]) {
        let Some(inflater) = &mut self.inflater else { return self.input.extend(bytes) };
        inflater.received().extend(bytes);
        inflater.inflate(usize::MAX, &mut self.input).unwrap();
    }

    /// The server takes it for a connection of that host.
    pub(crate) fn open_from(host: Host, to: SocketAddrV4) -> Self {
        Self::over(kernel::with(|kernel| kernel.open_as(host)), to)
    }

    fn over(socket: Fd, to: SocketAddrV4) -> Self {
        kernel::with(|kernel| kernel.connect(socket, to));
        let timeout = Duration::from_secs(2);
        Self { to, requests: Vec::new(), signer: None, timeout, socket, input: Vec::new(), inflater: None, opaque: 0 }
    }

    pub(crate) fn oneway(&mut self, code: i32, fields: &Fields<'_>, body: &[u8]) -> Attempt {
        self.write(code, FLAG_ONEWAY, fields, body)
    }

    /// Fails unless the response is a success, or has one of the `accepted` codes.
    pub(crate) fn call(&mut self, code: i32, fields: &Fields<'_>, body: &[u8], accepted: &[i32]) -> Attempt<Frame> {
        self.write(code, 0, fields, body)?;
        let deadline = kernel::now() + self.timeout;
        let response = self.read(deadline).and_then(|response| match response.code {
            code if code == 0 || accepted.contains(&code) => Ok(Frame(response)),
            code => Err(format!("code {code}: {}", response.remark.unwrap_or_default())),
        });
        response.map_err(|cause| format!("request {code} to {}: {cause}", self.to))
    }

    /// The next response to the last request, for one that has several.
    pub(crate) fn next_response(&mut self) -> Attempt<Frame> {
        self.read(kernel::now() + self.timeout).map(Frame)
    }

    pub(crate) fn write(&mut self, code: i32, flag: i32, fields: &Fields<'_>, body: &[u8]) -> Attempt {
        self.opaque += 1;
        let (mut bytes, head) = (Vec::new(), Head { flag, ..Head::request(code, self.opaque) });
        let mut frame = FrameWriter::begin(&mut bytes, SerializeType::Json, head);
        if let Some(signer) = &self.signer {
            frame.sign_with(signer);
        }
        fields.iter().for_each(|(name, value)| frame.ext_str(name, &value.to_string()));
        frame.begin_body().extend_from_slice(body);
        frame.finish().unwrap();
        self.send(&bytes)
    }

    fn send(&self, plain: &[u8]) -> Attempt {
        let (mut bytes, mut blocks) = (plain, Vec::new());
        if self.inflater.is_some() {
            wire::compress(plain, &mut blocks);
            bytes = &blocks;
        }
        kernel::with(|kernel| kernel.send(self.socket, bytes)).map_err(|_errno| "the connection is broken".to_owned())
    }

    fn read(&mut self, deadline: Duration) -> Attempt<OwnedCommand> {
        loop {
            let length = frame_length(&self.input, MAX_FRAME_BYTES).unwrap();
            if let Some(length) = length.filter(|length| *length <= self.input.len()) {
                let rest = self.input.split_off(length);
                let bytes = std::mem::replace(&mut self.input, rest);
                let command = Command::decode(&bytes).unwrap();
                if command.is_response() {
                    assert_eq!(command.opaque, self.opaque, "a request got a second response");
                    return Ok(OwnedCommand::from_command(&command));
                }
                self.requests.push(Frame(OwnedCommand::from_command(&command)));
                continue;
            }
            self.receive(deadline)?;
        }
    }

    /// Requests a route of the metrics port. Unless the status is 200, it fails with the response.
    pub(crate) fn probe(mut self, route: &str) -> Attempt {
        let request = format!("GET {route} HTTP/1.0\r\n\r\n");
        kernel::with(|kernel| kernel.send(self.socket, request.as_bytes()))
            .map_err(|_errno| "the connection is broken".to_owned())?;
        let deadline = kernel::now() + self.timeout;
        while !self.input.ends_with(b"\n") {
            self.receive(deadline)?;
        }
        let response = String::from_utf8_lossy(&self.input);
        if response.split(' ').nth(1) == Some("200") { Ok(()) } else { Err(response.into_owned()) }
    }

    /// Adds what has arrived to the input, or waits for more.
    fn receive(&mut self, deadline: Duration) -> Attempt {
        match kernel::with(|kernel| kernel.receive(self.socket, usize::MAX, false)) {
            Ok(bytes) if !bytes.is_empty() => self.add_input(&bytes),
            Err(libc::EAGAIN) if kernel::wait_for(self.socket, deadline) => {}
            Err(libc::EAGAIN) => return Err("timed out".to_owned()),
            _ => return Err("the connection is closed".to_owned()),
        }
        Ok(())
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        kernel::with(|kernel| kernel.close(self.socket));
    }
}

/// Stays with one broker until a request fails.
pub(crate) struct Client {
    pub(crate) plan: Plan,
    group: Group,
    signer: Option<Signer>,
    /// Set if it must talk to this broker. Otherwise it takes a name server's word, or has an old route.
    only: Option<SocketAddrV4>,
    connection: Option<Connection>,
}

impl Client {
    pub(crate) fn new(plan: Plan, only: Option<SocketAddrV4>) -> Self {
        Self { plan, group: Group::FIRST, signer: admin_of(plan), only, connection: None }
    }

    pub(crate) fn of_user(plan: Plan, broker: SocketAddrV4, user: &str, password: &str) -> Self {
        Self { signer: Some(Signer::new(user, password, None)), ..Self::new(plan, Some(broker)) }
    }

    pub(crate) fn of_group(plan: Plan, group: Group) -> Self {
        Self { group, ..Self::new(plan, None) }
    }

    pub(crate) fn connection(&mut self) -> Attempt<&mut Connection> {
        if self.connection.is_none() {
            let broker = self.only.map_or_else(|| self.find_broker(), Ok)?;
            if self.only.is_none() {
                trace!("connects to {broker}");
            }
            let mut connection = if self.plan.has_tunnels && self.only.is_none() {
                let entry = random::pick(&self.plan.hosts_of(self.group.set.first()));
                Connection::open_through(address(entry, NAME_SERVER_PORT), broker, self.signer.clone())?
            } else {
                Connection::open_signed(broker, self.signer.clone())
            };
            if self.plan.compresses && random::one_in(2) {
                connection.compress()?;
            }
            let connection = self.connection.insert(connection);
            if self.plan.has_only_planned_stops {
                connection.timeout = DEFAULT_TIMEOUT;
            } else if self.only.is_none() && !random::one_in(3) {
                // An impatient client gets more requests to a master that is cut off.
                connection.timeout = random::millis(80..400);
            }
        }
        Ok(self.connection.as_mut().unwrap())
    }

    fn find_broker(&self) -> Attempt<SocketAddrV4> {
        if !self.plan.is_cluster() || random::one_in(5) {
            return Ok(self.group.address_on(random::pick(&self.plan.hosts_of(self.group.set))));
        }
        let host = random::pick(&self.plan.hosts_of(self.group.set.first()));
        if self.plan.has_outside && random::one_in(2) {
            return outside::find_master(host, self.group);
        }
        let mut name_server = Connection::open(address(host, NAME_SERVER_PORT));
        let brokers = name_server.call(request_code::GET_BROKER_CLUSTER_INFO, &[], &[], &[])?.json();
        let master = brokers["brokerAddrTable"][self.group.name()]["brokerAddrs"]["0"].as_str();
        master.map(|master| master.parse().unwrap()).ok_or_else(|| format!("name server {host} knows no master"))
    }

    pub(crate) fn disconnect(&mut self) {
        self.connection = None;
    }

    pub(crate) fn call(&mut self, code: i32, fields: &Fields<'_>, body: &[u8]) -> Attempt<Frame> {
        self.connection()?.call(code, fields, body, &[]).inspect_err(|_| self.disconnect())
    }

    /// For a request whose other codes are answers too.
    pub(crate) fn ask(&mut self, code: i32, fields: &Fields<'_>, accepted: &[i32]) -> Attempt<Frame> {
        self.connection()?.call(code, fields, &[], accepted).inspect_err(|_| self.disconnect())
    }
}
