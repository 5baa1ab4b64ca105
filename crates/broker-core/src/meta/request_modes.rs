//! How groups get the messages of a topic, as administrators set it: 401, 402
//! (`broker/loadbalance/MessageRequestModeManager.java`, `QueryAssignmentProcessor#setMessageRequestMode`).

use std::collections::BTreeMap;

use parking_lot::Mutex;
use rocketmq_codec::body::MessageRequestMode;
use rocketmq_codec::json;
use serde::{Deserialize, Serialize};

use crate::error::BrokerError;
use crate::persist::table_file::TableFile;
use crate::persist::{Table, Written};

/// `SetMessageRequestModeRequestBody.java`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RequestMode {
    /// The group.
    pub consumer_group: String,
    pub(crate) mode: MessageRequestMode,
    /// With POP: how many members more have each queue.
    #[serde(default)]
    pop_share_queue_num: i32,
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

/// What was set. This broker has no POP: who is to pop pulls, and Apache's broker finds the mode when it takes the directory over.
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
    pub fn snapshot(&self) -> impl Serialize + use<> {
        self.modes.lock().clone()
    }

    pub(crate) fn replace(&self, master: RequestModeFile) {
        let mut modes = self.modes.lock();
        if *modes != master {
            *modes = master;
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
