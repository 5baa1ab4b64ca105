//! The number of an attempt to send, by which the broker keeps a producer's order.

const FOLLOWS: u32 = 1 << 30;
const NUMBER_MASK: u32 = FOLLOWS - 1;

/// A negative `series` of a send: bit 30 is `follows`, and the bits below it are a number that wraps.
#[derive(Debug, Clone, Copy)]
pub struct Sequence(u32);

impl Sequence {
    /// `None` unless the field is negative.
    #[inline]
    pub fn of_series(series: i32) -> Option<Self> {
        (series < 0).then_some(Self(series.cast_unsigned()))
    }

    /// Whether it may be stored only if the attempt before it is.
    #[inline]
    pub fn follows(self) -> bool {
        self.0 & FOLLOWS != 0
    }

    /// Whether it may be stored when `last` is the latest that was. The half of all numbers after that one are later.
    #[inline]
    pub fn may_come_after(self, last: Self) -> bool {
        let distance = self.0.wrapping_sub(last.0) & NUMBER_MASK;
        if self.follows() { distance == 1 } else { (1..=NUMBER_MASK / 2).contains(&distance) }
    }
}
