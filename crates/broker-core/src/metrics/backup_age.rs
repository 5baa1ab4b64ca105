//! The one rule for when a backup is overdue. `doctor` and the alert only report its result.

use crate::context::Core;

const HOUR_MS: i64 = 3_600_000;
/// A week, and a day for the backup itself.
const DEFAULT_MAX_AGE_HOURS: u32 = 8 * 24;

/// For how many milliseconds a backup has been overdue, or 0.
pub(super) fn backup_overdue_ms(core: &Core) -> i64 {
    let last_ms = core.meta.last_backup.lock().time_ms;
    let max_age_hours = match (core.meta.config().backup_max_age_hours, last_ms) {
        (Some(0), _) | (None, None) => return 0,
        (Some(hours), _) => hours,
        (None, Some(_)) => DEFAULT_MAX_AGE_HOURS,
    };
    let unprotected_since_ms = match last_ms {
        // Until a restored broker starts, it has nothing that its backup lacks.
        Some(last_ms) => last_ms.max(core.store.restored_ms().unwrap_or(0)),
        None => in_use_since_ms(core),
    };
    let due_ms = unprotected_since_ms.saturating_add(i64::from(max_age_hours) * HOUR_MS);
    core.clock.now_ms().saturating_sub(due_ms).max(0)
}

/// The oldest message counts, so that a restart does not put the first backup off. A log that cannot be read is
/// reported by the store.
fn in_use_since_ms(core: &Core) -> i64 {
    match core.store.earliest_store_time() {
        Ok(Some(earliest_ms)) => earliest_ms.min(core.started_ms),
        Ok(None) | Err(_) => core.started_ms,
    }
}
