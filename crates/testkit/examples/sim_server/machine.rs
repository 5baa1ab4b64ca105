//! A simulated machine: its disk and its clocks outlive the brokers that run on it.

use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use rocketmq_broker::{Broker, BrokerConfigFile, EventSink, Placement};
use rocketmq_codec::message::{MAGIC_V1, MAGIC_V2, body_crc};
use rocketmq_env::{Clock, Clocks, DiskSpace, Fault, FaultFs, Fs, OpenMode, SystemClock, VirtualClock};
use rocketmq_namesrv::{ControllerConfig, EventListener, NameServer, NameServerConfig};
use rocketmq_remoting::EventLoops;

use crate::protocol::{BrokerPlan, Command, Controller, Output};

pub type Result<T> = std::result::Result<T, Box<dyn Error>>;

const STORE: &str = "/store";
const COMMIT_LOG: &str = "/store/commitlog";
const FLOW_STEP: Duration = Duration::from_millis(10);

pub struct Machine {
    disk: FaultFs,
    clock: Arc<VirtualClock>,
    /// Follows real time, as in an embedded server, and jumps only to expire connections.
    connection_clock: Arc<VirtualClock>,
    name_server_loops: Arc<EventLoops>,
    name_servers: Vec<NameServer>,
    broker: Option<BrokerProcess>,
}

struct BrokerProcess {
    brokers: Vec<Broker>,
    /// Its own, so that its tasks and connections end with it.
    loops: Arc<EventLoops>,
    /// Threads of a killed broker run on for a moment. Their events must not count.
    killed: Arc<AtomicBool>,
}

impl Machine {
    pub fn new() -> Result<Self> {
        let clock = Arc::new(VirtualClock::new(0));
        let disk = FaultFs::new();
        disk.set_clock(clock.clone());
        // The record format cannot detect every sector that is torn in the middle (internals/storage.md).
        disk.set_whole_sectors(true);
        let name_server_loops = EventLoops::new(1, "namesrv")?;
        Ok(Self {
            disk,
            clock,
            connection_clock: flowing_clock(),
            name_server_loops,
            name_servers: Vec::new(),
            broker: None,
        })
    }

    /// Executes a command and sends its response, unless it returns an error.
    pub fn execute(&mut self, id: u64, command: Command) -> Result<()> {
        let mut ports = Vec::new();
        match command {
            Command::StartNameServer { controller } => ports.push(self.start_name_server(controller)?),
            Command::StartBroker { brokers, has_one_clock } => ports = self.start_broker(&brokers, has_one_clock)?,
            Command::StopBroker => return self.end_broker(id, BrokerProcess::stop),
            Command::KillBroker => {
                if let Some(process) = &self.broker {
                    process.killed.store(true, Ordering::SeqCst);
                }
                self.disk.kill_process();
                return self.end_broker(id, |_dropped| Ok(()));
            }
            Command::PowerCut { seed, sync_commit_log } => {
                if sync_commit_log {
                    self.sync_commit_log()?;
                }
                self.disk.power_cut(seed);
            }
            Command::FailDisk { operation, path, errno } => {
                self.disk.inject(Fault {
                    operation,
                    path_contains: path,
                    after: 0,
                    times: u64::MAX,
                    os_error: Some(errno),
                });
            }
            Command::FillDisk => {
                self.disk.set_free_bytes(Some(0));
                self.disk.set_disk_space(Some(DiskSpace { total_bytes: 1 << 30, free_bytes: 0, available_bytes: 0 }));
            }
            Command::HealDisk => {
                self.disk.heal();
                self.disk.set_free_bytes(None);
                self.disk.set_disk_space(None);
            }
            Command::ReadLog => {
                Output::Log { id, records: self.read_log()? }.send();
                return Ok(());
            }
            Command::Advance { ms } => self.clock.advance(Duration::from_millis(ms)),
            Command::AgeConnections { ms } => self.connection_clock.advance(Duration::from_millis(ms)),
            Command::SetWallClock { ms } => self.clock.set_wall_ms(ms),
        }
        Output::Done { id, ports }.send();
        Ok(())
    }

    fn start_name_server(&mut self, controller: Option<Controller>) -> Result<u16> {
        let mut config = NameServerConfig { listen: SocketAddr::from(([127, 0, 0, 1], 0)), ..Default::default() };
        if let Some(Controller { address, directory }) = controller {
            config.controller = Some(ControllerConfig { peers: vec![address], index: 0, directory, brokers: 0 });
            config.on_event =
                EventListener::new(|event: rocketmq_namesrv::Event| Output::Event { text: event.into_text() }.send());
        }
        let server = NameServer::start(config, &self.name_server_loops, Arc::new(SystemClock::new()))?;
        let port = server.local_addr().port();
        self.name_servers.push(server);
        Ok(port)
    }

    fn start_broker(&mut self, plans: &[BrokerPlan], has_one_clock: bool) -> Result<Vec<u16>> {
        let mut configs = Vec::new();
        for (index, BrokerPlan { settings, .. }) in plans.iter().enumerate() {
            let store = if index == 0 { STORE.to_owned() } else { format!("{STORE}/group-{index}") };
            configs
                .push(BrokerConfigFile::parse(&format!("listenPort=0\nstorePathRootDir={store}\n{settings}"))?.config);
        }
        let groups: Vec<_> = configs.iter().map(|config| config.broker_name.clone()).collect();
        let killed = Arc::new(AtomicBool::new(false));
        let loops = EventLoops::new(2, "broker")?;
        let connections = if has_one_clock { &self.clock } else { &self.connection_clock };
        let clocks = Clocks { messages: self.clock.clone(), connections: connections.clone() };
        let (fs, mut brokers) = (self.disk.process(), Vec::new());
        for (mut config, plan) in configs.into_iter().zip(plans) {
            let (muted, name) = (Arc::clone(&killed), config.broker_name.clone());
            config.advertised_port = Some(plan.advertised_port);
            config.events = EventSink::new(move |event| {
                if !muted.load(Ordering::SeqCst) {
                    Output::event(&name, event).send();
                }
            });
            if groups.len() > 1 {
                config.placement =
                    Placement { groups: groups.clone(), is_preferred: plan.is_preferred, ..Placement::default() };
            }
            brokers.push(Broker::start_beside(brokers.first(), config, &loops, Arc::clone(&fs), clocks.clone())?);
        }
        let ports = brokers.iter().map(|broker| broker.local_addr().port()).collect();
        self.broker = Some(BrokerProcess { brokers, loops, killed });
        Ok(ports)
    }

    /// In a thread, because the broker may wait for the clock, which the next requests advance.
    fn end_broker(&mut self, id: u64, end: fn(BrokerProcess) -> Result<()>) -> Result<()> {
        let process = self.broker.take().ok_or("no broker is running")?;
        let disk = self.disk.clone();
        thread::spawn(move || {
            let outcome = end(process);
            disk.kill_process();
            outcome
                .map_or_else(|error| Output::failed(id, &*error), |()| Output::Done { id, ports: Vec::new() })
                .send();
        });
        Ok(())
    }

    fn sync_commit_log(&self) -> Result<()> {
        let directory = Path::new(COMMIT_LOG);
        for entry in self.disk.read_dir(directory)? {
            self.disk.open(&directory.join(entry.name), OpenMode::ReadWrite)?.sync_all()?;
        }
        Ok(self.disk.sync_dir(directory)?)
    }

    /// Record by record, because replicas may differ in what follows the last record of a file.
    fn read_log(&self) -> Result<Vec<(u64, usize, i32)>> {
        let (directory, mut records) = (Path::new(COMMIT_LOG), Vec::new());
        for entry in self.disk.read_dir(directory)? {
            let Ok(mut position) = entry.name.to_string_lossy().parse::<u64>() else { continue };
            let bytes = self.disk.read(&directory.join(entry.name), u64::MAX)?;
            let mut rest = &bytes[..];
            while let Some(record) = first_record(rest) {
                records.push((position, record.len(), body_crc(record)));
                (position, rest) = (position + record.len() as u64, &rest[record.len()..]);
            }
        }
        records.sort_unstable();
        Ok(records)
    }
}

fn first_record(bytes: &[u8]) -> Option<&[u8]> {
    let field = |at: usize| Some(i32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
    let size = usize::try_from(field(0)?).ok().filter(|size| *size > 0)?;
    bytes.get(..size).filter(|_| matches!(field(4), Some(MAGIC_V1 | MAGIC_V2)))
}

fn flowing_clock() -> Arc<VirtualClock> {
    let real = SystemClock::new();
    let clock = Arc::new(VirtualClock::new(real.now_ms()));
    let (flowing, mut last) = (Arc::clone(&clock), Duration::ZERO);
    thread::spawn(move || {
        loop {
            thread::sleep(FLOW_STEP);
            let now = real.uptime();
            flowing.advance(now - last);
            last = now;
        }
    });
    clock
}

impl BrokerProcess {
    fn stop(self) -> Result<()> {
        let Self { brokers, loops, .. } = self;
        let ((done, stopped), count) = (mpsc::channel(), brokers.len());
        for (broker, done) in brokers.into_iter().zip(std::iter::repeat(done)) {
            loops.spawn(async move {
                // The receiver is gone only after it has reported another error.
                let _ = done.send(broker.shutdown().await);
            });
        }
        for _ in 0..count {
            stopped.recv()??;
        }
        Ok(())
    }
}
