//! The changes of the topic table that each name server has yet to get.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use smol_str::SmolStr;

/// Topics that were added or changed; `None` if a full registration is needed.
type Names = Option<BTreeSet<SmolStr>>;

/// Collects the changes for one name server, until it is dropped.
#[derive(Debug)]
pub struct ChangeFeed(Arc<Mutex<Names>>);

impl ChangeFeed {
    pub(super) fn take(&self) -> Names {
        self.0.lock().replace(BTreeSet::new())
    }
}

/// All feeds.
#[derive(Debug, Default)]
pub(super) struct Unpublished(Mutex<Vec<Weak<Mutex<Names>>>>);

impl Unpublished {
    pub(super) fn feed(&self) -> ChangeFeed {
        let names = Arc::default();
        self.0.lock().push(Arc::downgrade(&names));
        ChangeFeed(names)
    }

    pub(super) fn add(&self, topic: &str) {
        self.update(|names| {
            if let Some(names) = names {
                names.insert(topic.into());
            }
        });
    }

    pub(super) fn add_all(&self) {
        self.update(|names| *names = None);
    }

    fn update(&self, change: impl Fn(&mut Names)) {
        self.0.lock().retain(|feed| feed.upgrade().map(|names| change(&mut names.lock())).is_some());
    }
}
