//! Admin requests other than routes (`namesrv/processor/DefaultRequestProcessor.java`): 100 to 102, 219, 318, 319.

use std::sync::Arc;

use rocketmq_codec::{Command, response_code};
use rocketmq_remoting::reply::{
    Handled, Refusal, Written, field, succeed, succeed_empty, succeed_when, succeed_with_body, succeed_with_json,
};
use rocketmq_remoting::task::spawn_blocking;
use rocketmq_remoting::{Connection, Port};

use crate::NameServerConfig;
use crate::processor::NameServerService;
use crate::stored_state::BLACK_LIST;
use crate::stored_state::UpdateError;

/// The other keys of Apache's `NamesrvConfig` and `NettyServerConfig`, as this name server behaves. 0 stands for a thread pool, queue or
/// buffer size that it does not have.
const FIXED_SETTINGS: &str = "rocketmqHome= productEnvName=center clusterTest=false supportActingMaster=false \
    notifyMinBrokerIdChanged=false needWaitForService=false waitSecondsForService=0 deleteTopicWithBrokerRegistration=false \
    clientRequestThreadPoolNums=0 clientRequestThreadPoolQueueCapacity=0 defaultThreadPoolNums=0 \
    defaultThreadPoolQueueCapacity=0 unRegisterBrokerQueueCapacity=0 serverWorkerThreads=0 serverSelectorThreads=0 \
    serverCallbackExecutorThreads=0 serverOnewaySemaphoreValue=0 serverAsyncSemaphoreValue=0 serverSocketSndBufSize=0 \
    serverSocketRcvBufSize=0 writeBufferHighWaterMark=0 writeBufferLowWaterMark=0 serverNettyWorkerGroupEnable=false \
    serverPooledByteBufAllocatorEnable=false useEpollNativeSelector=false enableShutdownGracefully=false \
    shutdownWaitTimeSeconds=0";

impl NameServerService {
    pub(crate) fn put_kv_config(&self, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        self.stored.put(field(request, "namespace")?, field(request, "key")?, field(request, "value")?)?;
        self.respond_when_saved(from, request, out)
    }

    pub(crate) fn delete_kv_config(&self, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        self.stored.remove(field(request, "namespace")?, field(request, "key")?);
        self.respond_when_saved(from, request, out)
    }

    pub(crate) fn get_kv_config(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let (namespace, key) = (field(request, "namespace")?, field(request, "key")?);
        let value = self.stored.get(namespace, key).ok_or_else(|| {
            let remark = format!("No config item, Namespace: {namespace} Key: {key}");
            Refusal::new(response_code::QUERY_NOT_FOUND, remark)
        })?;
        succeed(request, out, |frame| frame.ext_str("value", &value))
    }

    pub(crate) fn get_kv_list(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let namespace = field(request, "namespace")?;
        let values = self.stored.namespace(namespace).ok_or_else(|| {
            let remark = format!("No config item, Namespace: {namespace}");
            Refusal::new(response_code::QUERY_NOT_FOUND, remark)
        })?;
        succeed_with_json(request, out, &values)
    }

    pub(crate) fn get_config(&self, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let NameServerConfig { listen, directory, server, scan_not_active_broker_interval, .. } = &self.config;
        let path = directory
            .as_ref()
            .map(|directory| directory.join("kvConfig.json").display().to_string())
            .unwrap_or_default();
        let configured = [
            ("bindAddress", listen.ip().to_string()),
            ("listenPort", listen.port().to_string()),
            ("scanNotActiveBrokerInterval", scan_not_active_broker_interval.as_millis().to_string()),
            // Tools read the response as a properties file, in which a backslash escapes.
            ("kvConfigPath", path.replace('\\', r"\\")),
            ("configStorePath", path.replace('\\', r"\\")),
            ("configBlackList", BLACK_LIST.join(";")),
            ("enableControllerInNamesrv", self.controller.is_some().to_string()),
            ("serverChannelMaxIdleTimeSeconds", server.max_idle.as_secs().to_string()),
            ("serverSocketBacklog", Port::BACKLOG.to_string()),
        ];
        let mut text: String = configured.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
        text.extend(FIXED_SETTINGS.split(' ').flat_map(|setting| [setting, "\n"]));
        for (name, value) in self.stored.settings().named() {
            text.push_str(&format!("{name}={value}\n"));
        }
        succeed_with_body(request, out, text.as_bytes())
    }

    pub(crate) fn update_config(&self, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let text = std::str::from_utf8(request.body).map_err(Refusal::system_error)?;
        self.stored.update_settings(text).map_err(|error| {
            let is_forbidden = matches!(error, UpdateError::BlackList);
            let code = if is_forbidden { response_code::NO_PERMISSION } else { response_code::INVALID_PARAMETER };
            Refusal::new(code, error.to_string())
        })?;
        self.respond_when_saved(from, request, out)
    }

    /// Responds once the change is on disk, without blocking an event loop.
    fn respond_when_saved(&self, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        if !self.stored.has_file() {
            return succeed_empty(request, out);
        }
        let stored = Arc::clone(&self.stored);
        let persist = |then: Written| {
            // Requests are served on an event loop, so a runtime is available.
            spawn_blocking(move || {
                then(stored.persist().map_err(|error| {
                    Refusal::system_error(format_args!(
                        "kvConfig.json cannot be written ({error}): what was changed is lost when the name server ends"
                    ))
                }));
            });
        };
        succeed_when(persist, from, request)
    }
}
