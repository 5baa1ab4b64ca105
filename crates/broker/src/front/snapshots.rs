//! What a slave copies besides the log: the parts of EXCHANGE_BROKER_HA_INFO (906) that Apache's broker does not have.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rocketmq_auth::{AccessControl, Selection, User};
use rocketmq_broker_core::context::Core;
use rocketmq_broker_core::role::snapshot::build;
use rocketmq_codec::{Command, Refusal, response_code};
use rocketmq_remoting::Connection;
use rocketmq_remoting::reply::{Handled, Responder, field, json_body};

use super::serial_queue::SerialQueue;

const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// Snapshots of more than one page that are kept at a time.
const MAX_KEPT: usize = 16;

/// Snapshots that are being read, by connection. They are built off the event loops, because tables can be large.
pub(super) struct Snapshots {
    builder: SerialQueue,
    /// For the polls of all slaves, which must not wait for what a new one copies.
    progress: SerialQueue,
    kept: Arc<Mutex<HashMap<u64, Kept>>>,
}

struct Kept {
    /// The `snapshot` field of its requests, so that no slave mixes the pages of two.
    name: String,
    bytes: Vec<u8>,
}

impl Snapshots {
    pub(super) fn new() -> Self {
        Self { builder: SerialQueue::new(), progress: SerialQueue::new(), kept: Arc::default() }
    }

    pub(super) fn disconnected(&self, connection: &Connection) {
        self.kept.lock().remove(&connection.id());
    }

    /// Responds with a [page](Self::page_of) of `part`.
    pub(super) fn page(
        &self,
        core: &Arc<Core>,
        connection: &Arc<Connection>,
        request: &Command<'_>,
        part: &str,
    ) -> Handled {
        let (is_poll, part, slave, body) =
            (part == "progress", part.to_owned(), connection.id(), request.body.to_vec());
        self.page_of(core, connection, request, is_poll, move |core| build(core, &part, slave, &body))
    }

    /// Responds with the page that starts at byte `from` of what `build` makes, and with the `length` of all pages.
    pub(super) fn page_of(
        &self,
        core: &Arc<Core>,
        connection: &Arc<Connection>,
        request: &Command<'_>,
        is_poll: bool,
        build: impl FnOnce(&Core) -> std::io::Result<Vec<u8>> + Send + 'static,
    ) -> Handled {
        let queue = if is_poll { &self.progress } else { &self.builder };
        let name = field(request, "snapshot")?.to_owned();
        let from: usize = field(request, "from")?.parse().map_err(Refusal::system_error)?;
        let (responder, connection) = (Responder::of(connection, request), Arc::clone(connection));
        let (core, kept) = (Arc::clone(core), Arc::clone(&self.kept));
        let page = move |responder: &Responder| {
            let earlier = kept.lock().remove(&connection.id()).filter(|earlier| earlier.name == name);
            let bytes = match earlier {
                _ if from == 0 => build(&core).map_err(Refusal::system_error)?,
                Some(earlier) => earlier.bytes,
                None => return Err(Refusal::system_error("the snapshot is gone; start again at its first page")),
            };
            let page = bytes.get(from..bytes.len().min(from.saturating_add(PAGE_BYTES))).unwrap_or_default();
            let response = responder.frame(response_code::SUCCESS, None, |frame| {
                frame.ext_i64("length", bytes.len() as i64);
                frame.begin_body().extend_from_slice(page);
            });
            let mut kept = kept.lock();
            if from.saturating_add(PAGE_BYTES) < bytes.len() && connection.is_open() {
                if kept.len() >= MAX_KEPT {
                    return Err(Refusal::new(
                        response_code::SYSTEM_BUSY,
                        format!("{MAX_KEPT} slaves are copying the tables"),
                    ));
                }
                kept.insert(connection.id(), Kept { name, bytes });
            }
            Ok(response)
        };
        queue.push(move || match page(&responder) {
            Ok(response) => responder.send(&response),
            Err(refusal) => responder.refuse(&refusal),
        })
    }

    /// Responds with what `serve` reads for the body of the request.
    pub(super) fn read_store<T: serde::de::DeserializeOwned + Send + 'static>(
        &self,
        core: &Arc<Core>,
        connection: &Arc<Connection>,
        request: &Command<'_>,
        serve: fn(&T, &Core) -> Result<Vec<u8>, Refusal>,
    ) -> Handled {
        let wanted: T = serde_json::from_slice(request.body).map_err(Refusal::system_error)?;
        let (responder, core) = (Responder::of(connection, request), Arc::clone(core));
        self.builder.push(move || match serve(&wanted, &core) {
            Ok(body) => {
                responder.send(&responder.frame(response_code::SUCCESS, None, |frame| frame.begin_body().extend(body)))
            }
            Err(refusal) => responder.refuse(&refusal),
        })
    }

    /// Responds with the users that the body names, or with the page `after` a name and the `next` such name. They are encrypted.
    pub(super) fn users(
        &self,
        access: &Arc<AccessControl>,
        connection: &Arc<Connection>,
        request: &Command<'_>,
        requester: &Arc<User>,
    ) -> Handled {
        let (requester, access) = (Arc::clone(requester), Arc::clone(access));
        let selection = match request.ext.get("after") {
            Some(name) => Selection::After(name.to_owned()),
            None if request.body.is_empty() => Selection::After(String::new()),
            None => Selection::Names(json_body(request)?),
        };
        let responder = Responder::of(connection, request);
        // It waits for a change that is being written.
        self.builder.push(move || match access.export_users(&selection, &requester) {
            Ok(users) => responder.send(&responder.frame(response_code::SUCCESS, None, |frame| {
                users.next.iter().for_each(|next| frame.ext_str("next", next));
                frame.begin_body().extend_from_slice(&users.sealed);
            })),
            Err(error) => responder.refuse(&Refusal::system_error(error)),
        })
    }
}
