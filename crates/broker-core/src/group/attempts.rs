//! Whether a message has attempts left. `ts/consumer/member/attempts.ts` has the client's side of the same table.

use crate::names;

/// How many retries the reading group has used on a message that is stored in `topic`. The count of a dead letter belongs to the
/// group that failed.
pub(crate) fn retries_used(topic: &str, reconsume_times: i32) -> i32 {
    if topic.starts_with(names::DLQ_GROUP_TOPIC_PREFIX) { 0 } else { reconsume_times }
}

/// Whether a message may be delivered as retry number `retry`, which is 0 for its first delivery.
pub(crate) fn allows(retry: i32, max_retries: i32) -> bool {
    retry <= max_retries.max(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_broker_agrees_with_the_table_of_attempts() {
        let table = include_str!("../../../../__test__/fixtures/attempts.json");
        let rows: Vec<serde_json::Value> = serde_json::from_str(table).unwrap();
        assert!(!rows.is_empty());
        for row in rows {
            let number = |key: &str| row[key].as_i64().unwrap() as i32;
            let (used, limit) = (retries_used(row["topic"].as_str().unwrap(), number("count")), number("maxRetries"));
            assert_eq!(row["isDelivered"], allows(used, limit), "{row}");
            assert_eq!(row["isRetried"], allows(used + 1, limit), "{row}");
        }
    }
}
