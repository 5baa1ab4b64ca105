//! Lets messages expire by their topic's retention, on masters and slaves, and reports what retention removes early or fails to do.

use std::sync::Arc;
use std::time::Duration;

use rocketmq_store::{MessageStore, StoreError};

use super::runner::Attempt;
use crate::event::BrokerEvent;
use crate::meta::Meta;
use crate::meta::retention::ignored_attribute;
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

pub(crate) fn service(writer: Arc<Writer>) -> impl FnMut(bool) -> Attempt<Duration> {
    move |_| {
        let Writer { store, meta, stats, .. } = &*writer;
        for ((topic, cause), count) in store.take_removals() {
            stats.health.report_removed(topic, count, cause.to_string());
        }
        expire(store, meta)?;
        store.cleaning_failure().map_or(Ok(INTERVAL), |failure| Err(failure.into()))
    }
}
