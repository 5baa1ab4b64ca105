//! Topics for administrators: 17, 18, 21, 215, 305, 306, 316, 329, 351, 513, 5002 (`broker/processor/AdminBrokerProcessor.java`).

use rocketmq_broker_core::meta::attributes;
use rocketmq_broker_core::metrics::tables;
use rocketmq_broker_core::ops;
use rocketmq_codec::body::{TopicConfig, TopicFilterType, TopicList, TopicQueueMappingDetail};
use rocketmq_codec::header::{CreateTopicRequestHeader, GetTopicConfigRequestHeader};
use rocketmq_codec::{Command, Refusal, excerpt, json, response_code};
use rocketmq_remoting::reply::{Handled, header, json_body, succeed, succeed_empty, succeed_with_json};
use serde::{Deserialize, Serialize};

use super::context::Call;
use super::deferred::respond_when_written;

/// `CreateTopicListRequestBody.java`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CreateTopicListRequestBody {
    pub(super) topic_config_list: Vec<TopicConfig>,
}

/// `DeleteTopicListRequestBody.java`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct DeletedTopics {
    pub(super) topic_list: Vec<String>,
}

/// `TopicConfigAndQueueMapping.java`.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TopicConfigAndQueueMapping<'a> {
    #[serde(flatten)]
    config: &'a TopicConfig,
    #[serde(skip_serializing_if = "Option::is_none")]
    mapping_detail: Option<TopicQueueMappingDetail>,
}

pub(super) fn topic_config(request: &Command<'_>) -> Result<TopicConfig, Refusal> {
    let fields: CreateTopicRequestHeader<'_> = header(request)?;

    let text = fields.attributes.as_deref().unwrap_or_default();
    let attributes = attributes::parse(text).map_err(Refusal::system_error)?;
    let topic_filter_type = match &*fields.topic_filter_type {
        "SINGLE_TAG" => TopicFilterType::SingleTag,
        "MULTI_TAG" => TopicFilterType::MultiTag,
        other => {
            return Err(Refusal::system_error(format_args!(
                "No enum constant TopicFilterType.{other}",
                other = excerpt(other)
            )));
        }
    };
    Ok(TopicConfig {
        attributes,
        order: fields.order,
        perm: fields.perm,
        read_queue_nums: fields.read_queue_nums,
        topic_filter_type: Some(topic_filter_type),
        topic_name: fields.topic.clone().into_owned(),
        topic_sys_flag: fields.topic_sys_flag.unwrap_or_default(),
        write_queue_nums: fields.write_queue_nums,
    })
}

pub(super) fn update_and_create_topic(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::admin::topics::update(core, vec![topic_config(request)?], respond_when_written(connection, request))
}

pub(super) fn update_and_create_static_topic(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::admin::topics::update_static(
        core,
        topic_config(request)?,
        json_body(request)?,
        respond_when_written(connection, request),
    )
}

pub(super) fn update_and_create_topic_list(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let body: CreateTopicListRequestBody = json_body(request)?;
    ops::admin::topics::update(core, body.topic_config_list, respond_when_written(connection, request))
}

pub(super) fn get_all_topic_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let body = tables::topics(core);
    succeed(request, out, |frame| {
        frame.ext_i64("totalTopicNum", body.topic_config_table.len() as i64);
        frame.begin_body().extend_from_slice(&json::to_vec(&body));
    })
}

pub(super) fn get_topic_config(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let fields: GetTopicConfigRequestHeader<'_> = header(request)?;
    let Some(topic) = tables::topic(core, &fields.topic) else {
        let remark = format!("No topic in this broker. topic: {}", excerpt(&fields.topic));
        return Err(Refusal::new(response_code::TOPIC_NOT_EXIST, remark));
    };
    let wants_mapping = request.ext.get("lo") == Some("true");
    let mapping_detail = wants_mapping.then(|| tables::queue_mapping(core, &fields.topic)).flatten();
    succeed_with_json(request, out, &TopicConfigAndQueueMapping { config: topic.config(), mapping_detail })
}

pub(super) fn get_system_topic_list(Call { core, request, out, .. }: Call<'_>) -> Handled {
    let topic_list = tables::system_topics(core);
    succeed_with_json(request, out, &TopicList { broker_addr: None, topic_list })
}

pub(super) fn delete_topic(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let topic = request.ext.get("topic").unwrap_or_default().to_owned();
    ops::admin::delete::topics(core, &[topic], respond_when_written(connection, request))
}

pub(super) fn delete_topic_list(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    let DeletedTopics { topic_list } = json_body(request)?;
    ops::admin::delete::topics(core, &topic_list, respond_when_written(connection, request))
}

pub(super) fn clean_unused_topic(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::admin::delete::unused_topics(core, respond_when_written(connection, request));
    Ok(())
}

pub(super) fn clean_expired_consume_queue(Call { core, connection, request, .. }: Call<'_>) -> Handled {
    ops::admin::delete::expired_queues(core, respond_when_written(connection, request));
    Ok(())
}

/// Expired commit log files are deleted in the next rounds, at any hour. (`#deleteExpiredCommitLog`)
pub(super) fn delete_expired_commit_log(Call { core, request, out, .. }: Call<'_>) -> Handled {
    ops::admin::delete::expired_files(core);
    succeed_empty(request, out)
}
