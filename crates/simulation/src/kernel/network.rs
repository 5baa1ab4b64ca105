//! TCP in memory. Bytes arrive in order, late and in pieces. A cut link holds them back until it is healed. Buffers have no limit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::c_int;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use super::Kernel;
use super::scheduler::{Host, Pid, Wait};

pub(crate) type Fd = c_int;

/// Above the numbers of real files.
pub(super) const FIRST_FD: Fd = 10_000;

pub(crate) fn address(host: Host, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(Ipv4Addr::new(127, 0, 1, host), port)
}

fn host_of(address: SocketAddrV4) -> Host {
    address.ip().octets()[3]
}

enum Packet {
    Connect,
    Accepted,
    Bytes(Vec<u8>),
    End,
    Reset(c_int),
}

/// A socket, an eventfd or an epoll instance.
pub(super) struct File {
    /// `None` if it is closed, or not accepted yet.
    owner: Option<Pid>,
    pub(super) address: SocketAddrV4,
    pub(super) peer: Option<Fd>,
    /// The host that has connected, and the one that has accepted.
    link: (Host, Host),
    in_flight: VecDeque<Packet>,
    received: Vec<u8>,
    is_connected: bool,
    has_ended: bool,
    pub(super) error: Option<c_int>,
    pub(super) backlog: VecDeque<Fd>,
    /// The epoll instance, and the token for its events.
    watcher: Option<(Fd, u64)>,
    /// Of an epoll instance: the files with news.
    changed: BTreeSet<Fd>,
}

#[derive(Default)]
pub(super) struct Network {
    files: Vec<File>,
    listeners: BTreeMap<SocketAddrV4, Fd>,
    /// When a socket gets its next packet.
    arrivals: BTreeSet<(Duration, Fd)>,
    /// The sockets whose next packet could not arrive.
    stalled: Vec<Fd>,
    cut: BTreeSet<(Host, Host)>,
    without_power: BTreeSet<Host>,
}

impl Network {
    pub(super) fn file(&mut self, fd: Fd) -> &mut File {
        &mut self.files[(fd - FIRST_FD) as usize]
    }

    fn select(&self, is_wanted: impl Fn(&File) -> bool) -> Vec<Fd> {
        (FIRST_FD..).zip(&self.files).filter(|(_, file)| is_wanted(file)).map(|(fd, _)| fd).collect()
    }

    pub(super) fn next_due(&self) -> Option<Duration> {
        self.arrivals.first().map(|(due, _)| *due)
    }

    pub(super) fn take_events(&mut self, epoll: Fd, most: usize) -> Vec<libc::epoll_event> {
        let mut events = Vec::new();
        while events.len() < most
            && let Some(fd) = self.file(epoll).changed.pop_first()
        {
            let file = self.file(fd);
            let flag = |is_set: bool, flags: c_int| if is_set { flags as u32 } else { 0 };
            let flags = flag(!file.received.is_empty() || !file.backlog.is_empty(), libc::EPOLLIN)
                | flag(file.is_connected, libc::EPOLLOUT)
                | flag(file.has_ended, libc::EPOLLIN | libc::EPOLLRDHUP)
                | flag(file.error.is_some(), libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLERR | libc::EPOLLHUP);
            let watcher = file.watcher.filter(|(watcher, _)| *watcher == epoll && flags != 0);
            events.extend(watcher.map(|(_, token)| libc::epoll_event { events: flags, u64: token }));
        }
        events
    }
}

/// What a process does.
impl Kernel {
    pub(crate) fn open(&mut self) -> Fd {
        let count = self.network.files.len();
        self.network.files.push(File {
            owner: Some(self.scheduler.pid()),
            address: address(self.scheduler.host(), (20_000 + count % 40_000) as u16),
            peer: None,
            link: (0, 0),
            in_flight: VecDeque::new(),
            received: Vec::new(),
            is_connected: false,
            has_ended: false,
            error: None,
            backlog: VecDeque::new(),
            watcher: None,
            changed: BTreeSet::new(),
        });
        FIRST_FD + count as Fd
    }

    /// A socket with another address of this machine.
    pub(crate) fn open_as(&mut self, host: Host) -> Fd {
        let fd = self.open();
        let own = &mut self.network.file(fd).address;
        *own = address(host, own.port());
        fd
    }

    pub(super) fn listen(&mut self, fd: Fd, address: SocketAddrV4) -> Result<(), c_int> {
        self.network.file(fd).address = address;
        if *self.network.listeners.entry(address).or_insert(fd) == fd { Ok(()) } else { Err(libc::EADDRINUSE) }
    }

    pub(crate) fn connect(&mut self, fd: Fd, to: SocketAddrV4) {
        let (peer, link) = (self.open(), (self.scheduler.host(), host_of(to)));
        let file = self.network.file(fd);
        (file.peer, file.link) = (Some(peer), link);
        let file = self.network.file(peer);
        (file.peer, file.link, file.address, file.owner) = (Some(fd), link, to, None);
        self.transmit(fd, Packet::Connect);
    }

    pub(crate) fn send(&mut self, fd: Fd, bytes: &[u8]) -> Result<(), c_int> {
        self.network.file(fd).error.map_or(Ok(()), Err)?;
        self.scheduler.note(rocketmq_codec::message::body_crc(bytes) as u64);
        let random = &mut self.scheduler.random;
        let (first, second) = bytes.split_at(if random.u8(..16) == 0 { random.usize(..=bytes.len()) } else { 0 });
        for part in [first, second].into_iter().filter(|part| !part.is_empty()) {
            self.transmit(fd, Packet::Bytes(part.to_vec()));
        }
        Ok(())
    }

    /// No bytes mean that the peer has closed.
    pub(crate) fn receive(&mut self, fd: Fd, most: usize, peeks: bool) -> Result<Vec<u8>, c_int> {
        let file = self.network.file(fd);
        if file.received.is_empty() && !file.has_ended {
            return Err(file.error.unwrap_or(libc::EAGAIN));
        }
        let bytes = file.received[..most.min(file.received.len())].to_vec();
        file.received.drain(..if peeks { 0 } else { bytes.len() });
        Ok(bytes)
    }

    pub(super) fn end_writing(&mut self, fd: Fd) {
        self.transmit(fd, Packet::End);
    }

    pub(crate) fn close(&mut self, fd: Fd) {
        let file = self.network.file(fd);
        (file.owner, file.watcher) = (None, None);
        for waiting in std::mem::take(&mut file.backlog) {
            self.close(waiting);
        }
        self.network.listeners.retain(|_, listener| *listener != fd);
        self.transmit(fd, Packet::End);
    }

    pub(super) fn close_files_of(&mut self, pid: Pid) {
        self.network.select(|file| file.owner == Some(pid)).into_iter().for_each(|fd| self.close(fd));
    }

    pub(super) fn watch(&mut self, fd: Fd, watcher: Option<(Fd, u64)>) {
        self.network.file(fd).watcher = watcher;
        self.notify(fd);
    }

    pub(super) fn signal(&mut self, eventfd: Fd) {
        self.network.file(eventfd).has_ended = true;
        self.notify(eventfd);
    }
}

/// What goes wrong.
impl Kernel {
    /// Silences the connections that `from` has opened to `to`, and new ones.
    pub(crate) fn cut(&mut self, from: Host, to: Host) {
        self.network.cut.insert((from, to));
    }

    /// Cuts both directions.
    pub(crate) fn separate(&mut self, one: Host, other: Host) {
        self.cut(one, other);
        self.cut(other, one);
    }

    pub(crate) fn is_cut(&self, from: Host, to: Host) -> bool {
        self.network.cut.contains(&(from, to))
    }

    pub(crate) fn heal(&mut self) {
        self.network.cut.clear();
        self.retransmit();
    }

    /// Breaks those connections, with what is in flight on them.
    pub(crate) fn reset(&mut self, from: Host, to: Host) {
        for fd in self.network.select(|file| file.link == (from, to) && file.is_connected && file.owner.is_some()) {
            self.network.file(fd).error = Some(libc::ECONNRESET);
            self.notify(fd);
        }
    }

    /// The host falls silent: its peers learn nothing until it is back and they write to it.
    pub(crate) fn power_off(&mut self, host: Host) {
        self.network.without_power.insert(host);
    }

    pub(super) fn power_on(&mut self, host: Host) {
        self.network.without_power.remove(&host);
        self.retransmit();
    }
}

/// How packets travel.
impl Kernel {
    fn transmit(&mut self, from: Fd, packet: Packet) {
        let File { peer: Some(to), address, .. } = *self.network.file(from) else { return };
        if !self.network.without_power.contains(&host_of(address)) {
            self.network.file(to).in_flight.push_back(packet);
            if self.network.file(to).in_flight.len() == 1 {
                self.plan_arrival(to, 1_000);
            }
        }
    }

    fn plan_arrival(&mut self, fd: Fd, within_us: u64) {
        let latency = Duration::from_micros(self.scheduler.random.u64(20..within_us));
        self.network.arrivals.insert((self.scheduler.now + latency, fd));
    }

    fn retransmit(&mut self) {
        std::mem::take(&mut self.network.stalled).into_iter().for_each(|fd| self.plan_arrival(fd, 200_000));
    }

    pub(super) fn deliver_due(&mut self) {
        while self.network.next_due().is_some_and(|due| due <= self.scheduler.now) {
            let (_, fd) = self.network.arrivals.pop_first().unwrap();
            let File { link, address, .. } = *self.network.file(fd);
            if self.network.cut.contains(&link) || self.network.without_power.contains(&host_of(address)) {
                self.network.stalled.push(fd);
                continue;
            }
            let packet = self.network.file(fd).in_flight.pop_front().unwrap();
            if !self.network.file(fd).in_flight.is_empty() {
                self.plan_arrival(fd, 100);
            }
            self.deliver(fd, packet);
        }
    }

    fn deliver(&mut self, fd: Fd, packet: Packet) {
        let file = self.network.file(fd);
        match packet {
            Packet::Connect => self.accept(fd),
            Packet::Bytes(_) if file.owner.is_none() => self.transmit(fd, Packet::Reset(libc::ECONNRESET)),
            _ if file.error.is_some() => {}
            Packet::Accepted => file.is_connected = true,
            Packet::Bytes(bytes) => file.received.extend(bytes),
            Packet::End => file.has_ended = true,
            Packet::Reset(error) => file.error = Some(error),
        }
        self.notify(fd);
    }

    fn accept(&mut self, fd: Fd) {
        let File { address, peer, .. } = *self.network.file(fd);
        // No handshake ends for a client that has given up.
        let is_wanted = self.network.file(peer.unwrap()).owner.is_some();
        let Some(&listener) = self.network.listeners.get(&address).filter(|_| is_wanted) else {
            return self.transmit(fd, Packet::Reset(libc::ECONNREFUSED));
        };
        self.network.file(fd).owner = self.network.file(listener).owner;
        self.network.file(fd).is_connected = true;
        self.network.file(listener).backlog.push_back(fd);
        self.notify(listener);
        self.transmit(fd, Packet::Accepted);
    }

    fn notify(&mut self, fd: Fd) {
        let epoll = self.network.file(fd).watcher.map(|(epoll, _)| epoll);
        if let Some(epoll) = epoll {
            self.network.file(epoll).changed.insert(fd);
        }
        self.scheduler.wake(Wait::File(epoll.unwrap_or(fd)), usize::MAX);
    }
}
