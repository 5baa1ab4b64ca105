//! What a slave copies besides the log: the parts of EXCHANGE_BROKER_HA_INFO (906) that Apache's broker does not have.
//! All of it blocks.

use std::collections::HashMap;

use parking_lot::Mutex;
use rocketmq_broker_core::context::Core;
use rocketmq_codec::{Command, Refusal, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, field, json_body, succeed, succeed_with_body};

const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// Snapshots of more than one page that are kept at a time.
const MAX_KEPT: usize = 16;

/// Snapshots that are being read, by connection.
#[derive(Default)]
pub(super) struct Snapshots(Mutex<HashMap<u64, Kept>>);

struct Kept {
    /// The `snapshot` field of its requests, so that no slave mixes the pages of two.
    name: String,
    bytes: Vec<u8>,
}

impl Snapshots {
    pub(super) fn disconnected(&self, connection: &Connection) {
        self.0.lock().remove(&connection.id());
    }

    /// Responds with the page that starts at byte `from` of what `build` makes, and with the `length` of all pages.
    pub(super) fn page(
        &self,
        connection: &Connection,
        request: &Command<'_>,
        out: &mut Vec<u8>,
        build: impl FnOnce() -> std::io::Result<Vec<u8>>,
    ) -> Handled {
        let name = field(request, "snapshot")?.to_owned();
        let from: usize = field(request, "from")?.parse().map_err(Refusal::system_error)?;
        let earlier = self.0.lock().remove(&connection.id()).filter(|earlier| earlier.name == name);
        let bytes = match earlier {
            _ if from == 0 => build().map_err(Refusal::system_error)?,
            Some(earlier) => earlier.bytes,
            None => return Err(Refusal::system_error("the snapshot is gone; start again at its first page")),
        };
        let page = bytes.get(from..bytes.len().min(from.saturating_add(PAGE_BYTES))).unwrap_or_default();
        succeed(request, out, |frame| {
            frame.ext_i64("length", bytes.len() as i64);
            frame.begin_body().extend_from_slice(page);
        })?;
        let mut kept = self.0.lock();
        if from.saturating_add(PAGE_BYTES) < bytes.len() && connection.is_open() {
            if kept.len() >= MAX_KEPT {
                let remark = format!("{MAX_KEPT} slaves are copying the tables");
                return Err(Refusal::new(response_code::SYSTEM_BUSY, remark));
            }
            kept.insert(connection.id(), Kept { name, bytes });
        }
        Ok(())
    }
}

/// Responds with what `serve` reads for the body of the request.
pub(super) fn read_store<T: serde::de::DeserializeOwned>(
    core: &Core,
    request: &Command<'_>,
    out: &mut Vec<u8>,
    serve: fn(&T, &Core) -> Result<Vec<u8>, Refusal>,
) -> Handled {
    let wanted: T = json_body(request)?;
    succeed_with_body(request, out, &serve(&wanted, core)?)
}
