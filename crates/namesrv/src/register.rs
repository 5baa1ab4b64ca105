//! REGISTER_BROKER (`DefaultRequestProcessor#registerBroker`).

use std::sync::Arc;
use std::time::Duration;

use rocketmq_codec::body::{DataVersion, RegisterBrokerBody, TopicConfigSerializeWrapper};
use rocketmq_codec::header::{RegisterBrokerRequestHeader, RegisterBrokerResponseHeader};
use rocketmq_codec::message::body_crc;
use rocketmq_codec::{Command, FrameWriter, Head, json, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Refusal, header, json_body, respond, succeed};
use rocketmq_remoting::task::{spawn, spawn_blocking};

use crate::awaited::tell;
use crate::processor::NameServerService;
use crate::route::{BrokerAddrInfo, Registration};
use crate::stored_state::ORDER_TOPIC_CONFIG;
use crate::{Event, limits};

/// Brokers from this version on register with a [`RegisterBrokerBody`] (V3_0_11).
const VERSION_REGISTER_BROKER_BODY: i32 = 37;

impl NameServerService {
    pub(crate) fn register_broker(&self, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        for (_, value) in request.ext.iter() {
            limits::check("bytes in a header field", value.len(), limits::MAX_FIELD_BYTES)?;
        }
        let header: RegisterBrokerRequestHeader<'_> = header(request)?;
        if !header.compressed && request.body.len() <= limits::INLINE_REGISTRATION_BYTES {
            return self.apply_registration(from, request, out);
        }
        let mut copy = Vec::new();
        let head = Head { version: request.version, flag: request.flag, ..Head::request(request.code, request.opaque) };
        let mut frame = FrameWriter::begin(&mut copy, request.serialize_type, head);
        request.ext.iter().for_each(|(name, value)| frame.ext_str(name, value));
        frame.begin_body().extend_from_slice(request.body);
        frame.finish().map_err(Refusal::system_error)?;
        self.register_in_background(Arc::clone(from), copy)
    }

    /// Decodes one registration at a time, in order of arrival.
    fn register_in_background(&self, from: Arc<Connection>, frame: Vec<u8>) -> Handled {
        let bytes = u32::try_from(frame.len().max(limits::INLINE_REGISTRATION_BYTES)).unwrap_or(u32::MAX);
        let (Some(service), Ok(queued)) =
            (self.this.upgrade(), Arc::clone(&self.queued_bytes).try_acquire_many_owned(bytes))
        else {
            return Err(Refusal::new(response_code::SYSTEM_BUSY, "too many registrations are waiting: retry later"));
        };
        spawn(async move {
            let turn = Arc::clone(&service.decoding).lock_owned().await;
            spawn_blocking(move || {
                let _held = (turn, queued);
                if from.is_open()
                    && let Ok(request) = Command::decode(&frame)
                {
                    let mut response = Vec::new();
                    // A refusal is in the response.
                    let _ = respond(&request, &mut response, |out| service.apply_registration(&from, &request, out));
                    from.send(&response);
                }
            });
        });
        Ok(())
    }

    /// Nodes that were given up may come back and elect a master of their own, which must not attract this cluster's clients. The
    /// survivor's broker registers again once it has the new id.
    fn check_cluster(&self, header: &RegisterBrokerRequestHeader<'_>) -> Handled {
        let (Some(controller), Some(id)) = (&self.controller, &header.cluster_id) else { return Ok(()) };
        if !controller.has_given_up(id) {
            return Ok(());
        }
        let address = BrokerAddrInfo::new(&header.cluster_name, &header.broker_addr);
        self.tables.write().unregister_broker(&address, &header.broker_name, self.clock.running_time());
        Err(Refusal::system_error(format!(
            "the broker at {} has a store of cluster {id}, which was recovered under a new id; unless it is the survivor, stop it",
            header.broker_addr
        )))
    }

    fn apply_registration(&self, from: &Arc<Connection>, request: &Command<'_>, out: &mut Vec<u8>) -> Handled {
        let header: RegisterBrokerRequestHeader<'_> = header(request)?;
        if header.body_crc32 != 0 && header.body_crc32 != body_crc(request.body) {
            return Err(Refusal::system_error("crc32 not match"));
        }
        self.check_cluster(&header)?;
        let mut body = decode_register_body(request, header.compressed)?;
        check_size(&body)?;
        let version = &mut body.topic_config_serialize_wrapper.data_version;
        if !request.body.is_empty() && *version == DataVersion::default() {
            // Topics that come without a version are new (`DataVersion.java`).
            version.timestamp = self.clock.now_ms();
        }
        let requested_ms = header.heartbeat_timeout_millis.and_then(|ms| u64::try_from(ms).ok());
        let removed_topics = request.ext.get("removedTopics");
        let registration = Registration {
            cluster_name: &header.cluster_name,
            broker_addr: &header.broker_addr,
            broker_name: &header.broker_name,
            broker_id: header.broker_id,
            ha_server_addr: &header.ha_server_addr,
            outside_addr: header.outside_addr.as_deref(),
            zone_name: header.zone_name.as_deref(),
            timeout: requested_ms.map_or(self.config.server.max_idle, Duration::from_millis),
            enable_acting_master: header.enable_acting_master,
            has_all_topics: header.all_topics == Some(true),
            removed_topics: removed_topics.iter().flat_map(|list| list.split(',')).collect(),
            body,
        };
        if self.config.outside_port.is_some() {
            let problem = self.tables.read().outside_problem(&registration);
            if let Some(problem) = problem {
                (self.config.on_event.0)(Event::Problem(problem));
            }
        }
        let (was_registered, registered, appeared) = {
            let mut tables = self.tables.write();
            // The connection may have ended while the body was decoded; its brokers have been removed then.
            if !from.is_open() {
                return Err(Refusal::system_error("the connection is closed"));
            }
            tables.check_capacity(&registration, from)?;
            let was_registered = tables.is_registered(&registration);
            let registered = tables.register_broker(registration, from, self.clock.running_time());
            (was_registered, registered, tables.awaited.take_appeared())
        };
        tell(appeared);
        let Some(master) = registered else {
            return Err(Refusal::system_error("register broker failed"));
        };
        let answer = RegisterBrokerResponseHeader {
            ha_server_addr: master.ha_server_addr.map(Into::into),
            master_addr: master.master_addr.map(Into::into),
        };
        let returns_order = self.stored.settings().return_order_topic_config_to_broker;
        let ordered = returns_order.then(|| self.stored.namespace(ORDER_TOPIC_CONFIG)).flatten();
        succeed(request, out, |frame| {
            frame.header(&answer);
            // Without this field the broker sends all its topics, which a name server that had forgotten it needs.
            if was_registered && removed_topics.is_some() {
                frame.ext_str("topicsRemoved", "true");
            }
            if let Some(ordered) = ordered {
                frame.begin_body().extend_from_slice(&json::to_vec(&ordered));
            }
        })
    }
}

fn check_size(body: &RegisterBrokerBody) -> Handled {
    let topics = &body.topic_config_serialize_wrapper;
    let mappings = topics.topic_queue_mapping_info_map.as_ref().map_or(0, |mappings| mappings.len());
    limits::check("topics", topics.topic_config_table.len().max(mappings), limits::MAX_TOPICS)?;
    let filter_server_bytes = body.filter_server_list.iter().map(|address| address.len() + 1).sum();
    limits::check("bytes of filter servers", filter_server_bytes, limits::MAX_FILTER_SERVER_BYTES)
}

/// The body of 103 in the form that belongs to the broker's version.
fn decode_register_body(request: &Command<'_>, compressed: bool) -> Result<RegisterBrokerBody, Refusal> {
    if request.body.is_empty() {
        return Ok(RegisterBrokerBody::default());
    }
    if request.version >= VERSION_REGISTER_BROKER_BODY {
        return RegisterBrokerBody::decode(request.body, compressed, request.version, limits::MAX_INFLATED_BYTES)
            .map_err(Refusal::system_error);
    }
    let topic_config_serialize_wrapper: TopicConfigSerializeWrapper = json_body(request)?;
    Ok(RegisterBrokerBody { topic_config_serialize_wrapper, ..RegisterBrokerBody::default() })
}
