//! Transactions: ending them (37) and checking their state (39).

use std::borrow::Cow;

use super::headers;

headers! {
    /// Request header of END_TRANSACTION (37), `EndTransactionRequestHeader.java`.
    pub struct EndTransactionRequestHeader<'a> {
        /// Group of the producer, the same as in the half message.
        producer_group: Cow<'a, str> = "producerGroup",
        /// Offset of the half message in its queue.
        tran_state_table_offset: i64 = "tranStateTableOffset",
        /// Commit log offset of the half message.
        commit_log_offset: i64 = "commitLogOffset",
        /// Transaction bits, see [`crate::message::sys_flag`]; 0 if the outcome is unknown.
        commit_or_rollback: i32 = "commitOrRollback",
        /// Whether this responds to a transaction check.
        from_transaction_check: bool = "fromTransactionCheck" or false,
    }

    /// Request header of CHECK_TRANSACTION_STATE (39), `CheckTransactionStateRequestHeader.java`.
    pub struct CheckTransactionStateRequestHeader<'a> {
        /// The topic of all half messages.
        topic: Option<Cow<'a, str>> = "topic",
        /// Offset of the half message in its queue.
        tran_state_table_offset: i64 = "tranStateTableOffset",
        /// Commit log offset of the half message.
        commit_log_offset: i64 = "commitLogOffset",
        /// Unique id of the message.
        msg_id: Option<Cow<'a, str>> = "msgId",
        /// The same.
        transaction_id: Option<Cow<'a, str>> = "transactionId",
        /// Offset id of the half message.
        offset_msg_id: Option<Cow<'a, str>> = "offsetMsgId",
        /// Name of the broker that sends the check.
        broker_name: Option<Cow<'a, str>> = "bname",
    }
}
