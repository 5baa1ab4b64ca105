//! The values of one histogram.

use parking_lot::Mutex;

/// The count of each bucket, the last for values above all bounds, and the sum of the values.
#[derive(Debug, Clone)]
pub(super) struct Spread {
    pub(super) counts: Vec<u64>,
    pub(super) sum: f64,
}

impl Spread {
    pub(super) fn new(bounds: &[f64]) -> Self {
        Self { counts: vec![0; bounds.len() + 1], sum: 0.0 }
    }

    pub(super) fn add(&mut self, bounds: &[f64], value: f64) {
        let class = bounds.iter().take_while(|bound| value > **bound).count();
        self.counts[class] += 1;
        self.sum += value;
    }
}

/// One that is allocated with its first value, because most topics never get any.
#[derive(Debug, Default)]
pub(super) struct LazySpread(Mutex<Option<Box<Spread>>>);

impl LazySpread {
    pub(super) fn add(&self, bounds: &[f64], value: f64) {
        self.0.lock().get_or_insert_with(|| Box::new(Spread::new(bounds))).add(bounds, value);
    }

    pub(super) fn get(&self) -> Option<Spread> {
        self.0.lock().as_deref().cloned()
    }
}
