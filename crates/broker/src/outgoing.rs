//! How a broker connects to another one for a client.

use rocketmq_auth::Credentials;
use rocketmq_codec::Signer;
use rocketmq_remoting::TlsClient;

pub(crate) struct Outgoing {
    pub(crate) tls: Option<TlsClient>,
    /// The node's own credentials, with which it vouches for a client's address.
    pub(crate) signer: Option<Signer>,
    pub(crate) wants_compression: bool,
}

impl Outgoing {
    pub(crate) fn new(tls: Option<TlsClient>, credentials: Option<&Credentials>, wants_compression: bool) -> Self {
        let signer = credentials.map(|node| Signer::new(&node.access_key, node.secret_key.expose(), None));
        Self { tls, signer, wants_compression }
    }
}
