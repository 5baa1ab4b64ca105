//! How the light queue of a lite topic is named (`LiteUtil.java`).

/// Parent and name follow, separated by `$`.
pub const QUEUE_PREFIX: &str = "%LMQ%$";

/// The light queue of a lite topic.
pub fn queue_name(parent: &str, name: &str) -> String {
    [QUEUE_PREFIX, parent, "$", name].concat()
}

/// Parent and name of a light queue; `None` unless it is that of a lite topic.
pub fn split_queue_name(queue: &str) -> Option<(&str, &str)> {
    queue.strip_prefix(QUEUE_PREFIX)?.split_once('$').filter(|(parent, name)| !parent.is_empty() && !name.is_empty())
}
