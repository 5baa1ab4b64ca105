//! The settings of a node, before it starts.

use std::path::Path;

use napi::{Error, Result, Status};
use napi_derive::napi;
use rocketmq_broker::{BrokerConfigFile, BrokerRole};
use rocketmq_remoting::SelfSigned;
use rocketmq_server::{GroupPlan, Membership, Peers};

use crate::failure::{failure, invalid};

/// The default `brokerName` of a node of a cluster.
#[napi]
pub const FIRST_GROUP: &str = rocketmq_server::FIRST_GROUP;

/// The distance between the ports of one replica group and those of the next.
#[napi]
pub const PORT_STRIDE: u16 = rocketmq_server::PORT_STRIDE;

/// A node's place in its cluster. A single node has neither `peers` nor `join`, and a standby has only `join`.
#[napi(object)]
pub struct NativeMembership {
    /// `host:port` of the nodes of its set.
    pub peers: Vec<String>,
    /// Its own position in `peers`.
    pub index: u32,
    /// `host:port` of the name servers of the first set, unless it belongs to that.
    pub join: Vec<String>,
}

impl From<NativeMembership> for Membership {
    fn from(NativeMembership { peers, index, join: controllers }: NativeMembership) -> Self {
        let peers = (!peers.is_empty()).then_some(Peers { addresses: peers, own: index as usize });
        match (peers, controllers.is_empty()) {
            (None, true) => Self::Single,
            (None, false) => Self::Standby { controllers },
            (Some(peers), true) => Self::FirstSet(peers),
            (Some(peers), false) => Self::AdditionalSet { peers, controllers },
        }
    }
}

/// The broker.conf of a node's first broker: the `given` lines and the `overrides`, between a cluster's defaults and
/// what a cluster requires. Only the `overrides` can change a cluster's name servers.
#[napi(catch_unwind)]
pub fn node_settings(membership: NativeMembership, given: String, overrides: String) -> String {
    Membership::from(membership).settings(&given, &overrides)
}

/// A node's replica of one group.
#[napi(object)]
pub struct NativeGroupPlan {
    /// The name that the replicas of the group share.
    pub broker_name: String,
    /// The directory of its store.
    pub data_dir: String,
    /// The lines to append to the broker.conf of the first group.
    pub settings: String,
}

/// Plans `count` replica groups from the broker.conf of the first. Throws if their ports do not fit.
#[napi(catch_unwind)]
pub fn plan_groups(conf: String, count: u8) -> Result<Vec<NativeGroupPlan>> {
    let first = BrokerConfigFile::parse(&conf).map_err(|error| failure(&error))?.config;
    let plans = rocketmq_server::plan_groups(&first, count).map_err(|error| invalid(&error))?;
    let convert = |GroupPlan { broker_name, directory, settings }| NativeGroupPlan {
        broker_name,
        data_dir: directory.display().to_string(),
        settings,
    };
    Ok(plans.into_iter().map(convert).collect())
}

/// The broker name of the replica group at `index`.
#[napi(catch_unwind)]
pub fn group_name(first: String, index: u8) -> String {
    rocketmq_server::group_name(&first, index)
}

/// The data directory of the replica group at `index`.
#[napi(catch_unwind)]
pub fn group_directory(data_dir: String, index: u8) -> String {
    rocketmq_server::group_directory(Path::new(&data_dir), index).display().to_string()
}

/// What whoever starts a broker has to know of its configuration beforehand.
#[napi(object)]
pub struct NativeBrokerConf {
    /// IP address to listen on.
    pub bind_address: String,
    /// The host that it gives to clients.
    pub advertised_host: String,
    /// Directory of the store.
    pub store_path_root_dir: String,
    /// `host:port` of each name server to register with.
    pub namesrv_addrs: Vec<String>,
    /// Whether it names a certificate or a `tls.properties`.
    pub has_tls_files: bool,
    /// Whether the commit log is inside that directory.
    pub has_log_in_root: bool,
    /// `mappedFileSizeCommitLog`.
    pub commit_log_file_bytes: f64,
    /// `maxMessageSize`.
    pub max_message_bytes: f64,
    /// Whether it may have slaves or a master.
    pub is_replicated: bool,
    /// Whether it can get its log from a master.
    pub is_replica: bool,
    /// `brokerName`.
    pub broker_name: String,
    /// The host in `outsideAddress`, without brackets.
    pub outside_host: Option<String>,
}

/// Reads a configuration in the form of Apache's broker.conf; starts nothing. An error names the line if `file` says
/// what it is a line of.
#[napi(catch_unwind)]
pub fn read_broker_conf(conf: String, file: Option<String>) -> Result<NativeBrokerConf> {
    let parse = if file.is_some() { BrokerConfigFile::parse_written } else { BrokerConfigFile::parse };
    let parsed = parse(&conf).map_err(|error| match file {
        Some(file) => Error::new(Status::InvalidArg, format!("{file}, line {}: {error}", error.line())),
        None => failure(&error),
    });
    let config = parsed?.config;
    Ok(NativeBrokerConf {
        advertised_host: config.advertised_host(),
        outside_host: config.outside_address.map(|address| address.host),
        broker_name: config.broker_name,
        bind_address: config.bind_address.to_string(),
        store_path_root_dir: config.store.root.display().to_string(),
        has_log_in_root: config.store.commit_log_dir.starts_with(&config.store.root),
        commit_log_file_bytes: config.store.commit_log_segment_bytes as f64,
        max_message_bytes: config.store.max_message_bytes as f64,
        is_replicated: config.replication.is_enabled(),
        is_replica: config.replication.controller_mode || config.replication.broker_role == Some(BrokerRole::Slave),
        namesrv_addrs: config.namesrv_addrs,
        has_tls_files: config.security.tls.server.certificate.is_some() || config.security.tls.config_file.is_some(),
    })
}

/// Tells the servers that start from now on how many bytes of memory the process may use.
#[napi(catch_unwind)]
pub fn limit_memory(bytes: i64) {
    rocketmq_env::limit_memory(bytes.unsigned_abs());
}

/// A certificate and its private key, in PEM.
#[napi(object)]
pub struct NativeCertificate {
    pub certificate: String,
    pub key: String,
}

/// Creates a self-signed certificate for these host names and IP addresses.
#[napi(catch_unwind)]
pub fn create_self_signed(names: Vec<String>) -> Result<NativeCertificate> {
    let SelfSigned { certificate, key } = SelfSigned::new(names).map_err(|error| failure(&error))?;
    Ok(NativeCertificate { certificate, key })
}
