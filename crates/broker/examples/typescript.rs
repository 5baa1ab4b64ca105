//! Prints the codes, or the types of the JSON bodies that are not Apache's, as TypeScript.
//! `scripts/protocol.mjs` runs it.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::io::{self, Write};

use rocketmq_broker::bodies::{Members, NodeFacts, PasswordCheck, Quotas, Report, Schedules};
use rocketmq_broker_core::backup::source::{LogRequest, Summary};
use rocketmq_broker_core::meta::schedules::Definition;
use rocketmq_broker_core::metrics::consume_stats::LimitReport;
use rocketmq_broker_core::metrics::delivery_state::DeliveryState;
use rocketmq_broker_core::metrics::lite::LiteTopicPage;
use rocketmq_broker_core::metrics::own_facts::OwnFacts;
use rocketmq_broker_core::metrics::replication::ReplicationFacts;
use rocketmq_broker_core::metrics::timers::NextTimers;
use rocketmq_broker_core::ops::admin::cluster::ClusterChange;
use rocketmq_broker_core::ops::admin::drain::DrainedNode;
use rocketmq_broker_core::ops::admin::retention::{Messages, TopicStorage};
use rocketmq_broker_core::ops::admin::retry_count::RetryCount;
use rocketmq_broker_core::quota::QuotaChange;
use rocketmq_broker_core::role::archive::{ArchivePage, ArchiveRequest};
use rocketmq_codec::operation::{Operation, Selector};
use rocketmq_codec::{request_code, response_code};
use rocketmq_controller::bodies::{ChangeStatus, PeerChange, RecoveryRequest, RecoveryStatus, Status};
use rocketmq_store::ObjectDescription;
use ts_rs::{Config, TS, TypeVisitor};

fn main() -> io::Result<()> {
    let text = match std::env::args().nth(1).as_deref() {
        Some("codes") => codes(),
        Some("bodies") => bodies(),
        _ => return Err(io::Error::other("usage: typescript codes|bodies")),
    };
    io::stdout().write_all(text.as_bytes())
}

fn codes() -> String {
    let object = |name: &str, docstring: &str, codes: &[(&str, i32)]| {
        let members: String = codes.iter().map(|(name, code)| format!("{name}: {code},\n")).collect();
        format!("/** {docstring} */\nexport const {name} = {{\n{members}}} as const\n\n")
    };
    let requests = "The request codes of Apache RocketMQ. Those from 21000 to 21999 are this package's own.";
    object("RequestCode", requests, request_code::ALL)
        + &object("ResponseCode", "The response codes of Apache RocketMQ.", response_code::ALL)
        + &operations()
}

/// Those whose requests have fixed fields. The others are selected by one of their arguments.
fn operations() -> String {
    let member = |operation: &Operation| {
        let code = request_code::name(operation.code()).unwrap_or_default();
        let fields: Vec<_> = operation.fields(&[]).iter().map(|(name, value)| format!("{name}: {value:?}")).collect();
        format!("{operation:?}: {{ code: RequestCode.{code}, fields: {{ {} }} }},\n", fields.join(", "))
    };
    let has_part = |operation: &&Operation| matches!(operation.selector(), Selector::Part(_));
    let members: String = Operation::ALL.iter().filter(has_part).map(member).collect();
    let docstring = "The operations that share a request code, with the header fields that select them.";
    format!("/** {docstring} */\nexport const Operation = {{\n{members}}} as const\n")
}

fn bodies() -> String {
    use request_code::*;

    let config = Config::new().with_large_int("number");
    let mut types = Types { config, declarations: BTreeMap::new() };
    let responses = [
        types.response::<Status>(CONTROLLER_GET_STATUS),
        types.response::<ChangeStatus>(CONTROLLER_CHANGE_PEERS),
        types.response::<RecoveryStatus>(CONTROLLER_RECOVER),
        types.response::<TopicStorage>(GET_TOPIC_STORAGE),
        types.response::<Messages>(PURGE_TOPIC),
        types.response::<LiteTopicPage>(LIST_LITE_TOPICS),
        types.response::<Schedules>(GET_SCHEDULE),
        types.response::<Schedules>(LIST_SCHEDULES),
        types.response::<DeliveryState>(GET_DELIVERY_STATE),
        types.response::<RetryCount>(COUNT_RETRIES),
        types.response::<Option<LimitReport>>(GET_GROUP_LIMITS),
        types.response::<Quotas>(GET_QUOTAS),
        types.response::<PasswordCheck>(CHECK_PASSWORD),
        types.response::<DrainedNode>(DRAIN_NODE),
        types.response::<NextTimers>(LIST_TIMERS),
    ];
    // The bodies of requests.
    types.visit::<(PeerChange, RecoveryRequest, Definition, QuotaChange, ClusterChange)>();
    // About the cluster's state.
    types.visit::<(Members, Report)>();
    // The parts of a backup.
    types.visit::<(Summary, LogRequest, ArchiveRequest, ArchivePage, ObjectDescription)>();
    // The entries of the runtime info.
    types.visit::<(OwnFacts, ReplicationFacts, NodeFacts)>();

    let declarations: String = types.declarations.into_values().map(|(_, text)| text).collect();
    format!(
        "import type {{ RequestCode }} from './request-code.js'\n\n\
         /** The body of the response to each request. */\nexport interface Responses {{\n{}}}\n\n{declarations}",
        responses.concat()
    )
}

/// The named types that have been visited, with all that they contain.
struct Types {
    config: Config,
    declarations: BTreeMap<String, (TypeId, String)>,
}

impl Types {
    /// A member of `Responses`.
    fn response<T: TS + 'static>(&mut self, code: i32) -> String {
        self.visit::<T>();
        format!("[RequestCode.{}]: {}\n", request_code::name(code).unwrap_or_default(), T::name(&self.config))
    }
}

impl TypeVisitor for Types {
    fn visit<T: TS + 'static + ?Sized>(&mut self) {
        T::visit_generics(self);
        // Only derived types have a file of their own.
        if T::output_path().is_none() {
            return;
        }
        let name = T::ident(&self.config);
        if let Some((known, _)) = self.declarations.get(&name) {
            assert!(*known == TypeId::of::<T>(), "two types are called {name}; give one #[ts(rename)]");
            return;
        }
        let text = format!("{}export {}\n\n", T::docs().unwrap_or_default(), T::decl(&self.config));
        self.declarations.insert(name, (TypeId::of::<T>(), text));
        T::visit_dependencies(self);
    }
}
