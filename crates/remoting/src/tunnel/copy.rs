//! One direction of an open tunnel.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use rocketmq_env::{Clock, sleep, sleep_until};
use tokio::net::TcpStream;

/// The most that a direction reads at once, and so the most that it holds.
const CHUNK_BYTES: usize = 128 * 1024;
/// How long the other direction may go on after a failed write. It delivers what that peer sent before it closed.
const LAST_WORDS: Duration = Duration::from_secs(1);
/// A tunnel whose task has not run for this long is closed. It is less than the default timeout of a send.
const MAX_STALL: Duration = Duration::from_millis(2_500);
const STALL_TICK: Duration = Duration::from_millis(500);

thread_local! {
    /// The tunnels of an event loop share it, so one holds memory only while its receiver is behind.
    static CHUNK: RefCell<Vec<u8>> = RefCell::new(vec![0; CHUNK_BYTES]);
}

/// Copies until `from` ends, or a socket fails. `on_progress` gets the number of bytes that wait for `to`.
pub(crate) async fn copy(
    from: &TcpStream,
    to: &TcpStream,
    clock: &Arc<dyn Clock>,
    on_progress: impl Fn(usize),
) -> io::Result<()> {
    loop {
        // `readable` never yields while there are bytes, so a peer that keeps sending would starve the event loop.
        tokio::task::coop::consume_budget().await;
        from.readable().await?;
        let (count, rest) = match CHUNK.with_borrow_mut(|chunk| pass_chunk(from, to, chunk)) {
            Ok((0, _)) => return Ok(()),
            Ok(passed) => passed,
            Err(error) if error.kind() == ErrorKind::WouldBlock => continue,
            Err(error) => return Err(error),
        };
        if !rest.is_empty() {
            on_progress(rest.len());
            if let Err(error) = write_all(to, &rest).await {
                sleep(clock, LAST_WORDS).await;
                return Err(error);
            }
        }
        on_progress(0);
        if count == CHUNK_BYTES {
            tokio::task::yield_now().await;
        }
    }
}

/// Resolves when the task runs again after its process was paused. Poll it before the copies: meanwhile the client may
/// have given up on the requests that wait in the socket, and sent later ones through another entry. Passing the old
/// ones on would store them out of order.
///
/// This is only for sends whose order the broker cannot check: those of earlier releases, and one-way sends. An entry
/// does not read what it copies, so it cannot spare the tunnels that carry none.
pub(crate) async fn stalled(clock: &Arc<dyn Clock>) {
    let mut ran_at = clock.uptime();
    loop {
        let deadline = ran_at.saturating_add(MAX_STALL);
        let mut tick = pin!(sleep_until(clock, ran_at.saturating_add(STALL_TICK)));
        // A socket may wake the task before the timer does, so every poll looks at the clock.
        poll_fn(|context| if clock.uptime() > deadline { Poll::Ready(()) } else { tick.as_mut().poll(context) }).await;
        // One reading ends this span and begins the next. With two, a pause that fell between them would belong to
        // neither span, and the tunnel would go on.
        ran_at = clock.uptime();
        if ran_at > deadline {
            return;
        }
    }
}

/// Reads and writes once. Returns the number of bytes read, and those that `to` has not taken.
fn pass_chunk(from: &TcpStream, to: &TcpStream, chunk: &mut [u8]) -> io::Result<(usize, Vec<u8>)> {
    let count = from.try_read(chunk)?;
    if count == 0 {
        return Ok((0, Vec::new()));
    }
    // A socket that has failed fails again when the caller writes the rest.
    let written = to.try_write(&chunk[..count]).unwrap_or(0);
    Ok((count, chunk[written..count].to_vec()))
}

pub(crate) async fn write_all(stream: &TcpStream, mut rest: &[u8]) -> io::Result<()> {
    while !rest.is_empty() {
        stream.writable().await?;
        match stream.try_write(rest) {
            Ok(count) => rest = &rest[count..],
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Waker};

    use rocketmq_env::{TimerId, VirtualClock};

    use super::*;

    /// The clock of a process that is paused just before one of its readings.
    #[derive(Debug)]
    struct PausingClock {
        time: VirtualClock,
        readings: AtomicUsize,
        pause_before: usize,
    }

    impl Clock for PausingClock {
        fn uptime(&self) -> Duration {
            if self.readings.fetch_add(1, Ordering::Relaxed) == self.pause_before {
                self.time.advance(MAX_STALL + STALL_TICK);
            }
            self.time.uptime()
        }

        fn now_ms(&self) -> i64 {
            self.time.now_ms()
        }

        fn utc_offset_ms(&self, at_ms: i64) -> i64 {
            self.time.utc_offset_ms(at_ms)
        }

        fn wake_at(&self, at: Duration, waker: Waker) -> TimerId {
            self.time.wake_at(at, waker)
        }

        fn cancel(&self, timer: TimerId) {
            self.time.cancel(timer);
        }
    }

    #[test]
    fn a_pause_is_noticed_between_any_two_readings_of_the_clock() {
        for pause_before in 1..50 {
            let pausing = Arc::new(PausingClock { time: VirtualClock::new(0), readings: 0.into(), pause_before });
            let clock: Arc<dyn Clock> = pausing.clone();
            let mut stalled = pin!(stalled(&clock));
            let mut was_paused = false;
            while !was_paused {
                let is_noticed = stalled.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
                was_paused = pausing.readings.load(Ordering::Relaxed) > pause_before;
                assert_eq!(is_noticed, was_paused, "with a pause before reading {pause_before}");
                pausing.time.advance(STALL_TICK);
            }
        }
    }
}
