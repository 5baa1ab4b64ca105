//! Choices that follow from the seed.

use std::ops::Range;
use std::time::Duration;

use super::with;

pub(crate) fn number(range: Range<u64>) -> u64 {
    with(|kernel| kernel.scheduler.random.u64(range))
}

pub(crate) fn one_in(times: u64) -> bool {
    number(0..times) == 0
}

pub(crate) fn millis(range: Range<u64>) -> Duration {
    Duration::from_micros(number(range.start * 1_000..range.end * 1_000))
}

pub(crate) fn index(count: usize) -> usize {
    number(0..count as u64) as usize
}

pub(crate) fn pick<T: Clone>(items: &[T]) -> T {
    items[index(items.len())].clone()
}
