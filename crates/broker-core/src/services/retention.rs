//! Lets messages expire by their topic's retention, as far as `role/expiry.rs` allows, and reports what retention removes early or fails to do.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_store::{MessageStore, RetentionRules, StoreError};

use super::runner::Attempt;
use crate::event::BrokerEvent;
use crate::meta::Meta;
use crate::meta::retention::ignored_attribute;
use crate::names;
use crate::pipeline::writer::Writer;

const INTERVAL: Duration = Duration::from_secs(1);

/// Gives the store the topics' rules, and applies them before the first read.
pub(crate) fn start(store: &MessageStore, meta: &Meta) {
    store.set_retention_rules(meta.topics.retention_source());
    // The service repeats and reports a failure.
    let _ = expire(store, meta);
    for topic in meta.topics.all() {
        if let Some(attribute) = ignored_attribute(topic.config()) {
            meta.config().events.emit(BrokerEvent::RetentionIgnored { topic: topic.name().to_owned(), attribute });
        }
    }
}

pub(crate) fn expire(store: &MessageStore, meta: &Meta) -> Result<(), StoreError> {
    store.expire_messages(|topic| meta.topics.contains(topic))
}

/// For the retries that were stored before their topic got its retention, or by another broker or release.
fn pass_on_to_retries(store: &MessageStore, meta: &Meta, rules: &RetentionRules) {
    for (group, topic) in meta.offsets.pairs().filter(|(_, topic)| rules.contains_key(topic)) {
        let retries = meta.topics.select(&names::retry_topic(&group));
        let has_messages = |name: &str| store.queues_of(name).iter().any(|queue| store.offsets(queue).1 > 0);
        if let Some(retries) = retries.filter(|retries| retries.name() != topic && has_messages(retries.name())) {
            meta.topics.inherit_retention(&retries, &topic);
        }
    }
}

pub(crate) fn service(writer: Arc<Writer>) -> impl FnMut(bool) -> Attempt<Duration> {
    let (mut was_ahead, mut passed_on) = (false, None);
    move |_| {
        let Writer { store, meta, stats, record_times, .. } = &*writer;
        let lead_ms = if meta.is_master() { record_times.notable_lead_ms() } else { None };
        if !was_ahead && let Some(lead_ms) = lead_ms {
            let seconds = lead_ms / 1_000;
            tracing::warn!(
                event = "clock_went_back",
                seconds,
                "the last store time is {seconds} s ahead of the clock, which was ahead before or is behind now; new messages get \
                 that store time, and are kept longer by up to that much unless they are purged"
            );
        }
        was_ahead = lead_ms.is_some();
        for ((topic, cause), count) in store.take_removals() {
            stats.health.report_removed(topic, count, cause.to_string());
        }
        let rules = meta.is_master().then(|| meta.topics.retention_rules());
        if let Some(rules) =
            rules.as_ref().filter(|rules| passed_on.as_ref().is_none_or(|last| !Arc::ptr_eq(last, rules)))
        {
            pass_on_to_retries(store, meta, rules);
        }
        passed_on = rules;
        expire(store, meta)?;
        store.cleaning_failure().map_or(Ok(INTERVAL), |failure| Err(failure.into()))
    }
}
