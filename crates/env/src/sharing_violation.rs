//! Windows refuses to rename or delete a file while another process has it open, as virus scanners and indexers briefly
//! do with every new file.

use std::io;
use std::thread;
use std::time::Duration;

/// `ERROR_ACCESS_DENIED`, `ERROR_SHARING_VIOLATION` and `ERROR_LOCK_VIOLATION`.
const REFUSALS: [i32; 3] = [5, 32, 33];

/// The pauses double from 1 ms on, so they add up to two seconds.
const RETRIES: u32 = 11;

/// Runs a rename or a deletion, on Windows again while it is refused.
pub(crate) fn retrying(mut call: impl FnMut() -> io::Result<()>) -> io::Result<()> {
    if cfg!(windows) { retry(call, thread::sleep) } else { call() }
}

fn retry(mut call: impl FnMut() -> io::Result<()>, mut pause: impl FnMut(Duration)) -> io::Result<()> {
    for retry in 0..RETRIES {
        match call() {
            Err(error) if error.raw_os_error().is_some_and(|code| REFUSALS.contains(&code)) => {
                pause(Duration::from_millis(1 << retry));
            }
            outcome => return outcome,
        }
    }
    call()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error and the milliseconds waited, for a call that fails with these codes and then succeeds.
    fn run(codes: impl IntoIterator<Item = i32>) -> (Option<i32>, u128) {
        let (mut codes, mut waited) = (codes.into_iter(), Duration::ZERO);
        let call = || codes.next().map_or(Ok(()), |code| Err(io::Error::from_raw_os_error(code)));
        let outcome = retry(call, |pause| waited += pause);
        (outcome.err().and_then(|error| error.raw_os_error()), waited.as_millis())
    }

    #[test]
    fn a_call_succeeds_once_the_other_process_has_closed_the_file() {
        assert_eq!(run([32, 5, 33]), (None, 7));
    }

    #[test]
    fn a_lasting_refusal_is_returned_after_two_seconds() {
        assert_eq!(run(std::iter::repeat(32)), (Some(32), 2_047));
    }

    #[test]
    fn other_errors_are_returned_at_once() {
        assert_eq!(run([2]), (Some(2), 0));
    }
}
