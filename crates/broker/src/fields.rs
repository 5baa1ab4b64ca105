//! A request header that has no type of its own.

use rocketmq_codec::{EncodeHeader, FrameWriter};

/// Header fields by name.
pub(crate) struct Fields<'a>(pub(crate) &'a [(&'a str, &'a str)]);

impl EncodeHeader for Fields<'_> {
    fn encode(&self, writer: &mut FrameWriter<'_>) {
        self.0.iter().for_each(|(key, value)| writer.ext_str(key, value));
    }
}
