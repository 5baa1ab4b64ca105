//! Requests for messages that have left the page cache.

use std::sync::Arc;

use crate::pop::client::pop_fields;
use crate::support::{TestBroker, pull_fields, send_fields};
use rocketmq_codec::message::message_id::decode_offset_id;
use rocketmq_codec::request_code::*;
use rocketmq_codec::response_code::SUCCESS;
use rocketmq_env::{FaultFs, SystemClock};
use rocketmq_store::FlushDiskType;

#[test]
fn no_event_loop_reads_an_evicted_message() {
    let faults = FaultFs::new();
    let directory = Arc::new(tempfile::TempDir::new().unwrap());
    let server = TestBroker::start_in(directory, faults.process(), Arc::new(SystemClock::new()), |config| {
        config.store.flush_disk_type = FlushDiskType::SyncFlush;
    });
    let mut peer = server.connect();
    let mut half = send_fields("T", "1", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}UNIQ_KEY\u{1}half\u{2}");
    half.iter_mut().filter(|(name, _)| *name == "f").for_each(|(_, flag)| *flag = "4");
    for _ in 0..3 {
        assert_eq!(peer.send("T", 0, &[7; 10_000], "KEYS\u{1}k\u{2}").code, SUCCESS);
    }
    let half = peer.call(SEND_MESSAGE_V2, &half, &[8; 10_000]);
    let half_at = decode_offset_id(half.field("msgId")).unwrap().1.to_string();

    let queue = [("consumerGroup", "New"), ("topic", "T"), ("queueId", "0")];
    let and = |more: &[(&'static str, &'static str)]| [&queue[..], more].concat();
    let commit = [("producerGroup", "PG"), ("tranStateTableOffset", "0"), ("commitOrRollback", "8")];
    let requests = [
        (PULL_MESSAGE, pull_fields("T", "0", "0", "*", "4", "0")),
        (PEEK_MESSAGE, and(&[("maxMsgNums", "32")])),
        (POP_MESSAGE, pop_fields(&[("consumerGroup", "First"), ("maxMsgNums", "1")])),
        (POP_MESSAGE, pop_fields(&[("consumerGroup", "First")])),
        (POP_MESSAGE, pop_fields(&[("consumerGroup", "Last"), ("initMode", "1")])),
        (NOTIFICATION, pop_fields(&[("consumerGroup", "Notified")])),
        (QUERY_CONSUMER_OFFSET, and(&[])),
        (QUERY_CONSUMER_OFFSET, and(&[("take", "true")])),
        (SEARCH_OFFSET_BY_TIMESTAMP, and(&[("timestamp", "1")])),
        (GET_EARLIEST_MSG_STORETIME, and(&[])),
        (QUERY_CONSUME_QUEUE, vec![("topic", "T"), ("queueId", "0"), ("index", "0"), ("count", "3")]),
        (VIEW_MESSAGE_BY_ID, vec![("offset", "0")]),
        (CONSUMER_SEND_MSG_BACK, vec![("offset", "0"), ("group", "CG"), ("delayLevel", "-1")]),
        (END_TRANSACTION, [&commit[..], &[("commitLogOffset", &*half_at)]].concat()),
        (GET_BROKER_RUNTIME_INFO, Vec::new()),
    ];
    for (code, fields) in requests {
        faults.drop_caches();
        let response = peer.call(code, &fields, &[]);
        assert_eq!(response.code, SUCCESS, "{code}: {response:?}");
        let cold = faults.take_cold_reads_of_event_loops();
        assert!(cold.is_empty(), "request {code} with {fields:?} has read {cold:?}");
    }
    assert_eq!(peer.pull("T", 1, 0, "*").records().len(), 1);
}
