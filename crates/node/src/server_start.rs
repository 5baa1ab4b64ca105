//! Starts a node from JavaScript's plan, and passes its events on.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use napi::bindgen_prelude::{ClassInstance, Function};
use napi::{Env, Error, Result, Status, Task};
use napi_derive::napi;
use rocketmq_auth::{AuditKind, AuditLine, SecurityConfig};
use rocketmq_broker::{BrokerConfig, BrokerConfigFile, EventSink, check_name_server_keys};
use rocketmq_codec::with_excerpts;
use rocketmq_env::OsFs;
use rocketmq_namesrv::{Event, EventListener, NameServerConfig};
use rocketmq_remoting::{EventLoops, PoolLimits};
use rocketmq_server::{Node, NodeConfig, NodeThreads};

use crate::callback::Callback;
use crate::clock::NativeClock;
use crate::failure::failure;
use crate::guard::{Promised, promise};
use crate::recovery::{NativeRecoveryProgress, OnRecovery};
use crate::server::{NativeNode, SettingWarnings};
use crate::server_settings::NativeMembership;

/// What a node runs.
#[napi(object)]
pub struct NativeNodePlan {
    /// In the first set, its name server also runs a controller.
    pub membership: NativeMembership,
    /// The broker.conf of each replica group.
    pub brokers: Vec<String>,
    /// Absent if it runs none.
    #[napi(ts_type = "NativeNameServerPlan | undefined")]
    pub name_server: Option<NativeNameServerPlan>,
}

/// The name server of a node.
#[napi(object)]
pub struct NativeNameServerPlan {
    /// 0 takes a free one.
    pub port: u16,
    /// The port whose routes have the brokers' outside addresses.
    #[napi(ts_type = "number | undefined")]
    pub outside_port: Option<u16>,
    /// Allows tunnels even if the settings do not.
    pub allow_tunnels: bool,
    /// For a node without brokers. Any other takes these from its first broker.
    pub alone: Option<NativeLoneNameServer>,
}

/// The settings of a name server without a broker.
#[napi(object)]
pub struct NativeLoneNameServer {
    /// The IP address to listen on.
    pub host: String,
    /// Where it keeps what administrators give it.
    #[napi(ts_type = "string | undefined")]
    pub data_dir: Option<String>,
    /// Its security settings, as lines of a broker.conf.
    pub conf: String,
}

/// Starts a node. `on_started` gets the index of each broker that has opened its store and registered, which may be
/// after the promise has settled. Messages follow `clock`, if one is given.
#[napi(catch_unwind, ts_return_type = "Promise<NativeNode>")]
pub fn start_node(
    plan: NativeNodePlan,
    on_event: Function<'_, String, ()>,
    on_recovery: Function<'_, NativeRecoveryProgress, ()>,
    on_started: Function<'_, u32, ()>,
    clock: Option<ClassInstance<'_, NativeClock>>,
) -> Result<Promised<StartNode>> {
    let (events, on_recovery) = (Callback::new(&on_event)?, OnRecovery::new(&on_recovery)?);
    let (mut brokers, mut warnings) = (Vec::new(), SettingWarnings::default());
    for conf in &plan.brokers {
        let file = BrokerConfigFile::parse(conf).map_err(|error| failure(&error))?;
        let mut config = file.config;
        let report = reporter(&events, (plan.brokers.len() > 1).then_some(&config.broker_name));
        config.events = EventSink::new(move |event| report(event.to_string()));
        config.store.on_recovery = Some(on_recovery.listener());
        brokers.push(config);
        warnings.brokers.push(file.warnings);
    }
    let name_server =
        plan.name_server.map(|plan| name_server_config(plan, brokers.first(), &events, &mut warnings.name_server));
    let config = NodeConfig {
        membership: plan.membership.into(),
        name_server: name_server.transpose()?,
        brokers,
        fs: Arc::new(OsFs),
        message_clock: clock.map(|given| Arc::clone(&given.clock) as _),
    };
    let on_started = Callback::new(&on_started)?;
    Ok(promise(StartNode { config: Some(config), warnings, on_started, _on_recovery: on_recovery }))
}

/// Passes lines to JavaScript. In a node with several parts, each line begins with the name of its `part`.
fn reporter(events: &Callback<String>, part: Option<&str>) -> impl Fn(String) + Clone + use<> {
    let (events, prefix) = (events.clone(), part.map(|part| format!("{part}: ")).unwrap_or_default());
    move |line| events.call(format!("{prefix}{}", with_excerpts(line)))
}

fn name_server_config(
    plan: NativeNameServerPlan,
    first: Option<&BrokerConfig>,
    events: &Callback<String>,
    warnings: &mut Vec<String>,
) -> Result<NameServerConfig> {
    let mut config = match (first, plan.alone) {
        (Some(first), None) => NodeConfig::name_server_beside(first, plan.port),
        (None, Some(alone)) => lone_name_server(alone, plan.port, warnings)?,
        _ => return Err(Error::new(Status::InvalidArg, "a name server needs either brokers or settings of its own")),
    };
    config.outside_port = plan.outside_port;
    config.security.allows_tunnels |= plan.allow_tunnels;
    let report = reporter(events, first.map(|_| "name server"));
    let report_audit = report.clone();
    config.on_event = EventListener::new(move |event: Event| {
        match &event {
            Event::Change(line) => tracing::info!(event = "name_server", "{line}"),
            Event::Problem(line) => tracing::warn!(event = "name_server", "{line}"),
        }
        report(event.into_text());
    });
    config.on_audit = Some(EventListener::new(move |(kind, line): (AuditKind, AuditLine)| {
        let (AuditLine { text, user, action, resource }, result) = (line, kind.result());
        match kind {
            AuditKind::Change => tracing::info!(event = "name_server", user, action, resource, result, "{text}"),
            _ => tracing::warn!(event = "name_server", user, action, resource, result, "{text}"),
        }
        report_audit(text);
    }));
    Ok(config)
}

fn lone_name_server(alone: NativeLoneNameServer, port: u16, warnings: &mut Vec<String>) -> Result<NameServerConfig> {
    let NativeLoneNameServer { host, data_dir, conf } = alone;
    let ip: IpAddr = host
        .parse()
        .map_err(|_error| Error::new(Status::InvalidArg, format!("host {host} is not an IP address to listen on")))?;
    check_name_server_keys(&conf).map_err(|error| Error::from_reason(format!("line {}: {error}", error.line())))?;
    Ok(NameServerConfig {
        listen: SocketAddr::new(ip, port),
        directory: data_dir.map(Into::into),
        security: SecurityConfig::parse(&conf, warnings).map_err(Error::from_reason)?,
        ..NameServerConfig::default()
    })
}

pub struct StartNode {
    config: Option<NodeConfig>,
    warnings: SettingWarnings,
    on_started: Callback<u32>,
    _on_recovery: OnRecovery,
}

impl Task for StartNode {
    type Output = NativeNode;
    type JsValue = NativeNode;

    fn compute(&mut self) -> Result<NativeNode> {
        let config = self.config.take().ok_or_else(|| Error::from_reason("the node was started already"))?;
        let node = NodeThreads::start(EventLoops::default_count(), PoolLimits::default())
            .and_then(|threads| Node::start(config, threads, |index| self.on_started.call(index as u32)))
            .map_err(|error| failure(&error))?;
        Ok(NativeNode::new(node, &self.warnings))
    }

    fn resolve(&mut self, _: Env, node: NativeNode) -> Result<NativeNode> {
        Ok(node)
    }
}
