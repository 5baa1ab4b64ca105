//! The channel binding of a connection (RFC 9266), and whether the peer has the same one.
//!
//! A server names its binding in a response. If that is the client's own, nothing between them ends TLS, and the client
//! may prove its user for this session instead of signing each request.

use std::sync::atomic::Ordering;

use rocketmq_codec::{Command, FrameWriter};

use super::Connection;

const FIELD: &str = "channelBinding";

/// A value that both ends of one TLS session derive, and that no other session has. It is no secret.
#[derive(Debug, Clone, Copy)]
pub struct ChannelBinding([u8; 32]);

impl ChannelBinding {
    /// The exported keying material.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Names it in a response, which tells the client that this server accepts session proofs.
    pub fn offer(&self, response: &mut FrameWriter<'_>) {
        response.ext_str(FIELD, &self.to_hex());
    }

    fn to_hex(self) -> String {
        let digits = self.0.into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
        digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()
    }
}

impl Connection {
    /// `None` without TLS 1.3. Call it only after a frame has arrived, because it is derived once, from the handshake.
    pub fn channel_binding(&self) -> Option<&ChannelBinding> {
        let derive = || self.outbound.lock().tls.as_ref()?.channel_binding().map(ChannelBinding);
        self.binding.get_or_init(derive).as_ref()
    }

    /// Records it if the server [offers](ChannelBinding::offer) this end's binding in `response`.
    pub(crate) fn note_offered_binding(&self, response: &Command<'_>) {
        if self.is_encrypted()
            && self.shared_binding().is_none()
            && let Some(offered) = response.ext.get(FIELD)
            && self.channel_binding().is_some_and(|own| own.to_hex() == offered)
        {
            self.is_binding_shared.store(true, Ordering::Release);
        }
    }

    /// The binding, once the server has offered the same.
    pub(crate) fn shared_binding(&self) -> Option<&ChannelBinding> {
        if !self.is_binding_shared.load(Ordering::Acquire) {
            return None;
        }
        self.channel_binding()
    }
}
