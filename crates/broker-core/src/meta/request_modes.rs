//! How groups get the messages of a topic, as administrators set it: 401, 402
//! (`broker/loadbalance/MessageRequestModeManager.java`, `QueryAssignmentProcessor#setMessageRequestMode`).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::body::MessageRequestMode;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::config::BrokerConfig;
use crate::error::BrokerError;
use crate::names;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// `SetMessageRequestModeRequestBody.java`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestMode {
    /// The group.
    pub consumer_group: String,
    /// Whether its members pull or pop.
    pub mode: MessageRequestMode,
    /// With POP: how many other members share each queue; all of them unless it is positive.
    #[serde(default)]
    pub pop_share_queue_num: i32,
    /// The topic.
    pub topic: String,
}

/// `config/messageRequestMode.json`, and the response to 402.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestModeFile {
    /// By topic and group.
    message_request_mode_map: BTreeMap<String, BTreeMap<String, RequestMode>>,
}

/// The modes that were set.
#[derive(Debug)]
pub struct RequestModes {
    modes: Mutex<RequestModeFile>,
    file: TableFile,
}

impl RequestModes {
    /// What the file has.
    pub(crate) fn load(file: TableFile) -> Result<Self, BrokerError> {
        let modes = file.file().load::<RequestModeFile>()?.unwrap_or_default();
        Ok(Self { modes: Mutex::new(modes), file: file.loaded() })
    }

    /// Runs `then` when all changes so far are on disk, or could not be written.
    pub fn when_written(&self, then: Written) {
        self.file.when_written(then);
    }

    /// The whole table.
    pub fn snapshot(&self) -> RequestModeFile {
        self.modes.lock().clone()
    }

    /// The mode of a group on a topic, or the default of the settings. A retry topic is always pulled.
    pub fn get(&self, config: &BrokerConfig, group: &str, topic: &str) -> RequestMode {
        let is_retry = topic.starts_with(names::RETRY_GROUP_TOPIC_PREFIX);
        self.find(group, topic).unwrap_or_else(|| RequestMode {
            consumer_group: group.to_owned(),
            mode: if is_retry { MessageRequestMode::Pull } else { config.default_message_request_mode },
            pop_share_queue_num: config.default_pop_share_queue_num,
            topic: topic.to_owned(),
        })
    }

    /// The mode that was set, if any.
    pub(crate) fn find(&self, group: &str, topic: &str) -> Option<RequestMode> {
        self.modes.lock().message_request_mode_map.get(topic)?.get(group).cloned()
    }

    /// Group and topic of each mode that was set.
    pub(crate) fn pairs(&self) -> Vec<(String, String)> {
        let modes = self.modes.lock();
        let all = modes.message_request_mode_map.values().flat_map(BTreeMap::values);
        all.map(|mode| (mode.consumer_group.clone(), mode.topic.clone())).collect()
    }

    pub(crate) fn replace(&self, master: RequestModeFile) {
        let mut modes = self.modes.lock();
        if *modes != master {
            *modes = master;
            self.file.changed("", false);
        }
    }

    /// Removes the modes of a deleted group or topic. A slave does the same when it applies that deletion.
    pub(crate) fn forget(&self, is_deleted: impl Fn(&RequestMode) -> bool) {
        let mut modes = self.modes.lock();
        let mut removed = 0;
        modes.message_request_mode_map.retain(|_, groups| {
            removed += groups.len();
            groups.retain(|_, mode| !is_deleted(mode));
            removed -= groups.len();
            !groups.is_empty()
        });
        if removed > 0 {
            self.file.changed("", false);
        }
    }

    pub(crate) fn set(&self, mode: RequestMode) {
        let mut modes = self.modes.lock();
        let groups = modes.message_request_mode_map.entry(mode.topic.clone()).or_default();
        groups.insert(mode.consumer_group.clone(), mode);
        self.file.changed("", false);
    }
}

impl Table for RequestModes {
    fn persist(&self) -> bool {
        self.file.write(|| {
            let modes = self.modes.lock();
            (self.file.due(), json::to_vec_pretty(&*modes))
        })
    }

    fn unsaved_changes(&self) -> Option<String> {
        self.file.unsaved_changes("consume modes")
    }
}
