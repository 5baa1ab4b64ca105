//! The complete frames of one read.

use std::pin::Pin;
use std::time::Instant;

use rocketmq_codec::{Command, FrameError, frame_length};
use rocketmq_env::Sleep;

type Deferral = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The complete frames from one read, and the buffer for their responses.
pub struct Burst<'a> {
    bytes: &'a [u8],
    consumed: usize,
    /// Where the frame of the last command starts.
    last: usize,
    max_frame_bytes: usize,
    max_reply_bytes: usize,
    /// When the connection has used up its turn on the event loop.
    turn_ends: Instant,
    is_paused: bool,
    deferral: Option<Deferral>,
    error: Option<FrameError>,
    /// What has arrived after `bytes`, and is not inflated yet.
    pub(crate) compressed_bytes: usize,
    /// Reply frames; written to the socket in one go after the burst.
    pub reply: &'a mut Vec<u8>,
}

impl<'a> Burst<'a> {
    pub(crate) fn new(
        bytes: &'a [u8],
        max_frame_bytes: usize,
        max_reply_bytes: usize,
        turn_ends: Instant,
        reply: &'a mut Vec<u8>,
    ) -> Self {
        let (consumed, last, is_paused, deferral, error, compressed_bytes) = Default::default();
        Self {
            bytes,
            consumed,
            last,
            max_frame_bytes,
            max_reply_bytes,
            turn_ends,
            is_paused,
            deferral,
            error,
            compressed_bytes,
            reply,
        }
    }

    /// The next complete frame, or `None` when the rest has not arrived yet or is malformed (the connection then ends
    /// after the replies so far). A burst also pauses when its replies are large, so that many small requests cannot
    /// fill the memory.
    pub fn next_command(&mut self) -> Option<Command<'a>> {
        self.is_paused |= self.reply.len() > self.max_reply_bytes;
        if self.is_paused || self.error.is_some() {
            return None;
        }
        let rest = self.bytes.get(self.consumed..)?;
        match frame_length(rest, self.max_frame_bytes) {
            Ok(Some(total)) => {
                let frame = rest.get(..total)?;
                match Command::decode(frame) {
                    Ok(command) => {
                        self.last = self.consumed;
                        self.consumed += total;
                        Some(command)
                    }
                    Err(error) => self.fail(error),
                }
            }
            Ok(None) => None,
            Err(error) => self.fail(error),
        }
    }

    /// Ends this burst. The remaining frames come in another one, after the other connections had their turn.
    pub fn pause(&mut self) {
        self.is_paused = true;
    }

    /// As [`pause`](Self::pause), if the connection has used up its turn. This reads the clock, so it is for after a
    /// request that may cost more than its bytes suggest. The end of every burst has the same check.
    pub fn pause_if_turn_is_over(&mut self) {
        self.is_paused |= Instant::now() >= self.turn_ends;
    }

    /// As [`pause`](Self::pause), and the last command comes again.
    pub fn repeat(&mut self) {
        (self.consumed, self.is_paused) = (self.last, true);
    }

    /// Makes the last command the next one.
    pub(crate) fn put_back(&mut self) {
        self.consumed = self.last;
    }

    /// The bytes of the last command.
    pub fn last_frame(&self) -> &'a [u8] {
        self.bytes.get(self.last..self.consumed).unwrap_or_default()
    }

    /// Ends this burst before the last command, which comes again after `wait`. Nothing is read from the peer meanwhile.
    pub fn defer(&mut self, wait: Sleep) {
        self.repeat();
        self.wait_for(wait);
    }

    /// Ends this burst. Nothing more is read or served until `work` is done, and then an earlier wait.
    pub fn wait_for(&mut self, work: impl Future<Output = ()> + Send + 'static) {
        let earlier = self.deferral.take();
        self.is_paused = true;
        self.deferral = Some(Box::pin(async move {
            work.await;
            if let Some(earlier) = earlier {
                earlier.await;
            }
        }));
    }

    /// The bytes after the last command, which may end within a frame.
    pub(crate) fn unserved_bytes(&self) -> usize {
        self.bytes.len() - self.consumed + self.compressed_bytes
    }

    /// Whether a pause left bytes unserved.
    pub(crate) fn has_backlog(&self) -> bool {
        self.is_paused && self.consumed < self.bytes.len()
    }

    fn fail(&mut self, error: FrameError) -> Option<Command<'a>> {
        self.error = Some(error);
        None
    }

    pub(crate) fn finish(self) -> (usize, Option<Deferral>, Option<FrameError>) {
        (self.consumed, self.deferral, self.error)
    }
}
