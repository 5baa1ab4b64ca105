//! Consumer groups for administrators: 200, 201, 207, 225, 352, 353, 401, 402 (`broker/processor/AdminBrokerProcessor.java`).

use rocketmq_broker_core::ops;
use rocketmq_codec::body::SubscriptionGroupConfig;
use rocketmq_codec::{Refusal, json, response_code};
use rocketmq_remoting::reply::{Handled, field, json_body, succeed, succeed_with_json};
use serde::{Deserialize, Serialize};

use super::context::Call;
use super::deferred::{respond_when_written, respond_with_when_written};

/// `SubscriptionGroupList.java`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SubscriptionGroupList {
    pub(super) group_config_list: Vec<SubscriptionGroupConfig>,
}

/// `GroupForbidden.java`.
#[derive(Serialize)]
struct GroupForbidden<'a> {
    group: &'a str,
    readable: bool,
    topic: &'a str,
}

pub(super) fn update_and_create_subscription_group(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::groups::update(core, vec![json_body(request)?], respond_when_written(connection, request))
}

pub(super) fn update_and_create_subscription_group_list(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let asked: SubscriptionGroupList = json_body(request)?;
    ops::groups::update(core, asked.group_config_list, respond_when_written(connection, request))
}

pub(super) fn delete_subscription_group(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let clean_offsets = request.ext.get("cleanOffset").is_some_and(|clean| clean.eq_ignore_ascii_case("true"));
    ops::delete::group(core, field(request, "groupName")?, clean_offsets, respond_when_written(connection, request))
}

pub(super) fn get_all_subscription_group_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let (body, total) = match request.ext.get("groupSeq") {
        Some(first) => {
            let version = request.ext.get("dataVersion").and_then(|text| json::from_slice(text.as_bytes()).ok());
            core.meta.groups.page(first.parse().map_err(Refusal::system_error)?, version.as_ref())
        }
        None => {
            let all = core.meta.groups.wrapper();
            let total = all.subscription_group_table.len();
            (all, total)
        }
    };
    succeed(request, out, |frame| {
        frame.ext_i64("totalGroupNum", total as i64);
        frame.begin_body().extend_from_slice(&json::to_vec(&body));
    })
}

/// A missing group is created if that is allowed (`#getSubscriptionGroup`).
pub(super) fn get_subscription_group_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let group = field(request, "group")?;
    let Some(config) = core.meta.groups.find(group) else {
        let remark = format!("No group in this broker. group: {group}");
        return Err(Refusal::new(response_code::SUBSCRIPTION_GROUP_NOT_EXIST, remark));
    };
    succeed_with_json(request, out, &*config)
}

/// Returns whether a group may read a topic, after applying any requested change.
pub(super) fn update_and_get_group_forbidden(Call { core, connection, request, out, .. }: Call<'_>) -> Handled {
    let (group, topic) = (field(request, "group")?, field(request, "topic")?);
    let Some(readable) = request.ext.get("readable").map(|readable| readable.eq_ignore_ascii_case("true")) else {
        let readable = !core.meta.groups.is_read_forbidden(group, topic);
        return succeed_with_json(request, out, &GroupForbidden { group, readable, topic });
    };
    let then = respond_with_when_written(connection, request, json::to_vec(&GroupForbidden { group, readable, topic }));
    ops::groups::forbid_reading(core, group, topic, !readable, then)
}

pub(super) fn set_message_request_mode(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::groups::set_request_mode(core, json_body(request)?, respond_when_written(connection, request))
}

pub(super) fn get_all_message_request_mode(Call { core, request, out, .. }: Call<'_>) -> Handled {
    succeed_with_json(request, out, &core.meta.request_modes.snapshot())
}
