//! Any bytes as a receipt handle or a batch acknowledgement: refused, or read the same way by both front ends.

use rocketmq_codec::body::BatchAckMessageRequestBody;
use rocketmq_codec::json;
use rocketmq_codec::message::ReceiptHandle;

/// Parses them as both. Panics where that goes wrong.
pub fn receipt_handle(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let of_remoting = ReceiptHandle::from_extra_info(&text, 0, 0);
    if let Ok(handle) = ReceiptHandle::parse(&text) {
        assert_eq!(ReceiptHandle::parse(&handle.to_string()), Ok(handle));
        assert_eq!(of_remoting, Ok(ReceiptHandle { queue_id: 0, queue_offset: 0, physical_offset: None, ..handle }));
        assert!(handle.visible_at() >= handle.pop_time && handle.queue_id >= 0 && handle.queue_offset >= 0);
    }
    for ack in json::from_slice::<BatchAckMessageRequestBody>(bytes).unwrap_or_default().acks {
        assert_eq!(ack.offsets().count(), ack.bit_set.iter().map(|byte| byte.count_ones() as usize).sum::<usize>());
        assert!(ack.offsets().is_sorted() && ack.offsets().all(|offset| offset >= ack.start_offset));
    }
}
