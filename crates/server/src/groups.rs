//! The names, ports and directories of a node's replica groups. They all follow from those of the first.

use std::path::{Component, Path, PathBuf, absolute};

use rocketmq_broker::BrokerConfig;

use crate::error::NodeError;
use crate::settings::{SEPARATOR, line};

/// The default `brokerName` of a node. A single broker's default, the host name, would put each node into its own
/// replica group.
pub const FIRST_GROUP: &str = "broker-a";

/// The distance between the ports of one group and those of the next.
pub const PORT_STRIDE: u16 = 10;

/// The directory of a store's log, unless `storePathCommitLog` names another.
const OWN_LOG: &str = "commitlog";

/// A node's replica of one group.
#[derive(Debug)]
pub struct GroupPlan {
    /// The name that the replicas of the group share.
    pub broker_name: String,
    /// The directory of its store.
    pub directory: PathBuf,
    /// The lines to append to the `broker.conf` of the first group.
    pub settings: String,
}

/// The broker name of the group at `index`: `broker-a` is followed by `broker-b`, and `orders` by `orders-b`.
pub fn group_name(first: &str, index: u8) -> String {
    match index {
        0 => first.to_owned(),
        _ => format!("{}-{}", first.strip_suffix("-a").unwrap_or(first), letter(index)),
    }
}

/// The directory of the group at `index`, in the data directory `root`.
pub fn group_directory(root: &Path, index: u8) -> PathBuf {
    match index {
        0 => root.to_owned(),
        _ => normalized(root).join(format!("group-{}", letter(index))),
    }
}

/// Plans `count` replica groups. `first` has the settings of the first one.
///
/// # Errors
/// If the ports of the last group do not fit.
pub fn plan_groups(first: &BrokerConfig, count: u8) -> Result<Vec<GroupPlan>, NodeError> {
    let plan = |index| {
        let (broker_name, directory) =
            (group_name(&first.broker_name, index), group_directory(&first.store.root, index));
        if index == 0 {
            return Ok(GroupPlan { broker_name, directory, settings: String::new() });
        }
        let settings = [
            SEPARATOR,
            &port_settings(first, index, count)?,
            &line("brokerName", &broker_name),
            &line("storePathRootDir", directory.display()),
            &line("storePathCommitLog", log_directory(first, index)?.display()),
        ];
        Ok(GroupPlan { settings: settings.concat(), broker_name, directory })
    };
    (0..count).map(plan).collect()
}

/// A port of 0 stays, and so does an outside address without a port, which follows the listening port by itself. Only
/// the first group serves metrics.
fn port_settings(first: &BrokerConfig, index: u8, groups: u8) -> Result<String, NodeError> {
    let shifted = |name, port: u16| {
        port.checked_add(u16::from(index) * PORT_STRIDE).ok_or(NodeError::PortTooHigh { name, port, groups })
    };
    let ports = [
        ("listenPort", Some(first.listen_port)),
        ("advertisedPort", first.advertised_port),
        ("grpcPort", first.grpc_port),
        ("grpcAdvertisedPort", first.grpc_advertised_port),
        ("haListenPort", first.replication.listen_port),
        ("haAdvertisedPort", first.replication.advertised_port),
    ];
    let mut settings = String::new();
    for (key, port) in ports {
        let Some(port @ 1..) = port else { continue };
        settings += &line(key, shifted(key, port)?);
    }
    if let Some(mut outside) = first.outside_address.clone()
        && let Some(port) = outside.port
    {
        outside.port = Some(shifted("the outside port", port)?);
        settings += &line("outsideAddress", outside);
    }
    Ok(settings)
}

/// If the first group has its log elsewhere, such as on another disk, the other logs lie beside that one.
fn log_directory(first: &BrokerConfig, index: u8) -> Result<PathBuf, NodeError> {
    let (root, log) = (&first.store.root, normalized(&absolute(&first.store.commit_log_dir)?));
    if log == normalized(&absolute(root.join(OWN_LOG))?) {
        return Ok(group_directory(root, index).join(OWN_LOG));
    }
    Ok(format!("{}-{}", log.display(), letter(index)).into())
}

fn letter(index: u8) -> char {
    char::from(b'a' + index)
}

/// Resolves `.` and `..` without following links, as Node.js does for the commands that open the same directories.
fn normalized(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if result.file_name().is_some() => _ = result.pop(),
            _ => result.push(component),
        }
    }
    result
}
