//! The files that Apache's broker has for each lite topic.

use rocketmq_codec::message::{lite, properties};

use super::MessageStore;
use crate::unit::Unit;
use crate::{LitePlace, StoreError};

const STEP_BYTES: u64 = 16 << 20;

impl MessageStore {
    /// Replaces the light queues of all lite topics by those of the records that are `kept`, which gets their place and log position.
    /// `progress` receives the processed and total bytes. The queues are durable once the store is closed.
    pub fn rewrite_lite_queues(
        &self,
        is_kept: impl Fn(LitePlace<'_>, i64) -> bool,
        progress: impl Fn(u64, u64),
    ) -> Result<(), StoreError> {
        let _no_deletion = self.deleting.lock();
        self.queues.health.ensure_running()?;
        for queue in self.queues.all().into_iter().filter(|queue| queue.topic().starts_with(lite::QUEUE_PREFIX)) {
            self.queues.destroy(queue.topic(), std::slice::from_ref(&queue))?;
        }
        let (start, end) = (self.min_physical_offset(), self.max_physical_offset());
        let (mut at, mut units) = (start, Vec::new());
        while at < end {
            at = self.walk_log(at, STEP_BYTES, |record| {
                let physical_offset = record.physical_offset();
                if let Some(place) = LitePlace::of(record).filter(|place| is_kept(*place, physical_offset)) {
                    let tags_code = properties::tags_code(&String::from_utf8_lossy(record.properties));
                    let unit = Unit { physical_offset, size: record.record.len() as i32, tags_code };
                    units.push((lite::queue_name(place.parent, place.name), place.offset, unit));
                }
                true
            })?;
            for (name, offset, unit) in units.drain(..) {
                let queue = self.queues.get(&name, 0)?;
                let mut appends = queue.appends();
                appends.append(offset, unit, 0, true);
                if self.queues.tail_grew(&queue, &appends.end()) {
                    self.queues.write_long_tail(&queue)?;
                }
            }
            progress((at - start) as u64, (end - start) as u64);
        }
        Ok(())
    }
}
