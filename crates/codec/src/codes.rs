//! Protocol constants: request, response and language codes.

/// Declares constants, and a lookup from number to name.
macro_rules! named {
    ($($(#[$meta:meta])* pub const $name:ident: i32 = $code:literal;)*) => {
        $($(#[$meta])* pub const $name: i32 = $code;)*

        /// Each name with its code.
        pub const ALL: &[(&str, i32)] = &[$((stringify!($name), $code),)*];

        /// The name of a code; `None` for one that is not here.
        pub fn name(code: i32) -> Option<&'static str> {
            match code {
                $($code => Some(stringify!($name)),)*
                _ => None,
            }
        }
    };
}
use named;

/// Request codes (`RequestCode.java`).
#[expect(missing_docs, reason = "the names say it")]
pub mod request_code {
    super::named! {
    pub const SEND_MESSAGE: i32 = 10;
    pub const PULL_MESSAGE: i32 = 11;
    pub const QUERY_MESSAGE: i32 = 12;
    pub const QUERY_BROKER_OFFSET: i32 = 13;
    pub const QUERY_CONSUMER_OFFSET: i32 = 14;
    pub const UPDATE_CONSUMER_OFFSET: i32 = 15;
    pub const UPDATE_AND_CREATE_TOPIC: i32 = 17;
    pub const UPDATE_AND_CREATE_TOPIC_LIST: i32 = 18;
    pub const GET_ALL_TOPIC_CONFIG: i32 = 21;
    pub const GET_TOPIC_CONFIG_LIST: i32 = 22;
    pub const GET_TOPIC_NAME_LIST: i32 = 23;
    pub const UPDATE_BROKER_CONFIG: i32 = 25;
    pub const GET_BROKER_CONFIG: i32 = 26;
    pub const TRIGGER_DELETE_FILES: i32 = 27;
    pub const GET_BROKER_RUNTIME_INFO: i32 = 28;
    pub const SEARCH_OFFSET_BY_TIMESTAMP: i32 = 29;
    pub const GET_MAX_OFFSET: i32 = 30;
    pub const GET_MIN_OFFSET: i32 = 31;
    pub const GET_EARLIEST_MSG_STORETIME: i32 = 32;
    pub const VIEW_MESSAGE_BY_ID: i32 = 33;
    pub const HEART_BEAT: i32 = 34;
    pub const UNREGISTER_CLIENT: i32 = 35;
    pub const CONSUMER_SEND_MSG_BACK: i32 = 36;
    pub const END_TRANSACTION: i32 = 37;
    pub const GET_CONSUMER_LIST_BY_GROUP: i32 = 38;
    pub const CHECK_TRANSACTION_STATE: i32 = 39;
    pub const NOTIFY_CONSUMER_IDS_CHANGED: i32 = 40;
    pub const LOCK_BATCH_MQ: i32 = 41;
    pub const UNLOCK_BATCH_MQ: i32 = 42;
    pub const GET_ALL_CONSUMER_OFFSET: i32 = 43;
    pub const GET_ALL_DELAY_OFFSET: i32 = 45;
    pub const CHECK_CLIENT_CONFIG: i32 = 46;
    pub const GET_CLIENT_CONFIG: i32 = 47;
    pub const GET_TIMER_CHECK_POINT: i32 = 60;
    pub const GET_TIMER_METRICS: i32 = 61;
    pub const POP_MESSAGE: i32 = 200_050;
    pub const ACK_MESSAGE: i32 = 200_051;
    pub const BATCH_ACK_MESSAGE: i32 = 200_151;
    pub const PEEK_MESSAGE: i32 = 200_052;
    pub const CHANGE_MESSAGE_INVISIBLETIME: i32 = 200_053;
    pub const NOTIFICATION: i32 = 200_054;
    pub const POLLING_INFO: i32 = 200_055;
    pub const POP_ROLLBACK: i32 = 200_056;
    pub const POP_LITE_MESSAGE: i32 = 200_070;
    pub const LITE_SUBSCRIPTION_CTL: i32 = 200_071;
    pub const ACK_LITE_MESSAGE: i32 = 200_072;
    pub const NOTIFY_UNSUBSCRIBE_LITE: i32 = 200_073;
    pub const GET_BROKER_LITE_INFO: i32 = 200_074;
    pub const GET_PARENT_TOPIC_INFO: i32 = 200_075;
    pub const GET_LITE_TOPIC_INFO: i32 = 200_076;
    pub const GET_LITE_CLIENT_INFO: i32 = 200_077;
    pub const GET_LITE_GROUP_INFO: i32 = 200_078;
    pub const TRIGGER_LITE_DISPATCH: i32 = 200_079;
    pub const PUT_KV_CONFIG: i32 = 100;
    pub const GET_KV_CONFIG: i32 = 101;
    pub const DELETE_KV_CONFIG: i32 = 102;
    pub const REGISTER_BROKER: i32 = 103;
    pub const UNREGISTER_BROKER: i32 = 104;
    pub const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
    pub const GET_BROKER_CLUSTER_INFO: i32 = 106;
    pub const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: i32 = 200;
    pub const GET_ALL_SUBSCRIPTIONGROUP_CONFIG: i32 = 201;
    pub const GET_TOPIC_STATS_INFO: i32 = 202;
    pub const GET_CONSUMER_CONNECTION_LIST: i32 = 203;
    pub const GET_PRODUCER_CONNECTION_LIST: i32 = 204;
    pub const WIPE_WRITE_PERM_OF_BROKER: i32 = 205;
    pub const GET_ALL_TOPIC_LIST_FROM_NAMESERVER: i32 = 206;
    pub const DELETE_SUBSCRIPTIONGROUP: i32 = 207;
    pub const GET_CONSUME_STATS: i32 = 208;
    pub const SUSPEND_CONSUMER: i32 = 209;
    pub const RESUME_CONSUMER: i32 = 210;
    pub const RESET_CONSUMER_OFFSET_IN_CONSUMER: i32 = 211;
    pub const RESET_CONSUMER_OFFSET_IN_BROKER: i32 = 212;
    pub const ADJUST_CONSUMER_THREAD_POOL: i32 = 213;
    pub const WHO_CONSUME_THE_MESSAGE: i32 = 214;
    pub const DELETE_TOPIC_IN_BROKER: i32 = 215;
    pub const DELETE_TOPIC_IN_NAMESRV: i32 = 216;
    pub const REGISTER_TOPIC_IN_NAMESRV: i32 = 217;
    pub const GET_KVLIST_BY_NAMESPACE: i32 = 219;
    pub const RESET_CONSUMER_CLIENT_OFFSET: i32 = 220;
    pub const GET_CONSUMER_STATUS_FROM_CLIENT: i32 = 221;
    pub const INVOKE_BROKER_TO_RESET_OFFSET: i32 = 222;
    pub const INVOKE_BROKER_TO_GET_CONSUMER_STATUS: i32 = 223;
    pub const QUERY_TOPIC_CONSUME_BY_WHO: i32 = 300;
    pub const GET_TOPICS_BY_CLUSTER: i32 = 224;
    pub const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST: i32 = 225;
    pub const QUERY_TOPICS_BY_CONSUMER: i32 = 343;
    pub const QUERY_SUBSCRIPTION_BY_CONSUMER: i32 = 345;
    pub const REGISTER_FILTER_SERVER: i32 = 301;
    pub const REGISTER_MESSAGE_FILTER_CLASS: i32 = 302;
    pub const QUERY_CONSUME_TIME_SPAN: i32 = 303;
    pub const GET_SYSTEM_TOPIC_LIST_FROM_NS: i32 = 304;
    pub const GET_SYSTEM_TOPIC_LIST_FROM_BROKER: i32 = 305;
    pub const CLEAN_EXPIRED_CONSUMEQUEUE: i32 = 306;
    pub const GET_CONSUMER_RUNNING_INFO: i32 = 307;
    pub const QUERY_CORRECTION_OFFSET: i32 = 308;
    pub const CONSUME_MESSAGE_DIRECTLY: i32 = 309;
    pub const SEND_MESSAGE_V2: i32 = 310;
    pub const GET_UNIT_TOPIC_LIST: i32 = 311;
    pub const GET_HAS_UNIT_SUB_TOPIC_LIST: i32 = 312;
    pub const GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: i32 = 313;
    pub const CLONE_GROUP_OFFSET: i32 = 314;
    pub const VIEW_BROKER_STATS_DATA: i32 = 315;
    pub const CLEAN_UNUSED_TOPIC: i32 = 316;
    pub const GET_BROKER_CONSUME_STATS: i32 = 317;
    pub const UPDATE_NAMESRV_CONFIG: i32 = 318;
    pub const GET_NAMESRV_CONFIG: i32 = 319;
    pub const SEND_BATCH_MESSAGE: i32 = 320;
    pub const QUERY_CONSUME_QUEUE: i32 = 321;
    pub const QUERY_DATA_VERSION: i32 = 322;
    pub const RESUME_CHECK_HALF_MESSAGE: i32 = 323;
    pub const SEND_REPLY_MESSAGE: i32 = 324;
    pub const SEND_REPLY_MESSAGE_V2: i32 = 325;
    pub const PUSH_REPLY_MESSAGE_TO_CLIENT: i32 = 326;
    pub const ADD_WRITE_PERM_OF_BROKER: i32 = 327;
    pub const GET_ALL_PRODUCER_INFO: i32 = 328;
    pub const DELETE_EXPIRED_COMMITLOG: i32 = 329;
    pub const GET_TOPIC_CONFIG: i32 = 351;
    pub const GET_SUBSCRIPTIONGROUP_CONFIG: i32 = 352;
    pub const UPDATE_AND_GET_GROUP_FORBIDDEN: i32 = 353;
    pub const CHECK_ROCKSDB_CQ_WRITE_PROGRESS: i32 = 354;
    pub const EXPORT_ROCKSDB_CONFIG_TO_JSON: i32 = 355;
    pub const LITE_PULL_MESSAGE: i32 = 361;
    pub const RECALL_MESSAGE: i32 = 370;
    pub const QUERY_ASSIGNMENT: i32 = 400;
    pub const SET_MESSAGE_REQUEST_MODE: i32 = 401;
    pub const GET_ALL_MESSAGE_REQUEST_MODE: i32 = 402;
    pub const UPDATE_AND_CREATE_STATIC_TOPIC: i32 = 513;
    pub const GET_BROKER_MEMBER_GROUP: i32 = 901;
    pub const ADD_BROKER: i32 = 902;
    pub const REMOVE_BROKER: i32 = 903;
    pub const BROKER_HEARTBEAT: i32 = 904;
    pub const NOTIFY_MIN_BROKER_ID_CHANGE: i32 = 905;
    pub const EXCHANGE_BROKER_HA_INFO: i32 = 906;
    pub const GET_BROKER_HA_STATUS: i32 = 907;
    pub const RESET_MASTER_FLUSH_OFFSET: i32 = 908;
    pub const CONTROLLER_ALTER_SYNC_STATE_SET: i32 = 1_001;
    pub const CONTROLLER_ELECT_MASTER: i32 = 1_002;
    pub const CONTROLLER_REGISTER_BROKER: i32 = 1_003;
    pub const CONTROLLER_GET_REPLICA_INFO: i32 = 1_004;
    pub const CONTROLLER_GET_METADATA_INFO: i32 = 1_005;
    pub const CONTROLLER_GET_SYNC_STATE_DATA: i32 = 1_006;
    pub const GET_BROKER_EPOCH_CACHE: i32 = 1_007;
    pub const NOTIFY_BROKER_ROLE_CHANGED: i32 = 1_008;
    pub const UPDATE_CONTROLLER_CONFIG: i32 = 1_009;
    pub const GET_CONTROLLER_CONFIG: i32 = 1_010;
    pub const CLEAN_BROKER_DATA: i32 = 1_011;
    pub const CONTROLLER_GET_NEXT_BROKER_ID: i32 = 1_012;
    pub const CONTROLLER_APPLY_BROKER_ID: i32 = 1_013;
    /// Not Apache's.
    pub const CONTROLLER_GET_STATUS: i32 = 21_001;
    /// Not Apache's.
    pub const CONTROLLER_CHANGE_PEERS: i32 = 21_005;
    /// Not Apache's.
    pub const CONTROLLER_RECOVER: i32 = 21_006;
    /// Not Apache's.
    pub const CONTROLLER_SUPERSEDE: i32 = 21_007;
    /// Not Apache's.
    pub const RETIRE_BROKER: i32 = 21_008;
    /// Not Apache's.
    pub const GET_BROKER_READINESS: i32 = 21_010;
    /// Not Apache's.
    pub const FORWARD_FOR_CLIENT: i32 = 21_020;
    /// Not Apache's.
    pub const PREPARE_HAND_OVER: i32 = 21_021;
    /// Not Apache's: 310 for messages with a deduplication id, so that a broker that would ignore the id refuses them.
    pub const SEND_MESSAGE_ONCE: i32 = 21_022;
    /// Not Apache's: sends to any topics and queues in one frame.
    pub const SEND_MESSAGES: i32 = 21_023;
    /// Not Apache's: tells a client that its one-way sends were refused.
    pub const NOTIFY_ONEWAYS_REFUSED: i32 = 21_024;
    /// Not Apache's.
    pub const GET_TOPIC_STORAGE: i32 = 21_030;
    /// Not Apache's.
    pub const PURGE_TOPIC: i32 = 21_031;
    /// Not Apache's: 11 without a consumer group.
    pub const READ_MESSAGES: i32 = 21_040;
    /// Not Apache's.
    pub const LIST_LITE_TOPICS: i32 = 21_041;
    /// Not Apache's.
    pub const SET_SCHEDULE: i32 = 21_042;
    /// Not Apache's.
    pub const GET_SCHEDULE: i32 = 21_043;
    /// Not Apache's.
    pub const LIST_SCHEDULES: i32 = 21_044;
    /// Not Apache's.
    pub const PAUSE_SCHEDULE: i32 = 21_045;
    /// Not Apache's.
    pub const DELETE_SCHEDULE: i32 = 21_046;
    /// Not Apache's.
    pub const GET_DELIVERY_STATE: i32 = 21_047;
    /// Not Apache's.
    pub const GET_GROUP_LIMITS: i32 = 21_048;
    /// Not Apache's.
    pub const QUERY_MESSAGE_COPIES: i32 = 21_049;
    /// Not Apache's.
    pub const SET_QUOTA: i32 = 21_050;
    /// Not Apache's.
    pub const GET_QUOTAS: i32 = 21_051;
    /// Not Apache's.
    pub const CHECK_PASSWORD: i32 = 21_052;
    /// Not Apache's.
    pub const DRAIN_NODE: i32 = 21_053;
    /// Not Apache's.
    pub const READ_BACKUP: i32 = 21_054;
    /// Not Apache's.
    pub const CHANGE_CLUSTER_STATE: i32 = 21_055;
    /// Not Apache's.
    pub const LIST_TIMERS: i32 = 21_056;
    /// Not Apache's.
    pub const COUNT_RETRIES: i32 = 21_060;
    /// Not Apache's.
    pub const DEAD_LETTER_BLOCKING: i32 = 21_061;
    pub const UPDATE_COLD_DATA_FLOW_CTR_CONFIG: i32 = 2_001;
    pub const REMOVE_COLD_DATA_FLOW_CTR_CONFIG: i32 = 2_002;
    pub const GET_COLD_DATA_FLOW_CTR_INFO: i32 = 2_003;
    pub const SET_COMMITLOG_READ_MODE: i32 = 2_004;
    pub const AUTH_CREATE_USER: i32 = 3_001;
    pub const AUTH_UPDATE_USER: i32 = 3_002;
    pub const AUTH_DELETE_USER: i32 = 3_003;
    pub const AUTH_GET_USER: i32 = 3_004;
    pub const AUTH_LIST_USER: i32 = 3_005;
    pub const AUTH_CREATE_ACL: i32 = 3_006;
    pub const AUTH_UPDATE_ACL: i32 = 3_007;
    pub const AUTH_DELETE_ACL: i32 = 3_008;
    pub const AUTH_GET_ACL: i32 = 3_009;
    pub const AUTH_LIST_ACL: i32 = 3_010;
    pub const SWITCH_TIMER_ENGINE: i32 = 5_001;
    pub const DELETE_TOPIC_IN_BROKER_LIST: i32 = 5_002;
    pub const DELETE_SUBSCRIPTION_GROUP_LIST: i32 = 5_003;
    }
}

/// Response codes (`RemotingSysResponseCode.java`, `ResponseCode.java`).
#[expect(missing_docs, reason = "the names say it")]
pub mod response_code {
    super::named! {
    pub const SUCCESS: i32 = 0;
    pub const SYSTEM_ERROR: i32 = 1;
    pub const SYSTEM_BUSY: i32 = 2;
    pub const REQUEST_CODE_NOT_SUPPORTED: i32 = 3;
    pub const TRANSACTION_FAILED: i32 = 4;
    pub const FLUSH_DISK_TIMEOUT: i32 = 10;
    pub const SLAVE_NOT_AVAILABLE: i32 = 11;
    pub const FLUSH_SLAVE_TIMEOUT: i32 = 12;
    pub const MESSAGE_ILLEGAL: i32 = 13;
    pub const SERVICE_NOT_AVAILABLE: i32 = 14;
    pub const VERSION_NOT_SUPPORTED: i32 = 15;
    pub const NO_PERMISSION: i32 = 16;
    pub const TOPIC_NOT_EXIST: i32 = 17;
    pub const TOPIC_EXIST_ALREADY: i32 = 18;
    pub const PULL_NOT_FOUND: i32 = 19;
    pub const PULL_RETRY_IMMEDIATELY: i32 = 20;
    pub const PULL_OFFSET_MOVED: i32 = 21;
    pub const QUERY_NOT_FOUND: i32 = 22;
    pub const SUBSCRIPTION_PARSE_FAILED: i32 = 23;
    pub const SUBSCRIPTION_NOT_EXIST: i32 = 24;
    pub const SUBSCRIPTION_NOT_LATEST: i32 = 25;
    pub const SUBSCRIPTION_GROUP_NOT_EXIST: i32 = 26;
    pub const FILTER_DATA_NOT_EXIST: i32 = 27;
    pub const FILTER_DATA_NOT_LATEST: i32 = 28;
    pub const INVALID_PARAMETER: i32 = 29;
    pub const TRANSACTION_SHOULD_COMMIT: i32 = 200;
    pub const TRANSACTION_SHOULD_ROLLBACK: i32 = 201;
    pub const TRANSACTION_STATE_UNKNOW: i32 = 202;
    pub const TRANSACTION_STATE_GROUP_WRONG: i32 = 203;
    pub const NO_BUYER_ID: i32 = 204;
    pub const NOT_IN_CURRENT_UNIT: i32 = 205;
    pub const CONSUMER_NOT_ONLINE: i32 = 206;
    pub const CONSUME_MSG_TIMEOUT: i32 = 207;
    pub const NO_MESSAGE: i32 = 208;
    pub const POLLING_FULL: i32 = 209;
    pub const POLLING_TIMEOUT: i32 = 210;
    pub const BROKER_NOT_EXIST: i32 = 211;
    pub const BROKER_DISPATCH_NOT_COMPLETE: i32 = 212;
    pub const BROADCAST_CONSUMPTION: i32 = 213;
    pub const FLOW_CONTROL: i32 = 215;
    pub const NOT_LEADER_FOR_QUEUE: i32 = 501;
    pub const ILLEGAL_OPERATION: i32 = 604;
    pub const RPC_UNKNOWN: i32 = -1_000;
    pub const RPC_ADDR_IS_NULL: i32 = -1_002;
    pub const RPC_SEND_TO_CHANNEL_FAILED: i32 = -1_004;
    pub const RPC_TIME_OUT: i32 = -1_006;
    pub const GO_AWAY: i32 = 1_500;
    pub const CONTROLLER_FENCED_MASTER_EPOCH: i32 = 2_000;
    pub const CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH: i32 = 2_001;
    pub const CONTROLLER_INVALID_MASTER: i32 = 2_002;
    pub const CONTROLLER_INVALID_REPLICAS: i32 = 2_003;
    pub const CONTROLLER_MASTER_NOT_AVAILABLE: i32 = 2_004;
    pub const CONTROLLER_INVALID_REQUEST: i32 = 2_005;
    pub const CONTROLLER_BROKER_NOT_ALIVE: i32 = 2_006;
    pub const CONTROLLER_NOT_LEADER: i32 = 2_007;
    pub const CONTROLLER_BROKER_METADATA_NOT_EXIST: i32 = 2_008;
    pub const CONTROLLER_INVALID_CLEAN_BROKER_METADATA: i32 = 2_009;
    pub const CONTROLLER_BROKER_NEED_TO_BE_REGISTERED: i32 = 2_010;
    pub const CONTROLLER_MASTER_STILL_EXIST: i32 = 2_011;
    pub const CONTROLLER_ELECT_MASTER_FAILED: i32 = 2_012;
    pub const CONTROLLER_ALTER_SYNC_STATE_SET_FAILED: i32 = 2_013;
    pub const CONTROLLER_BROKER_ID_INVALID: i32 = 2_014;
    pub const CONTROLLER_JRAFT_INTERNAL_ERROR: i32 = 2_015;
    pub const CONTROLLER_BROKER_LIVE_INFO_NOT_EXISTS: i32 = 2_016;
    pub const LMQ_QUOTA_EXCEEDED: i32 = 2_017;
    pub const LITE_SUBSCRIPTION_QUOTA_EXCEEDED: i32 = 2_018;
    pub const USER_NOT_EXIST: i32 = 3_001;
    pub const POLICY_NOT_EXIST: i32 = 3_002;
    }
}

/// Language codes (`LanguageCode.java`): who wrote a frame. The binary wire has the number, a JSON header the name.
#[expect(missing_docs, reason = "the names say it")]
pub mod language_code {
    pub const JAVA: u8 = 0;
    pub const CPP: u8 = 1;
    pub const DOTNET: u8 = 2;
    pub const PYTHON: u8 = 3;
    pub const DELPHI: u8 = 4;
    pub const ERLANG: u8 = 5;
    pub const RUBY: u8 = 6;
    pub const OTHER: u8 = 7;
    pub const HTTP: u8 = 8;
    pub const GO: u8 = 9;
    pub const PHP: u8 = 10;
    pub const OMS: u8 = 11;
    pub const RUST: u8 = 12;
    pub const NODE_JS: u8 = 13;

    /// Names by code, as a JSON header spells them.
    const NAMES: [&str; 14] = [
        "JAVA", "CPP", "DOTNET", "PYTHON", "DELPHI", "ERLANG", "RUBY", "OTHER", "HTTP", "GO", "PHP", "OMS", "RUST",
        "NODE_JS",
    ];

    /// The name of a language code; a code out of range is `OTHER`.
    pub fn name(code: u8) -> &'static str {
        NAMES.get(usize::from(code)).copied().unwrap_or("OTHER")
    }

    /// The code of a language name; an unknown name is [`OTHER`] (Java reads it as null).
    pub fn from_name(name: &str) -> u8 {
        NAMES.iter().zip(0..).find(|(known, _)| **known == name).map_or(OTHER, |(_, code)| code)
    }
}
