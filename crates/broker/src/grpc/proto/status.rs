//! The message `Status`. It is encoded by hand, because prost derives no field that stays off the wire.

use prost::DecodeError;
use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, int32, skip_field, string};
use rocketmq_codec::Cause;

use super::Code;

const CODE: u32 = 1;
const MESSAGE: u32 = 2;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Status {
    pub(crate) code: i32,
    pub(crate) message: String,
    /// That of the refusal which it stands for. Apache's protocol has no field for it.
    pub(crate) cause: Option<Cause>,
}

impl Status {
    pub(crate) fn code(&self) -> Code {
        Code::try_from(self.code).unwrap_or_default()
    }
}

impl prost::Message for Status {
    fn encode_raw(&self, out: &mut impl BufMut) {
        int32::encode(CODE, &self.code, out);
        string::encode(MESSAGE, &self.message, out);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        input: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        match tag {
            CODE => int32::merge(wire_type, &mut self.code, input, context),
            MESSAGE => string::merge(wire_type, &mut self.message, input, context),
            _ => skip_field(wire_type, tag, input, context),
        }
    }

    fn encoded_len(&self) -> usize {
        int32::encoded_len(CODE, &self.code) + string::encoded_len(MESSAGE, &self.message)
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
