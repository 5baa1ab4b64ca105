//! Keeps deletions apart from the services that copy messages into retry topics.
//!
//! Such a service reads messages and waits for the disk before it stores their copies. Meanwhile a deletion could
//! remove the retry topic because it is still empty, and the copies would be lost with it. Or it could remove the
//! original topic, and the copies would outlive that. A deletion must not wait for those reads. So the service holds
//! this lock only while it claims a retry topic and while it stores. Before it stores, it checks under the lock that
//! its topics are [current](crate::meta::topics::TopicConfigManager::is_current).

use parking_lot::{Mutex, MutexGuard};

/// A deletion holds it from its first look at the retry topics until they have left the table.
pub(crate) type DeletionFence = Mutex<()>;

/// While it exists, no other deletion runs, no retry topic is claimed, and no copy is stored.
pub(crate) type Fenced<'a> = MutexGuard<'a, ()>;
