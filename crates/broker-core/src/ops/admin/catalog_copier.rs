//! The service with which a master follows the [catalog](super::catalog).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::catalog::Catalog;
use crate::context::Core;
use crate::meta::Meta;
use crate::meta::versions::Item;
use crate::services::runner::Attempt;

/// Neighbors wake the service. This covers a change that was not visible yet then, and items that have to wait.
const INTERVAL: Duration = Duration::from_millis(100);
/// A comparison of large tables is followed by a pause this many times as long, up to the limit.
const PAUSE_FACTOR: u32 = 10;
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// Tables that do not change are compared this often all the same, because that forgets old deletions.
const SETTLED_FOR: Duration = Duration::from_secs(3_600);

#[derive(Default)]
struct Copier {
    /// The generations of all tables when they last needed no more work.
    settled: Vec<[u64; 3]>,
    settled_until: Duration,
    not_before: Duration,
}

pub(crate) fn service(core: &Arc<Core>) -> impl FnMut(bool) -> Attempt<Duration> + Send + use<> {
    let (core, mut copier) = (Arc::downgrade(core), Copier::default());
    move |last| core.upgrade().filter(|_| !last).map_or(Ok(Duration::MAX), |core| copier.round(&core))
}

impl Copier {
    fn round(&mut self, core: &Arc<Core>) -> Attempt<Duration> {
        // Before the catalog reads the time by which it judges, so that a pause in this round cannot postpone the next.
        let began = core.clock.uptime();
        let catalog = Catalog::of(core);
        let metas = || catalog.sources.iter().chain([core]).map(|core| &*core.meta);
        let generations: Vec<_> = metas().map(generations).collect();
        if generations == self.settled && began < self.settled_until {
            return Ok(INTERVAL);
        }
        if began < self.not_before {
            return Ok(self.not_before - began);
        }
        let (mut is_settled, mut failure) = (true, None);
        for item in metas().flat_map(items).collect::<BTreeSet<_>>() {
            let _lock = core.catalog_lock.lock();
            match catalog.copy(&item) {
                Ok(is_done) => is_settled &= is_done,
                Err(refusal) => failure = Some(format!("cannot copy {item:?} from another broker: {}", refusal.remark)),
            }
        }
        let ended = core.clock.uptime();
        self.not_before = ended + MAX_PAUSE.min((ended - began) * PAUSE_FACTOR);
        if let Some(failure) = failure {
            return Err(failure.into());
        }
        if is_settled {
            self.settled = generations;
            self.settled_until = began + SETTLED_FOR;
        }
        Ok(INTERVAL)
    }
}

/// A change of a mode changes its version.
fn generations(meta: &Meta) -> [u64; 3] {
    let groups = meta.groups.data_version().counter.cast_unsigned();
    [meta.topics.generation(), groups, meta.versions.generation()]
}

fn items(meta: &Meta) -> impl Iterator<Item = Item> + use<> {
    let topics = meta.topics.all().into_iter().map(|topic| Item::Topic(topic.name().to_owned()));
    topics
        .chain(meta.groups.names().into_iter().map(Item::Group))
        .chain(meta.request_modes.pairs().into_iter().map(|(group, topic)| Item::Mode(group, topic)))
        .chain(meta.groups.forbidden_pairs().into_iter().map(|(group, topic)| Item::Ban(group, topic)))
        .chain(meta.versions.all().into_iter().map(|(item, _)| item))
}
