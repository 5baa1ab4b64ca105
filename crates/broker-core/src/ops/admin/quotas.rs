//! Setting quotas. They are part of the [cluster's state](super::cluster), so only its keeper does.

use std::sync::Arc;

use rocketmq_codec::Refusal;

use super::cluster::{edit, when_saved};
use super::refusal::invalid;
use crate::context::Core;
use crate::meta::cluster::ClusterRecord;
use crate::ops::offload::follow_up;
use crate::ops::quotas::sizes::measure;
use crate::persist::Written;
use crate::quota::{Quota, QuotaChange, Subject, WhenFull};
use crate::{limits, names};

/// Whether the topic would drop its oldest messages after this change.
pub fn would_drop(core: &Core, subject: &Subject, change: &QuotaChange) -> bool {
    let changed = core.meta.quotas.get(subject).unwrap_or_default().changed(subject, change);
    changed.is_ok_and(|quota| quota.when_full == WhenFull::DropOldest)
}

/// Changes a quota if `allow` accepts the result, and returns that. Calls `then` when it is on disk and confirmed.
pub fn set(
    core: &Arc<Core>,
    (subject, change): (&Subject, &QuotaChange),
    allow: impl FnOnce(&Quota) -> Result<(), Refusal>,
    then: Written,
) -> Result<Quota, Refusal> {
    let config = core.config();
    let refuse =
        |cause: &str| invalid(format!("broker {} cannot set the quota of {subject}: {cause}", config.broker_name));
    let quota = edit(core, |record| {
        let before = core.meta.quotas.get(subject);
        let quota = before.clone().unwrap_or_default().changed(subject, change).map_err(|cause| refuse(&cause))?;
        let is_empty = quota.limits.is_empty();
        if let Subject::Topic(name) = subject
            && !is_empty
            && (names::group_of(name).is_some() || core.meta.topics.is_system_topic(name))
        {
            return Err(refuse("retry, dead letter and system topics cannot have one; give it a retention instead"));
        }
        allow(&quota)?;
        if !is_empty && before.is_none() {
            limits::check(core.meta.quotas.count() + 1, limits::MAX_QUOTAS, "quotas")?;
        }
        change_in_sets(record, subject, change, &quota).map_err(|cause| refuse(&cause))?;
        core.meta.quotas.put(subject, Some(quota.clone()));
        Ok(quota)
    })?;
    when_saved(core, core.writer.confirming(then));
    Ok(quota)
}

/// A set that has its own version of the quota gets the change too, and keeps that version only while it still differs.
fn change_in_sets(
    record: &mut ClusterRecord,
    subject: &Subject,
    change: &QuotaChange,
    of_cluster: &Quota,
) -> Result<(), String> {
    for (name, set) in &mut record.sets {
        let Some(own) = set.quotas.remove(subject) else { continue };
        let own = own.changed(subject, change).map_err(|cause| format!("in the set {name}, {cause}"))?;
        if own != *of_cluster {
            set.quotas.insert(subject.clone(), own);
        }
        record.changes += 1;
    }
    Ok(())
}

/// Calls `then` when this broker's quota of `subject` is on disk, and the size of its topic is known.
pub fn when_in_force(core: &Arc<Core>, subject: &Subject, then: Written) {
    let Subject::Topic(name) = subject.clone() else { return when_saved(core, then) };
    let measured = Arc::clone(core);
    let then: Written = Box::new(move |outcome| match outcome {
        Ok(()) => when_saved(&measured, then),
        failed => then(failed),
    });
    follow_up(core, move |core| measure(core, &name), then);
}
