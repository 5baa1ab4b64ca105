//! The check before a move from Apache's broker.

use std::sync::Arc;

use napi::bindgen_prelude::Buffer;
use napi_derive::napi;
use rocketmq_broker::MigrationReport;
use rocketmq_env::OsFs;

/// What would become of a broker with these settings, as JSON. Without the `topics` of a running one, it reads the files.
#[napi(catch_unwind)]
pub fn check_migration(settings: String, topics: Option<Buffer>) -> Buffer {
    let report = match topics {
        Some(topics) => MigrationReport::of_running(&settings, &topics),
        None => MigrationReport::of_files(&settings, &(Arc::new(OsFs) as _)),
    };
    rocketmq_codec::json::to_vec_strict(&report).into()
}
