//! The quotas that were set, and how much of each is used.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use serde::Serialize;

use crate::context::Core;
use crate::meta::creators::Kind as Created;
use crate::ops::quotas::creations::created;
use crate::quota::{Account, Limit, Quota, Reading, Subject};
use crate::stats::page::{Kind, Page};

/// The use of one limit by one user or topic on this broker.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS), ts(rename = "QuotaUsage"))]
pub struct Usage {
    /// The user or topic.
    pub subject: Subject,
    quota: Limit,
    limit: u64,
    #[serde(flatten)]
    reading: Reading,
}

/// The quotas that have a limit.
pub fn all(core: &Core) -> BTreeMap<Subject, Quota> {
    core.meta.quotas.all()
}

/// For the users that have a quota of their own or have connected since the start, and the topics of this broker that have a quota.
pub fn usage(core: &Core) -> Vec<Usage> {
    let (quotas, now) = (&core.meta.quotas, core.connection_clock().uptime());
    for subject in all(core).keys() {
        if let Subject::User(name) = subject {
            quotas.user(name);
        }
    }
    let topics = quotas.topics().into_iter().filter(|topic| core.meta.topics.contains(topic.name()));
    let mut accounts: Vec<_> = quotas.users().into_iter().chain(topics).collect();
    accounts.sort_by(|left, right| left.subject.cmp(&right.subject));
    let of = |account: &Account, quota| {
        let (meter, subject) = (account.meter(quota), &account.subject);
        let limit = meter.limit()?;
        let mut reading = meter.read(level(core, account, quota), now);
        if quota == Limit::MaxBytes {
            reading.is_refusing = account.is_full() || account.waiting.load(Ordering::Relaxed) >= limit;
        }
        Some(Usage { subject: subject.clone(), quota, limit, reading })
    };
    accounts.iter().flat_map(|account| Limit::ALL.into_iter().filter_map(|quota| of(account, quota))).collect()
}

/// `None` for a rate.
fn level(core: &Core, account: &Account, limit: Limit) -> Option<u64> {
    let count = |kind| Some(created(core, account, kind).len() as u64);
    match limit {
        Limit::SendMessagesPerSecond | Limit::SendBytesPerSecond | Limit::ReadBytesPerSecond => None,
        Limit::MaxConnections => Some(account.connections.load(Ordering::Relaxed)),
        Limit::MaxTopics => count(Created::Topic),
        Limit::MaxGroups => count(Created::Group),
        Limit::MaxSchedules => count(Created::Schedule),
        Limit::MaxBytes => Some(account.size.load(Ordering::Relaxed)),
    }
}

type Series = (&'static str, Kind, &'static str, fn(&Usage) -> u64);

pub(super) fn write_quotas(core: &Core, page: &mut Page) {
    let series: [Series; 5] = [
        ("rocketmq_quota_limit", Kind::Gauge, "The limit of a quota", |usage| usage.limit),
        ("rocketmq_quota_used", Kind::Gauge, "The use of a quota, in the unit of its limit", |usage| {
            usage.reading.used
        }),
        ("rocketmq_quota_slowed_total", Kind::Counter, "Requests that a quota delayed", |usage| usage.reading.slowed),
        ("rocketmq_quota_refused_total", Kind::Counter, "Requests that a quota refused", |usage| usage.reading.refused),
        ("rocketmq_quota_dropped_total", Kind::Counter, "Messages that a quota dropped", |usage| usage.reading.dropped),
    ];
    let all = usage(core);
    for (name, kind, help, value) in series {
        let mut metric = page.metric(name, kind, help);
        for usage in &all {
            metric.add(&[("subject", &usage.subject.to_string()), ("quota", usage.quota.name())], value(usage) as f64);
        }
    }
    let help = "The bytes of a topic with a size quota: live in the commit log, archived, or waiting";
    let mut metric = page.metric("rocketmq_topic_bytes", Kind::Gauge, help);
    for (topic, bytes) in core.ledger.last_counts().iter().filter(|(topic, _)| core.meta.topics.contains(topic)) {
        let parts = [("live", bytes.stored.live), ("archived", bytes.stored.archived), ("waiting", bytes.waiting)];
        for (state, bytes) in parts {
            metric.add(&[("topic", topic), ("state", state)], bytes as f64);
        }
    }
}
